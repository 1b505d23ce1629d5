"""Readiness, and the comparison of state hashes between replicas."""

import asyncio
from asyncio import Future

import pytest
from prometheus_client import CollectorRegistry

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.integrity.state_check import CHECKS_KEPT_MAX, StateComparison
from kvorum.node.restrictions import Restrictions
from kvorum.raft.core import Core
from kvorum.raft.membership import Membership
from kvorum.raft.messages import InstallSnapshot, ReadState, Snapshot, StateHash
from kvorum.raft.types import CoreOptions, EntryId, HardState, Index, NodeId, Term
from kvorum.schemas.health_issues import LAG_MAX
from tests.support.node.fakes import (
    OTHER,
    SELF,
    THIRD,
    RecordingPeers,
    entry,
    node_context,
    options,
    settle,
)
from tests.support.node.memory_snapshots import done
from tests.unit.node.service_bench import ServiceBench

# --- Readiness ------------------------------------------------------------------------


def confirmed_bench() -> ServiceBench:
    """Return a follower whose leader has responded to its first ReadIndex request."""
    bench = ServiceBench()
    bench.machine._cluster.set_uid("uid")
    freshness, state = bench.leadership.freshness, bench.core.state
    read = ReadState(freshness.request_confirmation(), Index(0), Term(0))
    freshness.on_read_state(state.log, read, Term(0))
    return bench


async def test_a_node_is_not_ready_before_a_quorum_has_confirmed_its_state() -> None:
    why = "catching up after startup: no quorum has confirmed this node's state yet"
    assert ServiceBench().service.is_ready() == (False, why)


async def test_ready_means_a_leader_and_no_lag() -> None:
    bench = confirmed_bench()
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


async def test_readiness_reports_why_peers_reject_this_node() -> None:
    bench = confirmed_bench()
    bench.leadership.on_rejected("nobody added this node")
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
    """It may win an election before it has applied all committed entries on its disk."""
    entries = [entry(1, index) for index in range(1, LAG_MAX + 3)]
    bench = ServiceBench(entries, commit=len(entries))
    bench.leadership.report(SELF)
    assert not bench.service.is_ready()[0]


@pytest.mark.parametrize(
    ("membership", "ready"),
    [
        (Membership((OTHER, THIRD), learners=(SELF,), learners_to_promote=(SELF,)), False),
        (Membership((OTHER, THIRD, SELF), outgoing=(OTHER, THIRD)), False),
        (Membership((OTHER, THIRD, SELF)), True),
        (Membership((OTHER, SELF), outgoing=(OTHER, SELF, THIRD)), True),
        (Membership((OTHER, THIRD), learners=(SELF,)), True),
        (Membership((OTHER, THIRD), outgoing=(OTHER,), learners=(SELF,)), True),
    ],
)
async def test_a_node_that_is_becoming_a_voter_is_not_ready(
    membership: Membership, *, ready: bool
) -> None:
    """Until it votes, the next node must not be wiped. A permanent learner can serve reads."""
    bench = confirmed_bench()
    bench.core.state.membership = membership
    assert bench.service.is_ready()[0] == ready
    assert ("becoming a voter" in bench.service.is_ready()[1]) != ready


async def test_a_new_member_is_not_ready_before_it_has_applied_its_addition() -> None:
    """Its first message may be a snapshot that is older than its addition."""
    bench = ServiceBench()
    bench.core.state.node = NodeId(f"{SELF}#9")
    why = "catching up after startup: 9 entries behind the leader"
    assert bench.service.is_ready() == (False, why)


async def test_a_restarted_node_is_not_ready_while_it_receives_a_snapshot() -> None:
    """The leader's first message is the snapshot, so no heartbeat has reported the lag yet."""
    bench = ServiceBench()
    state = bench.core.state
    snapshot = Snapshot(
        last=EntryId(Term(1), Index(900)), membership=state.membership, size_bytes=10, checksum=0
    )
    bench.core.step(
        InstallSnapshot(to=SELF, sender=OTHER, term=Term(1), snapshot=snapshot, offset=0, data=b"a")
    )
    why = "catching up after startup: 900 entries behind the leader"
    assert bench.service.is_ready() == (False, why)


