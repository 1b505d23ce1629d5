"""Leader election with Pre-Vote (§3.4, §4.2.3, §9.6).

When its election timer expires, a node becomes a pre-candidate and asks whether it would be
elected. This changes no term, so a partitioned node cannot disrupt the cluster when it rejoins.
Once a majority agrees, it becomes a candidate, increments its term and requests real votes.

A candidate only asks and counts the voters of its latest membership. A voter responds to any
candidate, because its own membership may be outdated (§4.1).

An election succeeds however long a vote takes to persist. While a node persists its vote, it does
not time out, and it rejects pre-votes. A candidate that times out keeps counting the votes of its
term until it starts the next one.

After a split vote, candidates retry before a full timeout, but late enough for votes in flight to
arrive. A slow election takes two syncs, or four after a split vote. A restarted node requests
pre-votes after about one heartbeat, then two, and so on, in case all nodes restarted together.
"""

from collections.abc import Mapping

from kvorum.raft import late_voters, replication
from kvorum.raft.membership import VoteResult, election_result
from kvorum.raft.messages import EventKind, RequestVote, VoteResponse
from kvorum.raft.state import State
from kvorum.raft.types import ORIGIN, HardState, NodeId, Role, Term

# --- Candidate ------------------------------------------------------------------------


def on_election_timeout(state: State) -> None:
    """Start a pre-vote if this node may campaign. Otherwise, only clear the known leader."""
    if state.may_campaign():
        pre_campaign(state)
        return
    state.leader = None
    state.restart_election_timer()


def on_timeout_now(state: State) -> None:
    """Start an election at the leader's request, skipping the timer and Pre-Vote (§3.10)."""
    if state.may_campaign() and state.role in (Role.FOLLOWER, Role.PRE_CANDIDATE):
        campaign(state, transfer=True)


def pre_campaign(state: State) -> None:
    """Become a pre-candidate, and ask the voters whether they would elect this node (§9.6)."""
    assert state.role is not Role.LEADER, "a leader does not campaign (Figure 3.3)"
    if state.role is Role.CANDIDATE:
        state.earlier_votes = state.votes
    state.role = Role.PRE_CANDIDATE
    state.leader = None
    state.votes = {}
    state.restart_election_timer()
    state.emit(EventKind.PRE_CAMPAIGN)
    for peer in state.voting_peers:
        state.send(
            RequestVote(
                to=peer, sender=state.node, term=Term(state.term + 1), last=state.log.last, pre=True
            )
        )
    _count_vote(state, state.node, granted=True)


def campaign(state: State, *, transfer: bool = False) -> None:
    """Become a candidate: increment the term, vote for this node and request votes (§3.4).

    The requests are sent, and the node's own vote is counted, only once that vote is durable.
    Otherwise a crash could erase a vote that had already helped to elect a leader (§3.8).
    """
    assert state.role is not Role.LEADER, "a leader does not campaign (Figure 3.3)"
    state.role = Role.CANDIDATE
    state.term = Term(state.term + 1)
    state.vote = state.node
    state.leader = None
    state.votes, state.earlier_votes = {}, {}
    state.has_deferred = False
    state.restart_election_timer(is_contested=True)
    state.emit(EventKind.CAMPAIGN, is_transfer=transfer)
    for peer in state.voting_peers:
        state.send_after_sync(
            RequestVote(
                to=peer, sender=state.node, term=state.term, last=state.log.last, transfer=transfer
            )
        )


def on_durable(state: State, hard_state: HardState) -> None:
    """Record that the term and vote are on disk, and count a candidate's vote for itself.

    After a slow sync, the election timer restarts, because the election only starts now.
    """
    assert state.durable.term <= hard_state.term <= state.term, "terms are saved in order"
    was_slow = state.delays.election_ticks or state.election_elapsed >= state.election_timeout
    if was_slow and state.is_persisting_vote:
        state.restart_election_timer(is_contested=True)
    state.durable = hard_state
    if state.role is Role.CANDIDATE and state.durable.term == state.term:
        _count_vote(state, state.node, granted=True)


def on_vote(state: State, response: VoteResponse) -> None:
    """Count a vote or pre-vote, unless it belongs to a campaign that is over."""
    if state.role is Role.PRE_CANDIDATE and state.earlier_votes and not response.pre:
        _count_delayed_vote(state, response)
        return
    if state.role is not (Role.PRE_CANDIDATE if response.pre else Role.CANDIDATE):
        return
    if response.granted and response.pre and response.term != state.term + 1:
        return  # It was granted to an earlier campaign.
    if response.pre and state.is_contested:
        return  # this node has deferred to another pre-candidate since it asked
    _count_vote(state, response.sender, granted=response.granted)


def _count_delayed_vote(state: State, response: VoteResponse) -> None:
    """Count a vote that arrives after the campaign timed out.

    A pre-vote changes neither the term nor the log, so this node is still the candidate that the
    voter chose, and a majority of such votes elects it (§3.4).
    """
    state.earlier_votes[response.sender] = response.granted
    if _result(state, state.earlier_votes) is VoteResult.WON:
        replication.become_leader(state)
    elif response.granted:
        _ask_new_voters(state, state.earlier_votes, pre=False)


def _count_vote(state: State, voter: NodeId, *, granted: bool) -> None:
    """Tally one vote, and start the real election or become leader if a majority is reached."""
    state.votes[voter] = granted
    result = _result(state, state.votes)
    if result is VoteResult.LOST:
        state.become_follower(state.term, None, "lost")
    elif result is VoteResult.WON and state.role is Role.PRE_CANDIDATE:
        campaign(state)
    elif result is VoteResult.WON:
        replication.become_leader(state)
    elif state.role is Role.CANDIDATE and _is_split(state):
        state.shorten_election_timeout()
    if result is VoteResult.PENDING and granted:
        _ask_new_voters(state, state.votes, pre=state.role is Role.PRE_CANDIDATE)


