"""A kit for disruptive nodes, leaders that must step down, and leadership transfer.

Without pre-vote or CheckQuorum, Raft is still safe. The cluster only loses its leader needlessly,
or keeps one that cannot commit. Random schedules rarely expose that, or a paused leader, so this
kit sets up those situations directly.
"""

from random import Random

from kvorum.raft.messages import AppendEntries, Message
from kvorum.testing.checks import require
from tests.support.raft.chaos import RECOVERY_TICKS_MAX, seeded_ticks, small_limits
from tests.support.raft.cluster import RaftCluster
from tests.support.raft.cores import ELECTION_TICKS_MAX


def disturb(seed: int) -> None:
    """Run one of the four scenarios, selected by the seed."""
    random = Random(seed)
    size = random.choice((3, 5))
    cluster = RaftCluster(size, base=small_limits(), random_ticks=seeded_ticks(seed))
    leader = elected(cluster)
    for number in range(random.randint(0, 5)):
        cluster.propose(leader, b"%d" % number)
    cluster.spread()
    follower = random.choice([number for number in cluster.numbers if number != leader])
    (_returns, _is_alone, _hands_over, _pauses)[seed % 4](cluster, leader, follower, random)


def elected(cluster: RaftCluster) -> int:
    """Tick until a leader is elected, possibly after split votes, and return it."""
    for _ in range(RECOVERY_TICKS_MAX):
        cluster.tick()
        cluster.settle()
        if cluster.leaders:
            return cluster.leaders[0]
    raise AssertionError("no leader was elected")


def _returns(cluster: RaftCluster, leader: int, follower: int, random: Random) -> None:
    """Check that a rejoining node changes neither the leader nor the term (§9.6, §4.2.3)."""
    term = cluster[leader].running.state.term
    cluster.net.isolate(follower)
    for _ in range(random.randint(2, 5) * ELECTION_TICKS_MAX):
        cluster.tick()
        cluster.settle()
    cluster.net.heal()
    for _ in range(3 * ELECTION_TICKS_MAX):
        cluster.tick()
        cluster.settle()
    state = cluster[leader].running.state
    stays = cluster.leaders == [leader] and state.term == term
    require(
        stays,
        "a returning node does not depose the leader",
        cluster.leaders,
        leader,
        state.term,
        term,
    )


def _is_alone(cluster: RaftCluster, leader: int, _follower: int, _random: Random) -> None:
    """Check that a leader without a quorum steps down (§6.2)."""
    cluster.net.isolate(leader)
    for _ in range(2 * ELECTION_TICKS_MAX + 1):
        cluster.tick()
        cluster.settle()
    require(leader not in cluster.leaders, "a leader that is alone steps down", leader)


def _pauses(cluster: RaftCluster, leader: int, _follower: int, _random: Random) -> None:
    """Check that a leader that was paused and replaced serves no stale read (§6.4).

    Its clock did not see the pause, so only a quorum round started after the read is safe.
    """
    cluster.net.isolate(leader)
    others = [number for number in cluster.numbers if number != leader]
    for _ in range(RECOVERY_TICKS_MAX):
        cluster.tick(*others)
        cluster.settle()
        if len(cluster.leaders) == 2:
            break
    cluster.propose(next(n for n in cluster.leaders if n != leader), b"meanwhile")
    cluster.settle()
    cluster.read_index(leader)  # The invariants check the result, if there is one.
    cluster.tick(leader, count=3)
    cluster.net.heal()
    cluster.settle()


def _hands_over(cluster: RaftCluster, leader: int, follower: int, random: Random) -> None:
    """Check that a lagging transfer target wins in one election while writes continue (§3.10)."""
    term, target = cluster[leader].running.state.term, cluster[follower].node

    def to_target(message: Message) -> bool:
        return isinstance(message, AppendEntries) and message.to == target

    for number in range(random.randint(1, 4)):
        cluster.propose(leader, b"late %d" % number)
    cluster.net.drop(to_target)
    cluster.settle()
    why_not = cluster.transfer(leader, follower)
    require(not why_not, "an active follower may take over", why_not)
    for _ in range(ELECTION_TICKS_MAX // 2):
        cluster.tick()
        for _ in range(4):
            if leader in cluster.leaders:
                cluster.propose(leader, b"meanwhile")
            cluster.deliver()
    require(leader not in cluster.leaders, "writes do not hold up a transfer", leader)
    cluster.settle()
    state = cluster[follower].running.state
    took_over = cluster.leaders == [follower] and state.term == term + 1
    require(took_over, "leadership is handed over at once", cluster.leaders, follower, state.term)
