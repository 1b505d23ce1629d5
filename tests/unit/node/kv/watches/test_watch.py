"""What the reader of a watch receives."""

import asyncio
from collections.abc import Callable

import pytest

from kvorum.errors import WatchEnded
from kvorum.mvcc.types import KeyRange, prefix_range, single_key
from kvorum.node.kv.watches.feed import TAKE_CHANGES_MAX
from kvorum.node.kv.watches.watch import Watch
from tests.support.node.fake_history import HubKit
from tests.unit.node.kv.watches.watch_readers import ALL, LONG_S, SOON_S, revisions, take


@pytest.fixture
async def kit() -> HubKit:
    return HubKit()


class TestDelivery:
    async def test_a_new_watch_starts_after_the_current_revision(self, kit: HubKit) -> None:
        kit.put(b"a")
        watch = kit.hub.open(ALL)
        assert watch.revision == 1
        kit.put(b"b")
        assert revisions(await watch.next(LONG_S)) == [2]

    async def test_undelivered_earlier_changes_are_skipped(self, kit: HubKit) -> None:
        first = kit.hub.open(ALL)
        kit.put(b"a")  # It has not been delivered yet.
        second = kit.hub.open(ALL)
        kit.put(b"b")
        assert revisions(await take(first, 2)) == [1, 2]
        assert revisions(await second.next(LONG_S)) == [2]

    async def test_from_a_revision_of_the_past_on_into_the_present(self, kit: HubKit) -> None:
        for _ in range(5):
            kit.put(b"a")
        watch = kit.hub.open(ALL, from_revision=3)
        assert revisions(await take(watch, 5)) == [3, 4, 5]
        kit.put(b"a")
        assert revisions(await watch.next(LONG_S)) == [6]

    async def test_a_revision_that_is_not_there_yet_is_waited_for(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL, from_revision=4)
        for _ in range(3):
            kit.put(b"a")
        assert await watch.next(SOON_S) == ()
        kit.put(b"a")
        assert revisions(await watch.next(LONG_S)) == [4]

    @pytest.mark.parametrize("from_revision", [None, 1])
    @pytest.mark.parametrize(
        ("keys", "expected"),
        [
            (single_key(b"ab"), [2]),
            (single_key(b""), []),
            (prefix_range(b"a"), [1, 2, 3]),
            (prefix_range(b"abcd"), []),
            (prefix_range(b""), [1, 2, 3, 4, 5]),
            (prefix_range(b"\xff"), [5]),
            (KeyRange(b"ab", b"b"), [2, 3]),
            (KeyRange(b"abc", None), [3, 4, 5]),
            (KeyRange(b"b", b"a"), []),
        ],
    )
    async def test_only_changes_of_the_watched_keys(
        self, kit: HubKit, keys: KeyRange, expected: list[int], from_revision: int | None
    ) -> None:
        watch = kit.hub.open(keys) if from_revision is None else None
        for key in (b"a", b"ab", b"abc", b"b", b"\xff"):
            kit.put(key)
        watch = watch or kit.hub.open(keys, from_revision=from_revision)
        changes = await watch.next(LONG_S if expected else SOON_S)
        assert revisions(changes) == expected
        assert watch.progress == 5

    @pytest.mark.parametrize("from_revision", [None, 1])
    async def test_puts_or_deletes_alone(self, kit: HubKit, from_revision: int | None) -> None:
        def both() -> tuple[Watch, Watch]:
            hub = kit.hub
            return (
                hub.open(ALL, deletes=False, from_revision=from_revision),
                hub.open(ALL, puts=False, from_revision=from_revision),
            )

        watches = both() if from_revision is None else None
        kit.put(b"a")
        kit.write((b"a", None))
        kit.write((b"b", b"1"), (b"c", b"2"))
        kit.write((b"b", None), (b"c", b"3"))
        puts, deletes = watches or both()
        assert [len(change.events) for change in await take(puts, 4)] == [1, 2, 1]
        assert revisions(await take(deletes, 4)) == [2, 4]

    @pytest.mark.parametrize("from_revision", [None, 2])
    async def test_one_revision_is_one_change(self, kit: HubKit, from_revision: int | None) -> None:
        watch = kit.hub.open(prefix_range(b"k")) if from_revision is None else None
        kit.put(b"x")
        kit.write((b"k2", b"1"), (b"x", b"1"), (b"k1", b"1"))
        kit.write((b"k1", None), (b"k2", b"2"))
        watch = watch or kit.hub.open(prefix_range(b"k"), from_revision=from_revision)
        first, second = await take(watch, 3)
        assert [event.key for event in first.events] == [b"k2", b"k1"]
        assert [event.key for event in second.events] == [b"k1", b"k2"]
        assert second.events[0].record is None
        assert second.events[1].previous == first.events[0].record

    async def test_a_backlog_is_delivered_in_batches(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        late = 700
        for _ in range(late):
            kit.put(b"a")
        first = await watch.next(LONG_S)
        assert 0 < len(first) < late
        assert revisions([*first, *await take(watch, late)]) == list(range(1, late + 1))

    async def test_a_large_value_comes_alone(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        for _ in range(3):
            kit.put(b"a", b"x" * 300_000)
        assert revisions(await watch.next(LONG_S)) == [1]

    async def test_events_are_shared_not_copied(self, kit: HubKit) -> None:
        watches = [kit.hub.open(ALL), kit.hub.open(ALL), kit.hub.open(prefix_range(b"a"))]
        kit.put(b"a")
        changes = [(await watch.next(LONG_S))[0] for watch in watches]
        assert changes[0] is changes[1]
        assert changes[0].events[0] is changes[2].events[0] is kit.history.all[0]

    @pytest.mark.parametrize("from_revision", [None, 1])
    async def test_readers_at_the_same_place_are_given_the_same_changes(
        self, kit: HubKit, from_revision: int | None
    ) -> None:
        """Sharing the object lets a front end encode the changes once for all readers."""
        kit.put(b"a")
        watches = [kit.hub.open(ALL, from_revision=from_revision) for _ in range(3)]
        readers = [asyncio.create_task(watch.next(LONG_S)) for watch in watches]
        await asyncio.sleep(0)
        kit.put(b"a")
        first, *others = await asyncio.gather(*readers)
        assert revisions(first) == ([2] if from_revision is None else [1, 2])
        assert all(changes is first for changes in others)

    async def test_a_later_reader_also_gets_newer_changes(self, kit: HubKit) -> None:
        early, late, far_behind = (kit.hub.open(ALL) for _ in range(3))
        kit.put(b"a")
        assert revisions(await take(early, 1)) == [1]
        kit.put(b"a")
        assert revisions(await take(early, 2)) == [2]
        assert revisions(await late.next(LONG_S)) == [1, 2]
        for _ in range(TAKE_CHANGES_MAX):
            kit.put(b"a")
        assert revisions(await take(late, late.revision + 2 + TAKE_CHANGES_MAX))[-1] == 66
        assert len(await far_behind.next(LONG_S)) == TAKE_CHANGES_MAX, "a portion, not all"
        assert revisions(await far_behind.next(LONG_S)) == [65, 66]

    async def test_a_delivered_batch_is_released(self, kit: HubKit) -> None:
        """A batch that is shared between readers must not keep all later changes alive."""
        watch = kit.hub.open(ALL)
        kit.put(b"a")
        await take(watch, 1)
        assert kit.hub._batch is not None
        kit.put(b"a")
        await asyncio.sleep(0)
        assert kit.hub._batch is None


class TestWaiting:
    async def test_times_out(self, kit: HubKit) -> None:
        watch = kit.hub.open(single_key(b"a"))
        kit.put(b"b")
        assert await watch.next(SOON_S) == ()
        assert await watch.next(0) == ()

    async def test_times_out_with_a_timer_that_fires_early(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """Timers in uvloop can fire early, because they have millisecond resolution."""
        loop = asyncio.get_running_loop()
        in_time = loop.call_at

        def early(when_s: float, *rest: object, **more: object) -> asyncio.TimerHandle:
            return in_time(max(when_s - 0.01, loop.time() + 0.001), *rest, **more)

        monkeypatch.setattr(loop, "call_at", early)
        watch = kit.hub.open(single_key(b"a"))
        async with asyncio.timeout(LONG_S):
            assert await watch.next(2 * SOON_S) == ()

    @pytest.mark.parametrize("then_s", [LONG_S, LONG_S / 4, LONG_S * 2])
    @pytest.mark.parametrize("woken_s", [0, LONG_S / 3])
    async def test_each_call_waits_its_own_time(self, woken_s: float, then_s: float) -> None:
        """The timeout of an earlier call that was woken has no effect."""
        kit, loop = HubKit(), asyncio.get_running_loop()
        watch = kit.hub.open(ALL)
        loop.call_later(woken_s, kit.put, b"a")
        assert revisions(await watch.next(LONG_S)) == [1]
        for _ in range(2):
            start_s = loop.time()
            assert await watch.next(then_s) == ()
            assert loop.time() - start_s == pytest.approx(then_s)

    async def test_no_timer_outlives_a_watch(
        self, kit: HubKit, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        """Timers would keep thousands of closed watches alive for a heartbeat interval."""
        loop = asyncio.get_running_loop()
        set_timer, timers = loop.call_later, list[asyncio.TimerHandle]()

        def call_later(delay_s: float, callback: Callable[[], None]) -> asyncio.TimerHandle:
            timers.append(set_timer(delay_s, callback))
            return timers[-1]

        monkeypatch.setattr(loop, "call_later", call_later)
        watch = kit.hub.open(ALL)
        for _ in range(3):
            reader = asyncio.create_task(watch.next(LONG_S))
            await asyncio.sleep(0)
            kit.put(b"a")
            await reader
        assert len(timers) == 1, "to set one costs more than to wait"
        watch.close()
        assert timers[0].cancelled()

    async def test_wakes_for_a_change_of_a_watched_key(self, kit: HubKit) -> None:
        watch = kit.hub.open(single_key(b"a"))
        reader = asyncio.create_task(watch.next(LONG_S))
        await asyncio.sleep(0)
        kit.put(b"b")
        kit.put(b"a")
        assert revisions(await reader) == [2]

    @pytest.mark.parametrize("from_revision", [None, 1])
    async def test_a_reader_that_is_cancelled_has_taken_nothing(
        self, kit: HubKit, from_revision: int | None
    ) -> None:
        if from_revision:
            kit.put(b"a")
        watch = kit.hub.open(ALL, from_revision=from_revision)
        reader = asyncio.create_task(watch.next(LONG_S))
        await asyncio.sleep(0)
        if not from_revision:
            kit.put(b"a")
        await asyncio.sleep(0)
        assert not watch.is_waiting, "something is there for it"
        reader.cancel()
        with pytest.raises(asyncio.CancelledError):
            await reader
        assert watch.progress == 0
        assert revisions(await watch.next(LONG_S)) == [1]


class TestProgress:
    async def test_advances_with_changes_to_other_keys(self, kit: HubKit) -> None:
        watch = kit.hub.open(single_key(b"a"))
        for _ in range(10):
            kit.put(b"b")
        await watch.next(SOON_S)
        assert watch.progress == 10

    async def test_stops_before_undelivered_changes(self, kit: HubKit) -> None:
        watch = kit.hub.open(single_key(b"a"))
        kit.put(b"b")
        kit.put(b"b")
        kit.put(b"a")
        kit.put(b"b")
        await asyncio.sleep(0)
        assert watch.progress == 2
        await watch.next(LONG_S)
        assert watch.progress == 4

    async def test_is_just_before_a_future_start_revision(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL, from_revision=7)
        kit.put(b"a")
        await watch.next(SOON_S)
        assert watch.progress == 6

    async def test_advances_while_reading_history(self, kit: HubKit) -> None:
        for _ in range(5000):
            kit.put(b"b")
        watch = kit.hub.open(single_key(b"a"), from_revision=10)
        assert watch.progress == 9
        while watch.progress < 5000:
            assert await watch.next(SOON_S) == ()


class TestReaderOfMany:
    async def test_each_watch_signals_when_it_is_ready(self, kit: HubKit) -> None:
        kit.put(b"a")
        past, first, second = (
            kit.hub.open(ALL, from_revision=1),
            kit.hub.open(single_key(b"a")),
            kit.hub.open(single_key(b"b")),
        )
        await past.ready()
        assert revisions(past.take()) == [1]
        waiting = [watch.ready() for watch in (past, first, second)]
        kit.put(b"b")
        await asyncio.wait((waiting[0], waiting[2]))
        assert not waiting[1].done()
        assert [revisions(watch.take()) for watch in (past, second)] == [[2], [2]]

    async def test_ready_returns_at_once_if_changes_are_buffered(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        for _ in range(TAKE_CHANGES_MAX + 1):
            kit.put(b"a")
        reported: list[int] = []
        while len(reported) <= TAKE_CHANGES_MAX:
            await watch.ready()
            reported += revisions(watch.take())
        assert reported == list(range(1, TAKE_CHANGES_MAX + 2))

    async def test_the_end_wakes_the_reader(self, kit: HubKit) -> None:
        watch = kit.hub.open(ALL)
        waiting = watch.ready()
        kit.hub.close()
        await waiting
        with pytest.raises(WatchEnded):
            watch.take()
        await watch.ready()
        with pytest.raises(WatchEnded):
            watch.take()
