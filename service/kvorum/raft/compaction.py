"""The leader's part in sending a snapshot to a follower that needs entries which are gone (§5.3).

The core only says which bytes are wanted; reading them is the driver's work. One chunk at
a time is on its way to a follower, whose answers say where to go on. The faster they come, the
larger are the chunks: otherwise a distant follower would get little per round trip.
"""

from typing import Final

from kvorum.raft.log import ENTRY_MEMORY_BYTES, RaftLog
from kvorum.raft.messages import ChunkWanted, EventKind, InstallSnapshotResponse, Snapshot
from kvorum.raft.progress import Progress
from kvorum.raft.state import State
from kvorum.raft.types import Index, NodeId

# --- sending_snapshots


def offer(state: State, snapshot: Snapshot, keep_from: Index) -> None:
    """The newest snapshot here; entries below ``keep_from`` may go, as far as it covers them.

    Those that a snapshot on its way leads up to stay: otherwise it would be of no use when it
    arrives, and the next one, sent while the log is cut again, would fare no better.
    """
    log = state.log
    if state.snapshot is None and snapshot.last.index < state.restarted:
        return  # written while a later one was installed that proved unreadable since
    if state.snapshot is None or snapshot.last.index > state.snapshot.last.index:
        state.snapshot = snapshot
        state.has_lost_snapshot = False
    index = min(Index(keep_from - 1), state.snapshot.last.index, log.applied, log.stable)
    for progress in state.progress.values():
        if progress.snapshot is not None and _should_retain_log(state, progress):
            index = min(index, progress.snapshot.last.index)
    state.compact_log(index)


def _should_retain_log(state: State, progress: Progress) -> bool:
    """The follower answers, and what is kept for it is not more than it may cost."""
    assert progress.snapshot is not None, "only while one is being sent"
    kept_bytes = state.log.size_bytes(Index(progress.snapshot.last.index + 1))
    return (
        progress.silent_ticks < state.options.election_ticks_max
        and kept_bytes <= state.options.kept_for_snapshot_bytes_max
    )


def withdraw(state: State, snapshot: Snapshot) -> None:
    """Its file cannot be read: whoever is being sent it gets another one, once there is one."""
    if state.snapshot == snapshot:
        state.snapshot = None
        state.has_lost_snapshot = True
    for progress in state.progress.values():
        if progress.snapshot == snapshot:
            progress.send_snapshot(None)
    state.chunks_wanted[:] = [one for one in state.chunks_wanted if one.snapshot != snapshot]


def ensure_snapshot(state: State, peer: NodeId, progress: Progress) -> None:
    """What the follower needs next is gone: make sure that it is being sent a snapshot.

    One that was begun is sent to its end, unless the log does not reach back to it any more.
    If there is none that would do, the follower waits for the next.
    """
    base = state.log.base
    if progress.snapshot is not None and progress.snapshot.last.index >= base.index:
        return
    snapshot = _usable_snapshot(state)
    progress.send_snapshot(snapshot)
    if snapshot is None:
        return
    what = f"up to index {snapshot.last.index}, {snapshot.size_bytes} bytes"
    state.emit(EventKind.SEND_SNAPSHOT, peer, what)
    _request_chunk(state, peer, progress)


def _usable_snapshot(state: State) -> Snapshot | None:
    """Memory may let go of entries before a snapshot covers them (see ``trim``)."""
    snapshot = state.snapshot
    return None if snapshot is None or snapshot.last.index < state.log.base.index else snapshot


def is_needed(state: State) -> bool:
    """Whether a follower waits for a snapshot, and there is none to send."""
    return _usable_snapshot(state) is None and any(
        progress.awaits_snapshot for progress in state.progress.values()
    )


def tick(state: State, peer: NodeId, progress: Progress) -> None:
    """Ask again if no answer came, but not while the follower is silent altogether."""
    progress.chunk_ticks += 1
    if progress.should_resend_chunk(state.options.election_ticks_max):
        _request_chunk(state, peer, progress)


