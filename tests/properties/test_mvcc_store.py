"""The store and its history agree with a model that copies all keys at each revision."""

from collections.abc import Iterator
from unittest.mock import patch
from zlib import crc32

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc import ordered
from kvorum.mvcc.hashing import PRIME, combine, event_factor, record_digest
from kvorum.mvcc.history import event_history
from kvorum.mvcc.history.event_history import EVENT_BYTES
from kvorum.mvcc.keys import store as reads
from kvorum.mvcc.keys.store import ALL, Store
from kvorum.mvcc.space.usage import charge_of
from kvorum.mvcc.types import Change, Event, KeyRange, Record
from tests.support.mvcc.store_steps import (
    Compact,
    Evict,
    Rebase,
    Step,
    Tick,
    Write,
    evict,
    run,
    steps,
)

KEYS = [b"", b"a", b"a\0", b"b", b"ba", b"\xfe", b"\xff", b"\xff\xff"]
STEPS = steps(KEYS)
RANGES = st.builds(KeyRange, st.sampled_from(KEYS), st.none() | st.sampled_from(KEYS))
BYTES_MAX = 1 << 40


@pytest.fixture(autouse=True, scope="module")
def _small_parts() -> Iterator[None]:
    with (
        patch.multiple(ordered, CHUNK_KEYS=4, _LOADED_KEYS=3, _SHORT_KEYS=1),
        patch.multiple(event_history, SEGMENT_BYTES=4 * EVENT_BYTES, SWEEP_EVENTS=2, _STRIDE=2),
        patch.object(event_history, "FEW_EVENTS", 1),
    ):
        yield


class Model:
    """A naive model that keeps every state and recomputes every result."""

    def __init__(self) -> None:
        self.states: dict[int, dict[bytes, Record]] = {0: {}}
        self.events: list[tuple[Event, int]] = []  # with their times
        self.revision = self.compacted_revision = self.time_ms = 0
        self.batch_revision = ALL  # The revision at the start of the batch.

    @property
    def present(self) -> dict[bytes, Record]:
        return self.states[self.revision]

    def run(self, step: Step) -> None:
        match step:
            case Write(puts, deletes, deletes_first):
                self.write(puts, deletes, deletes_first)
            case Tick(ms):
                self.time_ms += ms
                self.batch_revision = self.revision
            case Compact(part):
                self.forget(min(int(self.revision * part), self.batch_revision))
            case Evict(revisions_max, age_ms, bytes_max):
                self.forget(min(self.revision - revisions_max, self.batch_revision))
                while (
                    self.events
                    and self.events[0][0].revision <= self.batch_revision
                    and (self.events[0][1] < self.time_ms - age_ms or self.size_bytes() > bytes_max)
                ):
                    self.forget(self.events[0][0].revision)
            case Rebase(bump):
                self.states[self.revision + bump] = self.present
                self.revision += bump
                self.forget(self.revision)

    def write(self, puts: dict[bytes, Record], deletes: list[bytes], deletes_first: bool) -> None:
        changes: list[tuple[bytes, Record | None]] = [*puts.items()]
        gone: list[tuple[bytes, Record | None]] = [(key, None) for key in deletes]
        now = dict(self.present)
        revision, events = self.revision + 1, []
        for key, put in [*gone, *changes] if deletes_first else [*changes, *gone]:
            old = now.pop(key, None)
            if put is not None:
                created, version = (old.create_revision, old.version + 1) if old else (revision, 1)
                new = Record(put.value, created, revision, version, put.lease, put.content_type)
                now[key] = new
                events.append(Event(revision, key, new, old))
            elif old is not None:
                events.append(Event(revision, key, None, old))
        if events:
            self.revision = revision
            self.states[revision] = now
            self.events += [(event, self.time_ms) for event in events]

    def forget(self, revision: int) -> None:
        if revision > self.compacted_revision:
            self.compacted_revision = revision
            self.events = [(event, ms) for event, ms in self.events if event.revision > revision]

    def size_bytes(self) -> int:
        return sum(
            EVENT_BYTES + len(event.key) + (len(event.previous.value) if event.previous else 0)
            for event, _ in self.events
        )

    def digest(self) -> int:
        """Compute the store's digest directly from its definition."""
        records = sum(record_digest(crc32(key), record) for key, record in self.present.items())
        past = 0
        for number, (event, time_ms) in enumerate(self.events):
            digests = [
                0 if record is None else record_digest(crc32(event.key), record)
                for record in (event.record, event.previous)
            ]
            place = sum(one.revision == event.revision for one, _ in self.events[:number])
            past += (digests[0] - digests[1]) * event_factor(event.revision, place, time_ms)
        return combine(records % PRIME, past % PRIME, self.compacted_revision)


