"""The failure margin under broken links, compared with what happens when a voter stops.

Time is virtual. A pattern lists the cut directions by position, and position 0 leads at first.
"""

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager
from itertools import combinations, count, permutations
from random import Random

import pytest

from kvorum.errors import Conflict, OutcomeUnknown, Rejected
from kvorum.node.consensus.connectivity import FRESH_S
from kvorum.node.status.overview import Overview
from kvorum.raft.membership import Promote, Remove
from kvorum.raft.types import NodeId
from kvorum.schemas.health_issues import Health, IssueKind, health_of
from tests.support.node.node_cluster import DEFAULT_TIMING, NodeCluster, cluster_of
from tests.support.virtual_time import in_virtual_time

type Pattern = Sequence[tuple[int, int]]

SETTLE_S = FRESH_S + 2
"""Long enough for an election, and for earlier reports to expire."""
ELECTION_S = 5.0
_request_ids = map("write-{}".format, count())


def both_ways(*links: tuple[int, int]) -> Pattern:
    return [*links, *((target, source) for source, target in links)]


def name_of(pattern: Pattern) -> str:
    return ",".join(f"{source}>{target}" for source, target in pattern) or "none"


def patterns_of_three() -> Iterator[object]:
    """Yield all 64 patterns. Those that cut several links, some in one direction only, are long."""
    directions = list(permutations(range(3), 2))
    for size in range(len(directions) + 1):
        for pattern in combinations(directions, size):
            is_simple = size == 1 or set(pattern) == set(both_ways(*pattern))
            yield pytest.param(pattern, marks=() if is_simple else pytest.mark.long)


def patterns_of_five(total: int) -> Iterator[Pattern]:
    random = Random(5)
    for _ in range(total):
        yield random.sample(list(permutations(range(5), 2)), random.randint(1, 6))


async def accepts_writes(cluster: NodeCluster) -> bool:
    """Return whether any node commits a write within the time of several elections."""
    loop = asyncio.get_running_loop()
    deadline_s = loop.time() + ELECTION_S
    while loop.time() < deadline_s:
        for node in [each for each in cluster.running.values() if each.leadership.is_leader]:
            try:
                await node.service.put(next(_request_ids), b"key", b"value")
            except Rejected, OutcomeUnknown:
                continue
            return True
        await asyncio.sleep(0.1)
    return False


@asynccontextmanager
async def cluster_with(
    size: int, pattern: Pattern
) -> AsyncIterator[tuple[NodeCluster, list[NodeId]]]:
    """Run a cluster with these cuts, in which the voters that are cut off have shorter logs."""
    async with cluster_of(size, **DEFAULT_TIMING) as cluster:
        nodes = await cluster.settled()
        assert await accepts_writes(cluster)
        for source, target in pattern:
            cluster.network.cut([nodes[source]], [nodes[target]])
        await asyncio.sleep(SETTLE_S)
        await accepts_writes(cluster)
        yield cluster, nodes


async def status(cluster: NodeCluster, node: NodeId) -> Overview:
    return await cluster[node].service.overviews.collect()


def issues(overview: Overview, kind: IssueKind) -> list[str]:
    return [issue.text for issue in overview.findings if issue.kind is kind]


def reached_from(source: int, size: int, pattern: Pattern) -> set[int]:
    """Return the positions that messages from ``source`` reach, directly or through others."""
    reached = {source}
    for _ in range(size):
        reached |= {to for to in range(size) for one in reached if (one, to) not in pattern}
    return reached


async def agreed_margin(size: int, pattern: Pattern) -> int:
    """Return the margin, and check that all its users agree on every node that can know it."""
    async with cluster_with(size, pattern) as (cluster, nodes):
        overviews = [await status(cluster, node) for node in nodes]
        leader = next((node for node in nodes if cluster[node].leadership.is_leader), None)
        if leader is None:
            assert all(issues(each, IssueKind.NO_LEADER) and each.margin < 0 for each in overviews)
            return -1
        expected = overviews[nodes.index(leader)]
        assert cluster[leader].sample("kvorum_quorum_margin") == expected.margin
        assert bool(expected.findings) == bool(pattern)
        assert bool(issues(expected, IssueKind.NO_MARGIN)) == (expected.margin == 0)
        for place in reached_from(nodes.index(leader), size, pattern):
            seen = overviews[place]
            assert seen.margin == cluster[nodes[place]].service.margin() == expected.margin
            if nodes.index(leader) in reached_from(place, size, pattern):
                assert seen.findings == expected.findings
        assert max(each.margin for each in overviews) == expected.margin
        return expected.margin


async def survives(size: int, pattern: Pattern, stopped: Sequence[int]) -> bool:
    async with cluster_with(size, pattern) as (cluster, nodes):
        cluster.crash(*(nodes[place] for place in stopped))
        return await accepts_writes(cluster)


async def survives_any(size: int, pattern: Pattern, failures: int) -> bool:
    for stopped in combinations(range(size), failures):
        if not await survives(size, pattern, stopped):
            return False
    return True


