"""The holder's side of a check: it picks an instance, and passes on the question and the answer.

An instance has one open question at a time, so questions wait here, where their deadline is known.
It answers in order. If an answer is overdue, the holder sends an empty question, whose answer shows
that the first was lost. The instance is not asked anything else until it has answered.
"""

from collections import deque
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

from msgspec.structs import replace

from kvorum.mvcc.types import Record, prefix_range
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.changes import Changes
from kvorum.node.mirrors.instances import HeldInstance, Instances
from kvorum.node.mirrors.notes import Answered, Ask, Exchange, ForwardedAnswer, Pace, Started
from kvorum.node.mirrors.verdicts import is_record_key
from kvorum.raft.types import NodeId
from kvorum.schemas.checks import (
    CHECK_S,
    STARTED_CHECK_S,
    Answer,
    CheckState,
    Edit,
    Question,
    StepResult,
)

STORED_KEYS_MAX: Final = 100_000
STORED_BYTES_MAX: Final = 32 << 20
"""The largest prefix whose writes can be checked, because an instance is first sent all of it."""
WAITING_MAX: Final = 64
"""The most questions that wait for the instances of one record."""
STARTED_S: Final = 0.5
"""How often a node is told that a check that it waits for is still running."""
_PROBE_S: Final = 1.0
"""The time after which an open question is followed by an empty one. It doubles each time."""


@dataclass(slots=True)
class _Asked:
    """A question from the node ``origin``, and the instances that could not answer it."""

    origin: NodeId
    ask: Ask
    deadline_s: float
    tried: set[str] = field(default_factory=set)

    def is_same(self, other: _Asked) -> bool:
        return self.origin == other.origin and self.ask.id == other.ask.id


@dataclass(slots=True)
class _Open:
    asked: _Asked
    number: int
    sent_s: float
    probe_s: float
    is_started: bool = False


class _Checker:
    """What the holder knows of one checking instance's questions."""

    def __init__(self, instance: HeldInstance) -> None:
        self.instance = instance
        self.number = 0  # of the last question
        self.open: _Open | None = None
        self.synced_revision: int | None = None  # at which its own keys are the stored ones
        self.check_s = instance.progress.check_s
        self.has_failed = False  # whether its last answer had no result

    def pace(self, now_s: float) -> Pace:
        if self.open is not None and (open_s := now_s - self.open.sent_s) >= CHECK_S:
            is_running = self.open.is_started and open_s < STARTED_CHECK_S
            return Pace.SLOW if is_running else Pace.SILENT
        return Pace.SLOW if self.check_s > CHECK_S else Pace.QUICK

    def cost(self) -> tuple[bool, bool, int]:
        """Rank the instance for the next question. The last one asked lacks the fewest keys."""
        return self.has_failed, self.check_s > CHECK_S, -(self.synced_revision or 0)


