"""Initial voters that start late restore a majority where that is safe, and lose no write."""

from itertools import combinations

import pytest

from kvorum.errors import NoLeader
from kvorum.schemas.health_issues import Health, health_of
from tests.faults.simulation.late_voter_scenarios import SCENARIOS, play, play_random_steps
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, run_seed
from tests.simulator.workloads.late_starts import LateStarts
from tests.support.sampling import sampled

LONG = pytest.mark.long
FAULTS = FaultOptions(
    kinds=(
        "pause",
        "lost disk",
        "partition",
        "one-way partition",
        "isolate the leader",
        "kill the leader",
        "power cut",
        "remove",
        "transfer",
    ),
    pause_s=0.6,
)


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
def test_scenario(scenario):
    play(scenario, seed=1)


@pytest.mark.parametrize("seed", sampled(range(1, 41), (1,), others=LONG))
def test_random_starts_partitions_and_lost_disks(seed):
    play_random_steps(seed)


@pytest.mark.parametrize("seed", sampled(range(1, 11), (2,), others=LONG))
def test_clients_beside_late_starts_and_other_faults(seed):
    report = run_seed(seed, seconds=12, focus=Focus(workloads=[LateStarts], faults=FAULTS))
    assert report.operations


def named(advice):
    return advice.removeprefix("one or more of ").split(", ")


async def require_advice(harness, waiting, to_start):
    """Require that each running node names the voters that have not joined, and those to start."""
    await harness.require_no_leader("empty voters need a confirmation")
    for node in harness.cluster.running:
        with pytest.raises(NoLeader, match="not joined the cluster yet") as raised:
            await node.service.put("rejected", b"key", b"1")
        before, _, after = str(raised.value).partition(";")[0].partition(": start ")
        assert all(machine.name in before for machine in waiting)
        assert {machine.name for machine in to_start} <= set(named(after))
        overview = await node.service.overviews.collect()
        assert {member.id for member in overview.members if member.refusal} == {
            machine.member for machine in waiting
        }
        assert overview.findings[0].text.endswith(f": start {after}")
        assert not any("one more failure" in issue.text for issue in overview.findings)


TRIPLES = ["".join(triple) for triple in combinations("Lab45", 3) if triple != ("L", "a", "b")]
"""The nodes that run in the end: the first leader, its followers, and the two late voters."""


@pytest.mark.parametrize("triple", TRIPLES)
def test_any_three_nodes_serve_or_name_the_members_to_start(triple):
    async def scenario(harness):
        followers = [machine for machine in harness.early if machine is not harness.leader]
        by_name = dict(zip("Lab45", (harness.leader, *followers, *harness.late), strict=True))
        running = [by_name[name] for name in triple]
        stopped = [machine for machine in harness.early if machine not in running]
        harness.run_only(*followers)
        await harness.rest(1)
        harness.run_only(*running)
        if len(stopped) == 2:
            await require_advice(harness, harness.late, stopped)
            running.append(stopped[0])
            harness.switch_on(stopped[0])
        await harness.until(lambda: harness.have_joined(*running), "the nodes serve")
        await harness.write()

    play(scenario, seed=1)


def test_a_late_voter_does_not_vote_if_nodes_wait_for_all():
    async def scenario(harness):
        one, two, three = harness.early
        harness.run_only(two, three)
        await harness.rest(1)
        harness.switch_on(harness.late[0])
        await require_advice(harness, harness.late[:1], [one])
        await harness.recover()

    play(scenario, seed=1, waits_for_all_nodes=True)


async def advice_of(machine):
    """Return the cause in a node's error, and the members that it asks to start."""
    with pytest.raises(NoLeader, match=": start ") as raised:
        await machine.node.service.put("rejected", b"key", b"1")
    cause, _, advice = str(raised.value).partition(";")[0].partition(": start ")
    return cause, set(named(advice))


