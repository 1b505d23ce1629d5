"""Delivery of large revisions, and matching events against many ranges."""

import asyncio
from collections.abc import Callable
from random import Random

import pytest

from kvorum.errors import Overloaded, WatchEnded
from kvorum.mvcc.types import Event, KeyRange, prefix_range, single_key
from kvorum.node.kv.watches import fanout
from kvorum.node.kv.watches import hub as watch_hub
from kvorum.node.kv.watches.fanout import FeedIndex
from kvorum.node.kv.watches.feed import Change, Selector
from kvorum.node.kv.watches.watch import Watch
from tests.support.node.fake_history import HubKit

LONG_S = 30
ALL = prefix_range(b"")


def key_of(number: int) -> bytes:
    return b"k%06d" % number


def pair(number: int) -> KeyRange:
    """Return a range of two keys that overlaps the neighbouring ranges."""
    return KeyRange(key_of(number), key_of(number + 2))


def write_many(kit: HubKit, keys: int) -> int:
    return kit.write(*((key_of(number), b"1") for number in range(keys)))


@pytest.fixture
async def kit() -> HubKit:
    return HubKit(watchers_max=10_000, buffer_events_max=100_000)


def counted(kit: HubKit, monkeypatch: pytest.MonkeyPatch) -> Callable[[], int]:
    """Return a function that counts the event lookups since its last call."""
    looks = 0
    matching = kit.hub._feeds.matching

    def look(key: bytes) -> object:
        nonlocal looks
        looks += 1
        return matching(key)

    def since() -> int:
        nonlocal looks
        was, looks = looks, 0
        return was

    monkeypatch.setattr(kit.hub._feeds, "matching", look)
    return since


