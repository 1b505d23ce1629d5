"""The `kvorum rollout before` and `kvorum rollout after` commands."""

import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from time import monotonic

from kvorum.cli.cluster.members import MembershipClient
from kvorum.cli.cluster.view import status_call
from kvorum.cli.output import json_line
from kvorum.cli.parsers.rollouts import BeforeArguments, NodeSetArguments, StepArguments
from kvorum.cli.session import options_of, reports_errors
from kvorum.cli.signals import InterruptibleEvent
from kvorum.cli.stdio import Console
from kvorum.client.environment import ClientOptions
from kvorum.client.model import Members
from kvorum.client.request import Call
from kvorum.client.wire import calls
from kvorum.rollout.phases import (
    NodeSet,
    Phases,
    Preparation,
    RolloutOptions,
    lockout,
    may_exist,
    preparation_for,
)
from kvorum.rollout.plan import REPLICAS_MAX, Ordinals, Reported
from kvorum.schemas.conventions import is_older_than_peers
from kvorum.util.addresses import short_name
from kvorum.util.reporting import ClusterUnavailable, InvalidOption, ToolError
from kvorum.util.text import printable

_DIRECT_S = 2.0


class LeaderView:
    """A client that finds the leader through any endpoint, for :mod:`kvorum.rollout`.

    Only the leader knows which members are active and how far they lag, so it is queried directly.
    Members are contacted on ``rest_port``, with the URL schemes of the endpoints.
    """

    def __init__(self, options: ClientOptions, rest_port: int) -> None:
        self._cluster = MembershipClient(options)
        self._rest_port = rest_port

    def change[T](self, call: Call[T]) -> T:
        return self._cluster.send(call)

    def read_members(self) -> Members:
        _, members = self._cluster.members()
        if members.is_leader:
            return members
        leader = next((member for member in members.members if member.is_leader), None)
        if leader is None:
            raise ClusterUnavailable("no leader: a majority of the voters is down")
        direct = self._direct(leader.address, "is the leader")
        try:
            _, own = direct.members()
        except ToolError as error:
            message = f"the leader is not responding: {error}"
            raise ClusterUnavailable(message) from error
        if own.cluster_id != members.cluster_id or not own.is_leader:
            raise ClusterUnavailable(f"{direct.options['endpoints'][0]} is not the leader")
        return own

    def read_status(self) -> Reported:
        status = self._cluster.send(status_call())
        found = {}
        for member in status.members:
            if member.refusal:
                found[member.id] = f"rejects requests: {member.refusal}"
            elif member.is_disk_stalled:
                found[member.id] = "has a stalled disk"
        links = tuple(
            (member.id, other) for member in status.members for other in member.unreachable
        )
        too_old = [
            member.name or member.id
            for member in status.members
            if is_older_than_peers(member.release or "")
        ]
        return Reported(found, status.store.get("formatLevel") or 0, links, too_old)

    def drain(self, address: str, member: str, seconds: float) -> None:
        self._direct(address, "must be drained").send(calls.drain_member(member, seconds))

    def _direct(self, address: str, why: str) -> MembershipClient:
        """Return a client for only the node with this peer address."""
        options = self._cluster.options
        if "socket_file" in options:
            raise ToolError(
                f"{short_name(address)} {why}, but the admin socket in DATA_DIR reaches only the "
                "local node. Pass --user NAME to contact other nodes"
            )
        where = f"{address.rpartition(':')[0]}:{self._rest_port}"
        schemes = dict.fromkeys(endpoint.partition(":")[0] for endpoint in options["endpoints"])
        endpoints = [f"{scheme}://{where}" for scheme in schemes]
        return MembershipClient(options | {"endpoints": endpoints}, _DIRECT_S, self._cluster.known)


@dataclass
class ProgressLines:
    """A printer for timestamped progress lines. It flushes each, for `kubectl logs -f`."""

    console: Console
    as_json: bool
    now: Callable[[], datetime] = field(default=lambda: datetime.now(UTC))
    clock: Callable[[], float] = monotonic

    def __post_init__(self) -> None:
        self._begun_s = self.clock()

    def report(self, step: str, text: str, **fields: object) -> None:
        """Print one step. ``step`` and ``fields`` appear only in JSON output."""
        if self.as_json:
            at = self.now().isoformat(timespec="milliseconds").replace("+00:00", "Z")
            times = {"time": at, "elapsedSeconds": round(self.clock() - self._begun_s, 3)}
            self.console.log(json_line({**times, "step": step, "text": text, **fields}))
        else:
            at = self.now().astimezone().isoformat(sep=" ", timespec="milliseconds")[11:23]
            self.console.log(f"{at}  {printable(text)}")


