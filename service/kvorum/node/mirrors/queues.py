"""The writes that wait on this node for a check, in one queue for each set of records to ask.

A queue checks one group of writes at a time, and starts the next once those have been applied. So
the writes through one node keep their order, and each is checked on top of the earlier ones. A
write whose edits depend on the state is the first of its group.

Only the time spent on asking counts against a write's limit. A wait for a leader is no fault of
the application, and must not let a typo pass: it fails the write, as it would without a check.
"""

import asyncio
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvorum.errors import KvorumError, Overloaded
from kvorum.mvcc.commands import KeyCommand
from kvorum.mvcc.types import Outcome
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.asking import Asker, Asking, size_of
from kvorum.node.mirrors.edits import TooManyEdits, edits_of, is_blind
from kvorum.node.mirrors.records import parts_of_record
from kvorum.node.mirrors.results import Said
from kvorum.node.waiters import Waiter, complete, observe
from kvorum.schemas.checks import CHECK_BYTES_MAX, CheckState, Edit, StepResult

GROUP_MAX: Final = 64
GROUP_BYTES_MAX: Final = 1 << 20
"""The limits of a group, unless it is a single write."""
QUEUE_WRITES_MAX: Final = 1024
QUEUE_BYTES_MAX: Final = 2 * CHECK_BYTES_MAX
NODE_WRITES_MAX: Final = 8 * QUEUE_WRITES_MAX
NODE_BYTES_MAX: Final = 4 * QUEUE_BYTES_MAX

type Answers = Mapping[str, Said | None]
type Follow = Callable[[Waiter[Outcome]], Waiter[Outcome]]
"""Wraps the waiter of a write that is proposed, so that its queue can wait for the outcome."""

_log = logging.getLogger("kvorum.node")


@dataclass(slots=True, eq=False)
class HeldWrite:
    """A write that waits for its check, or with ``is_trial`` a change that will not be written.

    The queue calls one of ``proceed`` and ``fail``, unless the caller ``has_left``.
    """

    command: KeyCommand
    size_bytes: int
    limit_s: float
    is_trial: bool
    has_left: Callable[[], bool]
    catch_up: Callable[[], Awaitable[None]]
    proceed: Callable[[Answers, Follow], None]
    fail: Callable[[KvorumError], None]
    due_s: float = 0.0  # on the queue's clock of asking
    expires_s: float = 0.0  # on its clock of all other time
    is_over: bool = False


class _Round:
    """The questions about one group, and the edits that each record was asked about."""

    def __init__(self) -> None:
        self.questions: dict[str, Asking] = {}
        self.steps: dict[str, list[list[Edit]]] = {}

    def unanswered(self) -> list[asyncio.Future[Any]]:
        return [each.answer for each in self.questions.values() if not each.answer.done()]

    def answers_for(self, position: int) -> Answers:
        answers: dict[str, Said | None] = {}
        for record, steps in self.steps.items():
            if not steps[position]:
                answers[record] = None
            elif position < len(results := self._results_of(record)):
                host = self.questions[record].answer.result().host
                answers[record] = Said(results[position], host)
        return answers

    def decided(self, group: list[HeldWrite]) -> list[Answers]:
        """Return the answers for the first writes of the group. The others must be asked again.

        An instance builds each step on those that it has not refused itself. So once a write is
        refused, only the records that have refused it too, or that it leaves alone, are up to date.
        A record that has not answered is then no longer awaited, so it counts as outdated too.
        """
        counts = {record: len(self._results_of(record)) for record in self.questions}
        outdated: set[str] = set()
        decided: list[Answers] = []
        for position, write in enumerate(group):
            concerned = {record for record in counts if self.steps[record][position]}
            unusable = {
                each for each in concerned if each in outdated or 0 < counts[each] <= position
            }
            given = self.answers_for(position).items()
            answers = {record: said for record, said in given if record not in unusable}
            refusing = _refusing(answers)
            if unusable and not refusing:
                break
            decided.append(answers)
            if refusing and write.is_over:  # It may have been stored before this answer came.
                break
            if refusing:
                outdated |= concerned - refusing
                outdated.update(record for record, count in counts.items() if not count)
        return decided

    def _results_of(self, record: str) -> list[StepResult]:
        answer = self.questions[record].answer
        return answer.result().results if answer.done() else []


