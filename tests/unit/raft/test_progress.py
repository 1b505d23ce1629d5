"""A leader's Progress record for one follower, tested in isolation."""

from kvorum.raft.messages import Snapshot
from kvorum.raft.progress import CHUNK_PARTS_MAX, Progress, ProgressState
from kvorum.raft.types import Index
from tests.support.raft.cores import eid, voters_up_to


def make_progress(*, replicating: bool = False) -> Progress:
    progress = Progress(Index(5), inflight_max=2, inflight_bytes_max=100)
    if replicating:
        progress.accepted(Index(4))
    return progress


def test_a_new_follower_is_probed_and_due_a_heartbeat() -> None:
    progress = make_progress()
    assert (progress.state, progress.next, progress.match) == (ProgressState.PROBE, 5, 0)
    assert progress.due
    assert progress.recent_active, "it has the whole election timeout to respond"


def test_a_probe_waits_for_its_response() -> None:
    progress = make_progress()
    assert progress.may_send_entries()
    progress.sent(Index(9), 10)
    assert not progress.may_send_entries()
    assert (progress.next, progress.inflight) == (5, 0), "nothing is assumed"


def test_replication_runs_ahead_within_its_window() -> None:
    progress = make_progress(replicating=True)
    progress.sent(Index(5), 10)
    assert (progress.next, progress.may_send_entries()) == (6, True)
    progress.sent(Index(8), 10)
    assert (progress.next, progress.may_send_entries()) == (9, False)
    assert progress.accepted(Index(5))
    assert (progress.inflight, progress.may_send_entries()) == (1, True)
    assert progress.accepted(Index(8))
    assert progress.inflight == 0


def test_the_window_is_full_of_bytes_as_well() -> None:
    progress = make_progress(replicating=True)
    progress.sent(Index(5), 100)
    assert not progress.may_send_entries()
    progress.accepted(Index(5))
    assert progress.may_send_entries(), "acknowledged bytes are given back"


def test_an_ack_within_a_message_frees_nothing_yet() -> None:
    progress = make_progress(replicating=True)
    progress.sent(Index(8), 10)
    assert progress.accepted(Index(6))
    assert (progress.inflight, progress.match, progress.next) == (1, 6, 9)


def test_only_a_higher_match_is_progress() -> None:
    progress = make_progress(replicating=True)
    assert progress.match == 4
    assert not progress.accepted(Index(4))
    assert not progress.accepted(Index(2))
    assert (progress.match, progress.next) == (4, 5)


def test_an_ack_ahead_of_what_was_sent_moves_next() -> None:
    """After a re-election, a follower can have more entries than the leader knew."""
    progress = make_progress()
    assert progress.accepted(Index(7))
    assert (progress.match, progress.next, progress.state) == (7, 8, ProgressState.REPLICATE)


def test_a_rejection_probes_above_match() -> None:
    progress = make_progress(replicating=True)
    progress.sent(Index(9), 10)
    progress.rejected(Index(2))
    assert (progress.state, progress.next, progress.inflight) == (ProgressState.PROBE, 5, 0)
    assert progress.may_send_entries()
    progress.rejected(Index(7))
    assert progress.next == 7
    progress.accepted(Index(6))
    progress.sent(Index(7), 99)
    assert progress.may_send_entries(), "bytes of the refused messages are forgotten"


def test_stale_rejections() -> None:
    probing = make_progress()
    assert [probing.is_stale_rejection(Index(i)) for i in (3, 4, 5)] == [True, False, True]
    replicating = make_progress(replicating=True)
    replicating.sent(Index(7), 1)
    stale = [replicating.is_stale_rejection(Index(i)) for i in (3, 4, 5, 7, 8)]
    assert stale == [True, True, False, False, True]


def test_a_new_follower_is_neither_active_nor_timed_out() -> None:
    progress = make_progress()
    assert (progress.is_active(3), progress.silent_ticks) == (False, 0)
    progress.mark_active()
    progress.silent_ticks = 2
    assert progress.is_active(3)
    progress.silent_ticks = 3
    assert not progress.is_active(3)


def sending_snapshot() -> Progress:
    progress = make_progress(replicating=True)
    progress.sent(Index(5), 10)
    progress.send_snapshot(Snapshot(eid(1, 9), voters_up_to(3), 100, 7))
    return progress


def test_no_entries_while_a_snapshot_is_sent() -> None:
    progress = sending_snapshot()
    assert (progress.state, progress.inflight) == (ProgressState.SNAPSHOT, 0)
    assert not progress.may_send_entries()
    assert progress.is_stale_rejection(Index(5)), "it rejects an earlier append"


def test_an_acknowledgement_ends_a_snapshot() -> None:
    progress = sending_snapshot()
    assert progress.accepted(Index(9))
    assert (progress.state, progress.next, progress.snapshot) == (ProgressState.REPLICATE, 10, None)


def test_only_progress_requests_the_next_chunk() -> None:
    progress = sending_snapshot()
    assert [progress.chunk_acknowledged(size) for size in (0, 40, 40, 30, 60)] == [
        False,
        True,
        False,
        False,
        True,
    ]
    assert not progress.chunk_acknowledged(100), "everything is there"
    assert progress.chunk_offset == 100


def test_after_a_resend_any_response_counts_once() -> None:
    progress = sending_snapshot()
    progress.chunk_acknowledged(40)
    progress.chunk_ticks, progress.silent_ticks = 5, 1
    assert progress.should_resend_chunk(5)
    assert not progress.should_resend_chunk(5), "the timeout restarts"
    assert progress.chunk_acknowledged(20)
    assert not progress.chunk_acknowledged(10)


def test_chunks_grow_while_responses_arrive_in_time() -> None:
    """Otherwise a distant follower gets one small chunk per round trip, whatever its bandwidth."""
    progress = sending_snapshot()
    for _ in range(2 * CHUNK_PARTS_MAX):
        progress.adjust_chunk_size(25, 25)
    assert progress.chunk_parts == CHUNK_PARTS_MAX
    progress.adjust_chunk_size(100, 25)
    assert progress.chunk_parts == CHUNK_PARTS_MAX // 4, "heartbeats waited behind it"
    progress.adjust_chunk_size(9999, 25)
    assert progress.chunk_parts == 1


def test_a_resend_resets_the_chunk_size() -> None:
    progress = sending_snapshot()
    progress.adjust_chunk_size(0, 25)
    progress.chunk_ticks = 5
    assert progress.should_resend_chunk(5)
    assert progress.chunk_parts == 1


def test_no_chunk_is_resent_to_an_unresponsive_follower() -> None:
    progress = sending_snapshot()
    progress.chunk_ticks = progress.silent_ticks = 9
    assert not progress.should_resend_chunk(5)
    progress.mark_active()
    assert progress.should_resend_chunk(5)
