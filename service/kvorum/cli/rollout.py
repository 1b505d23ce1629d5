"""The `kvorum rollout before` and `kvorum rollout after` commands.

A rollout is a reconciliation loop: read the leader's view of the members, take the next step that
:mod:`kvorum.cli.rollout_plan` derives from it, and repeat until done or timed out. Rejections, lost
connections and unknown outcomes need no special handling, because the next read shows the result.
"""

from argparse import Namespace
from collections.abc import Callable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from time import monotonic
from typing import TypeVar, assert_never

from msgspec import Struct

from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, failed, wrong_usage
from kvorum.cli.members import Cluster, status_call, voters_of
from kvorum.cli.output import Notice, json_line, printable, shortened
from kvorum.cli.rollout_plan import (
    AGAIN,
    NO_CLUSTER,
    NO_HOOKS,
    NO_SUCH_NAME,
    NOBODY,
    REPLICAS_MAX,
    AddMember,
    Finished,
    Lead,
    LetVote,
    Ordinals,
    Refuse,
    RemoveMember,
    Seat,
    Step,
    View,
    Wait,
    beginning,
    looking_at,
    next_after,
    next_before,
    next_of_readers,
    paragraphs,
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
    """

    def __init__(self, endpoints: Sequence[str], rest_port: int, access: Access) -> None:
        """Create a client. Members are contacted with the URL schemes used in ``endpoints``."""
        self._cluster = Cluster(endpoints, access)
        self._rest_port = rest_port
        self._schemes = dict.fromkeys(endpoint.partition(":")[0] for endpoint in endpoints)
        self._access = access

    def change(self, call: Call[T]) -> T:
        return self._cluster.ask(call)[1]

    def look(self) -> Members:
        """Return the leader's own member list. An UNAVAILABLE error can be retried."""
        _, members = self._cluster.members()
        if members.is_leader:
            return members
        leader = next((member for member in members.members if member.is_leader), None)
        if leader is None:
            raise CommandFailed(Exit.UNAVAILABLE, "no leader: a majority of the voters is down")
        if "socket_file" in self._access:
            raise _lone_socket(f"{short_name(leader.address)} is the leader")
        endpoints = self._endpoints_of(leader.address)
        try:
            _, own = Cluster(endpoints, self._access, _DIRECT_S).members()
        except CommandFailed as error:
            told = f"the leader is not responding: {error}"
            raise CommandFailed(Exit.UNAVAILABLE, told) from error
        if own.cluster_id != members.cluster_id or not own.is_leader:
            raise CommandFailed(Exit.UNAVAILABLE, f"{endpoints[0]} is not the leader")
        return own

    def troubles(self) -> Mapping[str, str]:
        """Return the problems that members report about themselves, by member ID.

        The leader's member list does not show these. Releases without ``/cluster/status`` report
        none.
        """
        _, status = self._cluster.ask(status_call())
        told = {}
        for member in status.members if status else ():
            if member.refusal:
                told[member.id] = f"rejects requests: {member.refusal}"
            elif member.is_disk_stalled:
                told[member.id] = "has a stalled disk"
        return told

    def format_level(self) -> int:
        """Return the cluster's format version, or 0 if its release does not report one."""
        _, status = self._cluster.ask(status_call())
        level = status.store.get("formatLevel") if status else None
        return level if isinstance(level, int) else 0

    def drain(self, address: str, member: str, seconds: float) -> None:
        """Make the node at ``address`` report that it is not ready, so that clients move away."""
        if "socket_file" in self._access:
            raise _lone_socket(f"{short_name(address)} must be drained")
        nearest = Cluster(self._endpoints_of(address), self._access, _DIRECT_S)
        nearest.ask(calls.drain_member(member, seconds))

    def _endpoints_of(self, address: str) -> tuple[str, ...]:
        where = f"{address.rpartition(':')[0]}:{self._rest_port}"
        return tuple(f"{scheme}://{where}" for scheme in self._schemes)


def _lone_socket(why: str) -> CommandFailed:
    return failed(
        f"{why}, but the admin socket in DATA_DIR reaches only the local node. Pass --user NAME "
        "to contact other nodes"
    )


def _now() -> datetime:
    return datetime.now(UTC)


class ProgressLines:
    """A printer for timestamped progress lines. It flushes each, for `kubectl logs -f`."""

    def __init__(
        self,
        console: Console,
        *,
        as_json: bool,
        now: Callable[[], datetime] = _now,
        clock: Callable[[], float] = monotonic,
    ) -> None:
        self._console = console
        self._as_json = as_json
        self._now = now
        self._clock = clock
        self._begun_s = clock()

    def tell(self, step: str, text: str, **fields: object) -> None:
        """Print one step. ``step`` and ``fields`` appear only in JSON output."""
        if self._as_json:
            self._console.tell(json_line({**self._times(), "step": step, "text": text, **fields}))
        else:
            at = self._now().astimezone().isoformat(sep=" ", timespec="milliseconds")[11:23]
            self._console.tell(f"{at}  {printable(text)}")

    def _times(self) -> dict[str, object]:
        at = self._now().isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return {"time": at, "elapsedSeconds": round(self._clock() - self._begun_s, 3)}


# --- The reconciliation loop -----------------------------------------------------------------

REFUSED = "refused"
_PAUSE_S = 0.3
_QUIET_S = 1.0
"""Problems that last less than this are not reported, such as those just after an election."""
_TELL_EVERY_S = 5.0
_SHOWN_MAX = 400
_DRAINED_FOR_S = 60.0
"""How long a drain outlasts the wait. A node that is not removed by then becomes ready again."""

Plan = Callable[[View], Step]
Action = Lead | RemoveMember | AddMember | LetVote


class Limits(Struct, frozen=True):
    """The time limits of a rollout, and the advice to print when one is exceeded.

    ``patience_s`` limits problems that are unlikely to resolve themselves, and ``unreached_s`` an
    unreachable cluster. ``way_out`` is printed after a timeout, followed by ``no_cluster`` if the
    cluster was unreachable.

    ``steady_s`` is how long the cluster must be healthy before any change, because a leader
    considers a dead node active for an election timeout. ``drain_s`` is how long clients may take
    to notice that a node is not ready.
    """

    timeout_s: float
    patience_s: float
    unreached_s: float
    way_out: str
    no_cluster: str = ""
    steady_s: float = 0.0
    drain_s: float = 0.0


class _Trouble(Struct):
    """The problem that currently blocks the rollout, when it began, and when it was reported."""

    kind: str
    since_s: float
    told_s: float


class Rollout:
    """One run of the reconciliation loop for one set of nodes."""

    def __init__(
        self,
        cluster: LeaderView,
        ordinals: Ordinals,
        replicas: int,
        *,
        limits: Limits,
        progress: ProgressLines,
        beside: Ordinals | None = None,
        clock: Callable[[], float] = monotonic,
        pause: Callable[[float], object] | None = None,
    ) -> None:
        self._cluster = cluster
        self._ordinals = ordinals
        self._replicas = replicas
        self._beside = beside
        self._limits = limits
        self._progress = progress
        self._clock = clock
        self._pause = pause or Notice().wait
        self._end_s = clock() + limits.timeout_s
        self._steady_s = clock() + limits.steady_s
        self._trouble: _Trouble | None = None
        self._changes = 0
        self._drained: set[str] = set()  # members for which a drain was attempted

    def carry_out(self, plan: Plan, *, removes: bool) -> None:
        """Take the plan's steps until it finishes. Raise CommandFailed if it cannot."""
        view = self._look()
        self._progress.tell("begin", beginning(view))
        for remark in remarks(view, removes=removes):
            self._progress.tell("note", remark)
        while not (isinstance(step := plan(view), Finished) and self._is_steady):
            if not isinstance(step, Wait) and self._trouble and self._trouble.kind != REFUSED:
                self._trouble = None  # resolved, so the next problem gets its own timeout
            match step:
                case Refuse():
                    raise failed(step.why)
                case Wait():
                    self._settle(self._limits.steady_s)
                    self._wait(step)
                case RemoveMember() if self._is_steady and self._drain(view.leaving):
                    self._settle(self._limits.drain_s)
                case Lead() | RemoveMember() | AddMember() | LetVote() if self._is_steady:
                    self._do(step)
                case _:
                    self._pause(_PAUSE_S)
            view = self._look()
        assert isinstance(step, Finished), "the loop exits only when finished"
        self._progress.tell("done", step.told)

    @property
    def _is_steady(self) -> bool:
        return self._clock() >= self._steady_s

    def _settle(self, seconds: float) -> None:
        """Postpone all changes for at least this long."""
        self._steady_s = max(self._steady_s, self._clock() + seconds)

    # --- Polling and waiting -----------------------------------------------------------------

    def _look(self) -> View:
        while True:
            try:
                answer, troubles = self._cluster.look(), self._cluster.troubles()
                level = self._cluster.format_level()
                return View(self._ordinals, self._replicas, answer, self._beside, troubles, level)
            except CommandFailed as error:
                if error.code != Exit.UNAVAILABLE:
                    raise
                told = paragraphs(
                    f"the cluster is unavailable: {error}",
                    NOBODY,
                    NO_SUCH_NAME,
                    self._so_far(),
                    self._limits.way_out,
                    self._limits.no_cluster,
                )
                failure = CommandFailed(Exit.UNAVAILABLE, told)
                self._hold("unreached", str(error), self._limits.unreached_s, failure)

    def _wait(self, step: Wait) -> None:
        told = paragraphs(
            f"not ready in time: {step.why}",
            looking_at(step.pods),
            self._so_far(),
            self._limits.way_out,
        )
        patience_s = self._limits.timeout_s if step.is_patient else self._limits.patience_s
        self._hold("waiting", step.why, patience_s, failed(told))

    def _hold(self, kind: str, why: str, patience_s: float, failure: CommandFailed) -> None:
        """Pause and periodically report why. Raise ``failure`` once the time limit is reached."""
        now_s = self._clock()
        if self._trouble is None or self._trouble.kind != kind:
            self._trouble = _Trouble(kind, now_s, now_s + _QUIET_S - _TELL_EVERY_S)
        trouble = self._trouble
        if now_s >= min(self._end_s, trouble.since_s + patience_s):
            raise failure
        if now_s >= trouble.told_s + _TELL_EVERY_S:
            trouble.told_s = now_s
            self._progress.tell("wait", f"waiting: {_on_one_line(why)}")
        self._pause(_PAUSE_S)

    def _so_far(self) -> str:
        if not self._changes:
            return "Nothing was changed."
        return "The changes made so far remain in effect."

    # --- Changes -----------------------------------------------------------------------------

    def _do(self, step: Action) -> None:
        """Take a step. After a failure, the loop retries it if the plan still calls for it."""
        try:
            kind, told, member = self._change(step)
        except CommandFailed as error:
            failure = CommandFailed(error.code, paragraphs(str(error), self._so_far()))
            self._hold(REFUSED, str(error), self._limits.timeout_s, failure)
            return
        self._progress.tell(kind, told, member=member)
        self._changes += 1
        self._trouble = None

    def _change(self, step: Action) -> tuple[str, str, str]:
        """Send a membership change, and return its step name, description and member ID."""
        match step:
            case Lead(seat):
                self._cluster.change(calls.transfer_leadership(seat.member.id))
                return "lead", (f"{seat.name} is now the leader"), seat.member.id
            case RemoveMember(seat):
                members = self._cluster.change(calls.remove_member(seat.member.id))
                return "remove", (f"removed {seat.name}: {voters_of(members)}"), seat.member.id
            case AddMember(address):
                added = self._cluster.change(calls.add_member(address)).member
                named = added.id if added else address
                return "add", (f"added {short_name(address)} as a learner: {named}"), named
            case LetVote(seat):
                members = self._cluster.change(calls.promote_member(seat.member.id))
                return (
                    "promote",
                    (f"promoted {seat.name} to voter: {voters_of(members)}"),
                    seat.member.id,
                )
            case _:
                assert_never(step)

    def _drain(self, seats: Sequence[Seat]) -> bool:
        """Drain the active members not yet drained. Return True if the caller must now wait."""
        if not self._limits.drain_s:
            return False
        new = [seat for seat in seats if seat.member.active and seat.member.id not in self._drained]
        told = []
        for seat in new:
            self._drained.add(seat.member.id)
            try:
                address, member = seat.member.address, seat.member.id
                self._cluster.drain(address, member, self._limits.drain_s + _DRAINED_FOR_S)
            except CommandFailed as error:
                why = _on_one_line(str(error))
                self._progress.tell("note", f"{seat.name} could not be drained: {why}")
            else:
                told.append(seat.name)
        if told:
            wait = f"waiting {self._limits.drain_s:g} s for clients to move away"
            self._progress.tell("drain", f"draining {', '.join(told)}; {wait}")
        return bool(told)


def _on_one_line(text: str) -> str:
    return shortened("; ".join(line.strip() for line in text.splitlines()), _SHOWN_MAX)


# --- The commands ----------------------------------------------------------------------------

BEFORE_S, AFTER_S = 60.0, 240.0
"""The default timeouts. They stay below Helm's default of five minutes per hook."""

_PATIENCE_S = 10.0
"""How long to wait for an unhealthy voter. It is enough for a restart."""
_UNREACHED_S = 15.0
"""How long to wait for an unavailable cluster. An election takes a second or two."""

_STEADY_S = 2.0


@reports_errors
def run_before(arguments: Namespace, console: Console) -> int:
    """Prepare the cluster for a change of pods. Exit code 0 means that they can be changed."""
    plan = partial(next_before, may_move_lead=not arguments.no_lead, force=arguments.force)
    timeout_s = arguments.timeout or BEFORE_S
    limits = Limits(
        timeout_s=timeout_s,
        patience_s=_PATIENCE_S,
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
    limits = Limits(timeout_s, patience_s=timeout_s, unreached_s=timeout_s, way_out=AGAIN)
    return _run(arguments, console, next_after, limits, removes=False)


def _run(
    arguments: Namespace, console: Console, plan: Plan, limits: Limits, *, removes: bool
) -> int:
    ordinals = _checked(arguments)
    readers = _checked_readers(arguments)
    cluster = LeaderView(arguments.endpoint, arguments.rest_port, access_of(arguments))
    progress = ProgressLines(console, as_json=arguments.output == "json")

    def carry_out(plan: Plan, own: Ordinals, replicas: int, beside: Ordinals | None) -> None:
        rollout = Rollout(cluster, own, replicas, limits=limits, progress=progress, beside=beside)
        rollout.carry_out(plan, removes=removes)

    carry_out(plan, ordinals, arguments.replicas, readers)
    if readers is not None:
        carry_out(next_of_readers, readers, arguments.read_replicas, ordinals)
    return Exit.DONE


def _checked(arguments: Namespace) -> Ordinals:
    if not 1 <= arguments.replicas <= REPLICAS_MAX:
        raise wrong_usage(
            f"--replicas {arguments.replicas}: give a number from 1 to {REPLICAS_MAX}; to delete "
            "a cluster, uninstall it without removing its members"
        )
    return _pattern("--members", arguments.members, arguments.replicas)


def _checked_readers(arguments: Namespace) -> Ordinals | None:
    """Validate the read replica options and return their pattern, or None if not given."""
    if (arguments.read_members is None) != (arguments.read_replicas is None):
        raise wrong_usage("--read-replicas and --read-members must be given together")
    if arguments.read_members is None:
        return None
    if not 0 <= arguments.read_replicas <= REPLICAS_MAX:
        raise wrong_usage(
            f"--read-replicas {arguments.read_replicas}: give a number from 0 to {REPLICAS_MAX}"
        )
    return _pattern("--read-members", arguments.read_members, max(arguments.read_replicas, 1))


def _pattern(option: str, pattern: str, replicas: int) -> Ordinals:
    try:
        ordinals = Ordinals.of(pattern)
        ordinals.address(replicas - 1)  # may be invalid even if node 0's is valid
    except ValueError as error:
        raise wrong_usage(
            f"{option} {error}; an example: 'kv-{{}}.kv-headless.default.svc.cluster.local:8001'"
        ) from error
    return ordinals
