"""`kvorum rollout before` and `kvorum rollout after`, from arguments to exit code."""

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

# --- leader_view:
# Asking the leader through whatever endpoint there is.
#
# Only the leader knows who is active and how far everybody is. So whoever answers says who leads,
# and that one is asked at its own address.

T = TypeVar("T")

_DIRECT_S = 2.0


class LeaderView:
    """:meth:`look` for the leader's own view, :meth:`change` for what any node takes.

    All of it raises :class:`CommandFailed`.
    """

    def __init__(self, endpoints: Sequence[str], rest_port: int, access: Access) -> None:
        """Members are asked as ``endpoints`` are, by TLS or not: there may be both."""
        self._cluster = Cluster(endpoints, access)
        self._rest_port = rest_port
        self._schemes = dict.fromkeys(endpoint.partition(":")[0] for endpoint in endpoints)
        self._access = access

    def change(self, call: Call[T]) -> T:
        return self._cluster.ask(call)[1]

    def look(self) -> Members:
        """UNAVAILABLE: try again in a moment."""
        _, members = self._cluster.members()
        if members.is_leader:
            return members
        leader = next((member for member in members.members if member.is_leader), None)
        if leader is None:
            raise CommandFailed(Exit.UNAVAILABLE, "nobody leads: a majority of the voters is down")
        if "socket_file" in self._access:
            raise _lone_socket(f"{short_name(leader.address)} leads")
        endpoints = self._endpoints_of(leader.address)
        try:
            _, own = Cluster(endpoints, self._access, _DIRECT_S).members()
        except CommandFailed as error:
            told = f"the leader does not answer: {error}"
            raise CommandFailed(Exit.UNAVAILABLE, told) from error
        if own.cluster_id != members.cluster_id or not own.is_leader:
            raise CommandFailed(Exit.UNAVAILABLE, f"{endpoints[0]} does not lead (any more)")
        return own

    def troubles(self) -> Mapping[str, str]:
        """What members say that is wrong with themselves, by their ids; a leader knows none of it.

        Releases that are too old for it say nothing.
        """
        _, status = self._cluster.ask(status_call())
        told = {}
        for member in status.members if status else ():
            if member.refusal:
                told[member.id] = f"refuses requests: {member.refusal}"
            elif member.is_disk_stalled:
                told[member.id] = "waits for its disk, which does not answer"
        return told

    def format_level(self) -> int:
        """Return the cluster's format version, or 0 if its release does not report one."""
        _, status = self._cluster.ask(status_call())
        level = status.store.get("formatLevel") if status else None
        return level if isinstance(level, int) else 0

    def drain(self, address: str, member: str, seconds: float) -> None:
        """Let the node at ``address`` send clients elsewhere."""
        if "socket_file" in self._access:
            raise _lone_socket(f"{short_name(address)} leaves")
        nearest = Cluster(self._endpoints_of(address), self._access, _DIRECT_S)
        nearest.ask(calls.drain_member(member, seconds))

    def _endpoints_of(self, address: str) -> tuple[str, ...]:
        where = f"{address.rpartition(':')[0]}:{self._rest_port}"
        return tuple(f"{scheme}://{where}" for scheme in self._schemes)


def _lone_socket(why: str) -> CommandFailed:
    return failed(
        f"{why}: name a user who may ask it, with --user NAME. The socket in DATA_DIR, which lets "
        "you in without one, leads to this node alone"
    )


# --- progress_lines:
# What a rollout says while it goes on: a line a step, with the time; or an object a line.


def _now() -> datetime:
    return datetime.now(UTC)


class ProgressLines:
    """Each line leaves at once: pods' logs are read while they run."""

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
        """``step`` and ``fields`` are for programs."""
        if self._as_json:
            self._console.tell(json_line({**self._times(), "step": step, "text": text, **fields}))
        else:
            at = self._now().astimezone().isoformat(sep=" ", timespec="milliseconds")[11:23]
            self._console.tell(f"{at}  {printable(text)}")

    def _times(self) -> dict[str, object]:
        at = self._now().isoformat(timespec="milliseconds").replace("+00:00", "Z")
        return {"time": at, "elapsedSeconds": round(self._clock() - self._begun_s, 3)}


# --- carrying:
# A rollout, carried out: look, do the next step, look again; until it is done or time is up.
#
# Refusals, broken connections and outcomes that nobody knows are all met alike: another look
# shows what is so, and the next step follows from that.

REFUSED = "refused"
_PAUSE_S = 0.3
_QUIET_S = 1.0
"""A trouble that passes sooner is none: a new leader has to hear from everybody first."""
_TELL_EVERY_S = 5.0
_SHOWN_MAX = 400
_DRAINED_FOR_S = 60.0
"""Longer than the wait: for removing them. If that does not come to pass, they are ready again."""

Plan = Callable[[View], Step]
Action = Lead | RemoveMember | AddMember | LetVote