@pytest.mark.parametrize("pattern", list(patterns_of_three()), ids=name_of)
@in_virtual_time
async def test_one_of_three_may_fail_exactly_if_the_cluster_survives_it(pattern: Pattern) -> None:
    assert (await agreed_margin(3, pattern) == 1) == await survives_any(3, pattern, 1)


@pytest.mark.parametrize(
    ("pattern", "margin"),
    [
        pytest.param(both_ways((0, 1)), 1, marks=pytest.mark.long),
        (both_ways((0, 1), (0, 2)), 1),
        (both_ways((0, 2), (0, 3), (1, 3), (1, 4), (2, 4)), 0),  # a ring
    ],
    ids=["one cut off", "two cut off", "ring"],
)
@in_virtual_time
async def test_the_margin_of_five(pattern: Pattern, margin: int) -> None:
    assert await agreed_margin(5, pattern) == margin
    assert await survives_any(5, pattern, 1) == (margin == 1)


@pytest.mark.long
@pytest.mark.parametrize("pattern", [(), *patterns_of_five(60)], ids=name_of)
@in_virtual_time
async def test_five_survive_as_many_failures_as_promised(pattern: Pattern) -> None:
    margin = await agreed_margin(5, pattern)
    assert margin <= 0 or await survives_any(5, pattern, margin)


@in_virtual_time
async def test_one_broken_link_of_five_can_prevent_an_election_after_two_failures() -> None:
    """The survivor that is linked to both others lacks an entry that they have."""
    async with cluster_with(5, both_ways((1, 2))) as (cluster, nodes):
        assert (await status(cluster, nodes[0])).margin == 1
        cluster.network.hold_data(to=nodes[3])
        assert await accepts_writes(cluster)
        cluster.crash(nodes[0], nodes[4])
        cluster.network.drop_held()
        assert not await accepts_writes(cluster)


@in_virtual_time
async def test_every_node_names_the_link_until_it_is_repaired() -> None:
    async with cluster_with(3, [(0, 2)]) as (cluster, (leader, other, cut)):
        for node in cluster.ids:
            seen = await status(cluster, node)
            assert issues(seen, IssueKind.BROKEN_LINK) == [f"{leader} cannot connect to {cut}"]
            health = {each.id: health_of(each) for each in seen.members}
            assert health == {leader: Health.OK, other: Health.OK, cut: Health.CUT_OFF}
        cluster.network.heal()
        await cluster.until(lambda: all(cluster[one].service.margin() == 1 for one in cluster.ids))
        await cluster.level()
        assert (await status(cluster, cut)).findings == ()


# --- Membership changes ---------------------------------------------------------------


@pytest.mark.parametrize("asked", [0, pytest.param(1, marks=pytest.mark.long)])
@pytest.mark.parametrize("removed", [0, 1, 2])
@pytest.mark.parametrize(
    "pattern", [both_ways((1, 2)), [(1, 2)], both_ways((0, 2)), [(2, 0)]], ids=name_of
)
@in_virtual_time
async def test_of_three_voters_only_an_end_of_the_broken_link_can_be_removed(
    pattern: Pattern, removed: int, asked: int
) -> None:
    is_cure = removed in pattern[0]
    async with cluster_with(3, pattern) as (cluster, nodes):
        service, gone = cluster[nodes[asked]].service, nodes[removed]
        [preview] = [each for each in (await status(cluster, gone)).members if each.id == gone]
        assert preview.margin_if_removed == (0 if is_cure else -1)
        if is_cure:
            await service.change_members(Remove(gone))
            cluster.crash(gone)
        else:
            with pytest.raises(Conflict, match=r"cannot connect to|is not responding"):
                await service.change_members(Remove(gone))
        assert await accepts_writes(cluster)


@pytest.mark.parametrize("link", [(1, 2), (2, 0), (0, 2)], ids=str)
@in_virtual_time
async def test_replacing_one_end_of_a_broken_link_restores_the_margin(
    link: tuple[int, int],
) -> None:
    async with cluster_with(3, both_ways(link)) as (cluster, nodes):
        leader, replaced = cluster[nodes[0]], nodes[link[0]]
        new = await cluster.add_learner(leader.id)
        await cluster.start(new)
        await cluster.until(lambda: new in leader.machine.members)
        await leader.service.change_members(Promote(new))
        await leader.service.change_members(Remove(replaced))
        await cluster.until(lambda: cluster[new].service.margin() == 1)


@in_virtual_time
async def test_a_leader_that_has_just_crashed_can_be_removed() -> None:
    async with cluster_with(3, ()) as (cluster, (leader, follower, _)):
        cluster.crash(leader)
        cluster.isolate(leader)  # Its peers notice at once, as when a process is killed.
        links = cluster[follower].driver.links
        await cluster.until(lambda: len(links.connectivity().broken) == 2)
        view = await cluster[follower].service.change_members(Remove(leader))
        assert len(view.members) == 2