def _result(state: State, votes: Mapping[NodeId, bool]) -> VoteResult:
    return election_result(state.membership, late_voters.countable_votes(state, votes))


def _ask_new_voters(state: State, votes: Mapping[NodeId, bool], *, pre: bool) -> None:
    """Repeat the request to the voters that are confirmed as new, in case they are empty."""
    term = Term(state.term + 1) if pre else state.term
    for peer in late_voters.confirmed_as_new(state, votes):
        if peer not in votes:
            state.send_after_sync(
                RequestVote(
                    to=peer,
                    sender=state.node,
                    term=term,
                    last=state.log.last,
                    pre=pre,
                    is_new_voter=True,
                )
            )


def _is_split(state: State) -> bool:
    """Return whether the vote may be split: our own vote is durable, and a voter rejected us."""
    return state.node in state.votes and not all(state.votes.values())


# --- Voter ----------------------------------------------------------------------------


def has_live_leader(state: State) -> bool:
    """Return whether this node heard from a leader within the minimum election timeout.

    If so, it must reject vote requests. Otherwise a node that lost contact with the leader could
    depose it although the other nodes can still reach it (§4.2.3).
    """
    if state.role is Role.LEADER:
        return True  # A leader that loses its quorum steps down by itself (§6.2).
    return state.leader is not None and state.election_elapsed < state.options.election_ticks_min


def has_no_term_or_entry(state: State) -> bool:
    """Return whether this node has neither a term nor a log entry.

    Such a node is either new, or has lost its disk and with it entries that it acknowledged and a
    candidate may lack (§3.8). It cannot tell which, so it votes only if :func:`may_vote_when_empty`
    allows that. Otherwise it waits for a leader.

    The main protection against a lost disk is the handshake in ``kvorum.transport``, which checks
    the data directory that the log records for each member. This rule covers a candidate whose log
    lacks that record.
    """
    return not state.term and state.log.last == ORIGIN


def may_vote_when_empty(state: State, request: RequestVote) -> bool:
    """Return whether the candidate is empty too, or has confirmed that this node is new."""
    return request.last == ORIGIN or (request.is_new_voter and state.options.allows_late_voters)


def check_vote(state: State, request: RequestVote) -> str:
    """Return the reason to reject a vote request, or "" if it can be granted.

    A node grants one vote per term (§3.4), and only to a candidate whose log is at least as
    up-to-date as its own (§3.6.1). For a real vote, the caller must already have adopted a higher
    term and rejected a lower one.
    """
    if request.pre and request.term <= state.term:
        return "its term is old"
    if request.last < state.log.last:
        return "its log is behind"
    if request.pre:
        return "an election is in progress" if _awaits_result(state) else ""
    assert request.term == state.term, "step() handles other terms first"
    if state.leader is not None:
        return f"{state.leader} leads"
    return "" if state.vote in (None, request.sender) else f"voted for {state.vote}"


def _awaits_result(state: State) -> bool:
    """Return whether this node has voted in an election that may still succeed."""
    if state.is_persisting_vote:
        return True
    has_voted = state.is_contested and state.leader is None and not state.has_deferred
    return (
        has_voted
        and state.vote is not None
        and state.election_elapsed < state.delays.election_ticks
    )


def respond_to_vote(state: State, request: RequestVote, reason: str) -> None:
    """Send the response to a vote request: granted if ``reason`` is empty, rejected otherwise.

    The response to a real vote is sent only once the vote is durable (§3.8).
    """
    granted, what = not reason, "pre-vote" if request.pre else "vote"
    if granted:
        state.emit(EventKind.VOTE, request.sender, what, is_pre_vote=request.pre)
    else:
        state.emit(
            EventKind.REFUSE_VOTE, request.sender, f"{what}: {reason}", is_pre_vote=request.pre
        )
    if granted and not request.pre:
        state.vote = request.sender
        state.role, state.votes = Role.FOLLOWER, {}  # Abandon our own campaign.
        state.restart_election_timer(is_contested=True)
    elif granted:
        _defer_to(state, request)
    response = VoteResponse(
        to=request.sender,
        sender=state.node,
        # A granted pre-vote repeats the requested term. A rejection carries our own.
        term=request.term if granted else state.term,
        granted=granted,
        pre=request.pre,
    )
    # A granted pre-vote promises nothing, so it need not wait for the disk.
    if granted and request.pre:
        state.send(response)
    else:
        state.send_after_sync(response)
    if state.role is Role.CANDIDATE and request.term == state.term and not request.pre:
        _count_vote(state, request.sender, granted=False)  # The rival has voted for itself.


def _defer_to(state: State, request: RequestVote) -> None:
    """Postpone this node's own campaign after granting a pre-vote, if the cluster is slow.

    When a campaign takes longer than the random part of the timeout, all nodes would become
    candidates and split the vote. Among concurrent pre-candidates, the one with the latest log and
    then the highest id continues. A node defers once per election, because the other node may be
    unable to receive.
    """
    if not state.delays.election_ticks or state.has_deferred:
        return
    is_asking = state.role is Role.PRE_CANDIDATE
    if is_asking and (request.last, request.sender) < (state.log.last, state.node):
        return
    state.leader, state.has_deferred = None, True
    state.restart_election_timer(is_contested=True)
