"""Current and past revisions, versions and sizes in the store."""

import gc
import sys
import tracemalloc
from collections.abc import Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.commands import PutOp
from kvorum.mvcc.history.event_history import EVENT_BYTES, SEGMENT_BYTES, SWEEP_EVENTS, EventHistory
from kvorum.mvcc.keys import store as levels
from kvorum.mvcc.keys import store as store_reads
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import Folder, KeyRange, Level, Record, implicit_lease_id, prefix_range
from kvorum.schemas.space import KEY_BYTES, LEASE_BYTES
from tests.support.mvcc.store_steps import evict

# --- the present ------------------------------------------------------------------------

EVERYTHING = KeyRange(b"", None)


@pytest.fixture
def store() -> Store:
    return Store()


def test_a_new_record_and_its_event_share_one_revision_object() -> None:
    """Compiled code can allocate three, which adds more than 60 MiB to a million keys."""
    store = Store(compacted_revision=1000)  # Python shares all small integers anyway.
    store.put(b"a", b"1")
    store.put_all([PutOp(b"b", b"1"), PutOp(b"c", b"1")])
    store.put_all([PutOp(b"d", b"1"), PutOp(b"e", b"1")], together=True)
    events = store.events(1000, 10)
    assert len(events) == 5
    for event in events:
        assert event.record is not None
        assert event.revision is event.record.create_revision is event.record.mod_revision
    assert events[-1].revision is events[-2].revision


def test_size_follows_overwrites_and_deletes(store: Store) -> None:
    store.put(b"key", b"12345")
    assert store.size_bytes == KEY_BYTES + 8
    store.put(b"key", b"1")
    assert store.size_bytes == KEY_BYTES + 4
    store.put(b"key", b"1", "ttl-4", "a/b")
    assert store.size_bytes == KEY_BYTES + LEASE_BYTES + 7
    store.put(b"key", b"1", "granted")
    assert store.size_bytes == KEY_BYTES + 4
    store.put(b"", b"")
    assert (len(store), store.size_bytes) == (2, 2 * KEY_BYTES + 4)
    store.delete(b"key")
    assert (len(store), store.size_bytes) == (1, KEY_BYTES)


def test_garbage_collector_does_not_see_records(store: Store) -> None:
    """A collection must not take longer because more keys or events are stored."""
    for number in range(3000):
        store.put(b"%d" % (number % 800), b"1")
    store.delete(b"2")
    gc.collect()
    assert not gc.is_tracked(store.get(b"1"))
    [[tombstone]] = store._history.tombstones._pairs._chunks
    assert not gc.is_tracked(tombstone)
    assert not any(gc.is_tracked(event) for event in store.events(0, 1000))
    [whole, *_] = store._history._segments
    assert not gc.is_tracked(whole.entries)
    assert not gc.is_tracked(whole.digests)
    assert not any(gc.is_tracked(chunk) for chunk in store._keys._chunks)


def test_loading_gives_what_writing_gave() -> None:
    written, loaded = Store(), Store(compacted_revision=3)
    for key in (b"a", b"b", b"a"):
        written.put(key, b"1")
    forgetting(written).compact(3)
    records = dict(written)
    loaded.load([b"a"], [records[b"a"]])
    loaded.load([b"b"], [records[b"b"]])
    assert dict(loaded) == records
    assert (len(loaded), loaded.size_bytes, loaded._sum) == (2, 2 * KEY_BYTES + 4, written._sum)


def test_loaded_keys_have_the_size_and_digest_of_written_ones() -> None:
    written, loaded = Store(), Store()
    written.put(b"a", b"1")
    written.put(b"b", b"22", implicit_lease_id(2), "text/plain")
    written.put(b"c", b"3", "somebody's")
    loaded.load([b"a", b"b", b"c"], [record for _, record in written])
    assert (loaded.size_bytes, loaded._sum) == (written.size_bytes, written._sum)


@pytest.mark.parametrize("keys", [[b"b", b"a"], [b"a", b"a"]])
def test_keys_are_loaded_in_order_and_once(store: Store, keys: list[bytes]) -> None:
    record = Record(b"1", 1, 1, 1)
    with pytest.raises(ValueError, match="keys are not in order"):
        Store().load(keys, [record, record])
    store.load(keys[:1], [record])
    with pytest.raises(ValueError, match="keys are not in order"):
        store.load(keys[1:], [record])


