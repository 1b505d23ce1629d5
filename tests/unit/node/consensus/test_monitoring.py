"""Commit and round-trip times, logging of Raft events, and follower metrics."""

import logging

import pytest
from prometheus_client import CollectorRegistry

from kvorum.node.consensus.monitoring import (
    CommitTimes,
    NodeObserver,
    RoundTrips,
    active_voters,
    labels_of,
    replication_sample,
)
from kvorum.raft.membership import Membership, quorums_of
from kvorum.raft.messages import AppendEntries, AppendResponse, Event, EventKind
from kvorum.raft.progress import Progress
from kvorum.raft.state import State
from kvorum.raft.types import EntryId, Index, NodeId, Role, Term
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.telemetry.metrics.raft import RaftMetrics, ReplicationMetrics
from tests.support.node.fakes import OTHER, SELF, THIRD, FakeClock, entry
from tests.unit.node.driver_bench import DriverBench, append_from

# --- Wait times -----------------------------------------------------------------------


def count(distribution: Distribution) -> float:
    return distribution.buckets()[-1][1]


# --- commits -----------------------------------------------------------------------------


class Commits:
    def __init__(self) -> None:
        self.clock = FakeClock()
        self.durations = Distribution((0.5, 1.0))
        self.times = CommitTimes(self.durations)

    def update(self, last: int, commit: int) -> None:
        self.times.update(Index(last), Index(commit), self.clock)

    def seen(self) -> tuple[float, float]:
        """Return the count and the sum of the observations."""
        return count(self.durations), round(self.durations.sum, 6)


def test_each_entry_counts_from_its_own_append() -> None:
    commits = Commits()
    commits.update(2, 0)
    commits.clock.advance(1)
    commits.update(3, 0)
    commits.clock.advance(2)
    commits.update(3, 3)
    assert commits.seen() == (3, 3 + 3 + 2)


def test_a_batch_may_commit_in_parts() -> None:
    commits = Commits()
    commits.update(4, 0)
    commits.clock.advance(1)
    commits.update(4, 1)
    assert commits.seen() == (1, 1)
    commits.clock.advance(1)
    commits.update(6, 4)
    assert commits.seen() == (4, 1 + 2 * 3)
    commits.clock.advance(1)
    commits.update(6, 6)
    assert commits.seen() == (6, 7 + 2)
    assert not commits.times._appended


def test_a_new_leaders_initial_entries_are_not_timed() -> None:
    commits = Commits()
    commits.update(2, 0)
    commits.times.reset(Index(7))
    commits.clock.advance(1)
    commits.update(8, 7)
    assert commits.seen() == (0, 0)
    commits.clock.advance(1)
    commits.update(8, 8)
    assert commits.seen() == (1, 1)


# --- round trips -------------------------------------------------------------------------


class Trips:
    def __init__(self) -> None:
        self.now_s = 100.0
        self.metrics = ReplicationMetrics(CollectorRegistry())
        self.trips = RoundTrips(self.metrics)

    def send(self, prev: int, entries: int = 0, read_round: int = 0) -> None:
        self.trips.sent(
            AppendEntries(
                to=OTHER,
                sender=SELF,
                term=Term(1),
                prev=EntryId(Term(1), Index(prev)),
                entries=tuple(entry(1, prev + 1 + number, b"x") for number in range(entries)),
                commit=Index(0),
                round=read_round,
            ),
            self.now_s,
        )

    def answer(
        self, match: int, *, read_round: int = 0, success: bool = True, sender: NodeId = OTHER
    ) -> None:
        self.trips.on_response(
            AppendResponse(
                to=SELF,
                sender=sender,
                term=Term(1),
                success=success,
                match=Index(match),
                round=read_round,
            ),
            self.now_s,
        )

    def seen(self) -> tuple[float, float]:
        trips = self.metrics.round_trips(OTHER)
        return count(trips), round(trips.sum, 6)


