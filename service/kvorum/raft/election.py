"""Becoming leader: pre-vote, vote, campaign (§3.4, §4.2.3, §9.6).

A node that hears no leader first asks whether it *would* be elected (pre-vote):
no term changes, so a node that was cut off cannot disturb anyone. Only with a
majority behind it does it raise its term and ask for real votes. Voters of the latest
membership in the log are asked and counted, nobody else; but whoever asks is answered,
since one's own membership may be behind (§4.1).

An election succeeds however long a vote takes to persist. While a node persists its vote, it
does not time out, and it rejects pre-votes. A candidate that times out keeps counting the votes of
its term until it starts the next one.
"""

from kvorum.raft import replication
from kvorum.raft.membership import VoteResult, election_result
from kvorum.raft.messages import EventKind, RequestVote, VoteResponse
from kvorum.raft.state import State
from kvorum.raft.types import ORIGIN, HardState, NodeId, Role, Term

# --- asking --------------------------------------------------------------------------


def on_election_timeout(state: State) -> None:
    """No leader was heard for the election timeout."""
    if state.may_campaign():
        pre_campaign(state)
        return
    state.leader = None
    state.restart_election_timer()


def on_timeout_now(state: State) -> None:
    """The leader says that our log is complete: no pre-vote, nor any more waiting (§3.10)."""
    if state.may_campaign() and state.role in (Role.FOLLOWER, Role.PRE_CANDIDATE):
        campaign(state, transfer=True)


def pre_campaign(state: State) -> None:
    """Would a majority elect us?"""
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
                to=peer,
                sender=state.node,
                term=Term(state.term + 1),
                last=state.log.last,
                pre=True,
            )
        )
    _count_vote(state, state.node, granted=True)


def campaign(state: State, *, transfer: bool = False) -> None:
    """Raise the term, vote for ourselves, ask every voter (§3.4).

    The requests wait for the disk, and our own vote counts only then: otherwise a crash
    could forget it after it had helped to elect us (§3.8).
    """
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
                to=peer,
                sender=state.node,
                term=state.term,
                last=state.log.last,
                transfer=transfer,
            )
        )


def on_durable(state: State, hard_state: HardState) -> None:
    """Record that ``hard_state`` is durable. After a slow sync, the election only starts now."""
    was_persisting_vote = state.is_persisting_vote
    state.durable = hard_state
    was_slow = state.delays.election_ticks or state.election_elapsed >= state.election_timeout
    if was_persisting_vote and was_slow:
        state.restart_election_timer(is_contested=True)
    if state.role is Role.CANDIDATE and state.durable.term == state.term:
        _count_vote(state, state.node, granted=True)


def on_vote(state: State, response: VoteResponse) -> None:
    """An answer of our term, or a pre-vote for the next one; many come too late to matter."""
    if state.role is Role.PRE_CANDIDATE and state.earlier_votes and not response.pre:
        _count_late_vote(state, response)
        return
    if state.role is not (Role.PRE_CANDIDATE if response.pre else Role.CANDIDATE):
        return
    if response.granted and response.pre and response.term != state.term + 1:
        return  # granted to an earlier campaign of ours
    if response.pre and state.is_contested:
        return  # this node has deferred to another pre-candidate since it asked
    _count_vote(state, response.sender, granted=response.granted)


def _count_late_vote(state: State, response: VoteResponse) -> None:
    """Count a vote that arrives after the campaign timed out.

    A pre-vote changes neither the term nor the log, so this node is still the candidate that the
    voter chose, and a majority of such votes elects it (§3.4).
    """
    state.earlier_votes[response.sender] = response.granted
    if election_result(state.membership, state.earlier_votes) is VoteResult.WON:
        replication.become_leader(state)


def _count_vote(state: State, voter: NodeId, *, granted: bool) -> None:
    """One more vote in the running campaign: a won pre-vote starts the real one (§9.6)."""
    state.votes[voter] = granted
    result = election_result(state.membership, state.votes)
    if result is VoteResult.LOST:
        state.become_follower(state.term, None, "lost")
    elif result is VoteResult.WON and state.role is Role.PRE_CANDIDATE:
        campaign(state)
    elif result is VoteResult.WON:
        replication.become_leader(state)
    elif state.role is Role.CANDIDATE and _is_split(state):
        state.shorten_election_timeout()


def _is_split(state: State) -> bool:
    """Our own vote is durable and somebody voted for another: perhaps nobody gets a majority."""
    return state.node in state.votes and not all(state.votes.values())


# --- answering -----------------------------------------------------------------------


def has_live_leader(state: State) -> bool:
    """A live leader was heard within the minimum timeout: votes are refused (§4.2.3).

    Without this a node that lost touch could depose a leader that all others hear.
    """
    if state.role is Role.LEADER:
        return True  # it steps down by itself when a majority is silent (§6.2)
    return state.leader is not None and state.election_elapsed < state.options.election_ticks_min


def has_no_term_or_entry(state: State) -> bool:
    """This node has neither a term nor an entry.

    It may be new; or it lost its disk, and with it entries that it acknowledged and that a
    candidate never got (§3.8). So it elects nobody who has a log already, and waits for a leader.
    Whoever has a log was elected, or got it from somebody who was: by a majority, whose disks have
    a term, and which can elect again without this node. Unless one of them is gone for good; so a
    node that asks and hears of a term counts like any other from then on. What keeps a lost disk
    from voting is that its id is known in the log with another data directory
    (kvorum.transport.members); this rule only covers for a candidate that calls
    before the two have met anybody else.
    """
    return not state.term and state.log.last == ORIGIN


def check_vote(state: State, request: RequestVote) -> str:
    """One vote per term (§3.4), only for a log at least as up to date (§3.6.1); "" grants it."""
    if request.pre and request.term <= state.term:
        return "its term is old"
    if request.last < state.log.last:
        return "its log is behind"
    if request.pre:
        return "an election is in progress" if _awaits_result(state) else ""
    assert request.term == state.term, "step() settles foreign terms first"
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
    """Grant unless there is a ``reason``; a vote leaves once the disk remembers it (§3.8)."""
    granted, what = not reason, "pre-vote" if request.pre else "vote"
    if granted:
        state.emit(EventKind.VOTE, request.sender, what)
    else:
        state.emit(EventKind.REFUSE_VOTE, request.sender, f"{what}: {reason}")
    if granted and not request.pre:
        state.vote = request.sender
        state.role, state.votes = Role.FOLLOWER, {}  # whoever helps another stops running
        state.restart_election_timer(is_contested=True)
    elif granted:
        _defer_to(state, request)
    response = VoteResponse(
        to=request.sender,
        sender=state.node,
        # A granted pre-vote speaks of the term asked for; a reason of our own.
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
        _count_vote(state, request.sender, granted=False)  # it votes for itself


def _defer_to(state: State, request: RequestVote) -> None:
    """In a slow cluster, give the node whose pre-vote was granted time to campaign alone.

    When a campaign takes longer than the random part of the timeout, all nodes would become
    candidates and split the vote. Among concurrent pre-candidates, the one with the latest log and
    then the highest id continues. A node defers once per term, because the other node may be
    unable to receive.
    """
    if not state.delays.election_ticks or state.has_deferred:
        return
    is_asking = state.role is Role.PRE_CANDIDATE
    if is_asking and (request.last, request.sender) < (state.log.last, state.node):
        return
    state.leader, state.has_deferred = None, True
    state.restart_election_timer(is_contested=True)
