"""Mutants of the verification of stored data, and the kit that detects them."""

from types import ModuleType

from msgspec.structs import replace

from kvorum.mvcc.cluster import member_table
from kvorum.mvcc.keys import store_table
from kvorum.mvcc.leases import lease_table
from kvorum.mvcc.requests import outcome_table
from kvorum.mvcc.users import user_table
from kvorum.node.consensus import snapshots
from kvorum.node.integrity.scrub import DiskScrub, MemoryScrub
from kvorum.storage.scrub import StoredFiles
from tests.faults.mutants.mutant import Edit, Mutant
from tests.simulator.sim_cluster import NODE_OPTIONS, ClusterOptions
from tests.simulator.sim_faults import FaultOptions
from tests.simulator.simulation import Focus, run_seed
from tests.simulator.workloads.corruption import PARTS, Corruption


def corrupt(seed: int) -> None:
    """Damage one part of a node in a small cluster. Consecutive seeds go through all parts."""

    class OnePart(Corruption):
        parts = (PARTS[(seed - 1) % len(PARTS)],)

    def configure(_options: ClusterOptions) -> ClusterOptions:
        return ClusterOptions(node=replace(NODE_OPTIONS, scrub_interval_s=0.3, snapshot_entries=20))

    focus = Focus(workloads=[OnePart], faults=FaultOptions(kinds=()), configure=configure)
    run_seed(seed, seconds=2, focus=focus)


def _mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("corruption",), edits)


def _unverified(part: str, table: ModuleType, function: str) -> Mutant:
    edit = Edit(table, function, "require_intact(", "require_intact(True or ")
    return _mutant(f"{part}-not-verified", f"the hash of the {part} is not recomputed", edit)


CORRUPTION = (
    _unverified("records", store_table, "verified_records"),
    _unverified("history", store_table, "verified_events"),
    _unverified("leases", lease_table, "verified_leases"),
    _unverified("outcomes", outcome_table, "verified_outcomes"),
    _unverified("users", user_table, "verified_users"),
    _unverified("members", member_table, "_verified"),
    _mutant(
        "memory-not-scrubbed",
        "only snapshots and backups verify the data",
        Edit(MemoryScrub, "run", "await self._repeat(lambda: self._pass(lock))", "pass"),
    ),
    _mutant(
        "damaged-snapshot-kept",
        "a snapshot of damaged memory replaces an intact one",
        Edit(snapshots, "write_state", "await sink.abort()", "await sink.finish()"),
    ),
    _mutant(
        "entries-not-compared",
        "the log entries in memory are not compared with those on disk",
        Edit(DiskScrub, "_pass", "await self._compare(entries, files)", "pass"),
    ),
    _mutant(
        "snapshots-not-scrubbed",
        "snapshot files are never read again",
        Edit(StoredFiles, "scrub", "in self._snapshots.kept:", "in ():"),
    ),
    _mutant(
        "log-not-scrubbed",
        "a damaged record ends the scan of its segment silently",
        Edit(StoredFiles, "scrub", "if path in await self._log.segments():", "if False:"),
    ),
    _mutant(
        "damaged-segment-kept",
        "the damaged segment is not removed once a snapshot covers it",
        Edit(DiskScrub, "_replace_segment", "await self._context.log.release(highest)", "pass"),
    ),
)
