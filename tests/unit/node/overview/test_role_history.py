"""The last changes of a node's role, as ages."""

from kvorum.member_status import RoleChangeItem
from kvorum.node.overview import CHANGES_KEPT, RoleHistory
from kvorum.raft.state import State
from kvorum.raft.types import Role, Term
from tests.unit.node.fakes import FakeClock
from tests.unit.node.service_bench import ServiceBench


async def history() -> tuple[RoleHistory, State, FakeClock]:
    bench = ServiceBench()
    return RoleHistory(bench.core.state, bench.clock), bench.core.state, bench.clock


async def test_an_election_is_seen_step_by_step() -> None:
    roles, state, clock = await history()
    for role, term in ((Role.PRE_CANDIDATE, 1), (Role.CANDIDATE, 2), (Role.LEADER, 2)):
        clock.advance(1)
        state.role, state.term = role, Term(term)
        roles.update()
        roles.update()  # nothing changed meanwhile
    clock.advance(0.5)
    assert roles.recent() == (
        RoleChangeItem("leader", 2, 500),
        RoleChangeItem("candidate", 2, 1500),
        RoleChangeItem("pre-candidate", 1, 2500),
        RoleChangeItem("follower", 1, 3500),
    )


async def test_only_the_last_changes_are_kept() -> None:
    roles, state, _ = await history()
    for _ in range(CHANGES_KEPT):
        for role in (Role.PRE_CANDIDATE, Role.FOLLOWER):
            state.role = role
            roles.update()
    assert len(roles.recent()) == CHANGES_KEPT
    assert roles.recent()[0].state == "follower"
