"""A rollout, carried out: look, do the next step, look again; until it is done or time is up.

Refusals, broken connections and outcomes that nobody knows are all met alike: another look
shows what is so, and the next step follows from that.
"""

from collections.abc import Callable, Sequence
from time import monotonic
from typing import assert_never

from msgspec import Struct

from kvorum.cli.common.command_failed import CommandFailed, failed
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.notice import Notice
from kvorum.cli.common.output import shortened
from kvorum.cli.members.words import voters_of
from kvorum.cli.rollout.leader_view import LeaderView
from kvorum.cli.rollout.ordinals import Ordinals, short_name
from kvorum.cli.rollout.planning import (
    AddMember,
    Finished,
    Lead,
    LetVote,
    Refuse,
    RemoveMember,
    Step,
    Wait,
)
from kvorum.cli.rollout.progress_lines import ProgressLines
from kvorum.cli.rollout.view import Seat, View
from kvorum.cli.rollout.words import (
    NO_SUCH_NAME,
    NOBODY,
    beginning,
    looking_at,
    paragraphs,
    remarks,
)
from kvorum.client import calls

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
                return View(self._ordinals, self._replicas, answer, self._beside, troubles)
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
