"""Checks of a state machine's histories against the reference model."""

from collections.abc import Iterable, Sequence
from itertools import takewhile
from random import Random

from msgspec.structs import astuple

from kvorum.errors import Compacted
from kvorum.mvcc.commands import ForgetKey, decode_batch
from kvorum.mvcc.format_level import decode_level
from kvorum.mvcc.history.history_sources import HistorySource, PageLimits
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import Thresholds
from kvorum.mvcc.types import (
    EVERYTHING,
    Attribution,
    Event,
    KeyRange,
    Record,
    prefix_range,
    single_key,
)
from kvorum.raft.membership import decode_membership
from kvorum.raft.types import Entry, EntryKind
from tests.simulator.history import WrongAnswer
from tests.simulator.oracle import Oracle
from tests.simulator.plain_folders import folder_of
from tests.simulator.plain_store import Kept, in_range

_NO_LIMITS = PageLimits(1 << 30, 1 << 40)

type Change = tuple[int, bytes, Kept | None, Kept | None, Attribution | None]
"""A revision, a key, its old and new record, and the time and author."""


class CheckedReplica:
    """A state machine that is compared with the reference model after every step of every entry."""

    def __init__(
        self, oracle: Oracle, random: Random, thresholds: Thresholds, selections: Sequence[KeyRange]
    ) -> None:
        self.machine = StateMachine()
        self.machine.use_thresholds(thresholds)
        self.pauses = 0
        self._oracle = oracle
        self._random = random
        self._selections = selections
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
            require_equal("the history of a paused entry", machine.complete_revision, before)
            self._check_some_reads()
            outcomes = machine.resume()
        found = [
            (t.declaration, t.start.revision, t.start.reason) for t in machine.retention.histories
        ]
        expected = list(map(astuple, oracle.tables_at(entry.index)))
        require_equal(f"the list of tables after entry {entry.index}", found, expected)
        if machine.retention.digest != self._digest:
            self._digest = machine.retention.digest
            for table in machine.retention.histories:
                _check_rows(oracle, table, machine.revision)
        self._check_folders(entry.index)
        self._check_some_reads()
        for command in decode_batch(entry.data)[1]:
            result = oracle.results.get(command.request_id)
            if isinstance(command, ForgetKey) and result and result.index == entry.index:
                self._check_forgotten(command.key, before)

    def _check_folders(self, index: int) -> None:
        folders = self.machine.folder_histories
        found = None
        if folders.default_start is not None:
            tables = {f: (t.start.revision, t.size_bytes) for f, t in folders.by_folder.items()}
            found = folders.default_start.revision, tables
            total_bytes = sum(size_bytes for _, size_bytes in tables.values())
            require_equal("the size of the folders' histories", folders.size_bytes, total_bytes)
        require_equal(f"the folders after entry {index}", found, self._oracle.folders_at(index))

    def _check_some_reads(self) -> None:
        machine, random = self.machine, self._random
        self._check_reads(random.choice(self._selections))
        number = machine.compacted_revision - random.randrange(10)
        if number > 0 and not self._oracle.changesets.label_of(number).changeset:
            _check_changeset(self._oracle, machine, number, machine.complete_revision)

    def _check_reads(self, keys: KeyRange) -> None:
        source = self.machine.history_of(keys)
        boundary = min(self.machine.compacted_revision, source.revision)
        newest = self._random.choice((source.revision, min(boundary + 10, source.revision)))
        oldest = max(source.oldest_revision, newest - 30)
        examined = takewhile(lambda each: each[0][0] > oldest, source.back_from(newest, 0))
        found = [change_of(past.event, past.attribution) for _, past in examined if past]
        check_changes(keys, oldest, newest, found, self._oracle)
        if keys == single_key(keys.start):
            changes = source.changes_of_key(0, 1 << 30)
            versions = [(c.revision, kept_of(c.record), c.attribution) for c in changes]
            check_versions(
                keys.start, source.oldest_revision, source.revision, versions, self._oracle
            )
        revision = self._random.randint(max(0, oldest - 1), source.revision)
        try:
            page = source.keys_at(revision, _NO_LIMITS)
        except Compacted:
            require_equal(
                f"the read at {revision}", revision < source.oldest_revision, expected=True
            )
        else:
            check_keys(keys, revision, list(page.items), self._oracle)

    def _check_forgotten(self, key: bytes, before: int) -> None:
        for keys in (single_key(key), EVERYTHING):
            for revision, name, *_ in _changes_of(self.machine.history_of(keys)):
                if name == key and revision <= before:
                    raise WrongAnswer(f"revision {revision} of {key!r} was not forgotten")