def after(log: list[Step]) -> tuple[Store, Model]:
    store, model = Store(), Model()
    for step in log:
        run(store, step)
        model.run(step)
        assert store.digest == model.digest()
    return store, model


def check_present(store: Store, model: Model) -> None:
    assert list(store) == sorted(model.present.items())
    assert {key: store.get(key) for key in KEYS} == {key: model.present.get(key) for key in KEYS}
    assert (len(store), store.revision) == (len(model.present), model.revision)
    assert store.size_bytes == sum(charge_of(k, r) for k, r in model.present.items())
    assert store.compacted_revision == model.compacted_revision
    assert store.history_revisions == model.revision - model.compacted_revision
    assert store.history_bytes == model.size_bytes()
    assert store.oldest_event_ms == (model.events[0][1] if model.events else None)


def readable(model: Model) -> dict[int, dict[bytes, Record]]:
    """Return the readable states by revision, with 0 for the current one."""
    oldest = model.compacted_revision
    past = {revision: state for revision, state in model.states.items() if revision >= oldest}
    return {**past, 0: model.present}


def check_former_states(
    store: Store, model: Model, keys: KeyRange, limit: int, reverse: bool
) -> None:
    for revision, state in readable(model).items():
        expected = sorted(item for item in state.items() if item[0] in keys)
        assert store.count(keys, revision) == len(expected)
        if reverse:
            expected.reverse()
        page = store.range(
            keys, revision=revision, limit=limit, bytes_max=BYTES_MAX, reverse=reverse
        )
        assert page.items == tuple(expected[:limit])
        assert page.more == (len(expected) > limit)
        assert page.revision == (revision or model.revision)
        if revision:
            got = {key: store.get_at(key, revision) for key in KEYS}
            assert got == {key: state.get(key) for key in KEYS}


def check_a_page_ends_at_its_bytes(
    store: Store, model: Model, bytes_max: int, reverse: bool
) -> None:
    for revision, state in readable(model).items():
        rest, size_bytes = sorted(state.items(), reverse=reverse), 0
        expected: list[tuple[bytes, Record]] = []
        while rest and (size_bytes < bytes_max or not expected):
            expected.append(rest.pop(0))
            size_bytes += len(expected[-1][0]) + len(expected[-1][1].value)
        keys = KeyRange(b"", None)
        page = store.range(keys, revision=revision, limit=100, bytes_max=bytes_max, reverse=reverse)
        assert (list(page.items), page.more) == (expected, bool(rest))


def check_paging(store: Store, model: Model, steps_max: int, reverse: bool) -> None:
    for revision, state in readable(model).items():
        found: list[tuple[bytes, Record]] = []
        rest, more = KeyRange(b"", None), True
        while more:
            with patch.object(reads, "STEPS_MAX", steps_max):
                page = store.range(
                    rest, revision=revision, limit=100, bytes_max=BYTES_MAX, reverse=reverse
                )
            found += page.items
            more, last = page.more, page.last or b""
            rest = KeyRange(b"", last) if reverse else KeyRange(last + b"\0", None)
        assert found == sorted(state.items(), reverse=reverse)


def check_events(store: Store, model: Model, limit: int) -> None:
    for revision in range(model.compacted_revision, model.revision + 2):
        events = list(store.events(revision, limit))
        expected = [event for event, _ in model.events if event.revision > revision]
        assert events == expected[: len(events)]
        rest = expected[len(events) :]
        assert bool(events) == bool(expected)
        assert len(events) >= min(limit, len(expected))
        if rest:  # whole revisions, and no more of them than needed
            assert rest[0].revision > events[-1].revision
            assert sum(event.revision < events[-1].revision for event in events) < limit


