"""Rejects requests that need memory, before the kernel kills the process at its cgroup's limit.

================  ===========================================================================
memory in use     rejected
================  ===========================================================================
would pass 90 %   large reads and large writes
90 %, until 85 %  also small writes that grow the store, unless it has shrunk by a tenth since
95 %              also all other puts, because they add to the history
================  ===========================================================================

A store that has shrunk may grow again because Python reuses the memory of small objects, but often
cannot return it to the system. Deletes, lease renewals and administration are never rejected.

The decision is local, so it is made before a write is proposed, and never when it is applied.
"""

from collections.abc import Callable
from typing import Final

from kvorum.errors import Overloaded
from kvorum.mvcc.commands import (
    Command,
    CompareAndSet,
    EtcdTxn,
    Increment,
    LeaseGrant,
    Put,
    PutOp,
    Txn,
    parts_of,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Clock, MemoryUse
from kvorum.util.sizes import size_text

LARGE_READ_BYTES: Final = 256 << 10
LARGE_WRITE_BYTES: Final = 16 << 10
WRITE_COPIES: Final = 3
"""A pending write will also be in the log, in a message to peers, and in the store."""
_RELIEVED, _SHORT, _CRITICAL = 0.85, 0.9, 0.95
_SHRUNK: Final = 0.9
_SAMPLE_S: Final = 0.25
_RELAXED_SAMPLE_S: Final = 2.0
"""The interval between samples while at most half of the memory is used, or there is no limit."""
_BACKUP_RECORDS: Final = b"_backups/"


class MemoryGuard:
    """Samples the memory use periodically, and at once when requests may have taken much of it."""

    def __init__(
        self, machine: StateMachine, clock: Clock, sample: Callable[[], MemoryUse | None]
    ) -> None:
        self._machine = machine
        self._clock = clock
        self._read = sample
        self.use: MemoryUse | None = None
        self.is_short = False
        self.rejections = 0
        self._short_store_bytes = 0  # the store's size when memory became short
        self._admitted_bytes = 0  # since the last sample
        self._next_sample_s = 0.0
        self._sample()

    def tick(self) -> None:
        if self._clock.monotonic_s() >= self._next_sample_s:
            self._sample()

    def check_read(self, size_bytes: int) -> None:
        """Raise ``Overloaded`` if a response is large and the memory for sending it is missing."""
        if size_bytes > LARGE_READ_BYTES and not self._fits(size_bytes):
            raise self._error("read fewer keys at a time")

    def check_write(self, command: Command, size_bytes: int, pending_bytes: int) -> None:
        """Raise ``Overloaded`` if a write of ``size_bytes`` may not join the pending ones."""
        growth_bytes = self._growth_bytes(command)
        if growth_bytes is None:
            return
        if size_bytes > LARGE_WRITE_BYTES and growth_bytes >= 0:
            is_allowed = self._fits(WRITE_COPIES * (size_bytes + pending_bytes))
        elif self.use is not None and self.use.share >= _CRITICAL:
            is_allowed = growth_bytes < 0
        else:
            is_allowed = not self.is_short or growth_bytes <= 0 or self._has_shrunk()
        if not is_allowed:
            raise self._error("delete keys")

    def _has_shrunk(self) -> bool:
        return self._machine.data_bytes < _SHRUNK * self._short_store_bytes

    def _growth_bytes(self, command: Command) -> int | None:
        """Return the most that one value of a write grows, or None if the write is exempt."""
        match command:
            case Put() | CompareAndSet():
                puts = [(command.key, len(command.value))]
            case Txn() | EtcdTxn():
                ops = [op for op in parts_of(command) if isinstance(op, PutOp)]
                puts = [(op.key, len(op.value)) for op in ops]
            case Increment():
                return int(self._machine.get(command.key) is None)
            case _:
                return 1 if isinstance(command, LeaseGrant) else None
        growths = [
            size_bytes + 1
            if (old := self._machine.get(key)) is None
            else size_bytes - len(old.value)
            for key, size_bytes in puts
            if size_bytes > LARGE_WRITE_BYTES or not key.startswith(_BACKUP_RECORDS)
        ]
        return max(growths, default=None)

    def _fits(self, size_bytes: int) -> bool:
        if self.use is not None:
            self._admitted_bytes += size_bytes
            if 2 * self._admitted_bytes > self._room_bytes():
                self._sample()
        return self.use is None or size_bytes <= self._room_bytes()

    def _room_bytes(self) -> int:
        use = self.use
        if use is None or self.is_short:
            return 0
        return int(_SHORT * use.limit_bytes) - use.used_bytes

    def _sample(self) -> None:
        self.use, self._admitted_bytes = self._read(), 0
        share = 0.0 if self.use is None else self.use.share
        if not self.is_short:
            self._short_store_bytes = self._machine.data_bytes
        self.is_short = share >= (_RELIEVED if self.is_short else _SHORT)
        interval_s = _SAMPLE_S if share > 0.5 else _RELAXED_SAMPLE_S
        self._next_sample_s = self._clock.monotonic_s() + interval_s

    def describe(self) -> str:
        """Return how much memory is in use. There must be a limit."""
        assert self.use is not None, "there is a memory limit"
        used, limit = size_text(self.use.used_bytes), size_text(self.use.limit_bytes)
        return f"{used} of the memory limit of {limit} are in use"

    def _error(self, advice: str) -> Overloaded:
        self.rejections += 1
        return Overloaded(
            f"this node is short of memory ({self.describe()}); {advice}, or raise the limit"
        )
