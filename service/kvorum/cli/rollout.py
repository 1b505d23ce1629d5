"""The `kvorum rollout before` and `kvorum rollout after` commands.

A rollout is a reconciliation loop: read the leader's view of the members, take the next step that
:mod:`kvorum.cli.rollout_plan` derives from it, and repeat until done or timed out. Rejections, lost
connections and unknown outcomes need no special handling, because the next read shows the result.
"""

import os
import socket
from argparse import Namespace
from collections.abc import Callable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, field
from datetime import UTC, datetime
from functools import partial
from time import monotonic
from typing import TypeVar, assert_never

from msgspec import Struct

from kvorum.addresses import split_address
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, failed, usage_error
from kvorum.cli.members import Cluster, status_call, voters_of
from kvorum.cli.output import InterruptibleEvent, json_line, printable, shortened
from kvorum.cli.rollout_plan import (
    REPLICAS_MAX,
    Abort,
    AddMember,
    Finished,
    Ordinals,
    PromoteMember,
    RemoveMember,
    Replica,
    Step,
    TransferLeadership,
    View,
    Wait,
    beginning,
    kubectl_hints,
    next_after,
    next_before,
    next_replica_step,
    pod_of,
    remarks,
    short_name,
)
from kvorum.cli.session import Access, access_of, reports_errors
from kvorum.client import calls
from kvorum.client.model import Members
from kvorum.client.request import Call

T = TypeVar("T")

_DIRECT_S = 2.0


class LeaderView:
    """A client that finds the leader through any endpoint. Methods raise CommandFailed.

    Only the leader knows which members are active and how far they lag, so it is queried directly.
    Members are contacted on ``rest_port``, with the URL schemes used in ``endpoints``.
    """

    def __init__(self, endpoints: Sequence[str], rest_port: int, access: Access) -> None:
        self._cluster = Cluster(endpoints, access)
        self._rest_port = rest_port
        self._schemes = dict.fromkeys(endpoint.partition(":")[0] for endpoint in endpoints)
        self._access = access

    def change(self, call: Call[T]) -> T:
        return self._cluster.ask(call)[1]

    def read_members(self) -> Members:
        """Return the leader's own member list. An UNAVAILABLE error can be retried."""
        _, members = self._cluster.members()
        if members.is_leader:
            return members
        leader = next((member for member in members.members if member.is_leader), None)
        if leader is None:
            raise CommandFailed(Exit.UNAVAILABLE, "no leader: a majority of the voters is down")
        if "socket_file" in self._access:
            raise _admin_socket_error(f"{short_name(leader.address)} is the leader")
        endpoints = self._endpoints_of(leader.address)
        try:
            _, own = Cluster(endpoints, self._access, _DIRECT_S, self._cluster.known).members()
        except CommandFailed as error:
            message = f"the leader is not responding: {error}"
            raise CommandFailed(Exit.UNAVAILABLE, message) from error
        if own.cluster_id != members.cluster_id or not own.is_leader:
            raise CommandFailed(Exit.UNAVAILABLE, f"{endpoints[0]} is not the leader")
        return own

    def problems(self) -> Mapping[str, str]:
        """Return the problems that members report about themselves, by member ID.

        The leader's member list does not show these. Releases without ``/cluster/status`` report
        none.
        """
        _, status = self._cluster.ask(status_call())
        found = {}
        for member in status.members if status else ():
            if member.refusal:
                found[member.id] = f"rejects requests: {member.refusal}"
            elif member.is_disk_stalled:
                found[member.id] = "has a stalled disk"
        return found

    def format_level(self) -> int:
        """Return the cluster's format version, or 0 if its release does not report one."""
        _, status = self._cluster.ask(status_call())
        level = status.store.get("formatLevel") if status else None
        return level if isinstance(level, int) else 0

    def drain(self, address: str, member: str, seconds: float) -> None:
        """Make the node at ``address`` report that it is not ready, so that clients move away."""
        if "socket_file" in self._access:
            raise _admin_socket_error(f"{short_name(address)} must be drained")
        nearest = Cluster(self._endpoints_of(address), self._access, _DIRECT_S, self._cluster.known)
        nearest.ask(calls.drain_member(member, seconds))

    def _endpoints_of(self, address: str) -> tuple[str, ...]:
        where = f"{address.rpartition(':')[0]}:{self._rest_port}"
        return tuple(f"{scheme}://{where}" for scheme in self._schemes)