# --- State comparison -----------------------------------------------------------------


class MemoryMark:
    """The part of a ``RepairStore`` that records a divergence."""

    wrong_at: Index | None = None

    def mark_diverged(self, wrong_at: Index | None) -> Future[None]:
        self.wrong_at = wrong_at
        return done(None)


class CheckBench:
    """One of three replicas, which compares hashes every second of log time."""

    def __init__(
        self, voters: tuple[NodeId, ...] = (SELF, OTHER, THIRD), mark: MemoryMark | None = None
    ) -> None:
        self.machine, self.peers, self.restrictions = (
            StateMachine(),
            RecordingPeers(),
            Restrictions(),
        )
        self.registry = CollectorRegistry()
        core = Core(
            CoreOptions(
                node=SELF, heartbeat_ticks=10, election_ticks_min=50, election_ticks_max=70
            ),
            Membership(voters),
            lambda _low, high: high,
            HardState(),
        )
        context = node_context(
            options(state_check_interval_s=1.0),
            self.registry,
            core=core,
            machine=self.machine,
            peers=self.peers,
            restrictions=self.restrictions,
        )
        self.check = StateComparison(context, mark, lambda: None)

    def apply(self, time_ms: int) -> Index:
        index = self.machine.applied_index + 1
        command = Put(f"r{index}", b"k", b"%d" % index)
        self.machine.apply(index, encode_batch([encode_command(command)], Stamp(time_ms, 100, 60)))
        self.check.applied(Index(index), 1)
        return Index(index)

    def hear(self, sender: NodeId, index: int, value: int) -> None:
        self.check.on_state_hash(
            StateHash(to=SELF, sender=sender, term=Term(1), index=Index(index), hash=value)
        )

    def reason(self) -> str:
        return self.restrictions.reason or ""

    def counted(self, name: str) -> float:
        return self.registry.get_sample_value(name) or 0.0


def test_the_hash_is_sent_when_log_time_crosses_the_interval() -> None:
    bench = CheckBench()
    for time_ms in (100, 900, 1000, 1999, 5000):
        bench.apply(time_ms)
    reported = [message for message in bench.peers.take() if isinstance(message, StateHash)]
    assert [(message.to, message.index) for message in reported] == [
        (OTHER, 3),
        (THIRD, 3),
        (OTHER, 5),
        (THIRD, 5),
    ]


def test_a_replica_that_differs_from_the_majority_stops_serving() -> None:
    bench = CheckBench()
    index = bench.apply(1000)
    bench.hear(OTHER, index, 7)
    assert not bench.reason(), "one against one decides nothing"
    bench.hear(THIRD, index, 7)
    assert f"index {index}" in bench.reason()
    assert bench.counted("kvorum_state_mismatches_total") == 1


@pytest.mark.parametrize("before", [True, False])
def test_peer_hashes_count_in_any_order(before: bool) -> None:
    bench = CheckBench()
    if before:
        bench.hear(OTHER, 1, 7)
        bench.hear(THIRD, 1, 7)
        assert not bench.reason()
    bench.apply(1000)
    if not before:
        bench.hear(OTHER, 1, 7)
        bench.hear(THIRD, 1, 7)
    assert bench.reason()


async def test_a_mismatch_persists_until_a_later_check_succeeds() -> None:
    mark = MemoryMark()
    bench = CheckBench(mark=mark)
    before, wrong = bench.apply(1000), bench.apply(2000)
    hashes = [message for message in bench.peers.take() if isinstance(message, StateHash)]
    for sender in (OTHER, THIRD):
        bench.hear(sender, wrong, 7)
    assert (mark.wrong_at, f"index {wrong}" in bench.reason()) == (wrong, True)
    for sender in (OTHER, THIRD):
        bench.hear(sender, before, hashes[0].hash)
    assert bench.reason(), "that came late, and is of an earlier state"

    bench = CheckBench(mark=mark)
    bench.check.recall()
    assert f"index {wrong}" in bench.reason()
    while (index := bench.apply(1000 * (bench.machine.applied_index + 1))) <= wrong:
        pass
    bench.hear(OTHER, index, bench.machine.state_hash)
    assert (mark.wrong_at, bench.reason()) == (None, "")


