"""Builds the components that check this node's data."""

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine, SuspectPeers
from kvorum.node.integrity.scrub import Scrubber
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.ports import DataFiles, RepairStore, StateMark
from kvorum.telemetry.metrics.repairs import RepairSample


class Integrity:
    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        mark: StateMark | None,
        files: DataFiles | None,
        repairs: RepairStore | None,
    ) -> None:
        self._repairs = repairs
        self.state_check = check = StateComparison(context, mark=mark)
        check.restored()
        self.quarantine = Quarantine(context, state_check=check, store=repairs, driver=driver)
        self.suspects = SuspectPeers(context.clock, context.name_of)
        self.progress = ProgressTracker(
            context,
            write=InternalWrites("progress", context.options, driver.proposals).write,
            quarantine=self.quarantine,
            discard_messages=driver.discard_messages,
        )
        self.scrubber = Scrubber(
            context, files, state_check=check, taker=driver.taker, state_lock=driver.state_lock
        )
        driver.applier.listeners.append(check)
        driver.subscribers.state_hash = check.on_state_hash
        driver.subscribers.memory_damaged = check.memory_damaged
        driver.subscribers.members_changed = self.progress.forget_removed
        context.metrics.repairs.sample_from(self._sample)

    def recall(self) -> None:
        """Act on what an earlier process recorded on disk. Call this once the member is built."""
        self.quarantine.recall()
        self.state_check.recall()

    def tick(self) -> None:
        self.quarantine.tick()
        self.progress.tick()

    def _sample(self) -> RepairSample:
        store = self._repairs
        return RepairSample(
            is_quarantined=bool(self.quarantine.reason),
            duplicate_members=len(self.suspects.duplicates()),
            repairs=0 if store is None else store.repairs,
            last_repair_timestamp_seconds=0.0 if store is None else store.repaired_at_s,
        )
