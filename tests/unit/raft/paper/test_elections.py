"""Elections: thesis §3.3, §3.4, §3.6.1 and §3.8."""

import pytest
from msgspec.structs import replace

from kvorum.raft.core import Core
from kvorum.raft.messages import AppendResponse, EventKind, Message, RequestVote, VoteResponse
from kvorum.raft.types import EntryId, RandomTicks, Role, Term
from tests.support.raft.chaos import seeded_ticks
from tests.support.raft.cluster import RaftCluster
from tests.support.raft.cores import (
    ELECTION_TICKS_MAX,
    ELECTION_TICKS_MIN,
    HEARTBEAT_TICKS,
    append_entries,
    append_rejection,
    drain,
    eid,
    elect,
    feed,
    latest,
    log_of,
    make_core,
    make_leader,
    node_id,
    options,
    time_out,
    vote_request,
    vote_response,
)

SPLIT = {("1", "4"), ("2", "3")}  # Dropped, so that 3 votes for 1 and 4 votes for 2.


@pytest.mark.parametrize(("candidates", "winners"), [([1, 2], {1}), ([1, 2, 3, 4, 5], set())])
def test_election_safety(candidates: list[int], winners: set[int]) -> None:
    """Figure 3, "Election Safety"; §3.4: at most one leader in a term.

    Nodes 1 and 2 do not hear each other, so neither yields. If they are the only candidates, the
    first gets the other three votes. Five candidates split the vote.
    """
    cluster = RaftCluster(5)
    for number in candidates:
        cluster.timeout(number)
    elected = set()
    while cluster.deliver(lambda message: {message.sender, message.to} != {"1", "2"}):
        elected.update(cluster.leaders)
    assert elected == winners
    assert {core.state.term for core in cluster.running.values()} == {1}


def test_one_vote_in_a_term() -> None:
    """§3.4: first come, first served; the same candidate may ask again."""
    core = make_core()
    responses = feed(
        core,
        vote_request(2, term=1),
        vote_request(3, term=1),
        vote_request(2, term=1),
    ).of(VoteResponse)
    assert [(a.to, a.granted) for a in responses] == [("2", True), ("3", False), ("2", True)]


def test_a_restart_does_not_forget_the_vote() -> None:
    """§3.8: the vote of the current term is persistent."""
    core = make_core(term=4, vote=2)
    responses = feed(core, vote_request(3, term=4), vote_request(2, term=4)).of(VoteResponse)
    assert [a.granted for a in responses] == [False, True]


def test_a_new_term_gives_a_new_vote() -> None:
    """§3.4: one vote per *term*."""
    core = make_core(term=4, vote=2)
    [response] = feed(core, vote_request(3, term=5)).of(VoteResponse)
    assert (response.granted, response.term) == (True, 5)


@pytest.mark.parametrize(
    ("candidate", "granted"),
    [
        (eid(3, 1), True),  # later term, shorter log
        (eid(3, 9), True),  # later term, longer log
        (eid(2, 4), True),  # same term, longer log
        (eid(2, 3), True),  # the same log
        (eid(2, 2), False),  # same term, shorter log
        (eid(1, 9), False),  # earlier term, longer log
        (eid(1, 3), False),  # earlier term, same length
        (eid(0, 0), False),  # empty log
    ],
)
@pytest.mark.parametrize("pre", [False, True])
def test_up_to_date_check(candidate: EntryId, granted: bool, pre: bool) -> None:
    """§3.6.1: the later last term wins, then the longer log. Pre-votes use the same rule (§9.6)."""
    core = make_core(term=3, log=log_of(1, 2, 2))
    [response] = feed(core, vote_request(2, term=4, last=candidate, pre=pre)).of(VoteResponse)
    assert response.granted is granted


def test_a_rejected_candidate_still_brings_its_term() -> None:
    """§3.3: a later term is adopted whether or not the vote is granted."""
    core = make_core(term=3, log=log_of(1, 2, 2))
    [response] = feed(core, vote_request(2, term=9, last=eid(1, 1))).of(VoteResponse)
    assert (response.granted, response.term, core.state.term) == (False, 9, 9)
    assert core.state.vote is None


def test_a_candidate_votes_for_itself_and_asks_all_others() -> None:
    """§3.4: it increments its term, votes for itself, and sends its last entry ID to all peers."""
    core = make_core(term=4, log=log_of(1, 3), voters=5)
    time_out(core)
    drain(core)
    for peer in core.state.peers[:2]:
        core.step(vote_response(peer, core, term=5, granted=True, pre=True))
    requests = drain(core).of(RequestVote)
    assert [r.to for r in requests] == list(core.state.peers)
    assert {(r.term, r.last, r.pre) for r in requests} == {(5, eid(3, 2), False)}
    assert (core.state.term, core.state.vote) == (5, "1")