def _refusing(answers: Answers) -> set[str]:
    return {
        record
        for record, said in answers.items()
        if said is not None and said.result.state is CheckState.REFUSED
    }


class _Proposed:
    """The writes that a queue has let proceed since its last group, until they have an outcome."""

    def __init__(self) -> None:
        self._count = 0
        self._all_done: asyncio.Future[None] | None = None

    def follow(self, waiter: Waiter[Outcome]) -> Waiter[Outcome]:
        self._count += 1
        return observe(waiter, self._on_outcome)

    async def wait(self, timeout_s: float) -> None:
        if self._count:
            self._all_done = all_done = asyncio.get_running_loop().create_future()
            await asyncio.wait([all_done], timeout=timeout_s)

    def _on_outcome(self, _outcome: Outcome | None, _error: BaseException | None) -> None:
        self._count -= 1
        if not self._count and self._all_done is not None:
            complete(self._all_done)


class _Queue:
    def __init__(self, context: NodeContext, asker: Asker, records: tuple[str, ...]) -> None:
        self._machine = context.machine
        self._now_s = context.clock.monotonic_s
        self._timeout_s = context.options.request_timeout_s
        self._asker = asker
        self._prefixes = {record: parts_of_record(record).prefix.encode() for record in records}
        self._waiting: deque[HeldWrite] = deque()
        self._group: list[HeldWrite] = []
        self._proposed = _Proposed()
        self._asked_s = 0.0
        self._asking_since_s: float | None = None
        self._arrival: asyncio.Future[None] | None = None
        self.count = self.size_bytes = 0

    def add(self, write: HeldWrite) -> None:
        asked_s = self._time_asking_s()
        write.due_s = asked_s + write.limit_s
        write.expires_s = self._now_s() - asked_s + self._timeout_s
        self._waiting.append(write)
        self.count += 1
        self.size_bytes += write.size_bytes
        if self._arrival is not None and write.limit_s < self._longest_limit_s():
            complete(self._arrival)  # It may be due before all others.

    def fail_all(self, error: KvorumError) -> None:
        for write in (*self._group, *self._waiting):
            self._fail(write, error)

    async def serve(self) -> None:
        """Check groups of writes until none is waiting or being applied."""
        while self._take_group():
            try:
                await self._check_group()
            except Exception:  # noqa: BLE001 - A fault here must not hold writes back.
                _log.exception("the check of a write has failed, so it proceeds unchecked")
                for write in self._group:
                    self._proceed(write, {})
            self._waiting.extendleft(reversed(self._group))
            self._group = []
            await self._proposed.wait(self._timeout_s)
            self._proposed = _Proposed()

    def _take_group(self) -> bool:
        group, size_bytes = self._group, 0
        other_s = self._now_s() - self._time_asking_s()
        while self._waiting and len(group) < GROUP_MAX:
            write = self._waiting[0]
            if other_s > write.expires_s:
                self._fail(write, Overloaded("earlier writes below this prefix take too long"))
            if write.is_over or write.has_left():
                self._end(self._waiting.popleft())
                continue
            size_bytes += write.size_bytes
            if group and (size_bytes > GROUP_BYTES_MAX or not _can_follow(group[0], write)):
                break
            group.append(self._waiting.popleft())
        return bool(group)

    async def _check_group(self) -> None:
        """Finish the first writes of the group. The others stay in it, to be checked again."""
        group = self._group
        try:
            await group[0].catch_up()
        except KvorumError as error:
            self._fail(group[0], error)
            return
        round_ = _Round()
        try:
            await self._start(round_)
        except TooManyEdits:
            self._proceed(group[0], {})
            return
        self._asking_since_s = self._now_s()
        try:
            while (unanswered := round_.unanswered()) and not self._is_decided(round_):
                self._arrival = asyncio.get_running_loop().create_future()
                due_s = min(write.due_s for write in (*group, *self._waiting) if not write.is_over)
                await asyncio.wait(
                    (*unanswered, self._arrival),
                    timeout=max(due_s - self._time_asking_s(), 0.001),
                    return_when=asyncio.FIRST_COMPLETED,
                )
                self._release_due(round_)
        finally:
            self._asked_s, self._asking_since_s, self._arrival = self._time_asking_s(), None, None
            for question in round_.questions.values():
                question.finish()
        for write, answers in zip(group, round_.decided(group), strict=False):
            self._proceed(write, answers)

    async def _start(self, round_: _Round) -> None:
        prefixes = sorted(set(self._prefixes.values()))
        steps = [await edits_of(write.command, prefixes, self._machine) for write in self._group]
        if size_of(steps[0]) > CHECK_BYTES_MAX:
            raise TooManyEdits
        timeout_s = max(write.due_s for write in self._group) - self._asked_s
        for record, prefix in self._prefixes.items():
            own = [[edit for edit in step if edit.key.startswith(prefix)] for step in steps]
            round_.steps[record] = own
            if any(own):
                round_.questions[record] = self._asker.ask(record, own, timeout_s)

    def _is_decided(self, round_: _Round) -> bool:
        """Return whether the first write of the group is refused, or none is waiting any more."""
        is_refused = bool(_refusing(round_.answers_for(0)))
        return is_refused or all(write.is_over or write.has_left() for write in self._group)

    def _release_due(self, round_: _Round) -> None:
        """Let the writes whose time is over proceed, with the answers that there are."""
        asked_s = self._time_asking_s()
        due = [write for write in (*self._group, *self._waiting) if write.due_s <= asked_s]
        decided = dict(zip(self._group, round_.decided(self._group), strict=False)) if due else {}
        for write in due:
            self._proceed(write, decided.get(write, {}))

    def _time_asking_s(self) -> float:
        since_s = self._asking_since_s
        return self._asked_s + (0.0 if since_s is None else self._now_s() - since_s)

    def _longest_limit_s(self) -> float:
        return max((write.limit_s for write in self._group), default=0.0)

    def _proceed(self, write: HeldWrite, answers: Answers) -> None:
        if self._end(write):
            write.proceed(answers, self._proposed.follow)

    def _fail(self, write: HeldWrite, error: KvorumError) -> None:
        if self._end(write):
            write.fail(error)

    def _end(self, write: HeldWrite) -> bool:
        """Mark a write as over. Return whether its caller still has to be told."""
        if write.is_over:
            return False
        write.is_over = True
        self.count -= 1
        self.size_bytes -= write.size_bytes
        return not write.has_left()


