"""The workload of prefixes that retain their history, and the checks of its invariants.

1. Each table has the log's changes of its prefix after its start, with their times and authors.
2. A read at a past revision returns the log's state or fails as compacted, also between the pages
   of a listing and between the steps of an entry.
3. Declarations and stamps change no revision, event or outcome, apart from the quota. The
   reference store never consults them, so every other check covers this.
4. After each entry, the tables fit their budgets, and no start has decreased. The state hash does
   not depend on the size of the steps, or on snapshots.
5. After a key is forgotten, no history has a value of it that was replaced before that entry.
6. Backups have the declarations but no rows, which ``sim_backups`` checks.

Clients read through the nodes. In the end, the committed log is also applied to a new state machine
in the smallest steps, and checked after each of them.
"""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

from msgspec.structs import astuple, replace

from kvorum.errors import Compacted
from kvorum.mvcc.commands import (
    DeleteOp,
    ForgetKey,
    PutOp,
    RemoveRetention,
    RetentionCommand,
    SetRetention,
    WriteOp,
    decode_batch,
)
from kvorum.mvcc.format_level import RETENTION_LEVEL, decode_level
from kvorum.mvcc.history_sources import HistorySource, PageLimits
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import (
    EVERYTHING,
    Attribution,
    Event,
    KeyRange,
    Outcome,
    Record,
    prefix_range,
    single_key,
)
from kvorum.node.service import KvService
from kvorum.node.types import ChangesQuery, HistoryPosition, PastKeysQuery, Query
from kvorum.raft.membership import decode_membership
from kvorum.raft.types import Entry, EntryKind
from tests.simulator.checks import log_of
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_store import Kept, in_range
from tests.simulator.workloads.base import Workload

_OWN = (b"r/a/", b"r/b/")
# Some overlap each other, and some have the keys of other workloads and of the user.
_PREFIXES = (*_OWN, *_OWN, b"r/", b"r/a/1", b"b/", b"k", b"t/", b"visited/")
_NAMES = 12
_NO_LIMITS = PageLimits(1 << 30, 1 << 40)

type _Change = tuple[int, bytes, Kept | None, Kept | None, Attribution | None]
"""A revision, a key, its old and new record, and the time and author."""


class Retention(Workload):
    def start(self) -> None:
        self._checks: list[Callable[[Oracle], None]] = []
        self._revision = 1
        self.add_client(self._declare, self._declare, self._declare, self._discard, pause_s=0.7)
        self.add_client(self._put, self._put, self._put, self._write_many, pause_s=0.15)
        self.add_client(self._list_changes, self._list_keys, self._list_versions, pause_s=0.2)

    def check(self, oracle: Oracle) -> None:
        for check in self._checks:
            check(oracle)
        nodes = self.cluster.running
        thresholds = replace(self.cluster.options.node.thresholds, step_keys=2)
        replica = _Replica(oracle, self.random.randint)
        replica.machine.use_thresholds(thresholds)
        for entry in log_of(self.cluster.invariants.decided):
            replica.apply(entry)
        for node in nodes:
            hashes = node.machine.state_hash, replica.machine.state_hash
            _require_equal(f"the state hash of {node.id}, against smaller steps,", *hashes)
        self.counts["retention pauses"] += replica.pauses

    # --- Writes ---

    def _key(self) -> bytes:
        return self.random.choice(_OWN) + b"%d" % self.random.randrange(_NAMES)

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
        kind = self.random.randrange(3)
        if kind == 0:
            await self._change(RemoveRetention("", self.random.choice(_PREFIXES)))
        elif kind == 1:
            await self._change(ForgetKey("", self._key()))
        else:
            await self.write(lambda service, id_: service.compact(id_, self._revision))

    async def _put(self) -> None:
        key, value, ttl_ms = self._key(), self._value(), self.random.choice((0, 0, 0, 1000))
        self._note(await self.write(lambda kv, id_: kv.put(id_, key, value, ttl_ms=ttl_ms)))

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
        prefixes = map(prefix_range, (*_OWN, self.random.choice(_PREFIXES)))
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
        found: list[_Change] = []
        position: HistoryPosition | None = HistoryPosition(0, 0)
        newest = oldest = 0
        while position is not None:
            query = ChangesQuery(
                keys, limit, position.ordinal, revision=position.revision, stale=stale
            )
            if (read := await self._read(query)) is None:
                return
            found += [_change_of(event, attribution) for event, _, attribution in read.changes]
            newest = newest or read.revision
            oldest = max(oldest, read.reach.oldest_revision)
            position = read.rest
        # The start may have moved past the first pages since they were read.
        found = [change for change in found if change[0] > oldest]
        self._expect(partial(_check_changes, keys, oldest, newest, found))

    async def _list_keys(self) -> None:
        keys, first = self._selection(), b""
        revision = max(1, self._revision - self.random.choice((0, 3, 10, 40)))
        found: list[tuple[bytes, Record]] = []
        while read := await self._read(PastKeysQuery("", keys, 4, first, revision=revision)):
            found += read.page.items
            if not read.page.more or read.page.last is None:
                self._expect(partial(_check_keys, keys, revision, found))
                return
            first = read.page.last + b"\0"

    async def _list_versions(self) -> None:
        key = self._key()
        if read := await self.attempt(lambda service: service.history("", key, limit=1000)):
            found = [(past.revision, _kept(past.record), past.attribution) for past in read.changes]
            self._expect(
                partial(_check_versions, key, read.reach.oldest_revision, read.revision, found)
            )


