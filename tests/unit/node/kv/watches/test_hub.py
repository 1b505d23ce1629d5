"""The watch hub: how watches end, its limits, and its costs."""

import asyncio

import pytest
import uvloop

from kvorum.errors import Compacted, InvalidRequest, Overloaded, Rejected, WatchEnded
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.node.kv.watches.feed import TAKE_CHANGES_MAX
from kvorum.node.kv.watches.hub import READS_PER_STEP, WAKES_PER_STEP
from kvorum.node.kv.watches.watch import Watch
from tests.support.node.fake_history import HubKit
from tests.support.wait import soon
from tests.unit.node.kv.watches.watch_readers import ALL, LONG_S, ended, revisions, take


@pytest.fixture
async def kit() -> HubKit:
    return HubKit()


def write_large(kit: HubKit, prefix: bytes) -> None:
    """Write 200 kB in one revision."""
    kit.write(*((prefix + b"%d" % number, b"x" * 10_000) for number in range(20)))


@pytest.mark.parametrize("watches", [1, 3 * READS_PER_STEP])
@pytest.mark.parametrize("key", [b"a", b"unrelated"])
def test_readers_that_poll_without_a_timeout_catch_up(watches: int, key: bytes) -> None:
    """On uvloop, a timeout of 0 expires before the hub's next step. Lock queues poll like this."""

    async def poll(watch: Watch) -> int:
        for _ in range(100):
            await watch.next(0)
        return watch.progress

    async def poll_all() -> list[int]:
        kit = HubKit()
        kit.put(key)
        behind = [kit.hub.open(single_key(b"a"), from_revision=1) for _ in range(watches)]
        return await asyncio.gather(*map(poll, behind))

    assert uvloop.run(poll_all()) == [1] * watches