# --- The commands ----------------------------------------------------------------------------

_WANTED, _APPLIED = "KVORUM_ROLLOUT_WANTED", "KVORUM_ROLLOUT_APPLIED"
"""The checksums of the hook's StatefulSet and of the one that was applied last."""
_REQUIRES = "KVORUM_ROLLOUT_REQUIRES"
"""What the hook's pods require of their clients and peers, as words that ``lockout`` knows."""
_RUNNING = "RUNNING_"
"""The prefix with which the hook gets the node settings that were applied last."""


@reports_errors
def run_before(arguments: BeforeArguments, console: Console) -> None:
    """Prepare the cluster for a change of pods. Exit code 0 means that they can be changed."""
    options, wanted = rollout_options(arguments), os.environ.get(_WANTED)
    check_lockout(os.environ)
    is_applied = os.environ.get(_APPLIED) == wanted
    needed = Preparation.EVERYTHING
    if wanted:
        needed = preparation_for(options.voters, may_exist, is_applied=is_applied)
    if needed is Preparation.NOTHING:
        progress = ProgressLines(console, as_json=arguments.output == "json")
        progress.report("done", "no pod exists yet, so there is no cluster to prepare")
    elif needed is Preparation.MISSING_MEMBERS:
        _phases(options, arguments, console).add_missing_members()
    else:
        _phases(options, arguments, console).before(
            may_move_lead=not arguments.no_lead,
            force=arguments.force,
            drain_s=arguments.drain,
            is_hook=bool(wanted),
        )


def check_lockout(environment: Mapping[str, str]) -> None:
    """Raise ToolError if the pods of the hook's revision would reject running pods or clients."""
    required = environment.get(_REQUIRES, "").split()
    running = {
        name.removeprefix(_RUNNING): value
        for name, value in environment.items()
        if name.startswith(_RUNNING)
    }
    why = lockout(running, required)
    if why:
        raise ToolError(why)


@reports_errors
def run_after(arguments: StepArguments, console: Console) -> None:
    options = rollout_options(arguments)
    _phases(options, arguments, console).after(removes=_WANTED in os.environ)


def _phases(options: RolloutOptions, arguments: StepArguments, console: Console) -> Phases:
    leader = LeaderView(options_of(arguments.connection), arguments.rest_port)
    progress = ProgressLines(console, as_json=arguments.output == "json")
    return Phases(leader, options, progress, InterruptibleEvent().wait)


def rollout_options(arguments: NodeSetArguments) -> RolloutOptions:
    """Validate the options that describe the nodes. Raises ToolError."""
    if not 1 <= arguments.replicas <= REPLICAS_MAX:
        raise InvalidOption(
            f"--replicas {arguments.replicas}: give a number from 1 to {REPLICAS_MAX}; to delete "
            "a cluster, uninstall it without removing its members"
        )
    voters = _node_set("--members", arguments.members, arguments.replicas)
    return RolloutOptions(voters=voters, readers=_readers(arguments), timeout_s=arguments.timeout)


def _readers(arguments: NodeSetArguments) -> NodeSet | None:
    if (arguments.read_members is None) != (arguments.read_replicas is None):
        raise InvalidOption("--read-replicas and --read-members must be given together")
    if arguments.read_members is None or arguments.read_replicas is None:
        return None
    if not 0 <= arguments.read_replicas <= REPLICAS_MAX:
        raise InvalidOption(
            f"--read-replicas {arguments.read_replicas}: give a number from 0 to {REPLICAS_MAX}"
        )
    return _node_set("--read-members", arguments.read_members, arguments.read_replicas)


def _node_set(option: str, pattern: str, replicas: int) -> NodeSet:
    try:
        ordinals = Ordinals.of(pattern)
        ordinals.address(max(replicas - 1, 0))  # may be invalid even if node 0's is valid
    except ValueError as error:
        raise InvalidOption(
            f"{option} {error}; an example: 'kv-{{}}.kv-headless.default.svc.cluster.local:8001'"
        ) from error
    return NodeSet(ordinals, replicas)
