"""Recomputes the parts of the state hash from the data, to detect memory that has changed.

The state hash is updated incrementally (:mod:`kvorum.mvcc.hashing`), so it describes the data as it
was written. Each function here passes one part of a frozen state through, and raises
:class:`~kvorum.errors.StateDamaged` at its end if the part no longer has that hash.

Overwriting or deleting a damaged record does not hide the damage: the hash of the damaged record is
then subtracted from a sum that contains the hash of the intact one.
"""

from collections.abc import Iterable, Iterator, Sequence
from typing import Protocol
from zlib import crc32

from msgspec import Struct

from kvorum.errors import StateDamaged
from kvorum.mvcc.attribution import Run
from kvorum.mvcc.auth import Counters, Role, Token, User, UsersTable
from kvorum.mvcc.changesets import LabelRow, LabelsView, PartialView, label_digest, partial_digest
from kvorum.mvcc.hashing import (
    PRIME,
    attribution_digest,
    event_factor,
    outcome_digest,
    record_digest,
    records_digest,
)
from kvorum.mvcc.leases import LeaseRow, lease_digest
from kvorum.mvcc.members import Introductions
from kvorum.mvcc.retention_table import RetainedChange, RetentionTable, TableView, digest_of
from kvorum.mvcc.store import charge_of_all
from kvorum.mvcc.types import Event, Outcome, Record


class Digests(Struct, frozen=True, kw_only=True):
    """The incrementally updated hash of each part of the state, at the moment it was frozen."""

    records: int
    history: int
    leases: int
    outcomes: int
    users: int


class _SomeUsers(Protocol):
    @property
    def counters(self) -> Counters: ...
    @property
    def users(self) -> Sequence[User]: ...
    @property
    def roles(self) -> Sequence[Role]: ...
    @property
    def tokens(self) -> Sequence[Token]: ...


type Records = tuple[list[bytes], list[Record]]
"""Consecutive keys, and their records."""


def verified_records(
    batches: Iterable[Records], digest: int, count: int, size_bytes: int
) -> Iterator[Records]:
    """Yield batches of keys and records, which must have this hash, number and quota size."""
    found = 0
    for keys, records in batches:
        found += records_digest(list(map(crc32, keys)), records)
        size_bytes -= charge_of_all(keys, records)
        count -= len(keys)
        if count < 0:  # A key that is out of order can make the iteration start over.
            break
        yield keys, records
    _require(found % PRIME == digest and not count and not size_bytes, "keys and values")


def verified_events(
    events: Iterable[tuple[Event, int]], digest: int
) -> Iterator[tuple[Event, int]]:
    """Yield the history's events with their log times, which must have this hash."""
    found = revision = ordinal = 0
    for item in events:
        event, time_ms = item
        ordinal = ordinal + 1 if event.revision == revision else 0
        revision, key_crc = event.revision, crc32(event.key)
        change = 0 if event.record is None else record_digest(key_crc, event.record)
        if event.previous is not None:
            change -= record_digest(key_crc, event.previous)
        found += change * event_factor(revision, ordinal, time_ms)
        yield item
    _require(found % PRIME == digest, "past revisions")


def verified_runs(runs: Iterable[Run], digest: int) -> Iterator[Run]:
    """Yield the runs of revisions with the same time and author, which must have this hash."""
    found = 0
    for run in runs:
        found += attribution_digest(*run)
        yield run
    _require(found % PRIME == digest, "times and authors")


def verified_labels(view: LabelsView) -> Iterator[LabelRow]:
    """Yield the labels of a history, which must have the hash that the view has."""
    found = 0
    for row in view.rows:
        found += label_digest(*row)
        yield row
    _require(found % PRIME == view.digest, "changesets")


def verify_partial(view: PartialView) -> None:
    """Raise ``StateDamaged`` unless a retained history's partial changesets have their hash."""
    _require(partial_digest(view.until, sum(view.numbers)) == view.digest, "changesets")


def verified_rows(table: TableView) -> Iterator[RetainedChange]:
    """Yield the rows of a retained history, which must have the hash that the view has."""
    found = 0
    for row in table.rows:
        found += digest_of(row)
        yield row
    _require(found % PRIME == table.rows_digest, "retained changes")


def verify_declarations(tables: Iterable[RetentionTable]) -> None:
    """Raise ``StateDamaged`` unless each table's declaration and start have their recorded hash."""
    _require(all(table.has_intact_head for table in tables), "retention declarations")


def verified_leases(
    batches: Iterable[list[LeaseRow]], digest: int, count: int
) -> Iterator[list[LeaseRow]]:
    """Yield batches of leases, which must have this hash and number."""
    found = 0
    for rows in batches:
        found += sum(lease_digest(*row) for row in rows)
        count -= len(rows)
        if count < 0:
            break
        yield rows
    _require(found % PRIME == digest and not count, "leases")


def verified_outcomes(
    batches: Iterable[list[tuple[Outcome, int]]], digest: int
) -> Iterator[list[tuple[Outcome, int]]]:
    """Yield batches of request outcomes with their log indexes, which must have this hash."""
    found = 0
    for outcomes in batches:
        found += sum(outcome_digest(outcome, index) for outcome, index in outcomes)
        yield outcomes
    _require(found % PRIME == digest, "request outcomes")


def verified_users[Users: _SomeUsers](batches: Iterable[Users], digest: int) -> Iterator[Users]:
    """Yield batches of users, roles and tokens, which must make up a table with this hash."""
    table, part = UsersTable(), "users, roles and tokens"
    for batch in batches:
        table.counters = batch.counters
        try:
            table.load(batch.users, batch.roles, batch.tokens)
        except ValueError as error:
            raise StateDamaged(part) from error
        yield batch
    _require(table.digest == digest, part)


def verify_members(members: Introductions) -> None:
    """Raise ``StateDamaged`` unless the metadata of the members has its recorded hash."""
    _require(members.compute_digest() == members.digest, "member records")


def _require(is_intact: bool, part: str) -> None:
    if not is_intact:
        raise StateDamaged(part)