class Limits(Struct, frozen=True):
    """``patience_s`` is for what will hardly pass by itself. ``way_out`` is told at its end.

    After that ``no_cluster`` is told if nobody could be asked.

    ``steady_s``: how long nothing may be in the way before anything is done. A leader takes a
    node that died a moment ago for active until an election timeout is over. ``drain_s``: how
    long clients may take to hear that a node which is to be removed is not ready any more.
    """

    timeout_s: float
    patience_s: float
    unreached_s: float
    way_out: str
    no_cluster: str = ""
    steady_s: float = 0.0
    drain_s: float = 0.0


class _Trouble(Struct):
    """What is in the way now, since when, and when it was last told."""

    kind: str
    since_s: float
    told_s: float


class Rollout:
    """One run of a command."""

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
        self._drained: set[str] = set()  # members that were told, or could not be

    def carry_out(self, plan: Plan, *, removes: bool) -> None:
        """Raises :class:`CommandFailed` if it does not come to its end."""
        view = self._look()
        self._progress.tell("begin", beginning(view))
        for remark in remarks(view, removes=removes):
            self._progress.tell("note", remark)
        while not (isinstance(step := plan(view), Finished) and self._is_steady):
            if not isinstance(step, Wait) and self._trouble and self._trouble.kind != REFUSED:
                self._trouble = None  # it has passed, and the next one is another one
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
        assert isinstance(step, Finished), "the loop ends with nothing else"
        self._progress.tell("done", step.told)

    @property
    def _is_steady(self) -> bool:
        return self._clock() >= self._steady_s

    def _settle(self, seconds: float) -> None:
        """Nothing is done for so long from now on."""
        self._steady_s = max(self._steady_s, self._clock() + seconds)

    # --- looking and waiting -----------------------------------------------------------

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
                    f"the cluster could not be asked: {error}",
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
        """A pause, told now and then; raises ``failure`` when time is up."""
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
        return "What was done so far is kept."

    # --- doing -------------------------------------------------------------------------

    def _do(self, step: Action) -> None:
        """What fails is tried again, if the next look still asks for it."""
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
        """What is to be told of it: for programs, in words, and of which member."""
        match step:
            case Lead(seat):
                self._cluster.change(calls.transfer_leadership(seat.member.id))
                return "lead", f"{seat.name} leads now", seat.member.id
            case RemoveMember(seat):
                members = self._cluster.change(calls.remove_member(seat.member.id))
                return "remove", f"{seat.name} is removed: {voters_of(members)}", seat.member.id
            case AddMember(address):
                added = self._cluster.change(calls.add_member(address)).member
                named = added.id if added else address
                return "add", f"{short_name(address)} is added as a learner: {named}", named
            case LetVote(seat):
                members = self._cluster.change(calls.promote_member(seat.member.id))
                return "promote", f"{seat.name} votes now: {voters_of(members)}", seat.member.id
            case _:
                assert_never(step)

    def _drain(self, seats: Sequence[Seat]) -> bool:
        """Whether nodes were told just now to send clients elsewhere: so these need time."""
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
                self._progress.tell("note", f"{seat.name} cannot be told to leave: {why}")
            else:
                told.append(seat.name)
        if told:
            wait = f"{self._limits.drain_s:g} s until nobody asks them any more"
            self._progress.tell("drain", f"{', '.join(told)}: not ready from now on; {wait}")
        return bool(told)


def _on_one_line(text: str) -> str:
    return shortened("; ".join(line.strip() for line in text.splitlines()), _SHOWN_MAX)


# --- commands

BEFORE_S, AFTER_S = 60.0, 240.0
"""Unless --timeout says otherwise; helm gives a hook five minutes, unless told otherwise."""

_PATIENCE_S = 10.0
"""For a voter that is not well: one that restarts is back by then."""
_UNREACHED_S = 15.0
"""For a cluster that cannot be asked: an election takes a second or two."""

_STEADY_S = 2.0


@reports_errors
def run_before(arguments: Namespace, console: Console) -> int:
    """DONE: the pods may be changed."""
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
    """DONE: all nodes vote and have caught up."""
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
            f"--replicas {arguments.replicas}: give a number from 1 to {REPLICAS_MAX}; a cluster "
            "that is to be gone is uninstalled, its members need not be removed"
        )
    return _pattern("--members", arguments.members, arguments.replicas)


def _checked_readers(arguments: Namespace) -> Ordinals | None:
    """None if none are to be looked after."""
    if (arguments.read_members is None) != (arguments.read_replicas is None):
        raise wrong_usage("--read-replicas and --read-members belong together")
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
        ordinals.address(replicas - 1)  # as of localhost:910{}, whose ports end at 9109
    except ValueError as error:
        raise wrong_usage(
            f"{option} {error}; an example: 'kv-{{}}.kv-headless.default.svc.cluster.local:8001'"
        ) from error
    return ordinals
