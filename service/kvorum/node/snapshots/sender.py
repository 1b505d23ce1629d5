"""A leader reads its snapshots and sends them in chunks (§5.3).

The core decides who needs one, and from which byte.
"""

import asyncio
import errno
import logging
from collections.abc import Callable

from kvorum.errors import SnapshotDamaged
from kvorum.node.ports import Peers, SnapshotStore
from kvorum.raft.core import Core
from kvorum.raft.messages import InstallSnapshot
from kvorum.raft.ready import ChunkWanted
from kvorum.raft.snapshot import Snapshot
from kvorum.raft.types import Index, NodeId
from kvorum.telemetry.metrics.store import StateMetrics

_log = logging.getLogger("kvorum.node")

CHUNK_BYTES = 256 << 10
"""Of the smallest chunk; the core says how many times as much is to be sent at once."""


class SnapshotSender:
    """Reads what the core wants sent; one chunk per follower is under way.

    A file is read as a whole before its first chunk leaves, and again if a follower that had
    all of it wants all of it: what has rotted on the disk is not sent but replaced.
    ``take_another`` asks for a snapshot that reaches so far, at every tick until there is one.
    """

    def __init__(
        self,
        core: Core,
        *,
        store: SnapshotStore,
        peers: Peers,
        metrics: StateMetrics,
        take_another: Callable[[Index], None],
    ) -> None:
        self._core = core
        self._store = store
        self._peers = peers
        self._metrics = metrics
        self._take_another = take_another
        self._wanted: dict[NodeId, ChunkWanted] = {}
        self._wake = asyncio.Event()
        self._reading: list[Snapshot] = []  # sound; their files are held open
        self._ended: dict[NodeId, Snapshot] = {}  # whose last bytes left for it
        self._unusable: list[Snapshot] = []  # the core does not know it yet

    def want(self, chunk: ChunkWanted) -> None:
        """A later wish for the same follower replaces an earlier one."""
        self._wanted[chunk.to] = chunk
        self._wake.set()

    def look(self) -> None:
        """Let go of what nobody needs, or may get, any more; called in turns, at every tick."""
        for snapshot in self._unusable:
            self._core.withdraw(snapshot)
            self._wanted = {to: one for to, one in self._wanted.items() if one.snapshot != snapshot}
        self._unusable.clear()
        if self._core.lacks_snapshot:
            self._take_another(self._core.state.log.base.index)
        if not self._reading:
            return
        still = self._core.sending
        for snapshot in [snapshot for snapshot in self._reading if snapshot not in still]:
            self._reading.remove(snapshot)
            self._store.done_with(snapshot)
        self._ended = {peer: one for peer, one in self._ended.items() if one in still}

    async def run(self) -> None:
        """Until cancelled."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._wanted:
                peer = next(iter(self._wanted))
                await self._send(self._wanted.pop(peer))

    async def _send(self, chunk: ChunkWanted) -> None:
        peer, snapshot = chunk.to, chunk.snapshot
        if snapshot in self._unusable:
            return
        size_bytes = min(chunk.parts * CHUNK_BYTES, max(0, snapshot.size_bytes - chunk.offset))
        try:
            await self._check(chunk)
            data = await self._store.read(snapshot, chunk.offset, size_bytes)
        except (OSError, SnapshotDamaged) as error:
            if not _is_for_later(error):
                await self._give_up(snapshot, error)
            return
        if chunk.offset + len(data) >= snapshot.size_bytes:
            self._ended[peer] = snapshot
        self._metrics.snapshot_bytes_sent.inc(len(data))
        message = InstallSnapshot(
            to=peer,
            sender=self._core.state.node,
            term=chunk.term,
            snapshot=snapshot,
            offset=chunk.offset,
            data=data,
        )
        self._peers.send([message])

    async def _check(self, chunk: ChunkWanted) -> None:
        """Before the first chunk, and before a first chunk that follows a last one."""
        peer, snapshot = chunk.to, chunk.snapshot
        is_again = not chunk.offset and self._ended.get(peer) == snapshot
        if snapshot not in self._reading or is_again:
            await self._store.check(snapshot)
            if snapshot in self._reading:
                self._store.done_with(snapshot)  # all followers together are one reader
            else:
                self._reading.append(snapshot)
        if is_again:
            self._ended.pop(peer, None)  # unless nobody was sent it any more meanwhile

    async def _give_up(self, snapshot: Snapshot, error: Exception) -> None:
        self._metrics.snapshot_failures.inc()
        _log.error(
            "a snapshot to be sent cannot be read: it is not used any more, another one is taken",
            extra={"index": snapshot.last.index, "why": str(error)},
        )
        self._unusable.append(snapshot)
        if snapshot in self._reading:
            self._reading.remove(snapshot)
        self._ended = {peer: one for peer, one in self._ended.items() if one != snapshot}
        await self._store.distrust(snapshot)


def _is_for_later(error: Exception) -> bool:
    """The log needed room before all was read; the core asks again if no answer comes."""
    return isinstance(error, OSError) and error.errno == errno.ENOSPC
