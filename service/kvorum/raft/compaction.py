"""Log compaction, and sending snapshots to followers that need compacted entries (§5.1).

Entries leave memory in two ways. ``offer`` drops entries that a new snapshot covers. ``trim``
enforces a memory limit, and may drop applied entries that no snapshot covers yet. Those stay in the
log on disk. If a follower needs them after all, ``is_needed`` tells the driver to take a new
snapshot.

The core only decides which bytes of a snapshot to send, and the driver reads and sends them. One
chunk per follower is in flight, and each response gives the offset of the next. Chunks grow while
responses arrive quickly, so that a long round trip does not limit the throughput.
"""

from typing import Final

from kvorum.raft.log import ENTRY_MEMORY_BYTES, RaftLog
from kvorum.raft.messages import ChunkWanted, EventKind, InstallSnapshotResponse, Snapshot
from kvorum.raft.progress import Progress
from kvorum.raft.state import State
from kvorum.raft.types import Index, NodeId

# --- Snapshots ------------------------------------------------------------------------


def offer(state: State, snapshot: Snapshot, keep_from: Index) -> None:
    """Record a new local snapshot, and drop the entries below ``keep_from`` that it covers.

    The entries after a snapshot that is being sent are retained. Otherwise the follower would need
    another snapshot as soon as it had installed that one, and might never catch up.
    """
    log = state.log
    if state.snapshot is None and snapshot.last.index < state.restarted:
        return  # It predates an installed snapshot that has since been withdrawn.
    if state.snapshot is None or snapshot.last.index > state.snapshot.last.index:
        state.snapshot = snapshot
        state.has_lost_snapshot = False
    index = min(Index(keep_from - 1), state.snapshot.last.index, log.applied, log.stable)
    for progress in state.progress.values():
        if progress.snapshot is not None and _should_retain_log(state, progress):
            index = min(index, progress.snapshot.last.index)
    state.compact_log(index)


def _should_retain_log(state: State, progress: Progress) -> bool:
    """Return whether to keep the log entries that follow the snapshot a follower is receiving.

    They are kept while it responds and they are within the size limit.
    """
    assert progress.snapshot is not None, "a snapshot must be in transfer"
    kept_bytes = state.log.size_bytes(Index(progress.snapshot.last.index + 1))
    return (
        progress.silent_ticks < state.options.election_ticks_max
        and kept_bytes <= state.options.kept_for_snapshot_bytes_max
    )


def withdraw(state: State, snapshot: Snapshot) -> None:
    """Stop sending a snapshot whose file is unreadable. Its recipients wait for the next one."""
    if state.snapshot == snapshot:
        state.snapshot = None
        state.has_lost_snapshot = True
    for progress in state.progress.values():
        if progress.snapshot == snapshot:
            progress.send_snapshot(None)
    state.chunks_wanted[:] = [chunk for chunk in state.chunks_wanted if chunk.snapshot != snapshot]


def ensure_snapshot(state: State, peer: NodeId, progress: Progress) -> None:
    """Start sending a snapshot to a follower whose next entry has been compacted.

    A transfer in progress continues, unless the log has been compacted beyond its snapshot. If
    there is no usable snapshot, the follower waits for the next one.
    """
    base = state.log.base
    if progress.snapshot is not None and progress.snapshot.last.index >= base.index:
        return
    snapshot = _usable_snapshot(state)
    progress.send_snapshot(snapshot)
    if snapshot is None:
        return
    assert snapshot.last.index >= progress.next, "the snapshot covers the follower's next entry"
    what = f"up to index {snapshot.last.index}, {snapshot.size_bytes} bytes"
    state.emit(EventKind.SEND_SNAPSHOT, peer, what)
    _request_chunk(state, peer, progress)


def _usable_snapshot(state: State) -> Snapshot | None:
    """Return the latest snapshot if the log in memory continues from it, and otherwise None."""
    snapshot = state.snapshot
    return None if snapshot is None or snapshot.last.index < state.log.base.index else snapshot