def forgetting(store: Store) -> Store:
    """Start a new batch, because a batch cannot compact the revisions that it created."""
    store.begin(store.time_ms)
    return store


# --- the past ------------------------------------------------------------------------------


def small_store() -> Store:
    """Return a store with this history: a=1, b=2, a=3, delete b, b=5 and c=5, delete a."""
    store = Store()
    store.put(b"a", b"1")
    store.put(b"b", b"2")
    store.put(b"a", b"3")
    store.delete(b"b")
    assert store.next_revision() == 5
    store.put_at(5, b"b", b"5", "lease", "text/plain")
    store.put_at(5, b"c", b"5")
    store.delete(b"a")
    return store


def values(store: Store, revision: int) -> dict[bytes, bytes]:
    page = store.range(EVERYTHING, revision=revision, limit=100, bytes_max=1000)
    return {key: record.value for key, record in page.items}


@pytest.mark.parametrize("reverse", [False, True])
def test_a_historical_page_skips_a_bounded_number_of_newer_keys(
    monkeypatch: pytest.MonkeyPatch, *, reverse: bool
) -> None:
    """A page skips a bounded number of newer keys, and the caller continues after them."""
    monkeypatch.setattr(store_reads, "PASSED_OVER_MAX", 10)
    store, old = Store(), [b"k003", b"k050", b"k051", b"k099"]
    for key in old:
        store.put(key, b"1")
    revision = store.revision
    for number in range(100):
        store.put(b"k%03d" % number, b"2")
    keys, found, pages = EVERYTHING, list[bytes](), 0
    while True:
        page = store.range(keys, revision=revision, limit=2, bytes_max=1000, reverse=reverse)
        pages += 1
        found += [key for key, _ in page.items]
        if not page.more:
            break
        assert page.last is not None
        keys = KeyRange(b"", page.last) if reverse else KeyRange(page.last + b"\0", None)
    assert found == sorted(old, reverse=reverse)
    assert pages >= 100 // (10 + 2)


