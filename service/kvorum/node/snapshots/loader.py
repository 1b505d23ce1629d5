"""A snapshot's blocks into a state machine."""

from collections.abc import AsyncIterator

from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.snapshot import Snapshot


async def load_state(snapshot: Snapshot, blocks: AsyncIterator[bytes]) -> StateMachine:
    """The state of ``snapshot``; raises SnapshotDamaged. Other work goes on between blocks."""
    restore = Restore()
    async for block in blocks:
        restore.add(block)
    machine = restore.finish()
    if machine.applied_index != snapshot.last.index:
        raise SnapshotDamaged(
            f"the snapshot of entry {snapshot.last.index} holds the state of "
            f"entry {machine.applied_index}"
        )
    return machine