def is_needed(state: State) -> bool:
    """Return whether a follower is waiting for a snapshot and there is no usable one."""
    return _usable_snapshot(state) is None and any(
        progress.awaits_snapshot for progress in state.progress.values()
    )


def tick(state: State, peer: NodeId, progress: Progress) -> None:
    """Resend a follower's snapshot chunk if it timed out, unless the follower is unresponsive."""
    progress.chunk_ticks += 1
    if progress.should_resend_chunk(state.options.election_ticks_max):
        _request_chunk(state, peer, progress)


def on_response(state: State, response: InstallSnapshotResponse) -> None:
    """Handle a follower's response to a snapshot chunk, and have the driver send the next one."""
    progress = state.progress[response.sender]
    progress.mark_active()
    snapshot = progress.snapshot
    if snapshot is None or not 0 <= response.offset <= snapshot.size_bytes:
        return
    if (response.last, response.checksum) != (snapshot.last, snapshot.checksum):
        return  # The response is about an earlier snapshot.
    took_ticks = progress.chunk_ticks
    if progress.chunk_acknowledged(response.offset):
        # Aim for a quarter of the election timeout. If the bandwidth drops, a chunk can take
        # several times as long, and heartbeats queue behind it.
        progress.adjust_chunk_size(took_ticks, max(state.options.election_ticks_min // 4, 1))
        _request_chunk(state, response.sender, progress)


def _request_chunk(state: State, peer: NodeId, progress: Progress) -> None:
    assert progress.snapshot is not None, "a snapshot must be in transfer"
    state.chunks_wanted.append(
        ChunkWanted(
            peer, state.term, progress.snapshot, progress.chunk_offset, progress.chunk_parts
        )
    )


# --- Limiting the log's memory --------------------------------------------------------

TRIM_FRACTION: Final = 8
"""Trimming takes time linear in the log's length, so it drops about one in this many entries."""
COVERED_FACTOR: Final = 40
"""At this multiple of the memory limit, entries that a snapshot covers are dropped even if needed.
"""


def trim(state: State, bytes_max: int) -> None:
    """Drop the oldest entries of a log that uses more than ``bytes_max`` bytes of memory.

    Only applied and stable entries are dropped. A leader keeps those that a follower lacks, up to
    ``COVERED_FACTOR`` times the limit.
    """
    log = state.log
    held = (progress.match for progress in state.progress.values())
    index = min(log.applied, log.stable, *held)
    if TRIM_FRACTION * (index - log.base.index) >= log.last_index - log.base.index:
        state.compact_log(min(index, _trim_index(log, bytes_max - bytes_max // TRIM_FRACTION)))
    if log.memory_bytes > COVERED_FACTOR * bytes_max:
        _trim_covered(state, COVERED_FACTOR * bytes_max)


def _trim_covered(state: State, bytes_max: int) -> None:
    """Drop entries that the latest snapshot covers, even if a follower then needs that snapshot.

    The entries after a snapshot that is being sent to a responsive follower are retained.
    """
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
    """Return the last index to drop so that the remaining entries fit into ``bytes_max``."""
    surplus_bytes = log.memory_bytes - bytes_max
    for entry in log.page(log.first_index, log.last_index):
        surplus_bytes -= len(entry.data) + ENTRY_MEMORY_BYTES
        if surplus_bytes <= 0:
            return entry.index
    return log.last_index


def first_retained_index(log: RaftLog, last: Index, *, count_max: int, bytes_max: int) -> Index:
    """Return the first log index to keep so that the entries up to ``last`` fit both limits."""
    first = max(log.first_index, Index(last + 1 - count_max))
    entries = log.page(first, max(last + 1 - first, 0))
    for entry in reversed(entries):
        bytes_max -= len(entry.data) + ENTRY_MEMORY_BYTES
        if bytes_max < 0:
            return Index(entry.index + 1)
    return first