def require_equal(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise WrongAnswer(f"{what} is {found}, but the log says {expected}")


def kept_of(record: Record | None) -> Kept | None:
    return None if record is None else Kept(*astuple(record))


def change_of(event: Event, attribution: Attribution | None) -> Change:
    return event.revision, event.key, kept_of(event.previous), kept_of(event.record), attribution


def _changes_of(source: HistorySource) -> list[Change]:
    """Return the first page of a source's changes, which is as long as a page can be."""
    page = source.changes(0, 0, _NO_LIMITS)
    return [change_of(past.event, past.attribution) for past in page.events]


def _changes_in(oracle: Oracle, keys: KeyRange, oldest: int, newest: int) -> list[Change]:
    """Return the log's changes in (``oldest``, ``newest``], in the order of a listing."""
    store = oracle.store
    return [
        (revision, key, store.replaced[revision - 1].get(key), kept, oracle.attributions[revision])
        for revision in range(newest, oldest, -1)
        for key, kept in store.events[revision - 1].items()
        if key in keys
    ]


def check_changes(
    keys: KeyRange, oldest: int, newest: int, found: list[Change], oracle: Oracle
) -> None:
    expected = _changes_in(oracle, keys, oldest, newest)
    require_equal(f"the history of {keys} after {oldest}", found, expected)


def check_keys(
    keys: KeyRange, revision: int, found: list[tuple[bytes, Record]], oracle: Oracle
) -> None:
    state = oracle.store.at(revision)
    expected = [(key, state[key]) for key in in_range(state, keys)]
    listed = [(key, kept_of(record)) for key, record in found]
    require_equal(f"the state of {keys} at {revision}", listed, expected)


def check_versions(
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
    require_equal(f"the history of {key!r} after {oldest}", found, expected)


def _check_rows(oracle: Oracle, table: PrefixHistory, newest: int) -> None:
    keys, start = prefix_range(table.declaration.prefix), table.start.revision
    if table.size_bytes > table.declaration.bytes_max:
        raise WrongAnswer(f"{table.declaration} holds {table.size_bytes} bytes")
    rows = table.back_from(1 << 62, 0)
    found = [(row.revision, row.key, kept_of(row.previous), row.attribution) for row in rows]
    changes = _changes_in(oracle, keys, start, newest)
    expected = [(revision, key, old, by) for revision, key, old, _, by in changes]
    require_equal(f"the table of {table.declaration}", found, expected)
    for revision, *_ in changes:
        labels = table.labels.find(revision), oracle.changesets.label_of(revision)
        require_equal(f"the label of {revision} in the table of {table.declaration}", *labels)


def check_restored(oracle: Oracle, machine: StateMachine, revision: int, index: int | None) -> None:
    """Check the retained histories of a backup at ``revision``, or of a restore from it.

    If it has the state after a known log entry, they must also start where they did then.
    """
    tables = machine.retention.histories
    if index is not None:
        found = [(table.declaration, table.start.revision) for table in tables]
        expected = [(table.declaration, table.start) for table in oracle.tables_at(index)]
        require_equal("what a backup declares", found, expected)
    for table in tables:
        _check_rows(oracle, table, revision)
        for row in table.view().rows:
            if not oracle.changesets.label_of(row.revision).changeset:
                _check_changeset(oracle, machine, row.revision, revision)


def check_changesets(oracle: Oracle, machine: StateMachine, numbers: Iterable[int]) -> None:
    """Check that a caught-up machine has each changeset for as long as all of its folders do."""
    store = oracle.store
    for number in numbers:
        if oracle.changesets.label_of(number).changeset:
            continue
        is_whole = _check_changeset(oracle, machine, number, machine.revision)
        if store.folders is not None and not is_whole:
            starts = [
                (store.folders.start_of(folder_of(key)), revision)
                for revision in oracle.changesets.revisions_of(number)
                if revision <= store.compacted
                for key in store.events[revision - 1]
            ]
            if starts and all(at is not None and at < revision for at, revision in starts):
                raise WrongAnswer(f"changeset {number} is lost, although its folders have it")


def _check_changeset(oracle: Oracle, machine: StateMachine, number: int, newest: int) -> bool:
    """Return whether a machine claims to have all of a changeset, and check that claim."""
    source = machine.history_of_changeset(number)
    if not source.has_all_of(number):
        return False
    found: list[Change] = []
    rest: tuple[int, int] | None = (0, 0)
    while rest is not None:
        page = source.changes_in(number, rest, PageLimits(3, 1 << 40), lambda _key: True)
        found += [change_of(past.event, past.attribution) for past in page.events]
        rest = page.rest
    expected = [
        change
        for revision in reversed(oracle.changesets.revisions_of(number))
        if revision <= newest
        for change in _changes_in(oracle, EVERYTHING, revision - 1, revision)
    ]
    require_equal(f"changeset {number}", found, expected)
    for revision, *_ in found:
        labels = source.labels.find(revision), oracle.changesets.label_of(revision)
        require_equal(f"the label of {revision}", *labels)
    return True