def on_response(state: State, response: InstallSnapshotResponse) -> None:
    progress = state.progress[response.sender]
    progress.mark_active()
    snapshot = progress.snapshot
    if snapshot is None or not 0 <= response.offset <= snapshot.size_bytes:
        return
    if (response.last, response.checksum) != (snapshot.last, snapshot.checksum):
        return  # it speaks of an earlier one
    took_ticks = progress.chunk_ticks
    if progress.chunk_acknowledged(response.offset):
        # If the bandwidth drops, a chunk may take some times as long, and heartbeats behind it.
        progress.adjust_chunk_size(took_ticks, max(state.options.election_ticks_min // 4, 1))
        _request_chunk(state, response.sender, progress)


def _request_chunk(state: State, peer: NodeId, progress: Progress) -> None:
    assert progress.snapshot is not None, "only while one is being sent"
    state.chunks_wanted.append(
        ChunkWanted(
            peer, state.term, progress.snapshot, progress.chunk_offset, progress.chunk_parts
        )
    )


# --- trimming:
# Entries leave memory that nobody is known to need, whether a snapshot covers them or not.
#
# They are applied, and on this node's disk until a snapshot covers them (§5.1). Should a follower
# need them all the same, a snapshot is taken for it: ``sending_snapshots.is_needed``.
#
# If the log takes much more than that, those go too that a follower lacks and a snapshot covers.

TRIM_FRACTION: Final = 8
"""One part in so many of the log goes at a time: each time costs as much as there are entries."""
COVERED_FACTOR: Final = 40
"""What a snapshot covers stays for followers until the log takes so many times ``bytes_max``."""


def trim(state: State, bytes_max: int) -> None:
    """Beyond ``bytes_max`` the oldest entries go, unless a member is known to lack them."""
    log = state.log
    if log.memory_bytes <= bytes_max:
        return
    held = (progress.match for progress in state.progress.values())
    index = min(log.applied, log.stable, *held)
    if TRIM_FRACTION * (index - log.base.index) >= log.last_index - log.base.index:
        state.compact_log(min(index, _trim_index(log, bytes_max - bytes_max // TRIM_FRACTION)))
    if log.memory_bytes > COVERED_FACTOR * bytes_max:
        _trim_covered(state, COVERED_FACTOR * bytes_max)


def _trim_covered(state: State, bytes_max: int) -> None:
    """Whoever lacks these entries gets the snapshot; those behind one on its way stay."""
    log, timeout_ticks = state.log, state.options.election_ticks_max
    if state.snapshot is None:
        return
    sent = (
        progress.snapshot.last.index
        for progress in state.progress.values()
        if progress.snapshot is not None and progress.silent_ticks < timeout_ticks
    )
    index = min(state.snapshot.last.index, log.applied, log.stable, *sent)
    if index > log.base.index:
        state.compact_log(min(index, _trim_index(log, bytes_max - bytes_max // TRIM_FRACTION)))


def _trim_index(log: RaftLog, bytes_max: int) -> Index:
    """The last entry that has to go for the others to take at most ``bytes_max``."""
    surplus_bytes = log.memory_bytes - bytes_max
    for entry in log.page(log.first_index, log.last_index):
        surplus_bytes -= len(entry.data) + ENTRY_MEMORY_BYTES
        if surplus_bytes <= 0:
            return entry.index
    return log.last_index


def first_kept(log: RaftLog, last: Index, *, count_max: int, bytes_max: int) -> Index:
    """Where the entries up to ``last`` begin that are within both limits."""
    first = max(log.first_index, Index(last + 1 - count_max))
    entries = log.page(first, max(last + 1 - first, 0))
    for entry in reversed(entries):
        bytes_max -= len(entry.data) + ENTRY_MEMORY_BYTES
        if bytes_max < 0:
            return Index(entry.index + 1)
    return first