def test_a_candidate_that_hears_the_leader_of_its_term_follows_it() -> None:
    """§3.4: a leader whose term equals the candidate's is legitimate."""
    core = make_core()
    time_out(core)
    drain(core)
    feed(core, vote_response(node_id(2), core, term=1, granted=True, pre=True))
    assert core.state.role is Role.CANDIDATE
    feed(core, append_entries(3, 1, term=1))
    assert (core.state.role, core.state.leader, core.state.term) == (Role.FOLLOWER, "3", 1)


def test_a_minority_of_votes_does_not_elect() -> None:
    """§3.4: it needs a majority of the whole cluster, not of the nodes that respond."""
    core = make_core(voters=5)
    time_out(core)
    drain(core)
    for peer in ("2", "3"):
        feed(core, vote_response(node_id(int(peer)), core, term=1, granted=True, pre=True))
    roles = []
    for sender in (2, 2, 3):
        feed(core, vote_response(node_id(sender), core, term=1, granted=True))
        roles.append(core.state.role)
    assert roles == [Role.CANDIDATE, Role.CANDIDATE, Role.LEADER], "a repeated vote counts once"


def test_a_majority_of_rejections_ends_a_campaign() -> None:
    """§3.4: the election cannot be won any more, so the node waits for its next timeout."""
    core = make_core()
    time_out(core)
    drain(core)
    feed(core, vote_response(node_id(2), core, term=1, granted=True, pre=True))
    feed(core, vote_response(node_id(2), core, term=1, granted=False))
    assert core.state.role is Role.CANDIDATE
    feed(core, vote_response(node_id(3), core, term=1, granted=False))
    assert (core.state.role, core.state.leader) == (Role.FOLLOWER, None)


def test_a_lost_campaign_waits_a_whole_timeout() -> None:
    """§3.4: the timeout is drawn again, so that the same candidates do not collide again."""
    core = make_core()
    time_out(core)
    drain(core)
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    for sender in (2, 3):
        feed(core, vote_response(node_id(sender), core, term=0, granted=False, pre=True))
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    assert core.state.role is Role.FOLLOWER


def shortest_wait(low: int, high: int) -> int:
    """Pick the longest election timeout, and the shortest duration for any other wait."""
    return high if low == ELECTION_TICKS_MIN else low


def contested_candidate(*news: Message, ticks: int = 0) -> Core:
    """Return a term 1 candidate that receives ``news`` and saves its vote after ``ticks``."""
    core = make_core(random_ticks=shortest_wait)
    time_out(core)
    drain(core)
    core.step(vote_response(node_id(2), core, term=1, granted=True, pre=True))
    save = core.ready().save
    assert save is not None
    for message in news:
        core.step(message)
    for _ in range(ticks):
        core.tick()
    core.advance(save)
    assert core.state.role is Role.CANDIDATE
    return core


def ticks_until_it_asks_again(core: Core) -> int:
    for ticks in range(1, 2 * ELECTION_TICKS_MAX):
        core.tick()
        if core.state.role is Role.PRE_CANDIDATE:
            return ticks
    raise AssertionError("it never asks again")


REFUSED = VoteResponse(to=node_id(1), sender=node_id(3), term=Term(1), granted=False, pre=False)


@pytest.mark.parametrize("news", [vote_request(3, term=1), REFUSED])
@pytest.mark.parametrize("ticks", [0, 3])
def test_after_a_split_vote_a_candidate_asks_again_sooner(news: Message, ticks: int) -> None:
    """§3.4: split votes should resolve quickly, because there is no leader meanwhile.

    The candidate still waits for votes that could decide the election, which takes long on slow
    disks (§3.8).
    """
    at_once = contested_candidate(news, ticks=ticks)
    assert ticks_until_it_asks_again(at_once) == HEARTBEAT_TICKS + 2 * ticks
    later = contested_candidate(ticks=ticks)
    feed(later, news)
    assert ticks_until_it_asks_again(later) == HEARTBEAT_TICKS + 2 * ticks


def test_a_split_vote_never_makes_a_candidate_wait_longer() -> None:
    """§3.4: it keeps its current timeout if that is shorter."""
    slow = ELECTION_TICKS_MAX - 5
    core = contested_candidate(vote_request(3, term=1), ticks=slow)
    assert ticks_until_it_asks_again(core) == ELECTION_TICKS_MAX - slow


