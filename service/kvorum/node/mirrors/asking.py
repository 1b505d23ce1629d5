"""The writer's side of a question: it finds a holder of a record, and waits for its answer."""

import asyncio
from itertools import count
from math import inf
from typing import Final

from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.directory import Directory
from kvorum.node.mirrors.notes import Answered, Ask, Exchange, Pace, Started
from kvorum.raft.types import NodeId
from kvorum.schemas.checks import CHECK_S, Edit

REPEAT_S: Final = 0.4
"""The time after which a question is sent again, so that another instance gets it."""
_BYTES_PER_S: Final = 1 << 20
"""The least rate at which a large question is expected to reach an instance."""
_RETURN_POLL_S: Final = 0.05


def size_of(edits: list[Edit]) -> int:
    return sum([len(edit.key) + len(edit.value or b"") for edit in edits])


class Asking:
    """One question about one record. ``answer`` has no results if no instance has given any.

    It gives up after ``CHECK_S`` without a sign of an instance, or when its time is over.
    """

    def __init__(self, asker: Asker, ask: Ask) -> None:
        self._asker = asker
        self._ask = ask
        self.answer: asyncio.Future[Answered] = asyncio.get_running_loop().create_future()
        now_s = asker.now_s()
        transfer_s = sum(map(size_of, ask.steps)) / _BYTES_PER_S
        self._repeat_s = REPEAT_S + transfer_s
        self._deadline_s = now_s + ask.timeout_s
        self._give_up_s = now_s + CHECK_S + transfer_s
        self._next_s = now_s  # at which to send it
        self._sent_s: dict[NodeId, float] = {}
        self._declined: set[NodeId] = set()
        self._timer: asyncio.TimerHandle | None = None

    def step(self) -> None:
        """Send the question to the next holder if that is due, or give up."""
        asker, ask, now_s = self._asker, self._ask, self._asker.now_s()
        if self.answer.done():
            return
        end_s = min(self._deadline_s, self._give_up_s)
        paces = asker.directory.holders_of(ask.record)
        slowest = Pace.SLOW if ask.timeout_s > CHECK_S else Pace.QUICK
        able = [
            holder
            for holder, pace in paces.items()
            if holder not in self._declined
            and (pace <= slowest or holder in self._sent_s)
            and asker.exchange.reaches(holder)
        ]
        # The instances of a holder that is gone may be moving to another.
        is_moving = not all(map(asker.exchange.reaches, paces)) or (
            not paces and asker.directory.is_expected(ask.record)
        )
        if now_s >= end_s or not (able or is_moving):
            self.finish(Answered(ask.id))
            return
        if not able:
            self._wake_at(min(end_s, now_s + _RETURN_POLL_S))
        elif now_s < self._next_s:
            self._wake_at(min(end_s, self._next_s))
        else:
            holder = min(able, key=lambda each: self._sent_s.get(each, -inf))
            self._sent_s[holder], self._next_s = now_s, now_s + self._repeat_s
            self._wake_at(min(end_s, self._next_s))
            asker.exchange.send(holder, ask)

    def on_started(self) -> None:
        """Stop repeating the question for as long as an instance keeps working."""
        now_s = self._asker.now_s()
        self._next_s = now_s + CHECK_S / 2
        self._give_up_s = max(self._give_up_s, self._next_s + CHECK_S)

    def on_answered(self, holder: NodeId, answered: Answered) -> None:
        if answered.results:
            self.finish(answered)
            return
        if self._asker.directory.holders_of(self._ask.record).get(holder) is not None:
            self._declined.add(holder)
        self._next_s = self._asker.now_s()
        self._wake_at(self._next_s)

    def finish(self, answered: Answered | None = None) -> None:
        """End the question, by default without results."""
        self._asker.open.pop(self._ask.id, None)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if not self.answer.done():
            self.answer.set_result(answered or Answered(self._ask.id))

    def _wake_at(self, at_s: float) -> None:
        if self._timer is not None:
            self._timer.cancel()
        delay_s = max(at_s - self._asker.now_s(), 0.001)
        self._timer = asyncio.get_running_loop().call_later(delay_s, self.step)


class Asker:
    """The questions that this node has open."""

    def __init__(self, context: NodeContext, exchange: Exchange, directory: Directory) -> None:
        self.exchange = exchange
        self.directory = directory
        self.now_s = context.clock.monotonic_s
        self.open: dict[int, Asking] = {}
        self._machine = context.machine
        self._ids = count(context.options.incarnation)  # An answer may outlast a restart.
        exchange.handle(Started, self._on_started)
        exchange.handle(Answered, self._on_answered)

    def ask(self, record: str, steps: list[list[Edit]], timeout_s: float) -> Asking:
        """Start a question about changes to this node's present state."""
        ask = Ask(next(self._ids), record, self._machine.applied_index, steps, timeout_s)
        asking = self.open[ask.id] = Asking(self, ask)
        asking.step()
        return asking

    def _on_started(self, _: NodeId, note: Started) -> None:
        if (asking := self.open.get(note.id)) is not None:
            asking.on_started()

    def _on_answered(self, holder: NodeId, note: Answered) -> None:
        if (asking := self.open.get(note.id)) is not None:
            asking.on_answered(holder, note)