class _Replica:
    """A state machine that is compared with the reference model after every step of every entry."""

    def __init__(self, oracle: Oracle, randint: Callable[[int, int], int]) -> None:
        self.machine = StateMachine()
        self.pauses = 0
        self._oracle = oracle
        self._randint = randint
        self._digest = self.machine.retention.digest

    def apply(self, entry: Entry) -> None:
        machine = self.machine
        if entry.kind is EntryKind.COMMANDS:
            self._apply_commands(entry)
        elif entry.kind is EntryKind.MEMBERSHIP:
            machine.apply_membership(entry.index, decode_membership(entry.data).members)
        elif entry.kind is EntryKind.LEVEL:
            machine.apply_level(entry.index, decode_level(entry.data))
        else:
            machine.apply_noop(entry.index)

    def _apply_commands(self, entry: Entry) -> None:
        machine, oracle, before = self.machine, self._oracle, self.machine.revision
        outcomes = machine.start(entry.index, entry.data)
        while outcomes is None:
            self.pauses += 1
            _require_equal("the history of a paused entry", machine.complete_revision, before)
            self._check_reads(prefix_range(_OWN[self.pauses % len(_OWN)]))
            outcomes = machine.resume()
        found = [
            (t.declaration, t.start.revision, t.start.reason) for t in machine.retention.tables
        ]
        expected = list(map(astuple, oracle.tables_at(entry.index)))
        _require_equal(f"the list of tables after entry {entry.index}", found, expected)
        if machine.retention.digest != self._digest:
            self._digest = machine.retention.digest
            self._check_tables()
        for command in decode_batch(entry.data)[1]:
            result = oracle.results.get(command.request_id)
            if isinstance(command, ForgetKey) and result and result.index == entry.index:
                self._check_forgotten(command.key, before)

    def _check_tables(self) -> None:
        for table in self.machine.retention.tables:
            keys, start = prefix_range(table.declaration.prefix), table.start.revision
            if table.size_bytes > table.declaration.bytes_max:
                raise WrongAnswer(f"{table.declaration} holds {table.size_bytes} bytes")
            rows = table.back_from(self.machine.revision, 0)
            found = [(row.revision, row.key, _kept(row.previous), row.attribution) for row in rows]
            changes = _changes_in(self._oracle, keys, start, self.machine.revision)
            expected = [(revision, key, old, by) for revision, key, old, _, by in changes]
            _require_equal(f"the table of {table.declaration}", found, expected)

    def _check_reads(self, keys: KeyRange) -> None:
        source = self.machine.history_of(keys)
        oldest = max(source.oldest_revision, source.revision - 30)
        found = [change for change in _changes_of(source) if change[0] > oldest]
        _check_changes(keys, oldest, source.revision, found, self._oracle)
        revision = self._randint(max(0, oldest - 1), source.revision)
        try:
            page = source.keys_at(revision, _NO_LIMITS)
        except Compacted:
            _require_equal(
                f"the read at {revision}", revision < source.oldest_revision, expected=True
            )
        else:
            _check_keys(keys, revision, list(page.items), self._oracle)

    def _check_forgotten(self, key: bytes, before: int) -> None:
        for keys in (single_key(key), EVERYTHING):
            for revision, name, *_ in _changes_of(self.machine.history_of(keys)):
                if name == key and revision <= before:
                    raise WrongAnswer(f"revision {revision} of {key!r} was not forgotten")


def _require_equal(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise WrongAnswer(f"{what} is {found}, but the log says {expected}")


def _kept(record: Record | None) -> Kept | None:
    return None if record is None else Kept(*astuple(record))


def _change_of(event: Event, attribution: Attribution | None) -> _Change:
    return event.revision, event.key, _kept(event.previous), _kept(event.record), attribution


def _changes_of(source: HistorySource) -> list[_Change]:
    """Return the first page of a source's changes, which is as long as a page can be."""
    page = source.changes(0, 0, _NO_LIMITS)
    return [_change_of(past.event, past.attribution) for past in page.events]


def _changes_in(oracle: Oracle, keys: KeyRange, oldest: int, newest: int) -> list[_Change]:
    """Return the log's changes in (``oldest``, ``newest``], in the order of a listing."""
    store = oracle.store
    return [
        (revision, key, store.replaced[revision - 1].get(key), kept, oracle.attributions[revision])
        for revision in range(newest, oldest, -1)
        for key, kept in store.events[revision - 1].items()
        if key in keys
    ]


def _check_changes(
    keys: KeyRange, oldest: int, newest: int, found: list[_Change], oracle: Oracle
) -> None:
    expected = _changes_in(oracle, keys, oldest, newest)
    _require_equal(f"the history of {keys} after {oldest}", found, expected)


def _check_keys(
    keys: KeyRange, revision: int, found: list[tuple[bytes, Record]], oracle: Oracle
) -> None:
    state = oracle.store.at(revision)
    expected = [(key, state[key]) for key in in_range(state, keys)]
    listed = [(key, _kept(record)) for key, record in found]
    _require_equal(f"the state of {keys} at {revision}", listed, expected)


def _check_versions(
    key: bytes,
    oldest: int,
    newest: int,
    found: list[tuple[int, Kept | None, Attribution | None]],
    oracle: Oracle,
) -> None:
    changes = _changes_in(oracle, single_key(key), oldest, newest)
    expected = [(revision, new, attribution) for revision, _, _, new, attribution in changes]
    if (first := oracle.store.key_at(key, oldest)) is not None:
        expected.append((first.mod_revision, first, None))
    _require_equal(f"the history of {key!r} after {oldest}", found, expected)