def test_an_uncontested_candidate_waits_a_whole_timeout() -> None:
    """§3.4, §9.6: another node's pre-vote does not split the vote."""
    core = contested_candidate(vote_request(3, term=1, pre=True), ticks=1)
    assert ticks_until_it_asks_again(core) == ELECTION_TICKS_MAX - 1


def test_votes_of_an_earlier_campaign_do_not_count() -> None:
    """§3.3: messages of earlier terms are ignored."""
    core = make_core(term=1)
    time_out(core)
    drain(core)
    feed(core, vote_response(node_id(2), core, term=2, granted=True, pre=True))
    time_out(core)
    drain(core)
    feed(core, vote_response(node_id(2), core, term=3, granted=True, pre=True))
    assert (core.state.role, core.state.term) == (Role.CANDIDATE, 3)
    feed(core, vote_response(node_id(2), core, term=2, granted=True))
    assert core.state.role is Role.CANDIDATE


def test_timeouts_are_random_and_within_their_bounds() -> None:
    """§3.4: each is drawn from a fixed interval, so that servers rarely time out together."""
    ticks = seeded_ticks(5)(node_id(1))
    core = make_core(random_ticks=ticks)
    seen = set()
    for _ in range(60):
        seen.add(core.state.election_timeout)
        time_out(core)
        drain(core)
    assert seen == set(range(ELECTION_TICKS_MIN, ELECTION_TICKS_MAX + 1))


def started_again(random_ticks: RandomTicks = latest) -> Core:
    """Return a core that has restarted with term 3 on its disk."""
    return make_core(
        term=3, random_ticks=random_ticks, core_options=replace(options(), has_run=True)
    )


def test_after_a_restart_the_first_timeouts_are_short_and_grow() -> None:
    """§3.4, §9.6: the whole cluster may have restarted, and early pre-votes are harmless."""
    drawn: list[tuple[int, int]] = []

    def ticks(low: int, high: int) -> int:
        drawn.append((low, high))
        return high

    core = started_again(ticks)
    for _ in range(4):
        time_out(core)
        assert core.state.role is Role.PRE_CANDIDATE
    whole = ELECTION_TICKS_MIN, ELECTION_TICKS_MAX
    assert drawn == [(2, 4), (4, 8), (8, 16), whole, whole]
    assert make_core(term=3).state.election_timeout == ELECTION_TICKS_MAX


@pytest.mark.parametrize(
    "news",
    [append_entries(2, term=3), append_entries(2, term=4), vote_request(2, term=4)],
    ids=["leader", "leader of a later term", "vote"],
)
@pytest.mark.parametrize("timeouts", range(4))
def test_short_restart_timeouts_end_with_a_leader_or_a_vote(news: Message, timeouts: int) -> None:
    """Figure 3.1, "Rules for Servers": after that, the node uses full timeouts."""
    core = started_again()
    for _ in range(timeouts):
        time_out(core)
    drain(core)
    feed(core, news)
    assert core.state.election_timeout - core.state.election_elapsed == ELECTION_TICKS_MAX


def test_short_restart_timeouts_end_with_a_campaign() -> None:
    """§3.4: votes need a full timeout to arrive, because disks may be slow."""
    core = started_again()
    time_out(core)
    drain(core)
    feed(core, vote_response(node_id(2), core, term=4, granted=True, pre=True))
    assert (core.state.role, core.state.election_timeout) == (Role.CANDIDATE, ELECTION_TICKS_MAX)


@pytest.mark.parametrize("seed", range(20))
def test_a_split_vote_resolves(seed: int) -> None:
    """§3.4: with randomised timeouts one of the candidates soon comes first."""
    cluster = RaftCluster(4, random_ticks=seeded_ticks(seed))
    cluster.net.hold(lambda message: isinstance(message, RequestVote) and not message.pre)
    cluster.timeout(1)
    cluster.timeout(2)
    cluster.settle()
    cluster.net.drop(lambda message: (message.sender, message.to) in SPLIT)
    cluster.net.release()
    cluster.settle()
    votes = [member.running.state.vote for member in cluster.members.values()]
    assert votes == ["1", "2", "1", "2"]
    assert cluster.leaders == []
    for _ in range(3 * ELECTION_TICKS_MAX):
        cluster.tick()
        cluster.settle()
    assert len(cluster.leaders) == 1