def _admin_socket_error(why: str) -> CommandFailed:
    return failed(
        f"{why}, but the admin socket in DATA_DIR reaches only the local node. Pass --user NAME "
        "to contact other nodes"
    )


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


# --- The reconciliation loop -----------------------------------------------------------------

REJECTED = "refused"
_PAUSE_S = 0.3
_QUIET_S = 1.0
"""Problems that last less than this are not reported, such as those just after an election."""
_REPORT_EVERY_S = 5.0
_SHOWN_MAX = 400
_DRAINED_FOR_S = 60.0
"""How long a drain outlasts the wait. A node that is not removed by then becomes ready again."""

NO_HOOKS = (
    "To upgrade anyway, without this check or any membership change, run `helm upgrade "
    "--no-hooks`; see docs/how-to/manage-members.md for the manual steps."
)
AGAIN = "Fix the cause and run the command again; it continues where it stopped."
UNAVAILABLE = """\
A leader needs a majority of the voters. Find out why pods are not ready, and restore a majority \
first.
If a name cannot be resolved, the pod is missing, or the release name or namespace is wrong."""
NO_CLUSTER = (
    "If the first install failed, there is no cluster to upgrade yet: fix the cause, then `helm "
    "uninstall` the release and install it again. If the release also contains other "
    "applications, upgrade it once without kvorum and then with it instead."
)

Plan = Callable[[View], Step]
Action = TransferLeadership | RemoveMember | AddMember | PromoteMember


class Limits(Struct, frozen=True):
    """The time limits of a rollout, and the advice to print when one is exceeded.

    ``wait_s`` limits problems that are unlikely to resolve themselves, and ``unreached_s`` an
    unreachable cluster. ``way_out`` is printed after a timeout, followed by ``no_cluster`` if the
    cluster was unreachable.

    ``steady_s`` is how long the cluster must be healthy before any change, because a leader
    considers a dead node active for an election timeout. ``drain_s`` is how long clients may take
    to notice that a node is not ready.
    """

    timeout_s: float
    wait_s: float
    unreached_s: float
    way_out: str
    no_cluster: str = ""
    steady_s: float = 0.0
    drain_s: float = 0.0


class _Blocker(Struct):
    """The problem that currently blocks the rollout, when it began, and when it was reported."""

    kind: str
    since_s: float
    reported_s: float


