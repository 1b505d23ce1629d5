"""Admission of writes that would use up leases, a lock's queue or memory.

Leases and lock waiters are replicated and have no owner. So each node notes who creates them
through it, once half of the limit is used, and applies the reserve before it proposes the write.
"""

from collections import deque
from collections.abc import Callable
from math import ceil
from typing import Final

from kvorum.mvcc.commands import LeaseGrant, decode_command
from kvorum.mvcc.types import KeyRange
from kvorum.net.shared_limits import Holder, SharedLimit, current_holder
from kvorum.node.consensus.context import NodeContext
from kvorum.node.limits.memory import LARGE_WRITE_BYTES, MemoryGuard
from kvorum.schemas.space import LEASE_BYTES

_SWEPT_PER_S: Final = 25_600
_SWEPT_MAX: Final = 2560
"""The most objects that one sweep checks, since it blocks the event loop."""
_QUOTA_SHARE_MIN: Final = 10
"""Leases are not blamed for a full store unless they take a tenth of the quota."""


class Ledger[Id]:
    """Counts replicated objects for the clients that created them, until they are gone."""

    def __init__(
        self, context: NodeContext, limit: SharedLimit, exists: Callable[[Id], object]
    ) -> None:
        self.limit = limit
        self._exists = exists
        self._clock = context.clock
        self._timeout_s = context.options.request_timeout_s
        self._holders: dict[Id, Holder] = {}
        self._pending: deque[tuple[float, Id]] = deque()  # may not have been created yet
        self._created: deque[Id] = deque()
        self._swept_s = context.clock.monotonic_s()

    def admit(self, identifier: Id, holder: Holder) -> None:
        """Count a new object, or raise ``Overloaded`` if its holder may not have another."""
        used, limit = self.limit.usage()
        if identifier in self._holders or not limit <= 2 * used < 2 * limit:
            return
        self.limit.check(holder)
        self.limit.add(holder)
        self._holders[identifier] = holder
        self._pending.append((self._clock.monotonic_s() + self._timeout_s, identifier))

    def sweep(self) -> None:
        """Check some of the counted objects, and stop counting those that are gone."""
        now_s = self._clock.monotonic_s()
        while self._pending and self._pending[0][0] <= now_s:
            self._created.append(self._pending.popleft()[1])
        due = ceil((now_s - self._swept_s) * _SWEPT_PER_S)
        self._swept_s = now_s
        for _ in range(min(len(self._created), due, _SWEPT_MAX)):
            if self._exists(self._created[0]):
                self._created.rotate(-1)
            else:
                self.limit.remove(self._holders.pop(self._created.popleft()))


class LockWaiters:
    """The reserve in the queues of locks and elections. Its usage is the latest long queue."""

    def __init__(self, context: NodeContext, length_max: int) -> None:
        self._machine = machine = context.machine
        self._length_max = length_max
        self._queue: KeyRange | None = None
        limit = SharedLimit("lock_waiters", "places in a lock's queue", self._usage)
        self.ledger = Ledger[bytes](context, limit, lambda key: machine.get(key))  # noqa: PLW0108 - a snapshot replaces it

    def _usage(self) -> tuple[int, int]:
        return 0 if self._queue is None else self._machine.count(self._queue), self._length_max

    def admit(self, queue: KeyRange, key: bytes) -> None:
        """Count a new waiter in a long queue for its address. Raises ``Overloaded``."""
        self._queue = queue
        if (holder := current_holder()) is not None:
            self.ledger.admit(key, holder)


class WriteAdmission:
    """Checks the writes of clients. Those up to ``unchecked_bytes`` need no check at the moment."""

    def __init__(self, context: NodeContext, memory: MemoryGuard) -> None:
        self._machine = context.machine
        self._options = context.options
        self._memory = memory
        limit = SharedLimit("leases", "leases", self._lease_usage)
        self.leases = Ledger[str](context, limit, context.machine.lease)
        self.unchecked_bytes = 0

    def tick(self) -> None:
        self.leases.sweep()
        used, limit = self._lease_usage()
        if self._memory.is_short or 2 * used >= limit:
            self.unchecked_bytes = 0
        elif self._memory.use is None:
            self.unchecked_bytes = self._options.pending_bytes_max
        else:
            self.unchecked_bytes = LARGE_WRITE_BYTES

    def check(self, encoded: bytes, holder: Holder, pending_bytes: int) -> None:
        """Raise ``Overloaded`` if a command may not be proposed."""
        command = decode_command(encoded)
        self._memory.check_write(command, len(encoded), pending_bytes)
        if isinstance(command, LeaseGrant):
            self.leases.admit(command.lease, holder)

    def _lease_usage(self) -> tuple[int, int]:
        """Return the number of leases, and the most that their limit and the quota allow."""
        machine, quota_bytes = self._machine, self._options.quota_bytes
        granted, limit = machine.granted_leases, self._options.thresholds.leases_max
        if quota_bytes:
            fitting = granted + (quota_bytes - machine.size_bytes) // LEASE_BYTES
            limit = min(limit, max(fitting, quota_bytes // _QUOTA_SHARE_MIN // LEASE_BYTES, 1))
        return granted, limit