def check_compacted_and_future_revisions(store: Store, model: Model, keys: KeyRange) -> None:
    oldest, newest = model.compacted_revision, model.revision
    for revision in {max(1, oldest - 1), newest + 1}:
        if oldest <= revision <= newest:
            continue
        reported = FutureRevision if revision > newest else Compacted
        with pytest.raises(reported) as raised:
            store.get_at(b"a", revision)
        with pytest.raises(reported):
            store.range(keys, revision=revision, limit=1, bytes_max=1)
        with pytest.raises(reported):
            store.count(keys, revision)
        if isinstance(raised.value, Compacted):
            assert raised.value.oldest_revision == oldest
            with pytest.raises(Compacted):
                store.events(revision, 1)


def changes_of(model: Model, key: bytes, before: int) -> list[Change]:
    """Return the key's changes, newest first. The last may predate compaction and have no time."""
    times = {event.revision: time_ms for event, time_ms in model.events if event.key == key}
    found = [
        Change(revision, model.states[revision].get(key), time_ms)
        for revision, time_ms in reversed(times.items())
        if revision < before
    ]
    oldest = model.states[max(one for one in model.states if one <= model.compacted_revision)]
    record = oldest.get(key)
    return found if record is None else [*found, Change(record.mod_revision, record, None)]


def check_changes(store: Store, model: Model, limit: int) -> None:
    for key in KEYS:
        for before in range(model.compacted_revision + 1, model.revision + 2):
            expected = changes_of(model, key, before)
            assert store.changes(key, before, limit) == expected[:limit]
            if before > model.revision:
                assert store.changes(key, 0, 100) == expected


@settings(max_examples=200)
@given(STEPS, RANGES, st.integers(1, 6), st.integers(0, 12), st.integers(0, 3))
def test_all_reads_agree_with_the_model(
    log: list[Step], keys: KeyRange, limit: int, bytes_max: int, steps_max: int
) -> None:
    store, model = after(log)
    check_present(store, model)
    check_events(store, model, limit)
    check_changes(store, model, limit)
    check_compacted_and_future_revisions(store, model, keys)
    for reverse in (False, True):
        check_former_states(store, model, keys, limit, reverse)
        check_a_page_ends_at_its_bytes(store, model, bytes_max, reverse)
        check_paging(store, model, steps_max, reverse)


@given(STEPS)
def test_compaction_frees_all_memory(log: list[Step]) -> None:
    store, _model = after(log)
    for key, _record in list(store):
        store.delete(key)
    store.begin(store.time_ms)
    store.compact(store.revision)
    for _ in log:
        evict(store, 0, 0, 0)
    kept = store._history
    assert [segment.entries for segment in kept._segments] == [[]]
    assert len(kept.tombstones) == store.history_bytes == 0
    assert kept.digest == store._sum == store.size_bytes == len(store._keys) == 0


@given(STEPS)
def test_sweep_progress_does_not_affect_reads_or_the_digest(log: list[Step]) -> None:
    slow, _model = after(log)
    with patch.object(event_history, "SWEEP_EVENTS", 1000):
        quick, _model = after(log)
    assert slow.digest == quick.digest
    for revision in range(slow.compacted_revision, slow.revision + 1):
        for reverse in (False, True):
            pages = [
                store.range(
                    KeyRange(b"", None),
                    revision=revision,
                    limit=100,
                    bytes_max=BYTES_MAX,
                    reverse=reverse,
                )
                for store in (slow, quick)
            ]
            assert pages[0] == pages[1]


@given(STEPS, STEPS, st.data())
def test_a_view_shows_the_moment_it_was_made(
    first: list[Step], second: list[Step], data: st.DataObject
) -> None:
    store, model = after(first)
    records, events = sorted(model.present.items()), model.events
    view = store.freeze()
    got: list[tuple[bytes, Record]] = []
    with patch("kvorum.mvcc.ordered.READ_ITEMS", data.draw(st.integers(1, 3), label="at a time")):
        for step in second:
            for _ in range(data.draw(st.integers(0, 2), label="reads")):
                got += view.records.read()
            run(store, step)
        while some := view.records.read():
            got += some
    store.thaw(view)
    assert got == records
    assert list(view.events) == events