async def test_the_node_is_quarantined_even_if_the_mark_cannot_be_saved(
    caplog: pytest.LogCaptureFixture,
) -> None:
    class FullDisk(MemoryMark):
        def mark_diverged(self, _wrong_at: Index | None) -> Future[None]:
            failed: Future[None] = asyncio.get_running_loop().create_future()
            failed.set_exception(OSError("No space left on device"))
            return failed

    bench = CheckBench(mark=FullDisk())
    index = bench.apply(1000)
    bench.hear(OTHER, index, 7)
    bench.hear(THIRD, index, 7)
    assert bench.reason()
    await settle()
    assert "cannot save" in caplog.text


def test_a_diverged_peer_is_counted_but_does_not_quarantine_this_node() -> None:
    bench = CheckBench()
    index = bench.apply(1000)
    bench.hear(OTHER, index, bench.machine.state_hash)
    bench.hear(THIRD, index, 7)
    bench.hear(THIRD, index, 7)
    assert bench.restrictions.reason is None
    assert bench.counted("kvorum_state_mismatches_total") == 1
    assert bench.counted("kvorum_state_checks_total") >= 1


def test_a_mismatch_between_two_nodes_is_counted_but_quarantines_neither() -> None:
    """Neither is known to be right, and stopping both would not help."""
    bench = CheckBench((SELF, OTHER))
    index = bench.apply(1000)
    bench.hear(OTHER, index, 7)
    assert bench.restrictions.reason is None
    assert bench.counted("kvorum_state_mismatches_total") == 1


def test_a_tie_is_reported_after_the_third_voter_misses_an_interval() -> None:
    bench = CheckBench()
    index = bench.apply(1000)
    bench.hear(OTHER, index, 7)
    assert bench.counted("kvorum_state_mismatches_total") == 0, "the third one may decide"
    bench.apply(2000)
    assert (bench.check.mismatches, bench.restrictions.reason) == (1, None)
    assert bench.counted("kvorum_state_mismatches_total") == 1
    bench.apply(3000)
    assert bench.counted("kvorum_state_mismatches_total") == 1, "that is known"


@pytest.mark.parametrize("hash_of_others", [0, (1 << 64) - 1])
def test_a_voter_that_comes_back_late_decides_who_is_wrong(hash_of_others: int) -> None:
    """This holds whichever node the earlier alarm named."""
    bench = CheckBench()
    index = bench.apply(1000)
    bench.hear(OTHER, index, hash_of_others)
    bench.apply(2000)
    bench.hear(THIRD, index, hash_of_others)
    assert f"index {index}" in bench.reason()


def test_a_difference_is_over_once_all_voters_agree_on_a_later_entry() -> None:
    bench = CheckBench()
    before, wrong, after = (bench.apply(time_ms) for time_ms in (1000, 2000, 3000))
    hashes = {
        reported.index: reported.hash
        for reported in bench.peers.take()
        if isinstance(reported, StateHash)
    }
    bench.hear(OTHER, wrong, hashes[wrong])
    bench.hear(THIRD, wrong, 7)
    for sender in (OTHER, THIRD):
        bench.hear(sender, before, hashes[before])
    assert bench.check.mismatches == 1, "that came late"
    bench.hear(OTHER, after, hashes[after])
    assert bench.check.mismatches == 1, "the third one may still differ"
    bench.hear(THIRD, after, hashes[after])
    assert bench.check.mismatches == 0
    assert bench.counted("kvorum_state_mismatches_total") == 1


def test_the_number_of_kept_checks_is_bounded() -> None:
    bench = CheckBench()
    for index in range(1, 10 * CHECKS_KEPT_MAX):
        bench.hear(OTHER, index, 7)
    assert len(bench.check._hashes) == CHECKS_KEPT_MAX
    bench.hear(THIRD, 1, 7)
    assert len(bench.check._hashes) == CHECKS_KEPT_MAX