def test_entries_are_timed_until_their_acknowledgement() -> None:
    trips = Trips()
    trips.send(5, entries=2)
    trips.now_s += 1
    trips.send(7, entries=1)  # while one is measured, others are not
    trips.answer(6)
    assert trips.seen() == (0, 0)
    trips.now_s += 1
    trips.answer(8)
    assert trips.seen() == (1, 2)


def test_a_heartbeat_is_timed_until_the_next_response() -> None:
    trips = Trips()
    for number in range(1, 4):
        trips.send(5)
        trips.now_s += 1
        trips.answer(5)
        assert trips.seen() == (number, number)
        trips.now_s += 10


def test_a_lost_heartbeat_does_not_distort_later_samples() -> None:
    trips = Trips()
    trips.send(5)  # it is lost
    trips.now_s += 10
    trips.send(5)
    trips.now_s += 1
    trips.answer(5)
    assert trips.seen() == (0, 0), "the response is ambiguous"
    trips.send(5)
    trips.now_s += 2
    trips.answer(5)
    assert trips.seen() == (1, 2)


def test_a_heartbeat_does_not_match_an_earlier_acknowledgement() -> None:
    trips = Trips()
    trips.send(5, entries=1)
    trips.send(6, entries=1)
    trips.answer(6)
    assert trips.seen() == (1, 0)
    trips.now_s += 1
    trips.send(7)
    trips.answer(7)  # of the second entry
    assert trips.seen() == (1, 0)


def test_entries_take_the_place_of_a_heartbeat() -> None:
    trips = Trips()
    trips.send(5)
    trips.now_s += 1
    trips.send(5, entries=1)
    trips.now_s += 1
    trips.answer(5)
    assert trips.seen() == (0, 0)
    trips.now_s += 1
    trips.answer(6)
    assert trips.seen() == (1, 2)


def test_a_read_round_is_matched_by_its_number() -> None:
    trips = Trips()
    trips.send(5)
    trips.send(5, read_round=3)
    trips.now_s += 1
    trips.answer(5, read_round=2)
    assert trips.seen() == (0, 0)
    trips.now_s += 1
    trips.answer(5, read_round=3)
    assert trips.seen() == (1, 2)


def test_repeated_entries_are_not_measured() -> None:
    """A response could belong to either transmission."""
    trips = Trips()
    trips.send(5, entries=1)
    trips.answer(0, success=False)
    trips.now_s += 1
    trips.send(5, entries=1)
    trips.answer(6)
    assert trips.seen() == (0, 0)


def test_unknown_peers_are_ignored_and_a_new_term_resets_timing() -> None:
    trips = Trips()
    trips.answer(5, sender=THIRD)
    trips.send(5, entries=1)
    trips.trips.reset()
    trips.answer(6)
    assert trips.seen() == (0, 0)


# --- a whole driver ------------------------------------------------------------------------


def figures(bench: DriverBench, name: str, **labels: str) -> float:
    return bench.registry.get_sample_value(name, labels) or 0.0


async def test_a_leader_times_commits_and_round_trips(leader: DriverBench) -> None:
    before = leader.metrics.replication.round_trips(OTHER).sum
    _ = await leader.put("a")
    leader.clock.advance(0.25)
    await leader.saved()
    leader.clock.advance(0.25)
    await leader.acknowledge(OTHER, 2)
    assert figures(leader, "kvorum_commit_duration_seconds_count") == 1
    assert figures(leader, "kvorum_commit_duration_seconds_sum") == pytest.approx(0.5)
    assert figures(leader, "kvorum_apply_duration_seconds_count") == 2
    assert figures(leader, "kvorum_proposal_batch_commands_sum") == 1
    trips = leader.metrics.replication.round_trips(OTHER)
    assert trips.sum - before == pytest.approx(0.5)


