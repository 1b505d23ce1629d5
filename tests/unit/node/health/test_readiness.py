"""Whether clients should be sent to a node."""

import pytest
from msgspec.structs import replace

from kvorum.health_issues import LAG_MAX
from kvorum.raft.membership import Membership
from kvorum.raft.types import Index, NodeId
from tests.unit.node.fakes import OTHER, SELF, THIRD, entry
from tests.unit.node.service_bench import ServiceBench


async def test_ready_means_a_leader_and_no_lag() -> None:
    bench = ServiceBench()
    assert bench.service.is_ready()[0]
    bench.core.state.leader_commit = Index(LAG_MAX)
    assert bench.service.is_ready()[0]
    bench.core.state.leader_commit = Index(LAG_MAX + 1)
    ready, why = bench.service.is_ready()
    assert not ready
    assert f"{LAG_MAX + 1} entries behind" in why
    bench.core.state.leader_commit = Index(0)
    bench.leadership.report(None)
    assert bench.service.is_ready() == (False, "no leader is known")


async def test_without_a_leader_it_is_told_why_peers_refuse_this_node() -> None:
    bench = ServiceBench()
    bench.leadership.refused("nobody added this node")
    assert bench.service.is_ready()[0], "it has a leader all the same"
    bench.leadership.report(None)
    why = "no leader is known: nobody added this node"
    assert bench.service.is_ready() == (False, why)


async def test_a_node_that_is_about_to_stop_is_not_ready() -> None:
    bench = ServiceBench()
    bench.service.readiness.announce_stop()
    why = (False, "this node is stopping")
    assert bench.service.is_ready() == bench.auth.internal.is_ready() == why


async def test_a_leader_that_is_still_replaying_its_log_is_not_ready() -> None:
    """It may win an election before it has applied what its disk says is committed."""
    entries = [entry(1, index) for index in range(1, LAG_MAX + 3)]
    bench = ServiceBench(entries, commit=len(entries))
    bench.leadership.report(SELF)
    assert not bench.service.is_ready()[0]


@pytest.mark.parametrize(
    ("membership", "ready"),
    [
        (Membership((OTHER, THIRD), learners=(SELF,), heirs=(SELF,)), False),
        (Membership((OTHER, THIRD, SELF), outgoing=(OTHER, THIRD)), False),
        (Membership((OTHER, THIRD, SELF)), True),
        (Membership((OTHER, SELF), outgoing=(OTHER, SELF, THIRD)), True),
        (Membership((OTHER, THIRD), learners=(SELF,)), True),
        (Membership((OTHER, THIRD), outgoing=(OTHER,), learners=(SELF,)), True),
    ],
)
async def test_who_is_about_to_vote_is_not_ready_before(
    membership: Membership, *, ready: bool
) -> None:
    """Until then the next node must not be emptied; a learner never votes, and serves reads."""
    bench = ServiceBench()
    bench.core.state.membership = membership
    assert bench.service.is_ready()[0] == ready
    assert ("gets its vote" in bench.service.is_ready()[1]) != ready


async def test_a_new_member_is_not_ready_before_it_has_heard_of_itself() -> None:
    """The first that it gets may be a snapshot, which does not say how far the leader is."""
    bench = ServiceBench()
    bench.core.state.options = replace(bench.core.state.options, node=NodeId(f"{SELF}#9"))
    why = "catching up since the start: 9 entries behind the leader"
    assert bench.service.is_ready() == (False, why)
