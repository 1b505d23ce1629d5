"""Clients that use transactions, range reads, leases and locks, and record the responses.

Their keys are separate from those of :mod:`tests.simulator.sim_clients`, whose history is checked
key by key.
"""

import asyncio
from asyncio import ensure_future
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from random import Random
from typing import Final

from kvorum.errors import InvalidRequest, OutcomeUnknown, Rejected
from kvorum.mvcc.commands import Compare, DeleteOp, Field, PutOp, Relation, WriteOp
from kvorum.mvcc.types import KeyRange, Outcome, RangePage, Status, prefix_range
from kvorum.node.kv.locks import LockService
from kvorum.node.kv.txn_results import Get, TxnOp, TxnResult
from tests.simulator.linearizability import Answer, Kind, Operation
from tests.simulator.sim_clients import Actor, Ask, ClientOptions, Line, Machine
from tests.simulator.told import Claimed, Item, RangeRead, Told, Write
from tests.simulator.trace import Trace

PREFIX: Final = b"t/"
EVERYTHING: Final = prefix_range(PREFIX)
LOCKS: Final = ("red", "blue/green")
TTLS_MS: Final = (1000, 1500, 3000)
TTL_MS_MAX: Final = max(TTLS_MS)

_KEYS: Final = tuple(PREFIX + b"%d" % number for number in range(5))