class Questions:
    """The questions for this node's instances. ``on_pace`` is called if a pace may have changed."""

    def __init__(
        self,
        context: NodeContext,
        exchange: Exchange,
        instances: Instances,
        changes: Changes,
        on_pace: Callable[[], None],
    ) -> None:
        self._machine = context.machine
        self._now_s = context.clock.monotonic_s
        self._exchange = exchange
        self._instances = instances
        self._changes = changes
        self._on_pace = on_pace
        self._by_record: dict[str, dict[str, _Checker]] = {}
        self._busy: dict[str, _Checker] = {}  # those with an open question, by ticket
        self._waiting: dict[str, deque[_Asked]] = {}
        self._reminded_s = 0.0
        exchange.handle(Ask, self._on_ask)
        exchange.handle(ForwardedAnswer, self._on_answer)

    @property
    def is_busy(self) -> bool:
        return bool(self._busy or self._waiting)

    def paces(self) -> dict[str, Pace]:
        """Return the pace of the quickest instance of each record."""
        now_s = self._now_s()
        return {record: _best(each.values(), now_s) for record, each in self._by_record.items()}

    def follow(self, instance: HeldInstance) -> None:
        """Take note of an instance that has opened its stream, sent a report, or ended."""
        if not instance.checks:
            return
        checkers = self._by_record.setdefault(instance.record, {})
        if instance.is_open:
            checker = checkers.setdefault(instance.ticket, _Checker(instance))
            self._measure(checker, instance.progress.check_s)
        elif (ended := checkers.pop(instance.ticket, None)) is not None:
            self._close(ended, [])
        if not checkers:
            self._by_record.pop(instance.record, None)
        self._dispatch(instance.record)

    def answer(self, answer: Answer) -> None:
        """Accept an answer on any node. Only the instance knows its ticket."""
        results = answer.results and [_bounded(result) for result in answer.results]
        self._instances.forward(answer.ticket, ForwardedAnswer(replace(answer, results=results)))

    def dispatch_all(self) -> None:
        """Send the questions that can be sent now, such as those that have waited for an entry."""
        if self._waiting:
            for record in list(self._waiting):
                self._dispatch(record)

    def tick(self) -> None:
        self.dispatch_all()
        if not self._busy:
            return
        now_s = self._now_s()
        is_reminder_due = now_s - self._reminded_s >= STARTED_S
        for checker in list(self._busy.values()):
            self._probe(checker, now_s)
            if is_reminder_due:
                self._say_started(checker, now_s)
        if is_reminder_due:
            self._reminded_s = now_s
        self._on_pace()

    # --- Questions ---------------------------------------------------------------------

    def _on_ask(self, origin: NodeId, ask: Ask) -> None:
        """Queue a question. Its repetition goes to a further instance, if one is free."""
        asked = _Asked(origin, ask, self._now_s() + ask.timeout_s)
        waiting = self._waiting.setdefault(ask.record, deque())
        if len(waiting) >= WAITING_MAX:
            self._decline(asked)
        elif not any(map(asked.is_same, waiting)):
            waiting.append(asked)
        self._dispatch(ask.record)

    def _dispatch(self, record: str) -> None:
        waiting = self._waiting.pop(record, None)
        if waiting is None:
            return
        left = [asked for asked in waiting if not self._try_to_send(asked)]
        if left:  # Ending a stream may have queued its question again meanwhile.
            self._waiting.setdefault(record, deque()).extendleft(reversed(left))

    def _try_to_send(self, asked: _Asked) -> bool:
        """Send or drop a question. Return False if it must wait."""
        now_s, ask = self._now_s(), asked.ask
        if now_s >= asked.deadline_s:
            return True
        if self._machine.applied_index < ask.index:
            return False
        able = [
            checker
            for ticket, checker in self._by_record.get(ask.record, {}).items()
            if ticket not in asked.tried and _is_quick_enough(checker.pace(now_s), ask)
        ]
        free = [checker for checker in able if checker.open is None]
        for checker in sorted(free, key=_Checker.cost):
            if checker.instance.is_allowed():
                self._send(checker, asked, now_s)
                return True
        busy = [checker.open.asked for checker in able if checker.open is not None]
        if not busy:
            self._decline(asked)
        return all(map(asked.is_same, busy))

    def _send(self, checker: _Checker, asked: _Asked, now_s: float) -> None:
        self._changes.update()
        instance, synced = checker.instance, checker.synced_revision
        changed = None if synced is None else instance.changes.keys_after(synced)
        if changed is None:
            stored = self._whole_prefix(instance.changes.prefix)
        else:
            stored = [_edit_of(key, self._machine.get(key)) for key in changed]
        if stored is None or instance.changes.is_lost:
            self._decline(asked)
            return
        checker.synced_revision = self._machine.revision
        checker.number += 1
        checker.open = _Open(asked, checker.number, now_s, now_s + _PROBE_S)
        self._busy[instance.ticket] = checker
        timeout_s = asked.deadline_s - now_s
        instance.send(Question(checker.number, stored, asked.ask.steps, timeout_s, changed is None))

    def _whole_prefix(self, prefix: bytes) -> list[Edit] | None:
        keys = prefix_range(prefix)
        page = self._machine.store.range(keys, limit=STORED_KEYS_MAX, bytes_max=STORED_BYTES_MAX)
        if page.more:
            return None
        return [_edit_of(key, record) for key, record in page.items if not is_record_key(key)]

    def _probe(self, checker: _Checker, now_s: float) -> None:
        question = checker.open
        if question is not None and now_s >= question.probe_s:
            question.probe_s = now_s + min(now_s - question.sent_s, STARTED_CHECK_S)
            if not checker.instance.has_unsent_events:
                checker.number += 1
                checker.instance.send(Question(checker.number, [], [], CHECK_S))

    def _decline(self, asked: _Asked) -> None:
        self._exchange.send(asked.origin, Answered(asked.ask.id))

    # --- Answers -----------------------------------------------------------------------

    def _on_answer(self, _: NodeId, note: ForwardedAnswer) -> None:
        answer = note.answer
        checker = self._busy.get(answer.ticket)
        question = None if checker is None else checker.open
        if checker is None or question is None or answer.number < question.number:
            return
        is_awaited = answer.number == question.number
        if answer.results is None:
            question.is_started |= is_awaited
            self._say_started(checker, self._now_s())
            return
        is_valid = is_awaited and checker.instance.is_allowed()
        if is_awaited:
            checker.has_failed = _has_no_result(answer.results)
            self._measure(checker, answer.check_s)
        self._close(checker, answer.results if is_valid else [])
        self._dispatch(checker.instance.record)

    def _close(self, checker: _Checker, results: list[StepResult]) -> None:
        """Finish an instance's open question. Without a result, another instance may have one."""
        question, checker.open = checker.open, None
        if question is None:
            return
        instance, asked = checker.instance, question.asked
        del self._busy[instance.ticket]
        if self._now_s() - question.sent_s >= CHECK_S:
            self._on_pace()
        if not _has_no_result(results):
            results = results[: len(asked.ask.steps)]
            self._exchange.send(asked.origin, Answered(asked.ask.id, results, instance.host))
        elif asked.tried:  # A check that is broken on every host must not take a turn on each.
            self._decline(asked)
        else:
            if checker.has_failed or not instance.is_open:  # Otherwise, only its answer was lost.
                asked.tried.add(instance.ticket)
            self._waiting.setdefault(instance.record, deque()).appendleft(asked)

    def _measure(self, checker: _Checker, check_s: float) -> None:
        has_crossed = (check_s > CHECK_S) != (checker.check_s > CHECK_S)
        checker.check_s = check_s
        if has_crossed:
            self._on_pace()

    def _say_started(self, checker: _Checker, now_s: float) -> None:
        """Tell the nodes that wait for this instance, or behind it, that it is working."""
        question = checker.open
        if question is None or not question.is_started or checker.pace(now_s) is Pace.SILENT:
            return
        for asked in (question.asked, *self._waiting.get(checker.instance.record, ())):
            if now_s < asked.deadline_s:
                self._exchange.send(asked.origin, Started(asked.ask.id))


def _best(checkers: Iterable[_Checker], now_s: float) -> Pace:
    best = Pace.SILENT
    for checker in checkers:
        best = min(best, checker.pace(now_s))
        if best is Pace.QUICK:
            break
    return best


def _is_quick_enough(pace: Pace, ask: Ask) -> bool:
    return pace is Pace.QUICK or (pace is Pace.SLOW and ask.timeout_s > CHECK_S)


def _has_no_result(results: list[StepResult]) -> bool:
    return not results or results[0].state is CheckState.UNCHECKED


def _edit_of(key: bytes, record: Record | None) -> Edit:
    if record is None:
        return Edit(key)
    return Edit(key, record.value, record.content_type, record.lease)


def _bounded(result: StepResult) -> StepResult:
    state = CheckState.UNCHECKED if result.state is CheckState.SKIPPED else result.state
    problems = [remark.shortened() for remark in result.problems]
    return StepResult(state, problems, [remark.shortened() for remark in result.warnings])