async def test_a_peer_that_comes_back_does_not_count_as_slow(leader: DriverBench) -> None:
    """Entries sent before the outage are acknowledged late, and must not count as round trips."""
    trips = leader.metrics.replication.round_trips(OTHER)
    before = count(trips)
    _ = await leader.put("a")
    await leader.saved()
    for _ in range(4 * leader.core.state.options.election_ticks_max):
        await leader.acknowledge(THIRD, 2)  # Keeps the leader's quorum.
        await leader.tick()
    assert leader.core.state.role is Role.LEADER
    await leader.acknowledge(OTHER, 2)
    assert count(trips) == before
    _ = await leader.put("b", b"2")
    leader.clock.advance(0.25)
    await leader.acknowledge(OTHER, 3)
    assert count(trips) == before + 1


async def test_a_distant_learner_is_not_timed() -> None:
    """No commit waits for it, and it may be a read replica in another region."""
    async with DriverBench(membership=Membership((SELF, OTHER), learners=(THIRD,))) as bench:
        await bench.lead()
        _ = await bench.put("a")
        await bench.saved()
        bench.clock.advance(0.25)
        for peer in (OTHER, THIRD):
            await bench.acknowledge(peer, 2)
        trips = bench.metrics.replication.round_trips
        assert count(trips(OTHER)) > 0
        assert count(trips(THIRD)) == 0


async def test_a_former_leader_measures_nothing(leader: DriverBench) -> None:
    future = await leader.put("a")
    leader.clock.advance(0.25)
    await leader.deliver(append_from(THIRD, term=2, prev=EntryId(Term(1), Index(1))))
    assert leader.core.state.role is Role.FOLLOWER
    await leader.saved()
    await leader.deliver(
        append_from(THIRD, entry(1, 2, b""), term=2, prev=EntryId(Term(1), Index(1)), commit=2)
    )
    assert figures(leader, "kvorum_commit_duration_seconds_count") == 0
    future.cancel()


# --- Core events ----------------------------------------------------------------------


@pytest.fixture
def observer() -> NodeObserver:
    return NodeObserver(RaftMetrics(CollectorRegistry()), lambda address: f"name of {address}")


def raft_records(caplog: pytest.LogCaptureFixture) -> list[logging.LogRecord]:
    """Return only Raft's log records, since asyncio may log about futures of earlier tests."""
    return [record for record in caplog.records if record.name == "kvorum.raft"]


@pytest.mark.parametrize("kind", EventKind)
def test_every_event_can_be_logged(
    kind: EventKind, observer: NodeObserver, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "kvorum.raft")
    observer.event(Event(kind, Term(3), OTHER, "because"))
    [record] = raft_records(caplog)
    assert record.getMessage()
    assert vars(record)["term"] == 3
    assert vars(record)["peer"] == "name of b:1"
    assert vars(record)["why"] == "because"


def test_losing_leadership_and_the_leader_are_warnings(
    observer: NodeObserver, caplog: pytest.LogCaptureFixture
) -> None:
    observer.event(Event(EventKind.STEP_DOWN, Term(3)))
    observer.leader_changed(Term(3), None)
    assert [record.levelno for record in raft_records(caplog)] == [logging.WARNING] * 2


def test_a_new_leader_is_only_logged_as_a_core_event(
    observer: NodeObserver, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "kvorum.raft")
    observer.leader_changed(Term(3), OTHER)
    assert not raft_records(caplog)


def test_rejected_appends_are_routine(
    observer: NodeObserver, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "kvorum.raft")
    observer.event(Event(EventKind.REFUSE_APPEND, Term(3), OTHER, "too short"))
    assert not raft_records(caplog)


def test_an_isolated_node_logs_its_pre_vote_once(
    observer: NodeObserver, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO, "kvorum.raft")
    for _ in range(3):
        observer.event(Event(EventKind.PRE_CAMPAIGN, Term(3)))
    assert len(raft_records(caplog)) == 1
    observer.leader_changed(Term(3), OTHER)
    observer.event(Event(EventKind.PRE_CAMPAIGN, Term(3)))
    assert len(raft_records(caplog)) == 2


