"""A node's record of elections."""

from kvorum.node.status.overview import MemberReport
from kvorum.node.status.role_history import CHANGES_KEPT, RoleHistory
from kvorum.raft.types import Role, Term
from kvorum.schemas.member_status import RoleChangeItem
from tests.support.node.fakes import THIRD
from tests.unit.node.driver_bench import DriverBench, append_from


async def test_an_election_is_seen_step_by_step() -> None:
    bench = DriverBench()
    roles, state = RoleHistory(bench.member.context), bench.core.state
    for role, term in ((Role.PRE_CANDIDATE, 1), (Role.CANDIDATE, 2), (Role.LEADER, 2)):
        bench.clock.advance(1)
        state.role, state.term = role, Term(term)
        roles.update()
        roles.update()  # nothing changed meanwhile
    bench.clock.advance(0.5)
    changes, _ = roles.report()
    assert changes == (
        RoleChangeItem("leader", 2, 500),
        RoleChangeItem("candidate", 2, 1500),
        RoleChangeItem("pre-candidate", 1, 2500),
        RoleChangeItem("follower", 0, 3500),
    )


async def test_only_the_last_changes_are_kept() -> None:
    bench = DriverBench()
    roles = RoleHistory(bench.member.context)
    for _ in range(CHANGES_KEPT):
        for role in (Role.PRE_CANDIDATE, Role.FOLLOWER):
            bench.core.state.role = role
            roles.update()
    changes, _ = roles.report()
    assert (len(changes), changes[0].state) == (CHANGES_KEPT, "follower")


def report(bench: DriverBench) -> MemberReport:
    return bench.member.status.reports.own.make()


async def test_the_winner_keeps_its_last_contact_with_the_previous_leader() -> None:
    async with DriverBench() as bench:
        await bench.follow()
        assert report(bench).predecessors == ()
        bench.clock.advance(55)
        await bench.lead(term=2)
        durations_ms = set()
        for _ in range(10):
            bench.clock.advance(0.0003)
            now = report(bench)
            [lost] = now.predecessors
            durations_ms.add(lost.age_ms - now.recent[0].age_ms)
        assert lost.term == 2
        assert len(durations_ms) == 1
        assert 55_000 <= durations_ms.pop() < 57_000


async def test_a_follower_records_the_contact_before_the_first_message_of_a_new_leader() -> None:
    async with DriverBench() as bench:
        await bench.follow()
        bench.clock.advance(0.1)
        first = append_from(THIRD, term=2)
        await bench.deliver(first, first)
        await bench.deliver(first)
        assert [(lost.term, lost.age_ms) for lost in report(bench).predecessors] == [(2, 100)]
