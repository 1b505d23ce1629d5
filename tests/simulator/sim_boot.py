"""Node start-up from a simulated disk, using the real recovery code."""

import asyncio
from collections.abc import Sequence
from contextlib import ExitStack, nullcontext
from functools import partial
from pathlib import Path

from msgspec import Struct

from kvorum.app.repair import apply_assignment, open_or_stand_in, open_repair_files
from kvorum.errors import CorruptLog
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.snapshots import load_state
from kvorum.node.ports import Origin, origin_of
from kvorum.node.transport_view import Assignment
from kvorum.raft.types import ORIGIN
from kvorum.storage.datadir import DataDirectory, Storage, open_scratch_directory, open_storage
from kvorum.storage.layout import Identity, bootstrap_cluster_id
from kvorum.storage.recovery import recover
from kvorum.storage.repair import REPAIR_INTERVAL_S, RepairFiles
from kvorum.storage.snapshot_store import SnapshotFiles
from tests.simulator.checks import Durable
from tests.simulator.sim_disk import SimulatedDisk
from tests.simulator.virtual_time import Gate

DATA = Path("/data")
WAL, SNAPSHOTS = DATA / "wal", DATA / "snapshots"
_SCRATCH = Path("/scratch")
SEGMENT_BYTES = 8 << 10
"""A small WAL segment size, so that segments are created and released often."""


class Tenant(Struct, frozen=True):
    """The configuration of the node on a machine, and the member ID assigned to it, if any.

    ``members`` is the configured initial membership, which is the same for all founding members.
    Without ``limits_repairs``, every earlier repair seems a day old, so that another is allowed.
    """

    name: str
    uid: str
    members: Sequence[str]
    is_founder: bool
    assigned: Assignment | None = None
    auto_repair: bool = True
    limits_repairs: bool = False


class Booted(Struct, frozen=True):
    """The directory, recovered state and open storage that a node starts with.

    If its log has ``damage``, the state and the storage are empty stand-ins.
    """

    directory: DataDirectory
    origin: Origin
    storage: Storage[StateMachine]
    durable: Durable
    repairs: RepairFiles | None = None
    damage: CorruptLog | None = None

    @property
    def identity(self) -> Identity:
        return self.directory.identity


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
        # The process does this before it restarts. Here, the faults of a start can interrupt it.
        apply_assignment(directory, assigned, tenant.uid, SEGMENT_BYTES, _wall_clock_s(0))
    identity = directory.identity
    open_in = partial(
        open_storage,
        fs,
        load=load_state,
        log_worker=disk.worker(gate),
        snapshot_worker=disk.worker(gate),
        segment_bytes=SEGMENT_BYTES,
    )
    storage, damage = await open_or_stand_in(
        directory,
        open_in,
        lambda *_: nullcontext(open_scratch_directory(fs, _SCRATCH / identity.uid, identity)),
        ExitStack(),
        auto_repair=tenant.auto_repair,
    )
    repairs = open_repair_files(
        directory,
        disk.worker(gate),
        damage,
        auto_repair=tenant.auto_repair,
        now_s=partial(_wall_clock_s, 0 if tenant.limits_repairs else REPAIR_INTERVAL_S),
    )
    recovered, members = storage.recovered, () if damage else identity.members
    origin = origin_of(
        members, storage.snapshot, storage.state, recovered.hard_state, recovered.entries
    )
    terms = [entry.term for entry in recovered.entries]
    durable = Durable(recovered.hard_state, origin.base, terms)
    return Booted(directory, origin, storage, durable, repairs, damage)


def _wall_clock_s(ahead_s: float) -> float:
    return asyncio.get_running_loop().time() + ahead_s


def durable_on(disk: SimulatedDisk, cluster_id: str) -> Durable:
    """Return the Raft state that would be recovered if all unsynced writes were lost now."""
    fs = disk.durable()
    kept = SnapshotFiles(fs, SNAPSHOTS, cluster_id).kept
    found = recover(fs, WAL, kept[-1].last if kept else ORIGIN)
    return Durable(found.hard_state, found.base, [entry.term for entry in found.entries])
