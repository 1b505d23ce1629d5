"""The workload of large writes and of the reads that browse their keys.

Bursts of puts share a log entry. Transactions and leases have enough keys to exceed the limits that
the seed has drawn. Listings, counts, searches and key histories are checked against the log.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from kvorum.mvcc.commands import Compare, DeleteOp, Field, PutOp, Relation, WriteOp
from kvorum.mvcc.types import Outcome, prefix_range
from kvorum.node.service import KvService
from kvorum.node.types import KeyCount, KeyHistory, KeyRead, LevelRead, RangeQuery
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import PlainStore, in_range
from tests.simulator.workloads.base import Workload

_ALL = prefix_range(b"b/")
_FOLDERS = (b"b/", b"b/Docs/", b"b/logs/", b"b/logs/old/", b"b/m/")
_NAMES = 50


class Bulk(Workload):
    def start(self) -> None:
        self._checks: list[tuple[int, Callable[[PlainStore], None]]] = []  # with their revisions
        self._revision = 0
        writes = (self._burst, self._burst, self._put_many, self._put_many, self._delete_many)
        self.add_client(*writes, self._fill_lease, pause_s=0.6)
        self.add_client(self._list, self._count, self._search, self._history, pause_s=0.3)

    def check(self, oracle: Oracle) -> None:
        for _, check in sorted(self._checks, key=lambda each: each[0]):
            check(oracle.store)

    # --- Writes ---

    def _keys(self, most: int) -> list[bytes]:
        folder, count = self.random.choice(_FOLDERS), self.random.randint(2, most)
        return [folder + b"%02d" % n for n in self.random.sample(range(_NAMES), count)]

    def _put(self, key: bytes, lease: str = "") -> PutOp:
        content_type = "text/plain" if self.random.random() < 0.2 else ""
        return PutOp(key, b"%d" % self.random.randrange(1000), lease, 0, content_type)

    async def _burst(self) -> None:
        """Send many puts to one node at once."""
        machine = self.machine()

        def put(op: PutOp, service: KvService, request_id: str) -> Awaitable[Outcome]:
            return service.put(request_id, op.key, op.value, content_type=op.content_type)

        puts = [partial(put, self._put(key)) for key in self._keys(20)]
        await asyncio.gather(*(self.write(put, machine) for put in puts))

    async def _put_many(self) -> None:
        await self._transact([self._put(key) for key in self._keys(_NAMES)])

    async def _delete_many(self) -> None:
        keys = prefix_range(self.random.choice(_FOLDERS[1:]))
        await self._transact([DeleteOp(keys.start, keys.end, self.random.choice((0, 0, 3, 40)))])

    async def _fill_lease(self) -> None:
        """Attach many keys to a new lease, and let it expire or revoke it."""
        lease = self.new_id()
        await self.write(lambda service, id_: service.grant_lease(id_, lease, 1500))
        await self._transact([self._put(key, lease) for key in self._keys(25)])
        if self.random.random() < 0.5:
            await self.write(lambda service, id_: service.revoke_lease(id_, lease))

    async def _transact(self, ops: list[WriteOp]) -> None:
        """Write in a transaction, sometimes only if a range of keys is unchanged."""
        keys = prefix_range(self.random.choice(_FOLDERS))
        unchanged = Compare(
            keys.start, Field.MOD_REVISION, Relation.LESS, self._revision + 1, keys.end
        )
        compares = [unchanged] if self.random.random() < 0.3 else []
        outcome = await self.write(lambda service, id_: service.write(id_, compares, ops))
        if outcome is not None and outcome.changed:
            self._revision = max(self._revision, outcome.revision)
            self._expect(outcome.revision, partial(_check_changed, outcome))

    # --- Reads ---

    def _expect(self, revision: int, check: Callable[[PlainStore], None]) -> None:
        self._checks.append((revision, check))
        self.counts["bulk checks"] += 1

    def _past(self) -> int:
        """Return a recent or an old revision, or 0 for the current one."""
        return max(0, self._revision - self.random.choice((0, 5, 150, self._revision)))

    async def _list(self) -> None:
        prefix, limit = self.random.choice(_FOLDERS[:3]), self.random.choice((None, 7, 500))
        start = prefix + self.random.choice((b"", b"", b"2", b"l"))
        read = await self.attempt(lambda kv: kv.level("", prefix, b"/", start, limit=limit))
        if read is not None:
            self._expect(read.level.revision, partial(_check_listing, prefix, start, limit, read))

    async def _count(self) -> None:
        revision = self._past()
        read = await self.attempt(lambda service: service.count("", _ALL, revision=revision))
        if read is not None:
            self._expect(read.revision, partial(_check_count, read))

    async def _search(self) -> None:
        """Read a page that starts at an offset, or that has only keys with some text."""
        random = self.random
        limit, reverse = random.choice((3, 200)), random.random() < 0.5
        query = RangeQuery("", _ALL, limit, reverse, offset=random.randrange(100))
        if random.random() < 0.5:
            text, ignore_case = random.choice((b"1", b"docs")), random.random() < 0.5
            query = RangeQuery(
                "", _ALL, limit, reverse, None, text, 1, ignore_case, revision=self._past()
            )

        def ask(service: KvService) -> Awaitable[KeyRead]:
            result: asyncio.Future[KeyRead] = self.loop.create_future()
            service.read(query, result)
            return result

        if (read := await self.attempt(ask)) is not None:
            self._expect(read.page.revision, partial(_check_search, query, read))

    async def _history(self) -> None:
        key, before = self.random.choice((self._keys(2)[0], b"k0", b"t/1")), self._past()
        read = await self.attempt(lambda service: service.history("", key, before=before, limit=6))
        if read is not None:
            self._expect(read.revision, partial(_check_history, key, before, read))


def _require_equal(what: object, found: object, expected: object) -> None:
    if found != expected:
        raise WrongAnswer(f"{what} returned {found}, but the log says {expected}")


def _check_changed(outcome: Outcome, store: PlainStore) -> None:
    _require_equal(outcome, outcome.changed, len(store.events[outcome.revision - 1]))


def _check_count(read: KeyCount, store: PlainStore) -> None:
    _require_equal(read, read.count, len(in_range(store.at(read.revision), _ALL)))


def _check_listing(
    prefix: bytes, start: bytes, limit: int | None, read: LevelRead, store: PlainStore
) -> None:
    level = read.level
    keys = in_range(store.at(level.revision), prefix_range(prefix))
    entries: dict[bytes, list[int]] = {}  # The positions of each entry's keys.
    for position, key in enumerate(keys):
        name, slash, _ = key.removeprefix(prefix).partition(b"/")
        if key >= start and (slash or limit):
            entries.setdefault(prefix + name + slash, []).append(position)
    names = list(entries)[:limit]
    folders = [(name, len(entries[name]), entries[name][0]) for name in names if name[-1:] == b"/"]
    rest = list(entries)[len(names) :]
    expected = len(keys), [name for name in names if name[-1:] != b"/"], folders, rest[:1]
    found = (
        level.count,
        [key for key, _ in level.items],
        [(folder.prefix, folder.keys, folder.offset) for folder in level.folders],
        [level.rest] if level.rest else [],
    )
    _require_equal(f"the listing of {prefix!r} from {start!r}", found, expected)


def _check_search(query: RangeQuery, read: KeyRead, store: PlainStore) -> None:
    state = store.at(read.page.revision)
    keys = in_range(state, _ALL)[:: -1 if query.reverse else 1][query.offset :]
    keys = [key for key in keys if query.containing in (key.lower() if query.ignore_case else key)]
    expected = [(key, state[key].value) for key in keys[: query.limit]], len(keys) > query.limit
    found = [(key, record.value) for key, record in read.page.items], read.page.more
    _require_equal(query, found, expected)


def _check_history(key: bytes, before: int, read: KeyHistory, store: PlainStore) -> None:
    """Require a key's newest changes without gaps. Only compacted ones may be missing."""
    made = enumerate(store.events[: before - 1 if before else read.revision], 1)
    changes = [(revision, events[key]) for revision, events in made if key in events][::-1][:6]
    expected = [(revision, kept and kept.value) for revision, kept in changes]
    found = [(change.revision, change.record and change.record.value) for change in read.changes]
    retained = sum(revision > store.compacted for revision, _ in changes)
    _require_equal(f"the history of {key!r}", found, expected[: max(retained, len(found))])