@dataclass
class Rollout:
    """One run of the reconciliation loop for one set of nodes."""

    cluster: LeaderView
    ordinals: Ordinals
    replicas: int
    _: KW_ONLY
    limits: Limits
    progress: ProgressLines
    beside: Ordinals | None = None
    clock: Callable[[], float] = monotonic
    pause: Callable[[float], object] = field(default_factory=lambda: InterruptibleEvent().wait)

    def __post_init__(self) -> None:
        self._end_s = self.clock() + self.limits.timeout_s
        self._steady_s = self.clock() + self.limits.steady_s
        self._blocker: _Blocker | None = None
        self._changes = 0
        self._drained: set[str] = set()  # members for which a drain was attempted

    def execute_plan(self, plan: Plan, *, removes: bool) -> None:
        """Make the changes that ``plan`` derives from the member list until it is finished.

        Raises CommandFailed if the plan aborts or a time limit is reached.
        """
        view = self._read_view()
        self.progress.report("begin", beginning(view))
        for remark in remarks(view, removes=removes):
            self.progress.report("note", remark)
        while not (isinstance(step := plan(view), Finished) and self._is_steady):
            if not isinstance(step, Wait) and self._blocker and self._blocker.kind != REJECTED:
                self._blocker = None  # resolved, so the next problem gets its own timeout
            match step:
                case Abort():
                    raise failed(step.why)
                case Wait():
                    self._settle(self.limits.steady_s)
                    self._wait(step)
                case RemoveMember() if self._is_steady and self._drain(view.leaving):
                    self._settle(self.limits.drain_s)
                case _ if isinstance(step, Action) and self._is_steady:
                    self._do(step)
                case _:
                    self.pause(_PAUSE_S)
            view = self._read_view()
        assert isinstance(step, Finished), "the loop exits only when finished"
        self.progress.report("done", step.message)

    @property
    def _is_steady(self) -> bool:
        return self.clock() >= self._steady_s

    def _settle(self, seconds: float) -> None:
        """Postpone the rollout's next membership or leadership change for at least ``seconds``."""
        self._steady_s = max(self._steady_s, self.clock() + seconds)

    # --- Polling and waiting -----------------------------------------------------------------

    def _read_view(self) -> View:
        while True:
            try:
                members, problems = self.cluster.read_members(), self.cluster.problems()
                level = self.cluster.format_level()
                return View(self.ordinals, self.replicas, members, self.beside, problems, level)
            except CommandFailed as error:
                if error.code != Exit.UNAVAILABLE:
                    raise
                message = paragraphs(
                    f"the cluster is unavailable: {error}",
                    UNAVAILABLE,
                    self._changes_summary(),
                    self.limits.way_out,
                    self.limits.no_cluster,
                )
                failure = CommandFailed(Exit.UNAVAILABLE, message)
                self._hold("unreached", str(error), self.limits.unreached_s, failure)

    def _wait(self, step: Wait) -> None:
        message = paragraphs(
            f"not ready in time: {step.why}",
            kubectl_hints(step.pods),
            self._changes_summary(),
            self.limits.way_out,
        )
        wait_s = self.limits.timeout_s if step.may_wait else self.limits.wait_s
        self._hold("waiting", step.why, wait_s, failed(message))

    def _hold(self, kind: str, why: str, wait_s: float, failure: CommandFailed) -> None:
        """Sleep briefly while the rollout is blocked, and periodically print the reason ``why``.

        Raises ``failure`` if the same ``kind`` of problem lasts ``wait_s``, or the rollout times
        out.
        """
        now_s = self.clock()
        if self._blocker is None or self._blocker.kind != kind:
            self._blocker = _Blocker(kind, now_s, now_s + _QUIET_S - _REPORT_EVERY_S)
        blocker = self._blocker
        if now_s >= min(self._end_s, blocker.since_s + wait_s):
            raise failure
        if now_s >= blocker.reported_s + _REPORT_EVERY_S:
            blocker.reported_s = now_s
            self.progress.report("wait", f"waiting: {_on_one_line(why)}")
        self.pause(_PAUSE_S)

    def _changes_summary(self) -> str:
        return (
            "The changes made so far remain in effect." if self._changes else "Nothing was changed."
        )

    # --- Changes -----------------------------------------------------------------------------

    def _do(self, step: Action) -> None:
        """Make one membership or leadership change and report it. On failure, pause for a retry."""
        try:
            kind, message, member = self._change(step)
        except CommandFailed as error:
            failure = CommandFailed(error.code, paragraphs(str(error), self._changes_summary()))
            self._hold(REJECTED, str(error), self.limits.timeout_s, failure)
            return
        self.progress.report(kind, message, member=member)
        self._changes += 1
        self._blocker = None

    def _change(self, step: Action) -> tuple[str, str, str]:
        """Send a membership change, and return its step name, description and member ID."""
        match step:
            case TransferLeadership(Replica(member=member, name=name)):
                self.cluster.change(calls.transfer_leadership(member.id))
                return "lead", f"{name} is now the leader", member.id
            case RemoveMember(Replica(member=member, name=name)):
                members = self.cluster.change(calls.remove_member(member.id))
                return "remove", f"removed {name}: {voters_of(members)}", member.id
            case AddMember(address):
                added = self.cluster.change(calls.add_member(address)).member
                named = added.id if added else address
                return "add", f"added {short_name(address)} as a learner: {named}", named
            case PromoteMember(Replica(member=member, name=name)):
                members = self.cluster.change(calls.promote_member(member.id))
                return "promote", f"promoted {name} to voter: {voters_of(members)}", member.id
            case _:
                assert_never(step)

    def _drain(self, leaving: Sequence[Replica]) -> bool:
        """Mark the members about to be removed as not ready, so that clients move away.

        Return True if any was newly drained, in which case the caller must wait.
        """
        if not self.limits.drain_s:
            return False
        drained = []
        for replica in leaving:
            member = replica.member
            if not member.active or member.id in self._drained:
                continue
            self._drained.add(member.id)
            try:
                self.cluster.drain(member.address, member.id, self.limits.drain_s + _DRAINED_FOR_S)
            except CommandFailed as error:
                why = _on_one_line(str(error))
                self.progress.report("note", f"{replica.name} could not be drained: {why}")
            else:
                drained.append(replica.name)
        if drained:
            wait = f"waiting {self.limits.drain_s:g} s for clients to move away"
            self.progress.report("drain", f"draining {', '.join(drained)}; {wait}")
        return bool(drained)