class TestEnds:
    async def test_closed_by_its_reader(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        watch.close()
        watch.close()
        assert kit.hub.watchers == 0
        kit.put(b"a")
        with pytest.raises(WatchEnded):
            await watch.next(LONG_S)

    async def test_the_node_stops(self, kit: HubKit) -> None:
        kit.put(b"a")
        watch, behind = kit.hub.open(ALL), kit.hub.open(ALL, from_revision=1)
        reader = asyncio.create_task(watch.next(LONG_S))
        await asyncio.sleep(0)
        kit.hub.close()
        with pytest.raises(WatchEnded) as info:
            await reader
        assert (info.value.reason, info.value.resume_revision) == ("stopping", 2)
        assert (await ended(behind)).resume_revision == 1
        assert kit.hub.watchers == 0
        with pytest.raises(Rejected, match="stopping"):
            kit.hub.open(ALL)

    async def test_too_old_from_the_beginning(self, kit: HubKit) -> None:
        for _ in range(5):
            kit.put(b"a")
        kit.history.compact(3)
        with pytest.raises(Compacted, match="before revision 4") as info:
            kit.hub.open(ALL, from_revision=3)
        assert info.value.oldest_revision == 4
        assert kit.sample("kvorum_watches_ended_total", reason="compacted") == 1
        assert revisions(await take(kit.hub.open(ALL, from_revision=4), 5)) == [4, 5]

    async def test_compacted_before_it_was_read(self, kit: HubKit) -> None:
        for _ in range(5):
            kit.put(b"a")
        watch = kit.hub.open(ALL, from_revision=2)
        kit.history.compact(4)
        end = await ended(watch)
        assert (end.reason, end.resume_revision) == ("compacted", 5)
        assert kit.hub.watchers == 0

    async def test_applied_events_are_delivered_despite_immediate_compaction(
        self, kit: HubKit
    ) -> None:
        watch = kit.hub.open(ALL)
        kit.put(b"a")
        kit.put(b"a")
        kit.history.compact(2)
        kit.put(b"a")
        assert revisions(await take(watch, 3)) == [1, 2, 3]

    async def test_compacted_within_one_entry(self, kit: HubKit) -> None:
        watch, later = kit.hub.open(ALL), kit.hub.open(ALL, from_revision=3)
        kit.history.put(b"a")
        kit.history.put(b"a")
        kit.history.compact(2)
        kit.put(b"a")
        end = await ended(watch)
        assert (end.reason, end.resume_revision) == ("compacted", 3)
        assert revisions(await later.next(LONG_S)) == [3]

    async def test_too_slow(self) -> None:
        kit = HubKit(buffer_events_max=20)
        slow, quick = kit.hub.open(ALL), kit.hub.open(ALL)
        kit.put(b"a")
        assert len(await slow.next(LONG_S)) == 1
        for _ in range(21):
            kit.put(b"a")
            assert len(await quick.next(LONG_S)) >= 1
        assert slow.progress == 1
        assert kit.hub.watchers == 2
        kit.put(b"a")
        await quick.next(LONG_S)
        end = await ended(slow)
        assert (end.reason, end.resume_revision) == ("lagging", 2)
        assert kit.hub.watchers == 1
        assert revisions(await take(kit.hub.open(ALL, from_revision=2), 23)) == [*range(2, 24)]

    async def test_one_large_change_does_not_end_a_watch(self) -> None:
        kit = HubKit(buffer_events_max=20)
        watch = kit.hub.open(ALL)
        kit.write(*((b"%d" % number, b"1") for number in range(100)))
        kit.put(b"a")
        assert [len(change.events) for change in await watch.next(LONG_S)] == [100, 1]

    async def test_the_total_buffer_limit_ends_the_largest_watch(self) -> None:
        kit = HubKit(buffer_bytes_max=100_000)
        small, large = kit.hub.open(single_key(b"s")), kit.hub.open(single_key(b"l"))
        kit.put(b"s", b"x" * 1000)
        for _ in range(20):
            kit.put(b"l", b"x" * 4000)
            await asyncio.sleep(0)
        end = await ended(large)
        assert (end.reason, end.resume_revision) == ("lagging", 2)
        assert revisions(await small.next(LONG_S)) == [1]

    async def test_a_change_larger_than_the_buffer_does_not_end_a_watch(self) -> None:
        kit = HubKit(buffer_bytes_max=100_000)
        sets = (ALL, prefix_range(b"k"), KeyRange(b"k", None))
        watches = [kit.hub.open(keys) for keys in sets for _ in range(3)]
        readers = [asyncio.create_task(take(watch, 2)) for watch in watches]
        await asyncio.sleep(0)
        kit.put(b"k")
        write_large(kit, b"k")
        for reader in readers:
            assert revisions(await reader) == [1, 2]

    @pytest.mark.parametrize("has_taken", [True, False])
    async def test_a_reader_that_was_woken_has_a_little_time(
        self, monkeypatch: pytest.MonkeyPatch, *, has_taken: bool
    ) -> None:
        monkeypatch.setattr("kvorum.node.kv.watches.fanout.GRACE_S", LONG_S)
        kit = HubKit(buffer_bytes_max=100_000)
        watch, other = kit.hub.open(prefix_range(b"a")), kit.hub.open(prefix_range(b"b"))
        woken = watch.ready()
        if has_taken:
            kit.put(b"a")
            await woken
            assert revisions(watch.take()) == [1]
            write_large(kit, b"a")
        else:
            write_large(kit, b"a")
            await woken
        write_large(kit, b"b")
        await soon(lambda: kit.hub.delivered_revision == kit.history.revision)
        assert revisions(watch.take()) == [kit.history.revision - 1]
        assert (await ended(other)).reason == "lagging"

    async def test_a_reader_that_was_woken_long_ago_is_slow(
        self, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr("kvorum.node.kv.watches.fanout.GRACE_S", 0)
        kit = HubKit(buffer_bytes_max=100_000)
        watch = kit.hub.open(ALL)
        woken = watch.ready()
        kit.put(b"a")
        await woken
        write_large(kit, b"a")
        await soon(lambda: kit.hub.delivered_revision == kit.history.revision)
        with pytest.raises(WatchEnded, match="too slowly"):
            watch.take()

    async def test_delivered_events_do_not_count_toward_the_buffer(self) -> None:
        kit = HubKit(buffer_bytes_max=20_000, buffer_events_max=20)
        watch = kit.hub.open(ALL)
        for _ in range(100):
            kit.put(b"a", b"x" * 1000)
            assert len(await watch.next(LONG_S)) == 1


class TestRestored:
    async def test_continues_if_the_history_covers_it(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        kit.put(b"a")
        for _ in range(4):
            kit.history.put(b"a")
        kit.history.compact(1)
        kit.hub.restored()
        assert revisions(await take(watch, 5)) == [1, 2, 3, 4, 5]

    async def test_ends_where_it_does_not(self, kit: HubKit) -> None:
        watch, late = kit.hub.open(ALL), kit.hub.open(ALL, from_revision=4)
        kit.put(b"a")
        for _ in range(4):
            kit.history.put(b"a")
        kit.history.compact(3)
        kit.hub.restored()
        end = await ended(watch)
        assert (end.reason, end.resume_revision) == ("compacted", 4)
        assert revisions(await take(late, 5)) == [4, 5]


class TestLimits:
    async def test_number_of_watches(self) -> None:
        kit = HubKit(watchers_max=2)
        first, _second = kit.hub.open(ALL), kit.hub.open(ALL)
        with pytest.raises(Overloaded, match="2 watches"):
            kit.hub.open(ALL)
        first.close()
        kit.hub.open(ALL)

    async def test_filtering_out_all_event_types_is_rejected(self, kit: HubKit) -> None:
        with pytest.raises(InvalidRequest, match="puts, deletes"):
            kit.hub.open(ALL, puts=False, deletes=False)


async def test_watches_are_counted_in_metrics(kit: HubKit) -> None:
    watch, other = kit.hub.open(ALL), kit.hub.open(single_key(b"b"))
    kit.write((b"a", b"1"), (b"b", b"1"))
    await watch.next(LONG_S)
    await other.next(LONG_S)
    assert kit.sample("kvorum_watchers") == 2
    assert kit.sample("kvorum_watch_events_sent_total") == 3
    watch.close()
    kit.hub.close()
    assert kit.sample("kvorum_watchers") == 0
    assert kit.sample("kvorum_watches_ended_total", reason="closed") == 1
    assert kit.sample("kvorum_watches_ended_total", reason="stopping") == 1


class TestCosts:
    @pytest.mark.parametrize(
        ("keys", "kind"),
        [
            (single_key(b"a"), "key"),
            (prefix_range(b"a"), "prefix"),
            (KeyRange(b"a", b"abc"), "range"),
        ],
    )
    async def test_nothing_is_left_of_closed_watches(
        self, kit: HubKit, keys: KeyRange, kind: str
    ) -> None:
        watches = [kit.hub.open(keys, puts=number % 2 == 0) for number in range(10)]
        assert len(kit.hub._feeds) == 2
        for watch in watches:
            watch.close()
        assert len(kit.hub._feeds) == 0
        assert kit.hub._feeds.matching(b"ab") == []
        assert kit.hub._feeds.limits.kind(watches[0].selector) == kind
        assert not kit.hub._feeds.limits._lengths
        assert not kit.hub._feeds.limits._ranges

    async def test_taken_changes_are_not_kept(self, kit: HubKit) -> None:
        quick, slow = kit.hub.open(ALL), kit.hub.open(ALL)
        for _ in range(3):
            kit.put(b"a")
        await take(quick, 3)
        assert quick.waiting.change is None, "an empty place that waits"
        assert slow.waiting.change is not None
        assert slow.waiting.change.revision == 1

    async def test_without_watches_the_history_is_not_read(self, kit: HubKit) -> None:
        for _ in range(10):
            kit.put(b"a")
        await asyncio.sleep(0)
        assert kit.history.slices_read == 0

    async def test_a_watch_of_an_unchanged_key_does_not_read_the_history(self, kit: HubKit) -> None:
        written = kit.put(b"a")
        kit.put(b"ab")
        watch = kit.hub.open(single_key(b"a"), from_revision=written + 1)
        assert (watch.progress, kit.history.slices_read) == (2, 0)
        deleted = kit.write((b"a", None))
        assert revisions(await take(watch, 1)) == [deleted]

    @pytest.mark.parametrize(
        ("keys", "first", "expected"),
        [
            (single_key(b"kept"), 1, [1]),
            (single_key(b"gone"), 3, [3]),
            (prefix_range(b"kept"), 2, [4]),
        ],
    )
    async def test_any_other_watch_reads_the_history(
        self, kit: HubKit, keys: KeyRange, first: int, expected: list[int]
    ) -> None:
        for change in ((b"kept", b"1"), (b"gone", b"1"), (b"gone", None), (b"kept too", b"1")):
            kit.write(change)
        assert revisions(await take(kit.hub.open(keys, from_revision=first), 1)) == expected

    async def test_few_readers_run_per_step(self, kit: HubKit) -> None:
        """A hundred readers with large backlogs do not starve other tasks."""
        watches = [kit.hub.open(ALL) for _ in range(100)]
        most, reads = 0, 0

        async def read(watch: Watch) -> None:
            nonlocal reads
            while watch.progress < 500:
                await watch.next(LONG_S)
                reads += 1

        readers = [asyncio.create_task(read(watch)) for watch in watches]
        await asyncio.sleep(0)
        for _ in range(500):
            kit.put(b"a")
        while not all(reader.done() for reader in readers):
            before = reads
            await asyncio.sleep(0)
            most = max(most, reads - before)
        assert reads >= 100 * 500 / TAKE_CHANGES_MAX
        assert 0 < most <= 2 * WAKES_PER_STEP

    async def test_a_burst_wakes_a_reader_once(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        reader = asyncio.create_task(watch.next(LONG_S))
        await asyncio.sleep(0)
        for _ in range(20):
            kit.put(b"a")
        assert len(await reader) == 20