def test_a_follower_that_hears_its_leader_stays_quiet() -> None:
    """§3.4: heartbeats prevent elections even if they fail the consistency check."""
    core = make_core(term=1)
    for _ in range(5):
        for _ in range(ELECTION_TICKS_MAX - 1):
            core.tick()
        feed(core, append_entries(2, term=1, prev=eid(1, 9)))
    assert core.state.role is Role.FOLLOWER


@pytest.mark.parametrize("term", [1, 2])
def test_granting_a_vote_restarts_the_timer(term: int) -> None:
    """Figure 3.1, "Rules for Servers": timeout without hearing a leader *or granting a vote*."""
    core = make_core(term=1)
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    [response] = feed(core, vote_request(2, term=term)).of(VoteResponse)
    assert response.granted
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    assert core.state.role is Role.FOLLOWER


@pytest.mark.parametrize("pre", [False, True])
def test_neither_a_rejected_vote_nor_a_pre_vote_restarts_the_timer(pre: bool) -> None:
    """Figure 3.1, §9.6: a candidate that cannot win must not keep others from trying."""
    core = make_core(log=log_of(1), term=1)
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    last = eid(9, 9) if pre else eid(0, 0)
    feed(core, vote_request(2, term=2 if pre else 1, last=last, pre=pre))
    core.tick()
    assert core.state.role is Role.PRE_CANDIDATE


def test_a_campaign_has_a_whole_timeout() -> None:
    """§3.4: the time that its pre-vote took does not count."""
    core = make_core()
    time_out(core)
    drain(core)
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    feed(core, vote_response(node_id(2), core, term=1, granted=True, pre=True))
    for _ in range(ELECTION_TICKS_MAX - 1):
        core.tick()
    assert core.state.role is Role.CANDIDATE


@pytest.mark.parametrize("leading", [False, True])
def test_a_later_term_is_adopted(leading: bool) -> None:
    """§3.3: candidates and leaders whose term is out of date step down."""
    core = make_leader(term=2) if leading else make_core(term=2, vote=1)
    out = feed(core, append_rejection(2, term=7, rejected=0))
    assert (core.state.role, core.state.term, core.state.vote) == (Role.FOLLOWER, 7, None)
    assert core.state.leader is None
    assert bool(out.told(EventKind.STEP_DOWN)) is leading


def test_a_stale_term_is_rejected_with_the_current_one() -> None:
    """§3.3: a request with a stale term number is rejected."""
    core = make_core(term=5, log=log_of(1))
    out = feed(core, append_entries(2, 1, term=4), vote_request(3, term=4, last=eid(4, 9)))
    [append], [vote] = out.of(AppendResponse), out.of(VoteResponse)
    assert (append.success, append.term) == (False, 5)
    assert (vote.granted, vote.term) == (False, 5)
    assert (core.state.term, core.state.leader, core.state.log.last_index) == (5, None, 1)


def test_a_leader_rejects_a_candidate_of_its_own_term() -> None:
    """§3.4: it voted for itself."""
    leader = make_leader(term=3)
    [response] = feed(leader, vote_request(2, term=3, last=eid(9, 9))).of(VoteResponse)
    assert not response.granted
    assert leader.state.role is Role.LEADER


def test_a_single_voter_elects_itself() -> None:
    """§3.4, §3.8: it is a majority of one, but its vote counts only once it is durable.

    Otherwise its learners could see a term that it might lead a second time after a crash.
    """
    core = make_core(voters=1)
    time_out(core)
    ready = core.ready()
    assert (core.state.role, ready.messages) == (Role.CANDIDATE, ())
    assert ready.save is not None
    assert (ready.save.hard_state.term, ready.save.hard_state.vote) == (1, "1")
    core.advance(ready.save)
    assert core.state.role is Role.LEADER
    assert core.ready().committed == (), "its no-op is not durable yet"


def test_a_deposed_leader_can_be_elected_again() -> None:
    """§3.4: this requires a later term."""
    leader = make_leader(term=1)
    feed(leader, append_entries(2, 2, term=2, prev=eid(1, 1)))
    assert leader.state.role is Role.FOLLOWER
    elect(leader)
    assert (leader.state.role, leader.state.term) == (Role.LEADER, 3)


def test_a_non_member_can_get_a_vote_but_its_own_does_not_count() -> None:
    """§4.1: a candidate may have a newer membership, but only votes of known voters count."""
    core = make_core()
    [response] = feed(core, vote_request(9, term=5)).of(VoteResponse)
    assert response.granted
    time_out(core)
    drain(core)
    feed(core, vote_response(node_id(9), core, term=6, granted=True, pre=True))
    assert core.state.role is Role.PRE_CANDIDATE