def test_nodes_with_data_name_an_emptied_voter_and_those_that_can_replace_it():
    async def scenario(harness):
        one, two, three = harness.early
        await harness.rest(1)
        harness.lose_disk(three)
        harness.run_only(two, three)
        await harness.rest(1)
        harness.switch_on(one)
        await harness.require_no_leader("the emptied voter cannot vote")
        cause, to_start = await advice_of(one)
        assert (f"{three.name} has lost its data" in cause, len(to_start)) == (True, 2)
        harness.switch_on(harness.late[0])
        await harness.until(lambda: harness.have_joined(one, two, harness.late[0]), "they serve")

    play(scenario, seed=1)


@pytest.mark.parametrize("founder", ["leader", "follower"])
def test_two_voters_with_uncommitted_registrations_count_as_not_joined(founder):
    """A follower's log is shorter than theirs, and lacks the registrations."""

    async def scenario(harness):
        leader, late = harness.leader, harness.late
        followers = [machine for machine in harness.early if machine is not leader]
        await harness.show_to_leader(*late)
        harness.run_only(leader, *late)
        logs = [leader.node.core.state.log]
        await harness.until(lambda: all(machine.node for machine in late), "the starts")
        logs += [machine.node.core.state.log for machine in late]
        await harness.until(lambda: all(log.last_index for log in logs), "both have entries")
        await harness.rest(1)
        running = leader if founder == "leader" else followers[0]
        harness.run_only(running, *late)
        await require_advice(harness, late, [m for m in harness.early if m is not running])
        await harness.recover()

    play(scenario, seed=1)


def test_all_nodes_name_an_emptied_voter_although_a_founder_missed_its_registration():
    async def scenario(harness):
        (one, two, three), four = harness.early, harness.late[0]
        await harness.rest(1)
        harness.run_only(one, two, four)
        await harness.until(lambda: harness.have_joined(one, two, four), "the late voter joins")
        await harness.write()
        harness.run_only(one)
        harness.lose_disk(four)
        harness.switch_on(four)
        await harness.rest(1)
        harness.switch_on(three)
        await harness.require_no_leader("the emptied voter cannot vote")
        for machine in one, three, four:
            cause, to_start = await advice_of(machine)
            assert (f"{four.name} has lost its data" in cause, two.name in to_start) == (True, True)
            overview = await machine.node.service.overviews.collect()
            health = {member.id: health_of(member) for member in overview.members}
            assert [health[each.name] for each in (one, three, four)] == [
                Health.OK,
                Health.OK,
                Health.NOT_SERVING,
            ]
            assert not any(member.unreachable for member in overview.members)
        assert "If its volume is not mounted" in cause
        harness.switch_on(two)
        await harness.until(lambda: harness.have_joined(one, two, three, four), "the replacement")

    play(scenario, seed=1)


def test_an_empty_node_asks_only_for_members_that_may_have_data():
    async def scenario(harness):
        one, four, five = harness.early[0], *harness.late
        harness.run_only(one)
        await harness.rest(1)
        harness.switch_on(four, five)
        await harness.rest(2)
        harness.run_only(five)
        await harness.rest(3)
        _, to_start = await advice_of(five)
        assert (one.name in to_start, four.name in to_start, len(to_start)) == (True, False, 3)
        await harness.recover()

    play(scenario, seed=1)


def test_a_lagging_node_does_not_blame_a_voter_that_has_joined():
    async def scenario(harness):
        (one, two, three), (four, five) = harness.early, harness.late
        await harness.rest(1)
        harness.run_only(one, two, four)
        await harness.until(lambda: harness.have_joined(one, two, four), "the late voter joins")
        await harness.write()
        harness.run_only(four)
        await harness.rest(1)
        harness.switch_on(three, five)
        await harness.require_no_leader("half of the registered voters confirm nothing")
        cause, to_start = await advice_of(three)
        assert (five.name in cause, four.name in cause) == (True, False)
        assert to_start == {one.name, two.name}
        await harness.recover()

    play(scenario, seed=1)