# --- Followers ------------------------------------------------------------------------

FOURTH = NodeId("d:1")


def be(state: State, membership: Membership, *answering: NodeId) -> None:
    """Make the state the leader of ``membership``, with only ``answering`` peers active."""
    state.membership = membership
    state.peers = membership.peers_of(state.node)
    state.voting_peers = tuple(peer for peer in state.peers if membership.is_voter(peer))
    state.quorums = quorums_of(membership, state.node)
    state.role = Role.LEADER
    state.progress = {
        peer: Progress(Index(1), inflight_max=8, inflight_bytes_max=1 << 20) for peer in state.peers
    }
    for peer in answering:
        state.progress[peer].mark_active()


async def test_the_leader_counts_itself_and_the_voters_that_respond() -> None:
    async with DriverBench() as bench:
        state = bench.core.state
        assert active_voters(state) is None
        be(state, Membership((SELF, OTHER, THIRD)), OTHER, THIRD)
        assert active_voters(state) == 3
        be(state, Membership((SELF, OTHER, THIRD)), THIRD)
        assert active_voters(state) == 2
        be(state, Membership((SELF, OTHER, THIRD)))
        assert active_voters(state) == 1
        be(state, Membership((SELF,)))
        assert active_voters(state) == 1


async def test_a_silent_voter_stops_counting_as_active() -> None:
    async with DriverBench() as bench:
        state = bench.core.state
        be(state, Membership((SELF, OTHER, THIRD)), OTHER, THIRD)
        state.progress[OTHER].silent_ticks = state.options.election_ticks_max - 1
        assert active_voters(state) == 3
        state.progress[OTHER].silent_ticks += 1
        assert active_voters(state) == 2


async def test_learners_do_not_count() -> None:
    async with DriverBench() as bench:
        state = bench.core.state
        be(state, Membership((SELF, OTHER), learners=(THIRD,)), OTHER, THIRD)
        assert active_voters(state) == 2


async def test_outgoing_voters_count_too() -> None:
    async with DriverBench() as bench:
        state = bench.core.state
        joint = Membership((SELF, OTHER, THIRD), outgoing=(OTHER, THIRD, FOURTH))
        be(state, joint, OTHER, THIRD, FOURTH)
        assert active_voters(state) == 4
        be(state, joint, OTHER, THIRD)
        assert active_voters(state) == 3
        be(state, joint, OTHER)
        assert active_voters(state) == 2


async def test_lag_and_messages_in_flight() -> None:
    async with DriverBench() as bench:
        assert replication_sample(bench.core.state, str).followers == ()
        await bench.lead()
        future = await bench.put("a")
        sample = replication_sample(bench.core.state, lambda member: f"name of {member}")
        assert sample.peers == {OTHER: f"name of {OTHER}", THIRD: f"name of {THIRD}"}
        followers = {one.peer: one for one in sample.followers}
        acknowledged, silent = followers[f"name of {OTHER}"], followers[f"name of {THIRD}"]
        assert (acknowledged.lag_entries, acknowledged.in_flight_messages) == (1, 1)
        assert (silent.lag_entries, silent.in_flight_messages) == (2, 1), "a probe is out"
        await bench.acknowledge(OTHER, 2)
        sample = replication_sample(bench.core.state, str)
        [one] = [follower for follower in sample.followers if follower.peer == OTHER]
        assert (one.lag_entries, one.in_flight_messages) == (0, 0)
        await bench.saved()
        assert future.result().revision == 1


def test_no_two_members_have_one_label() -> None:
    names = {"a:1": "A", "a:1#f": "A", "a:1#10": "A", "b:1": "B"}
    labels = labels_of(["a:1#10", "a:1", "b:1", "c:1", "a:1#f"], lambda one: names.get(one, one))
    assert labels == {"a:1#10": "A", "a:1": "a:1", "a:1#f": "a:1#f", "b:1": "B", "c:1": "c:1"}
