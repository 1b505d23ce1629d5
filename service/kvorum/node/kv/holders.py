"""Lists locks, semaphores and elections with their holders, and releases one acquisition.

These are the operations of an operator, who does not know the names in use, and acts on what was
true a while ago. So each queue is read whole, because key order does not show its holder, and a
release names the fencing token of the acquisition that it means.

:mod:`kvorum.node.kv.locks` describes the queues. A semaphore is a queue that the Python client
keeps (:mod:`kvorum.schemas.lock_keys`). Each of its entries records the limit.
"""

import asyncio
from asyncio import Future
from collections.abc import AsyncIterator, Callable
from typing import NamedTuple

import msgspec
from msgspec import Raw, Struct

from kvorum.mvcc.commands import Compare, DeleteOp, Field, Relation
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Label, Outcome, prefix_range
from kvorum.node.kv.locks import WaitQueue, WaitQueues
from kvorum.node.kv.writes import ReadWriteService
from kvorum.schemas.holders import PREVIEW_CHARACTERS, WAITERS_MAX, Acquisition, HeldQueue
from kvorum.schemas.lock_keys import QueueName, lock_prefixes, queue_of

PAGE_ENTRIES = 2000
"""A page ends with the queue that brings its holders and listed waiters to this number."""
_STEPS_PER_YIELD = 64


class HoldersPage(NamedTuple):
    """``cursor`` continues the listing. It is None on the last page."""

    items: list[HeldQueue]
    cursor: str | None


class _Permit(Struct):
    """The value of a semaphore's entry."""

    limit: int
    holder: Raw = Raw(b"null")


class Holders:
    """The holders of all queues, for one caller."""

    def __init__(
        self,
        machine: StateMachine,
        may_read: Callable[[KeyRange], bool],
        store: ReadWriteService,
        queues: WaitQueues,
    ) -> None:
        self._machine = machine
        self._may_read = may_read
        self._store = store
        self._queues = queues

    async def page(self, prefix: str, cursor: str, *, limit: int, stale: bool) -> HoldersPage:
        """List the queues whose name starts with ``prefix``, as far as the caller may read them.

        Each queue is read at one revision, but different queues may be read at different ones.
        """
        if stale:
            self._store.check_age()
        else:
            await self._store.catch_up()
        items: list[HeldQueue] = []
        entries, end = 0, b""
        async for name in self._names(prefix, cursor.encode()):
            keys = prefix_range(name.prefix.encode())
            if not self._may_read(keys) or not (
                queue := await self._queues.read(self._store, keys)
            ):
                continue
            if len(items) == limit or entries >= PAGE_ENTRIES:
                return HoldersPage(items, end.decode())
            item = await _describe(name, queue)
            items.append(item)
            entries, end = entries + len(item.holders) + len(item.waiters), _after(name)
        return HoldersPage(items, None)

    def release(
        self, request_id: str, name: QueueName, lease: str, token: int, label: Label | None
    ) -> Future[Outcome]:
        """Delete the entry of ``lease`` if it has ``token``. Otherwise the status is OTHERWISE."""
        key = (name.prefix + lease).encode()
        is_same = Compare(key, Field.CREATE_REVISION, Relation.EQUAL, token)
        return self._store.write(request_id, (is_same,), (DeleteOp(key),), label=label)

    async def _names(self, prefix: str, start: bytes) -> AsyncIterator[QueueName]:
        """Yield the queues that have keys from ``start`` on, reading one key of each."""
        steps = 0
        for key_prefix in sorted(lock_prefixes(prefix)):
            keys = prefix_range(key_prefix.encode())
            start = max(start, keys.start)
            while start in keys:
                rest = self._machine.store.range(KeyRange(start, keys.end), limit=1, bytes_max=1)
                if not rest.items:
                    break
                key, _ = rest.items[0]
                name = queue_of(key)
                start = key + b"\0" if name is None else _after(name)
                if name is not None:
                    yield name
                steps += 1
                if steps % _STEPS_PER_YIELD == 0:
                    await asyncio.sleep(0)  # Local reads never yield.


def _after(name: QueueName) -> bytes:
    """Return the first key after those of a queue."""
    return name.prefix.encode().removesuffix(b"/") + b"0"


async def _describe(name: QueueName, queue: WaitQueue) -> HeldQueue:
    holders: list[Acquisition] = []
    waiters: list[Acquisition] = []
    is_semaphore = name.kind == "semaphore"
    entries = queue.items(len(queue) if is_semaphore else 1 + WAITERS_MAX)
    for position, (_, record) in enumerate(entries):
        value, limit = _permit(record.value, len(queue)) if is_semaphore else (record.value, 1)
        preview = value[: 4 * PREVIEW_CHARACTERS].decode(errors="replace")[:PREVIEW_CHARACTERS]
        entry = Acquisition(record.lease, record.create_revision, preview)
        if position < limit:
            holders.append(entry)
        elif len(waiters) < WAITERS_MAX:
            waiters.append(entry)
        if (position + 1) % _STEPS_PER_YIELD == 0:
            await asyncio.sleep(0)
    return HeldQueue(name.kind, name.name, holders, waiters, len(queue) - len(holders))


def _permit(value: bytes, length: int) -> tuple[bytes, int]:
    """Return the holder and the limit in a semaphore's entry. Without a limit, it is held."""
    try:
        permit = msgspec.json.decode(value, type=_Permit)
    except msgspec.DecodeError, RecursionError, UnicodeDecodeError:
        return value, length
    return bytes(permit.holder), permit.limit
