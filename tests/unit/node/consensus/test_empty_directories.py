"""A leader reaches an empty data directory only if it was elected or confirmed after seeing it."""

from kvorum.raft.messages import RequestVote, VoteResponse
from kvorum.raft.types import Role, Term
from tests.support.node.fakes import OTHER, SELF, THIRD
from tests.unit.node.driver_bench import DriverBench, append_from


def admits(bench, incarnation=1):
    return bench.driver.empty_directories.admit(THIRD, incarnation)


async def start_round(bench):
    await bench.tick(bench.options.heartbeat_ticks)
    assert bench.core.state.reads.checking


async def vote(bench, *, term=1, pre):
    response = VoteResponse(to=SELF, sender=OTHER, term=Term(term), granted=True, pre=pre)
    await bench.deliver(response)


async def campaign(bench):
    await bench.tick(bench.options.election_ticks_max + 1)
    await vote(bench, pre=True)
    await bench.saved()
    assert bench.core.state.role is Role.CANDIDATE


async def test_a_leader_waits_for_a_quorum(caplog):
    caplog.set_level("INFO")
    async with DriverBench() as bench:
        await bench.lead()
        assert not admits(bench)
        await start_round(bench)
        assert not admits(bench)
        await bench.confirm()
        assert admits(bench)
    assert caplog.text.count("it joins once a quorum has confirmed this leader") == 1


async def test_a_round_that_started_before_the_directory_was_seen_confirms_nothing():
    """Its acknowledgements may have waited in a socket while the leader was paused."""
    async with DriverBench() as bench:
        await bench.lead()
        await start_round(bench)
        assert not admits(bench)
        await bench.confirm()
        assert not admits(bench)


async def test_each_process_of_a_member_needs_its_own_round():
    async with DriverBench() as bench:
        await bench.lead()
        admits(bench, 1)
        await start_round(bench)
        await bench.confirm()
        assert admits(bench, 1)
        assert not admits(bench, 2)


async def test_a_leader_that_has_stepped_down_opens_the_link():
    """An election may need the empty node's vote."""
    async with DriverBench() as bench:
        await bench.lead()
        assert not admits(bench)
        await bench.deliver(append_from(OTHER, term=2))
        assert admits(bench)


async def test_a_leader_that_was_elected_after_seeing_the_directory_does_not_wait():
    async with DriverBench() as bench:
        assert admits(bench)
        await campaign(bench)
        assert admits(bench), "a known process does not end a campaign"
        await vote(bench, pre=False)
        assert bench.leadership.is_leader
        assert admits(bench)


async def test_a_candidate_abandons_its_campaign():
    async with DriverBench() as bench:
        await campaign(bench)
        assert admits(bench)
        await vote(bench, pre=False)
        assert bench.core.state.role is Role.FOLLOWER


async def test_a_candidate_that_has_timed_out_discards_its_votes_too():
    async with DriverBench() as bench:
        await campaign(bench)
        await bench.tick(bench.options.election_ticks_max + 1)
        assert bench.core.state.role is Role.PRE_CANDIDATE
        assert admits(bench)
        await vote(bench, pre=False)
        assert bench.core.state.role is Role.FOLLOWER


async def test_a_pre_vote_continues():
    async with DriverBench() as bench:
        await bench.tick(bench.options.election_ticks_max + 1)
        assert admits(bench)
        await vote(bench, pre=True)
        await bench.saved()
        assert any(not request.pre for request in bench.sent(RequestVote))
