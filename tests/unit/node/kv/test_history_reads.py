"""The pages of a range's history, and the bounds of a revision's age."""

import asyncio

import pytest

from kvorum.mvcc.format_level import ATTRIBUTION_LEVEL
from kvorum.mvcc.history import history_sources
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.history_sources import PageLimits, SharedSource
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import EVERYTHING, prefix_range
from kvorum.node.types import Age, ChangesQuery, ChangesRead
from tests.support.node.node_cluster import RunningNode, cluster_of


@pytest.mark.parametrize(
    ("limit", "bytes_max", "scanned_max"),
    [(7, 10**9, 10**9), (10**9, 50, 10**9), (10**9, 10**9, 7)],
)
def test_pages_list_each_change_once_despite_new_writes(
    monkeypatch: pytest.MonkeyPatch, limit: int, bytes_max: int, scanned_max: int
) -> None:
    monkeypatch.setattr(history_sources, "EXAMINED_MAX", scanned_max)
    store, keys = Store(), prefix_range(b"1/")
    for number in range(2500):  # several segments
        store.put(b"%d/%d" % (number % 3, number % 100), b"1")
    store.delete_all(store.next_revision(), store.first_keys(EVERYTHING, 1000))
    store.compact(10)
    expected = [event for event in store.events(10, 10**9) if event.key in keys]

    listed, rest = [], (0, 0)
    while rest:
        source = SharedSource(store, store.revision, keys, Attributions())
        page = source.changes(*rest, PageLimits(limit, bytes_max))
        assert len(page.events) <= 13
        listed += [past.event for past in page.events]
        rest = page.rest
        store.put(b"1/new", b"1")
    assert listed == sorted(expected, key=lambda event: -event.revision)


async def newest_age(node: RunningNode) -> Age:
    read: asyncio.Future[ChangesRead] = asyncio.Future()
    node.service.read(ChangesQuery(EVERYTHING, 1), read)
    return (await read).changes[0][1]


async def test_ages_without_stamps_are_exact_unless_the_node_was_absent() -> None:
    async with cluster_of(3, level_max=ATTRIBUTION_LEVEL - 1) as cluster:
        leader, present, absent = await cluster.settled()
        await asyncio.sleep(1)
        cluster.isolate(absent)
        await asyncio.sleep(3)
        await cluster[leader].service.put("a", b"k", b"1")
        now_s = asyncio.get_running_loop().time
        written_s = now_s()
        await asyncio.sleep(5)
        cluster.network.heal()
        await cluster.restart(leader)  # Log time loses the idle seconds.
        await cluster.settled()
        await cluster[present].service.catch_up()
        await asyncio.sleep(1)

        exact, wide, open_ended = [await newest_age(cluster[n]) for n in (present, absent, leader)]
        age_ms = (now_s() - written_s) * 1000
        assert exact == pytest.approx((age_ms, age_ms), abs=300)
        assert wide.min_ms < age_ms < wide.max_ms - 2000
        assert 1000 <= open_ended.min_ms < age_ms
        assert open_ended.max_ms is None