def _can_follow(first: HeldWrite, write: HeldWrite) -> bool:
    return not (first.is_trial or write.is_trial) and is_blind(write.command)


class Queues:
    """All queues of this node. A queue and its task exist only while it has work."""

    def __init__(self, context: NodeContext, asker: Asker) -> None:
        self._context = context
        self._asker = asker
        self._queues: dict[tuple[str, ...], _Queue] = {}
        self._tasks: set[asyncio.Task[None]] = set()

    def add(self, records: tuple[str, ...], write: HeldWrite) -> None:
        """Queue a write, or raise ``Overloaded``."""
        queue = self._queues.get(records)
        if queue is not None and queue.count:
            _check_room(queue.count, queue.size_bytes + write.size_bytes, of_node=False)
        count = sum(each.count for each in self._queues.values())
        size_bytes = sum(each.size_bytes for each in self._queues.values())
        _check_room(count, size_bytes + write.size_bytes, of_node=True)
        if queue is None:
            queue = self._queues[records] = _Queue(self._context, self._asker, records)
            task = asyncio.get_running_loop().create_task(self._serve(records, queue))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        queue.add(write)

    async def _serve(self, records: tuple[str, ...], queue: _Queue) -> None:
        try:
            await queue.serve()
        finally:
            del self._queues[records]

    @property
    def is_busy(self) -> bool:
        return bool(self._queues or self._asker.open)

    @property
    def count(self) -> int:
        return sum(queue.count for queue in self._queues.values())

    def fail_all(self, error: KvorumError) -> None:
        """Fail every waiting write, because this node has stopped serving."""
        for queue in self._queues.values():
            queue.fail_all(error)
        for question in list(self._asker.open.values()):
            question.finish()


def _check_room(count: int, size_bytes: int, *, of_node: bool) -> None:
    count_max = NODE_WRITES_MAX if of_node else QUEUE_WRITES_MAX
    bytes_max = NODE_BYTES_MAX if of_node else QUEUE_BYTES_MAX
    if count >= count_max or size_bytes > bytes_max:
        where = "on this node" if of_node else "below this prefix"
        raise Overloaded(f"too many writes {where} wait for an application's check")