def paragraphs(*parts: str) -> str:
    """Join the non-empty parts as lines, indenting all but the first part."""
    first, *rest = [part for part in parts if part]
    return "\n".join([first, *(f"  {line}" for part in rest for line in part.splitlines())])


def _on_one_line(text: str) -> str:
    return shortened("; ".join(line.strip() for line in text.splitlines()), _SHOWN_MAX)


# --- The commands ----------------------------------------------------------------------------

BEFORE_S, AFTER_S = 60.0, 240.0
"""The default timeouts. They stay below Helm's default of five minutes per hook."""

_UNHEALTHY_S = 10.0
"""How long to wait for an unhealthy voter. It is enough for a restart."""
_UNREACHED_S = 15.0
"""How long to wait for an unavailable cluster. An election takes a second or two."""

_STEADY_S = 2.0

_WANTED, _APPLIED = "KVORUM_ROLLOUT_WANTED", "KVORUM_ROLLOUT_APPLIED"
"""The checksums of the hook's StatefulSet and of the one that was applied last.

They are variables, because the chart also runs older images, which would reject new options.
"""
_READ_MEMBERS = "KVORUM_ROLLOUT_READ_MEMBERS"
"""The addresses of read replicas that an earlier revision of the release may have had."""


@reports_errors
def run_before(arguments: Namespace, console: Console) -> int:
    """Prepare the cluster for a change of pods. Exit code 0 means that they can be changed."""
    if reason := _nothing_to_prepare(arguments):
        ProgressLines(console, as_json=arguments.output == "json").report("done", reason)
        return Exit.DONE
    plan = partial(next_before, may_move_lead=not arguments.no_lead, force=arguments.force)
    limits = Limits(
        timeout_s=arguments.timeout or BEFORE_S,
        wait_s=_UNHEALTHY_S,
        unreached_s=_UNREACHED_S,
        steady_s=_STEADY_S,
        drain_s=arguments.drain,
        way_out=NO_HOOKS,
        no_cluster=NO_CLUSTER,
    )
    return _run(arguments, console, plan, limits, removes=True)


