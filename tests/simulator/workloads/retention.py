"""The workload of retained prefixes and folder histories, and the checks of its invariants.

1. Each table has the log's changes of its prefix after its start, with their times and authors.
2. A read at a past revision returns the log's state or fails as compacted, also between the pages
   of a listing and between the steps of an entry.
3. Declarations and stamps change no revision, event or outcome, apart from the quota. The
   reference store never consults them, so every other check covers this.
4. After each entry, the tables fit their budgets, and no start has decreased. The state hash does
   not depend on the size of the steps, or on snapshots.
5. After a key is forgotten, no history has a value of it that was replaced before that entry.
6. Backups have the tables, which ``sim_backups`` checks.
7. Each folder's history starts where the model's does, and has the log's changes since.

Clients read through the nodes. In the end, the committed log is also applied to a new state machine
in the smallest steps, and checked after each of them.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from msgspec.structs import replace

from kvorum.mvcc.commands import (
    DeleteOp,
    ForgetKey,
    PutOp,
    RemoveRetention,
    RetentionCommand,
    SetRetention,
    WriteOp,
)
from kvorum.mvcc.format_level import RETENTION_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.types import (
    KeyRange,
    Outcome,
    Record,
    prefix_range,
    single_key,
)
from kvorum.node.service import KvService
from kvorum.node.types import ChangesQuery, HistoryPosition, PastKeysQuery, Query
from tests.simulator.checks import log_of
from tests.simulator.history_checks import (
    Change,
    CheckedReplica,
    change_of,
    check_changes,
    check_changesets,
    check_keys,
    check_versions,
    kept_of,
    require_equal,
)
from tests.simulator.oracle import Oracle
from tests.simulator.workloads.base import Workload

_OWN = (b"r/a/", b"r/b/")
# Some overlap each other, and some have the keys of other workloads and of the user.
_PREFIXES = (*_OWN, *_OWN, b"r/", b"r/a/1", b"b/", b"k", b"t/", b"visited/")
_CHECKED = tuple(map(prefix_range, (*_OWN, b"r/", b"quiet/", b"q", b"pr-1/")))
_NAMES = 12


class Retention(Workload):
    def start(self) -> None:
        self._checks: list[Callable[[Oracle], None]] = []
        self._revision = 1
        self.add_client(self._declare, self._declare, self._declare, self._discard, pause_s=0.7)
        self.add_client(self._put, self._put, self._put, self._write_many, pause_s=0.15)
        self.add_client(self._preview, pause_s=0.4)
        self.add_client(self._list_changes, self._list_keys, self._list_versions, pause_s=0.2)

    def check(self, oracle: Oracle) -> None:
        for check in self._checks:
            check(oracle)
        nodes = self.cluster.running
        thresholds = replace(self.cluster.options.node.thresholds, step_keys=2)
        replica = CheckedReplica(oracle, self.random, thresholds, _CHECKED)
        for entry in log_of(self.cluster.invariants.decided):
            replica.apply(entry)
        for node in nodes:
            hashes = node.machine.state_hash, replica.machine.state_hash
            require_equal(f"the state hash of {node.id}, against smaller steps,", *hashes)
        check_changesets(oracle, replica.machine, range(1, oracle.revision + 1))
        self.counts["retention pauses"] += replica.pauses

    # --- Writes ---

    def _key(self) -> bytes:
        return self.random.choice((*_OWN * 4, b"quiet/")) + b"%d" % self.random.randrange(_NAMES)

    def _value(self) -> bytes:
        return b"%d" % self.random.randrange(10 ** self.random.choice((2, 2, 300)))

    async def _change(self, command: RetentionCommand) -> None:
        async def ask(service: KvService, request_id: str) -> Outcome:
            await service.formats.require(RETENTION_LEVEL, "retention")
            return await service.change_retention(replace(command, request_id=request_id))

        await self.write(ask)

    async def _declare(self) -> None:
        random = self.random
        bytes_max, age_s_max = random.choice((1100, 4000, 20_000)), random.choice((0, 0, 1, 4))
        prefix, only_raises = random.choice(_PREFIXES), random.random() < 0.3
        await self._change(SetRetention("", prefix, bytes_max, age_s_max, only_raises))

    async def _discard(self) -> None:
        kind = self.random.randrange(4)
        if kind == 0:
            await self._change(RemoveRetention("", self.random.choice(_PREFIXES)))
        elif kind == 1:
            await self._change(ForgetKey("", self._key()))
        elif kind == 2:
            await self.write(self._compact_shared)
        else:
            await self.write(lambda service, id_: service.compact(id_, self._revision))

    async def _compact_shared(self, service: KvService, request_id: str) -> Outcome:
        await service.formats.require(TEAMS_LEVEL, "a shared compaction")
        return await service.compact_shared(request_id, self._revision)

    async def _put(self) -> None:
        key, value, ttl_ms = self._key(), self._value(), self.random.choice((0, 0, 0, 1000))
        self._note(await self.write(lambda kv, id_: kv.put(id_, key, value, ttl_ms=ttl_ms)))

    async def _preview(self) -> None:
        """Create a folder and empty it again, so that others can take the place of its history."""
        key = b"pr-%d/k" % self.random.randrange(_NAMES)
        await self.write(lambda kv, id_: kv.put(id_, key, b"1"))
        await self.write(lambda kv, id_: kv.delete(id_, key))

    async def _write_many(self) -> None:
        keys = prefix_range(self.random.choice(_OWN))
        ops: list[WriteOp] = [DeleteOp(keys.start, keys.end, 4)]
        if self.random.random() < 0.6:
            names = dict.fromkeys(self._key() for _ in range(self.random.randint(2, 9)))
            ops = [PutOp(name, self._value()) for name in names]
        self._note(await self.write(lambda service, id_: service.write(id_, (), ops)))

    def _note(self, outcome: Outcome | None) -> None:
        if outcome is not None:
            self._revision = max(self._revision, outcome.revision)

    # --- Reads, each page of which goes to a random node ---

    def _selection(self) -> KeyRange:
        prefixes = map(prefix_range, (*_OWN, self.random.choice(_PREFIXES), b"quiet/"))
        return self.random.choice((*prefixes, single_key(self._key()), KeyRange(_OWN[0], b"r0")))

    async def _read[T](self, query: Query[T]) -> T | None:
        def ask(service: KvService) -> Awaitable[T]:
            result: asyncio.Future[T] = self.loop.create_future()
            service.read(query, result)
            return result

        return await self.attempt(ask)

    def _expect(self, check: Callable[[Oracle], None]) -> None:
        self._checks.append(check)
        self.counts["history checks"] += 1

    async def _list_changes(self) -> None:
        keys, limit, stale = (
            self._selection(),
            self.random.choice((3, 50)),
            self.random.random() < 0.5,
        )
        found: list[Change] = []
        position: HistoryPosition | None = HistoryPosition(0, 0)
        newest = oldest = 0
        while position is not None:
            query = ChangesQuery(
                keys, limit, position.ordinal, revision=position.revision, stale=stale
            )
            if (read := await self._read(query)) is None:
                return
            found += [change_of(event, attribution) for event, _, attribution in read.changes]
            newest = newest or read.revision
            oldest = max(oldest, read.reach.oldest_revision)
            position = read.rest
        # The start may have moved past the first pages since they were read.
        found = [change for change in found if change[0] > oldest]
        self._expect(partial(check_changes, keys, oldest, newest, found))

    async def _list_keys(self) -> None:
        keys, first = self._selection(), b""
        revision = max(1, self._revision - self.random.choice((0, 3, 10, 40)))
        found: list[tuple[bytes, Record]] = []
        while read := await self._read(PastKeysQuery("", keys, 4, first, revision=revision)):
            found += read.page.items
            if not read.page.more or read.page.last is None:
                self._expect(partial(check_keys, keys, revision, found))
                return
            first = read.page.last + b"\0"

    async def _list_versions(self) -> None:
        key = self._key()
        if read := await self.attempt(lambda service: service.history("", key, limit=1000)):
            found = [
                (past.revision, kept_of(past.record), past.attribution) for past in read.changes
            ]
            self._expect(
                partial(check_versions, key, read.reach.oldest_revision, read.revision, found)
            )
