"""A cluster makes progress whenever it can, despite lossy and one-way links.

Raft guarantees progress only while some node can exchange messages with a majority. Under that
condition, pre-vote (§9.6) and CheckQuorum (§6.2) must not block each other.
"""

from itertools import permutations, product
from random import Random

import pytest

from tests.simulator.checks import log_of
from tests.support.raft.chaos import seeded_ticks
from tests.support.raft.cluster import RaftCluster
from tests.support.raft.cores import ELECTION_TICKS_MAX

LINKS = tuple(permutations((1, 2, 3), 2))
PATIENCE_TICKS = 10 * ELECTION_TICKS_MAX


def some_pair_is_connected(cut: set[tuple[int, int]]) -> bool:
    return any({(a, b), (b, a)}.isdisjoint(cut) for a, b in LINKS)


CUTS = [
    cut
    for lost in product((False, True), repeat=len(LINKS))
    if some_pair_is_connected(cut := {link for link, cut in zip(LINKS, lost, strict=True) if cut})
]


def decides(cluster: RaftCluster, ticks: int) -> bool:
    """Propose to every leader on each tick, and return whether a proposal commits in time."""
    before = len(cluster.invariants.decided)
    for _ in range(ticks):
        for leader in cluster.leaders:
            cluster.propose(leader, b"x")
        cluster.tick()
        cluster.settle()
        fresh = log_of(cluster.invariants.decided)[before:]
        if any(entry.data == b"x" for entry in fresh):
            return True
    return False


@pytest.mark.parametrize("cut", CUTS, ids=lambda cut: " ".join(f"{a}-{b}" for a, b in sorted(cut)))
def test_one_connected_pair_of_three_is_enough(cut: set[tuple[int, int]]) -> None:
    """This covers every set of cut links that leaves two of three nodes connected."""
    cluster = RaftCluster(3, random_ticks=seeded_ticks(1))
    cluster.elect(1)
    for sender, receiver in cut:
        cluster.net.cut(sender, receiver)
    for _ in range(PATIENCE_TICKS):  # Long enough for a cut-off leader to notice.
        cluster.tick()
        cluster.settle()
    assert decides(cluster, ELECTION_TICKS_MAX), "and it stays so: no leader is deposed for nothing"
    terms = {core.state.term for core in cluster.running.values()}
    assert max(terms) <= 4, "no node campaigns needlessly"


@pytest.mark.parametrize("loss_percent", [5, 20, 40])
@pytest.mark.parametrize("size", [3, 5])
def test_lost_messages_only_slow_it_down(size: int, loss_percent: int) -> None:
    random = Random(loss_percent)
    cluster = RaftCluster(size, random_ticks=seeded_ticks(2))
    cluster.timeout(1)
    proposed = 0
    for ticks in range(4000):
        cluster.net.drop(lambda _message: random.randrange(100) < loss_percent)
        cluster.deliver()
        cluster.tick()
        if cluster.leaders and ticks % 10 == 0 and proposed < 20:
            proposed += 1
            cluster.propose(cluster.leaders[0], b"%d" % proposed)
        if sum(entry.data != b"" for entry in log_of(cluster.invariants.decided)) >= 10:
            return
    raise AssertionError(f"only {len(cluster.invariants.decided)} entries were decided")