@reports_errors
def run_after(arguments: Namespace, console: Console) -> int:
    """Wait until all nodes are voters that have caught up, promoting learners as needed."""
    timeout_s = arguments.timeout or AFTER_S
    limits = Limits(timeout_s, wait_s=timeout_s, unreached_s=timeout_s, way_out=AGAIN)
    is_hook = _WANTED in os.environ
    if is_hook and arguments.read_members is None and _READ_MEMBERS in os.environ:
        arguments.read_replicas, arguments.read_members = 0, os.environ[_READ_MEMBERS]
    plan = partial(next_after, removes=is_hook)
    return _run(arguments, console, plan, limits, removes=is_hook)


def _nothing_to_prepare(arguments: Namespace) -> str:
    """Return why the chart's hook has no work before the pods change, or "".

    Argo CD runs the hook before the first install too, and `kubectl apply` runs it when the
    StatefulSet has already been changed.
    """
    if _WANTED not in os.environ:
        return ""
    ordinals, _ = node_sets(arguments)
    if _may_exist(ordinals.address(arguments.replicas)):
        return ""  # The pod will be removed, and its member first.
    if os.environ.get(_APPLIED) == os.environ[_WANTED]:
        return "the StatefulSet already has these values, so no pod is about to change"
    if not any(_may_exist(ordinals.address(number)) for number in range(arguments.replicas)):
        return "no pod exists yet, so there is no cluster to prepare"
    return ""


def _may_exist(address: str) -> bool:
    """Return False only if DNS responds that there is no such host, and not if it fails."""
    host, port = split_address(address)
    try:  # The dot skips the search domains, whose servers may not respond.
        socket.getaddrinfo(f"{host}." if pod_of(address) else host, port)
    except socket.gaierror as error:
        return error.errno != socket.EAI_NONAME
    return True


def _run(
    arguments: Namespace, console: Console, plan: Plan, limits: Limits, *, removes: bool
) -> int:
    ordinals, readers = node_sets(arguments)
    cluster = LeaderView(arguments.endpoint, arguments.rest_port, access_of(arguments))
    progress = ProgressLines(console, as_json=arguments.output == "json")

    rollout = partial(Rollout, cluster, limits=limits, progress=progress)
    rollout(ordinals, arguments.replicas, beside=readers).execute_plan(plan, removes=removes)
    if readers is not None:
        second = rollout(readers, arguments.read_replicas, beside=ordinals)
        second.execute_plan(next_replica_step, removes=removes)
    return Exit.DONE


def node_sets(arguments: Namespace) -> tuple[Ordinals, Ordinals | None]:
    """Validate the options that describe the nodes. Return the voters and the read replicas."""
    if not 1 <= arguments.replicas <= REPLICAS_MAX:
        raise usage_error(
            f"--replicas {arguments.replicas}: give a number from 1 to {REPLICAS_MAX}; to delete "
            "a cluster, uninstall it without removing its members"
        )
    return _pattern("--members", arguments.members, arguments.replicas), _checked_readers(arguments)


def _checked_readers(arguments: Namespace) -> Ordinals | None:
    """Validate --read-replicas and --read-members, and return the address pattern if given."""
    if (arguments.read_members is None) != (arguments.read_replicas is None):
        raise usage_error("--read-replicas and --read-members must be given together")
    if arguments.read_members is None:
        return None
    if not 0 <= arguments.read_replicas <= REPLICAS_MAX:
        raise usage_error(
            f"--read-replicas {arguments.read_replicas}: give a number from 0 to {REPLICAS_MAX}"
        )
    return _pattern("--read-members", arguments.read_members, max(arguments.read_replicas, 1))


def _pattern(option: str, pattern: str, replicas: int) -> Ordinals:
    try:
        ordinals = Ordinals.of(pattern)
        ordinals.address(replicas - 1)  # may be invalid even if node 0's is valid
    except ValueError as error:
        raise usage_error(
            f"{option} {error}; an example: 'kv-{{}}.kv-headless.default.svc.cluster.local:8001'"
        ) from error
    return ordinals
