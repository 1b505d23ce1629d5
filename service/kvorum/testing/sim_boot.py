"""Node start-up from a simulated disk, using the real recovery code."""

from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from kvorum.app.options import bootstrap_cluster_id
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.ports import Origin, origin_of
from kvorum.node.snapshots import load_state
from kvorum.node.status import Assignment
from kvorum.raft.types import ORIGIN
from kvorum.storage.datadir import DataDirectory, Storage, open_storage
from kvorum.storage.layout import Identity
from kvorum.storage.recovery import recover
from kvorum.storage.snapshot_store import SnapshotFiles
from kvorum.testing.checks import Durable
from kvorum.testing.sim_disk import SimulatedDisk
from kvorum.testing.virtual_time import Gate

DATA = Path("/data")
WAL, SNAPSHOTS = DATA / "wal", DATA / "snapshots"
SEGMENT_BYTES = 8 << 10
"""A small WAL segment size, so that segments are created and released often."""


class Tenant(Struct, frozen=True):
    """The configuration of the node on a machine, and the member ID assigned to it, if any.

    ``members`` is the configured initial membership, which is the same for all founding members.
    """

    name: str
    uid: str
    members: Sequence[str]
    is_founder: bool
    assigned: Assignment | None = None


class Booted(Struct, frozen=True):
    """The identity, recovered state and open storage that a node starts with."""

    identity: Identity
    origin: Origin
    storage: Storage[StateMachine]
    durable: Durable


async def boot(disk: SimulatedDisk, gate: Gate, tenant: Tenant) -> Booted:
    """Open the data directory on a simulated disk and recover the node's state.

    Raises :class:`~kvorum.errors.StartError` or ``OSError`` if the node cannot start.
    """
    fs = disk.boot()
    directory = DataDirectory.open(
        fs,
        DATA,
        node_id=tenant.name,
        address=tenant.name,
        cluster_id=bootstrap_cluster_id(tenant.members),
        members=tenant.members,
        uid=tenant.uid,
        segment_bytes=SEGMENT_BYTES,
    )
    assigned = tenant.assigned
    if assigned is not None and directory.identity.member_id != assigned.member_id:
        if assigned.begins_anew:
            directory.reinitialize(assigned.member_id, tenant.uid, segment_bytes=SEGMENT_BYTES)
        else:
            directory.adopt(assigned.member_id, assigned.cluster_id)
    storage = await open_storage(
        fs,
        directory,
        load_state,
        log_worker=disk.worker(gate),
        snapshot_worker=disk.worker(gate),
        segment_bytes=SEGMENT_BYTES,
    )
    recovered, members = storage.recovered, directory.identity.members
    origin = origin_of(
        members, storage.snapshot, storage.state, recovered.hard_state, recovered.entries
    )
    terms = [entry.term for entry in recovered.entries]
    durable = Durable(recovered.hard_state, origin.base, terms)
    return Booted(directory.identity, origin, storage, durable)


def durable_on(disk: SimulatedDisk, cluster_id: str) -> Durable:
    """Return the Raft state that would be recovered if all unsynced writes were lost now."""
    fs = disk.durable()
    kept = SnapshotFiles(fs, SNAPSHOTS, cluster_id).kept
    found = recover(fs, WAL, kept[-1].last if kept else ORIGIN)
    return Durable(found.hard_state, found.base, [entry.term for entry in found.entries])