def test_a_historical_page_follows_a_bounded_number_of_changes(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(store_reads, "STEPS_MAX", 10)
    for value in range(8):
        for key in (b"a", b"b", b"c"):
            store.put(key, b"%d" % value)
    page = store.range(EVERYTHING, revision=3, limit=9, bytes_max=99)
    assert ([key for key, _ in page.items], page.more, page.last) == ([b"a", b"b"], True, b"b")
    page = store.range(KeyRange(b"b\0", None), revision=3, limit=9, bytes_max=99)
    assert ([key for key, _ in page.items], page.more) == ([b"c"], False)


def test_the_changes_of_an_unmodified_key_need_no_search_of_later_history(
    store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    for key in (b"a", b"a", b"b", b"b"):
        store.put(key, b"1")
    monkeypatch.setattr(EventHistory, "later", None)
    assert [change.revision for change in store.changes(b"a", 4, 9)] == [2, 1]


def test_compaction_drops_earlier_revisions() -> None:
    store = small_store()
    forgetting(store).compact(4)
    assert (store.compacted_revision, store.history_revisions) == (4, 2)
    assert values(store, 4) == {b"a": b"3"}
    assert len(store.events(4, 100)) == 3
    for ask in (
        lambda: store.get_at(b"a", 3),
        lambda: store.range(EVERYTHING, revision=3, limit=1, bytes_max=1),
        lambda: store.count(EVERYTHING, 3),
        lambda: store.events(3, 1),
    ):
        with pytest.raises(Compacted, match=r"revision 3 has been compacted.* 4") as raised:
            ask()
        assert raised.value.oldest_revision == 4
    forgetting(store).compact(2)
    assert store.compacted_revision == 4, "what is forgotten stays forgotten"
    with pytest.raises(
        FutureRevision, match="revision 7 is in the future; the current revision is 6"
    ):
        store.get_at(b"a", 7)


def test_evicting_keeps_what_each_limit_allows() -> None:
    no_time, no_bytes = 0, 1 << 40
    for limits, oldest in {
        (6, no_time, no_bytes): 0,
        (2, no_time, no_bytes): 4,
        (0, no_time, no_bytes): 6,
        (6, 300, no_bytes): 2,
        (6, 301, no_bytes): 3,
        (6, 1000, no_bytes): 6,
        (6, no_time, 2 * (EVENT_BYTES + 2)): 5,
        (6, no_time, EVENT_BYTES + 2): 5,
        (6, no_time, EVENT_BYTES + 1): 6,
        (6, no_time, 3 * (EVENT_BYTES + 1)): 5,
        (6, no_time, 3 * (EVENT_BYTES + 1) + 1): 4,
        (4, 301, 0): 6,
    }.items():
        store = Store()
        for step in range(1, 7):
            store.time_ms = 100 * step
            rewind(store, step)
        evict(forgetting(store), *limits)
        assert store.compacted_revision == oldest, limits


def rewind(store: Store, step: int) -> None:
    """Replay a single step of ``small_store``."""
    match step:
        case 1 | 3:
            store.put(b"a", b"1")
        case 2:
            store.put(b"b", b"2")
        case 4:
            store.delete(b"b")
        case 5:
            revision = store.next_revision()
            store.put_at(revision, b"b", b"5")
            store.put_at(revision, b"c", b"5")
        case _:
            store.delete(b"a")


def test_a_batch_never_evicts_its_own_events(store: Store) -> None:
    store.begin(0)
    for number in range(6):
        store.put(b"%d" % number, b"1")
    store.compact(6)
    evict(store, 0, 1000, 0)
    assert store.compacted_revision == 0
    store.begin(5)
    store.put(b"a", b"7")
    store.compact(7)
    assert store.compacted_revision == 6
    evict(store, 0, 1000, 0)
    assert (store.compacted_revision, len(store.events(6, 9))) == (6, 1)
    store.begin(5)
    evict(store, 1, 1000, 0)
    assert store.compacted_revision == 7, "each limit counts"


def test_a_key_that_changed_often_is_found_from_either_side(store: Store) -> None:
    for number in range(1, 1001):
        store.put(b"often", b"%d" % number)
        if number % 10 == 0:
            store.delete(b"often")
            store.put(b"seldom-%d" % number, b"1")
    numbers = {revision: store.get_at(b"often", revision) for revision in range(1, 1201)}
    expected = 0
    for revision, record in numbers.items():
        if revision % 12 in {11, 0}:
            assert record is None
        else:
            expected += 1
            assert record is not None
            assert (record.value, record.mod_revision) == (b"%d" % expected, revision)


def test_a_revision_of_many_events_is_searched() -> None:
    store, keys = Store(), [b"%d" % number for number in range(100)]
    for value in (b"1", b"2", b"3"):
        revision = store.next_revision()
        for key in keys:
            store.put_at(revision, key, value)
            assert store.get_at(key, revision) == store.get(key), "while it grows, too"
            before = store.get_at(key, revision - 1)
            assert (before is None) == (revision == 1)
    for key in keys:
        former = [store.get_at(key, revision) for revision in (1, 2, 3)]
        assert [record and record.value for record in former] == [b"1", b"2", b"3"]


def test_a_revision_without_a_change_fails_an_assertion(store: Store) -> None:
    store.next_revision()
    with pytest.raises(AssertionError, match="a revision without a change"):
        store.put(b"a", b"1")


SEGMENT_EVENTS = SEGMENT_BYTES // (EVENT_BYTES + 1 + 2) + 1


def test_memory_of_the_past_is_given_back_in_bounded_steps() -> None:
    store, segments = Store(), 12
    for number in range(segments * SEGMENT_EVENTS):
        store.put(b"%d" % (number % 5), b"22")
    evict(forgetting(store), store.revision, 0, 1 << 40)  # as after every batch
    kept = store._history._segments
    assert len(kept) == segments
    forgetting(store).compact(store.revision)
    assert store.history_bytes == 0, "at once"
    left = []
    while len(kept) > 1:
        left.append(len(kept))
        evict(forgetting(store), 0, 0, 0)
    step = SWEEP_EVENTS // SEGMENT_EVENTS + 1
    assert left == list(range(segments + 1 - step, 1, -step))


def test_memory_is_given_back_as_fast_as_writes_come() -> None:
    store, batch = Store(), 4 * SWEEP_EVENTS
    for _ in range(4):
        for number in range(batch):
            store.put(b"%d" % (number % 5), b"1")
        evict(forgetting(store), 10, 0, 1 << 40)
    assert len(store._history._segments) <= 2


def test_few_large_values_are_not_kept_for_long() -> None:
    store, value = Store(), b"x" * (SEGMENT_BYTES // 2)
    for _ in range(20):
        store.put(b"k", value)
        evict(forgetting(store), 2, 0, 1 << 40)
    assert len(store._history._segments) <= 3
    forgetting(store).compact(store.revision)
    evict(forgetting(store), 0, 0, 0)
    assert [segment.entries for segment in store._history._segments] == [[]]


@pytest.mark.parametrize("reverse", [False, True])
def test_a_recent_range_does_not_visit_keys_that_were_deleted_earlier(
    store: Store, reverse: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each attempt to take a lock reads its prefix, under which every former waiter had a key."""
    monkeypatch.setattr(store_reads, "PASSED_OVER_MAX", 10)
    for number in range(500):
        store.put(b"lock/%d" % number, b"")
        store.delete(b"lock/%d" % number)
    for key in (b"lock/a", b"lock/b", b"lock/c", b"other"):
        revision = store.put(key, b"")
    for key in (b"lock/a", b"lock/c", b"other"):
        store.delete(key)
    store.put(b"lock/c", b"again")
    page = store.range(
        prefix_range(b"lock/"), revision=revision, limit=9, bytes_max=99, reverse=reverse
    )
    expected = sorted((b"lock/a", b"lock/b", b"lock/c"), reverse=reverse)
    assert ([key for key, _ in page.items], page.more) == (expected, False)


def test_tombstones_are_dropped_with_their_events(store: Store) -> None:
    for number in range(100):
        store.put(b"%d" % number, b"1")
        store.delete(b"%d" % number)
    assert len(store._history.tombstones) == 100
    store.put(b"7", b"again")
    assert len(store._history.tombstones) == 99
    assert values(store, 15) == {b"7": b"1"}
    forgetting(store).compact(store.revision)
    evict(forgetting(store), 0, 0, 0)
    assert len(store._history.tombstones) == 0


def test_deleting_everything_gives_all_memory_back() -> None:
    gc.collect()
    tracemalloc.start()
    try:
        store = Store()
        before, _peak = tracemalloc.get_traced_memory()
        for number in range(5_000):
            store.put(b"%d" % number, b"%d" % number * 20)
        full, _peak = tracemalloc.get_traced_memory()
        for number in range(5_000):
            store.delete(b"%d" % number)
        for _ in range(20):
            evict(forgetting(store), 0, 0, 0)
        after, _peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert full - before > 1_500_000
    assert after - before < 300_000


def test_a_key_is_deleted_and_recreated_within_one_revision(store: Store) -> None:
    store.put(b"k", b"1")
    revision = store.next_revision()
    store.delete_at(revision, b"k")
    store.put_at(revision, b"k", b"2")
    store.delete_at(revision, b"k")
    store.put_at(revision, b"k", b"3")
    store.delete(b"k")
    revision = store.next_revision()
    for _ in range(2):
        store.put_at(revision, b"k", b"4")
        store.delete_at(revision, b"k")
    store.put_at(revision, b"k", b"5")
    found = [store.get_at(b"k", revision) for revision in range(5)]
    assert [record and record.value for record in found] == [None, b"1", b"3", None, b"5"]


def test_forgetting_one_deletion_leaves_the_next_one(store: Store) -> None:
    for value in (b"1", b"2"):
        store.put(b"k", value)
        store.delete(b"k")
    store.put(b"large", b"x" * SEGMENT_BYTES)
    store.delete(b"large")
    for value in (b"3", b"4"):
        store.put(b"k", value)
        store.delete(b"k")
    forgetting(store).compact(7)
    assert len(store._history._segments) == 1
    found = [store.get_at(b"k", revision) for revision in (7, 8, 9, 10)]
    assert [record and record.value for record in found] == [b"3", None, b"4", None]
    assert values(store, 9) == {b"k": b"4"}


# --- directory listings -----------------------------------------------------------------
# Compared with a scan of all keys.

names = st.text("ab/é", max_size=6).map(str.encode)


def store_of(keys: Sequence[bytes]) -> Store:
    store = Store()
    for key in keys:
        store.begin(0)
        store.put(key, b"1")
    return store


def whole(
    store: Store, prefix: bytes, delimiter: bytes = b"/", *, limit: int | None
) -> tuple[list[bytes], list[Folder]]:
    """List a directory page by page, and return all its keys and folders."""
    items, folders = list[bytes](), list[Folder]()
    start: bytes | None = prefix
    while start is not None:
        part = store.level(prefix, delimiter, start, limit=limit, bytes_max=1 << 20)
        assert limit is None or len(part.items) + len(part.folders) <= limit
        items += [key for key, _ in part.items]
        folders += part.folders
        assert part.rest is None or part.rest > start or not part.items
        start = part.rest
    return items, folders


def expected(
    keys: Sequence[bytes], prefix: bytes, delimiter: bytes
) -> tuple[list[bytes], list[Folder]]:
    below = sorted(key for key in keys if key.startswith(prefix))
    items, folders = list[bytes](), dict[bytes, Folder]()
    for rank, key in enumerate(below):
        name, found, _ = key[len(prefix) :].partition(delimiter)
        if not found:
            items.append(key)
            continue
        folder = prefix + name + delimiter
        known = folders.get(folder, Folder(folder, 0, rank))
        folders[folder] = Folder(folder, known.keys + 1, known.offset)
    return items, list(folders.values())


@given(st.sets(names.filter(len), max_size=200), names, st.integers(1, 9))
def test_a_level_has_its_keys_and_folders(keys: set[bytes], prefix: bytes, limit: int) -> None:
    store = store_of(sorted(keys))
    for delimiter in (b"/", "é".encode()):
        items, folders = expected(list(keys), prefix, delimiter)
        assert whole(store, prefix, delimiter, limit=limit) == (items, folders)
        assert whole(store, prefix, delimiter, limit=None) == ([], folders)


def test_folders_may_be_longer_than_a_chunk() -> None:
    keys = [b"%s/%04d" % (name, number) for name in (b"a", b"b") for number in range(300)]
    keys += [b"a-%04d" % number for number in range(300)] + [b"c"]
    assert whole(store_of(keys), b"", limit=1000) == expected(keys, b"", b"/")


def test_one_listing_examines_a_limited_number_of_keys(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(levels, "EXAMINED_KEYS_MAX", 100)
    keys = [b"a%04d" % number for number in range(1000)] + [b"b/%d" % n for n in range(9)]
    store = store_of(keys)
    part: Level = store.level(b"", b"/", b"", limit=None, bytes_max=1)
    assert (part.count, part.folders) == (1009, [])
    assert part.rest is not None
    assert b"a0100" <= part.rest < b"a0200"
    assert whole(store, b"", limit=None) == ([], [Folder(b"b/", 9, 1000)])


def test_a_part_ends_when_its_values_are_many_bytes(store: Store) -> None:
    for number in range(4):
        store.begin(0)
        store.put(b"%d" % number, b"x" * 100)
    parts = {
        shown: store.level(b"", b"/", b"", limit=9, bytes_max=150, value_bytes_max=shown)
        for shown in (None, 10)
    }
    assert {shown: len(part.items) for shown, part in parts.items()} == {None: 2, 10: 4}


def test_an_emptied_shard_shrinks_and_stays_the_same_object(store: Store) -> None:
    """A node freezes its shards at the start, and a full collection would scan a new one."""
    shards = list(store._shards)
    store.put(b"key", b"1")
    store.delete(b"key")
    assert all(now is before for now, before in zip(store._shards, shards, strict=True))
    assert {sys.getsizeof(shard) for shard in shards} == {sys.getsizeof({})}