class Coordinator(Actor):
    """A client that uses transactions, range reads, leases and locks."""

    def __init__(
        self,
        name: str,
        machines: Sequence[Machine],
        line: Line,
        options: ClientOptions,
        told: Told,
        *,
        random: Random,
        trace: Trace,
    ) -> None:
        super().__init__(name, machines, line, random)
        self.operations: list[Operation] = []
        """Used only to check the real-time order of revisions."""
        self._options = options
        self._responses = told
        self._trace = trace
        self._revision = 0  # The highest revision seen.
        self._seen: dict[bytes, Item] = {}
        self._leases: list[str] = []

    async def run(self) -> None:
        """Make random calls until ``stopping`` is set, then finish the current one."""
        acts: tuple[Callable[[], Awaitable[None]], ...] = (
            *(self._transact, self._transact, self._read_range, self._read_range),
            *(self._put_with_a_lease, self._put_with_a_lease),
            *(self._tend_lease, self._lock, self._compact),
        )
        while not self.stopping:
            await asyncio.sleep(self._random.expovariate(1 / self._options.pause_s))
            self._count += 1
            await self._random.choice(acts)()

    # --- Transactions and reads ---

    async def _transact(self) -> None:
        """Run a random transaction whose conditions are based on previously read values."""
        random, request_id = self._random, self._new_id()
        keys = random.sample(_KEYS, 3)
        compares = tuple(self._compare(key) for key in keys[: random.randrange(3)])
        then: list[TxnOp] = [self._put_op(keys[0]), self._delete_op(keys[1])]
        orelse: list[TxnOp] = [self._put_op(keys[2])] if random.random() < 0.5 else []
        if random.random() < 0.5:
            then, orelse = [*then, Get(EVERYTHING, 100)], [Get(EVERYTHING, 100), *orelse]
        result = await self._write(
            request_id,
            lambda service: ensure_future(service.txn(request_id, compares, then, orelse)),
        )
        if result is not None:
            self._keep_reads(result)

    def _keep_reads(self, result: TxnResult) -> None:
        outcome = result.outcome
        before = outcome.revision - 1 if outcome.changed else outcome.revision
        for page in result.results or ():
            if isinstance(page, RangePage):
                self._responses.reads.append(RangeRead(EVERYTHING, before, _items(page)))

    def _compare(self, key: bytes) -> Compare:
        relation = self._random.choice(tuple(Relation))
        if key not in self._seen or self._random.random() < 0.3:
            return Compare(key, Field.VERSION, relation, self._random.randrange(3))
        _, value, revision = self._seen[key]
        if self._random.random() < 0.5:
            return Compare(key, Field.MOD_REVISION, relation, revision)
        relation = self._random.choice((Relation.EQUAL, Relation.NOT_EQUAL))
        return Compare(key, Field.VALUE, relation, value)

    def _put_op(self, key: bytes) -> PutOp:
        value = f'"{self.name}-{self._count}"'.encode()
        return PutOp(key, value, ttl_ms=self._random.choice((0, 0, *TTLS_MS)))

    def _delete_op(self, key: bytes) -> WriteOp:
        if self._random.random() < 0.7:
            return DeleteOp(key)
        return DeleteOp(PREFIX + b"x", PREFIX + b"y")  # The range of the leased keys.

    async def _read_range(self) -> None:
        """Read a range page by page from random nodes, all at one revision.

        The first page may be a stale or historical read.
        """
        random, stale = self._random, self._random.random() < 0.3
        revision = self._revision if random.random() < 0.2 else 0
        span, limit, reverse = EVERYTHING, random.choice((2, 100)), random.random() < 0.3
        items: list[Item] = []
        start = self._loop.time()
        while True:
            page = await self._page(span, limit, revision, reverse=reverse, stale=stale)
            if page is None:
                return
            items += _items(page)
            is_first, revision = not revision, page.revision
            if is_first and not stale:
                self._note(Kind.GET, Answer.MISSING, start, revision)
            if not page.more:
                break
            stale, last = False, page.last
            assert last is not None, "a partial page has a last key"
            span = KeyRange(span.start, last) if reverse else KeyRange(last + b"\0", span.end)
        items.sort()
        self._responses.reads.append(RangeRead(EVERYTHING, revision, items))
        self._seen = {item[0]: item for item in items}

    async def _page(
        self, span: KeyRange, limit: int, revision: int, *, reverse: bool, stale: bool
    ) -> RangePage | None:
        read = await self._try(  # It also fails if the revision is compacted or not yet applied.
            lambda service: service.range(
                self._new_id(), span, revision=revision, limit=limit, reverse=reverse, stale=stale
            )
        )
        return None if read is None else read.page

    async def _compact(self) -> None:
        if self._revision < 20 or self._random.random() < 0.5:
            return
        request_id, revision = self._new_id(), self._revision - 15
        await self._write(request_id, lambda service: service.compact(request_id, revision))

    # --- Leases ---

    async def _put_with_a_lease(self) -> None:
        request_id = self._new_id()
        if not self._leases or self._random.random() < 0.3:
            lease, ttl_ms = f"{self.name}-{self._count}", self._random.choice(TTLS_MS)
            outcome = await self._write(
                request_id, lambda service: service.grant_lease(request_id, lease, ttl_ms)
            )
            if outcome is not None and outcome.status is Status.SUCCESS:
                self._leases = [*self._leases[-2:], lease]
            return
        lease = self._random.choice(self._leases)
        key, value = PREFIX + b"x" + str(self._random.randrange(4)).encode(), b'"leased"'
        await self._write(
            request_id, lambda service: service.put(request_id, key, value, lease=lease)
        )

    async def _tend_lease(self) -> None:
        """Renew a random lease a few times, or occasionally revoke it."""
        if not self._leases:
            return
        request_id, lease = self._new_id(), self._random.choice(self._leases)
        if self._random.random() < 0.1:
            await self._write(request_id, lambda service: service.revoke_lease(request_id, lease))
            return
        for _ in range(self._random.randrange(1, 6)):
            await self._renew(lease)
            await asyncio.sleep(self._random.random())

    async def _renew(self, lease: str) -> None:
        request_id = self._new_id()
        with suppress(Rejected, OutcomeUnknown):  # A missed renewal is harmless.
            await self._call(lambda service: service.keep_alive(request_id, lease))

    async def _lock(self) -> None:
        """Try to acquire a lock, hold it for a while, and usually release it."""
        if not self._leases:
            return
        name, lease = self._random.choice(LOCKS), self._random.choice(self._leases)
        machine, request_id = self._random.choice(self._machines), self._new_id()
        queue, wait_s = self._random.random() < 0.8, self._random.random() * 1.5

        async def acquire(locks: LockService) -> Claimed:
            at = await locks.acquire(name, lease, wait_s=wait_s, queue=queue, request_id=request_id)
            return Claimed(locks.key_prefix(name), lease, at.token, at.position, at.revision)

        try:
            claimed = await self._line.call(machine, lambda kv: ensure_future(acquire(kv.locks)))
        except Rejected, OutcomeUnknown, InvalidRequest:
            return
        self._responses.claimed.append(claimed)
        if claimed.position:
            return
        await asyncio.sleep(self._random.random() * 2)
        if self._random.random() < 0.7:
            with suppress(Rejected, OutcomeUnknown):  # Then the lease will expire.
                await self._call(lambda service: ensure_future(service.locks.release(name, lease)))

    # --- Helpers ---

    async def _write[T: Outcome | TxnResult](self, request_id: str, ask: Ask[T]) -> T | None:
        """Send a write with retries and record its outcome. Return None if there is no result."""
        unsure, start = False, self._loop.time()
        for _ in range(self._options.attempts_max):
            try:
                response = await self._call(ask)
            except InvalidRequest:
                return None  # Applied, but the revision that it read has been compacted.
            except (Rejected, OutcomeUnknown) as error:
                unsure = unsure or isinstance(error, OutcomeUnknown)
                await asyncio.sleep(self._random.random() * 0.3)
                continue
            outcome = response.outcome if isinstance(response, TxnResult) else response
            self._responses.writes.append(Write(request_id, outcome.status, outcome.revision))
            made = Answer.OK if outcome.changed else Answer.MISSING
            self._note(Kind.PUT, made, start, outcome.revision)
            if self._trace.is_on:
                self._trace.tell(self.name, request_id, outcome.status.name, outcome.revision)
            return response
        if not unsure:
            self._responses.refused.append(request_id)
        return None

    def _note(self, kind: Kind, made: Answer, start: float, revision: int) -> None:
        self._revision = max(self._revision, revision)
        end = self._loop.time()
        self.operations.append(Operation(self.name, "", kind, (), made, start, end, revision))


def _items(page: RangePage) -> list[Item]:
    return [(key, record.value, record.mod_revision) for key, record in page.items]