class TestLargeRevision:
    async def test_takes_many_steps_and_is_delivered_whole(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "WORK_MAX", 1000)
        watches = [kit.hub.open(pair(number)) for number in range(500)]
        wide = kit.hub.open(ALL)
        looks = counted(kit, monkeypatch)
        revision = write_many(kit, 500)
        turns = 0
        while kit.hub.delivered_revision < revision:
            assert wide.progress == revision - 1 or wide.waiting.change is not None
            await asyncio.sleep(0)
            turns += 1
            assert looks() <= 50
        assert turns > 20
        (change,) = await wide.next(LONG_S)
        assert len(change.events) == 500
        for number, watch in enumerate(watches[:-1]):
            (change,) = await watch.next(LONG_S)
            assert [event.key for event in change.events] == [key_of(number), key_of(number + 1)]

    async def test_each_event_is_measured_once(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        measured = list[bytes]()

        def event_bytes(event: Event) -> int:
            measured.append(event.key)
            return len(event.key)

        monkeypatch.setattr(fanout, "event_bytes", event_bytes)
        watch = kit.hub.open(ALL)
        write_many(kit, 3)
        await take(watch, kit.put(b"a"))
        assert measured == [key_of(0), key_of(1), key_of(2), b"a"]

    async def test_watches_may_open_and_close_during_the_delivery(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "WORK_MAX", 100)
        first, leaving = kit.hub.open(ALL), kit.hub.open(prefix_range(b"k"))
        write_many(kit, 100)
        await asyncio.sleep(0)
        assert kit.hub.delivered_revision == 0
        assert first.progress == 0
        assert await first.next(0) == ()
        leaving.close()
        second, third = kit.hub.open(ALL), kit.hub.open(prefix_range(b"k"))
        kit.put(b"k")
        assert [len(change.events) for change in await take(first, 2)] == [100, 1]
        for watch in (second, third):
            assert [change.revision for change in await take(watch, 2)] == [2]
        third.close()
        second.close()
        first.close()
        assert kit.hub._fanout._waiting_bytes == 0

    async def test_the_first_watch_after_all_others_left(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "WORK_MAX", 100)
        leaving = kit.hub.open(ALL)
        write_many(kit, 100)
        await asyncio.sleep(0)
        leaving.close()
        watch = kit.hub.open(ALL)
        assert kit.hub.delivered_revision == 1
        kit.put(b"a")
        assert [change.revision for change in await take(watch, 2)] == [2]

    @pytest.mark.parametrize("from_revision", [None, 1])
    async def test_few_readers_get_it_per_step(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch, from_revision: int | None
    ) -> None:
        monkeypatch.setattr(watch_hub, "EVENTS_PER_STEP", 10)
        if from_revision:
            write_many(kit, 100)
        reported = 0

        async def read(watch: Watch) -> None:
            nonlocal reported
            (change,) = await watch.next(LONG_S)
            assert len(change.events) == 100
            reported += 1

        watches = [kit.hub.open(ALL, from_revision=from_revision) for _ in range(20)]
        readers = [asyncio.create_task(read(watch)) for watch in watches]
        await asyncio.sleep(0)
        if not from_revision:
            write_many(kit, 100)
        while reported < 20:
            before = reported
            await asyncio.sleep(0)
            assert reported - before <= 1
        await asyncio.gather(*readers)


async def take(watch: Watch, revision: int) -> list[Change]:
    """Read all changes up to ``revision``, which must match the watch."""
    changes = list[Change]()
    while not changes or changes[-1].revision < revision:
        more = await watch.next(LONG_S)
        assert more, "nothing came for a long time"
        changes += more
    return changes


class TestEntriesThatCompact:
    """Entries that also compact, as when a prefix of large values is deleted page by page."""

    @pytest.mark.parametrize("room", [1 << 30, 100_000])
    async def test_end_no_watch(self, room: int) -> None:
        kit = HubKit(buffer_events_max=100_000, buffer_bytes_max=room)
        watch = kit.hub.open(single_key(b"other"))
        for _ in range(5):
            kit.history.compact(kit.history.revision)
            write_many(kit, 5000)
        revision = kit.put(b"other")
        assert [change.revision for change in await take(watch, revision)] == [revision]

    async def test_hold_the_loop_for_a_bounded_time(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(fanout, "COLLECT_WORK_MAX", 1000)
        kit = HubKit(buffer_bytes_max=100_000)
        watch = kit.hub.open(single_key(b"other"))
        looks = counted(kit, monkeypatch)
        write_many(kit, 5000)
        write_many(kit, 5000)
        assert 0 < looks() <= 50
        kit.history.compact(kit.history.revision)
        write_many(kit, 1)
        with pytest.raises(WatchEnded) as info:
            await watch.next(LONG_S)
        assert (info.value.reason, info.value.resume_revision) == ("compacted", 3)


class TestRanges:
    async def test_the_number_of_ranges_is_limited(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "RANGES_MAX", 3)
        watches = [kit.hub.open(pair(number)) for number in range(3)]
        kit.hub.open(pair(0))  # An existing range does not count against the limit.
        kit.put(b"a")
        for from_revision in (None, 1):
            with pytest.raises(Overloaded, match="3 different"):
                kit.hub.open(pair(3), from_revision=from_revision)
        assert kit.hub.watchers == 4
        kit.hub.open(single_key(b"a"))
        kit.hub.open(prefix_range(b"a"))
        watches[0].close()
        with pytest.raises(Overloaded):
            kit.hub.open(pair(3))
        watches[1].close()
        kit.hub.open(pair(3))

    async def test_watches_that_read_history_count_toward_the_limit(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "RANGES_MAX", 1)
        kit.put(b"a")
        behind = kit.hub.open(pair(0), from_revision=1)
        with pytest.raises(Overloaded):
            kit.hub.open(pair(1))
        behind.close()
        kit.hub.open(pair(1))

    async def test_prefixes_of_many_lengths_are_ranges(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "LENGTHS_MAX", 1)
        monkeypatch.setattr(fanout, "RANGES_MAX", 1)
        short, long = kit.hub.open(prefix_range(b"a")), kit.hub.open(prefix_range(b"ab"))
        kit.hub.open(prefix_range(b"b"))
        with pytest.raises(Overloaded):
            kit.hub.open(prefix_range(b"abc"))
        kit.put(b"abc")
        for watch in (short, long):
            assert len(await watch.next(LONG_S)) == 1
        long.close()
        kit.hub.open(prefix_range(b"abc"))

    async def test_a_prefix_is_not_moved_between_indexes(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """It is not moved when a slot in the cheaper index becomes free."""
        monkeypatch.setattr(fanout, "LENGTHS_MAX", 1)
        short, long = kit.hub.open(prefix_range(b"a")), kit.hub.open(prefix_range(b"ab"))
        short.close()
        again = kit.hub.open(prefix_range(b"ab"))
        kit.put(b"abc")
        for watch in (long, again):
            assert len(await watch.next(LONG_S)) == 1
            watch.close()
        assert not kit.hub._feeds.limits._ranges
        assert kit.hub._feeds.matching(b"abc") == []

    async def test_an_event_does_not_ask_each_range(self) -> None:
        index = FeedIndex()
        for number in range(1000):
            index.limits.acquire(Selector(pair(number)))
            index.feed(Selector(pair(number)))
        index.matching(b"z")
        before = index.work
        for number in range(1000):
            assert index.matching(b"z%d" % number) == []
        assert index.work - before < 50 * 1000

    @pytest.mark.parametrize("known_max", [3, 100_000])
    def test_the_index_agrees_with_a_linear_scan(
        self, known_max: int, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr(fanout, "CACHED_FEEDS_MAX", known_max)
        monkeypatch.setattr(fanout, "LENGTHS_MAX", 2)
        random = Random(1)
        texts = [bytes(random.choices(b"ab\xff", k=random.randrange(4))) for _ in range(40)]
        index = FeedIndex()
        there: dict[Selector, None] = {}
        for _ in range(3000):
            selector = Selector(
                random.choice(
                    (
                        KeyRange(random.choice(texts), random.choice((*texts, None))),
                        prefix_range(random.choice(texts)),
                        single_key(random.choice(texts)),
                    )
                ),
                puts=random.random() < 0.8,
            )
            if selector in there:
                index.drop(index.feed(selector))
                index.limits.release(selector)
                del there[selector]
            elif len(there) < 40:
                index.limits.acquire(selector)
                index.feed(selector)
                there[selector] = None
            key = random.choice(texts)
            found = [feed.selector for feed in index.matching(key)]
            assert len(found) == len(set(found))
            assert set(found) == {each for each in there if key in each.keys}


async def test_a_huge_revision_is_sized_in_parts_and_delivered_whole(
    kit: HubKit, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fanout, "SIZED_EVENTS", 7)
    watch = kit.hub.open(ALL)
    first = write_many(kit, 100)
    assert len(kit.hub._fanout._pending) == 7
    second = write_many(kit, 3)
    changes = list(await watch.next(LONG_S))
    if len(changes) < 2:
        changes += await watch.next(LONG_S)
    assert [(one.revision, len(one.events)) for one in changes] == [(first, 100), (second, 3)]
