"""Builds the components that check this node's data, and reports what they have found."""

from functools import partial

from msgspec import Struct

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine, Quarantined, SuspectPeers
from kvorum.node.integrity.scrub import Scrubber, on_memory_damaged
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.ports import DataFiles, Repair, RepairStore
from kvorum.raft.types import NodeId
from kvorum.telemetry.metrics.repairs import RepairSample


class IntegrityView(Struct, frozen=True):
    """Quarantines of this node and its peers, proof of lost writes or "", and the last repair."""

    own: Quarantined | None
    peers: dict[NodeId, Quarantined]
    lost_writes: str
    last_repair: Repair | None


class Integrity:
    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        files: DataFiles | None,
        repairs: RepairStore | None,
    ) -> None:
        self._fence = context.fence
        self._repairs = repairs
        self.state_check = check = StateComparison(context, repairs, driver.propose_empty_batch)
        check.restored()
        self.suspects = SuspectPeers(context)
        self.progress = ProgressTracker(
            context,
            write=InternalWrites("progress", context.options, driver.proposals).write,
            discard_messages=driver.discard_messages,
        )
        self.quarantine = Quarantine(context, self.progress, self.suspects, repairs)
        self.scrubber = Scrubber(context, files, driver.taker, driver.state_lock)
        driver.applier.listeners.append(check)
        driver.subscribers.state_hash = check.on_state_hash
        driver.subscribers.memory_damaged = partial(on_memory_damaged, context)
        driver.subscribers.members_changed = self.progress.forget_removed
        context.metrics.repairs.sample_from(self._sample)

    def recall(self) -> None:
        """Act on what an earlier process recorded on disk. Call this once the member is built."""
        self.quarantine.recall()
        self.state_check.recall()

    def tick(self) -> None:
        self.quarantine.tick()
        self.state_check.tick()
        self.progress.tick()

    def view(self) -> IntegrityView:
        last = None if self._repairs is None else self._repairs.last_repair()
        own, lost_writes = self.quarantine.report(), self.quarantine.lost_writes()
        return IntegrityView(own, self.suspects.quarantined(), lost_writes, last)

    def _sample(self) -> RepairSample:
        last = None if self._repairs is None else self._repairs.last_repair()
        return RepairSample(
            is_quarantined=self._fence.is_quarantined,
            duplicate_members=len(self.suspects.duplicates()),
            repairs=0 if last is None else last.count,
            last_repair_timestamp_seconds=0.0 if last is None else last.time_s,
        )
