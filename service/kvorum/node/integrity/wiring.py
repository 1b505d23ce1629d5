"""Builds the components that check this node's data, and reports what they have found."""

from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.integrity.progress import ProgressTracker
from kvorum.node.integrity.quarantine import Quarantine
from kvorum.node.integrity.scrub import Scrubber
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.ports import DataFiles, Repair, RepairStore
from kvorum.telemetry.metrics.store import RepairSample


class Integrity:
    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        files: DataFiles | None,
        repairs: RepairStore | None,
    ) -> None:
        self._restrictions = context.restrictions
        self._repairs = repairs
        self.state_check = check = StateComparison(context, repairs, driver.propose_empty_batch)
        check.restored()
        self.progress = ProgressTracker(context, driver)
        self.scrubber = Scrubber(context, files, driver.taker, driver.state_lock)
        self.quarantine = Quarantine(context, self.progress, self.scrubber, repairs)
        self.suspects = self.quarantine.suspects
        driver.applier.add_listeners(check)
        context.metrics.repairs.sample_from(self._sample)

    def recall(self) -> None:
        """Act on what an earlier process recorded on disk. Call this once the member is built."""
        self.quarantine.recall()
        self.state_check.recall()

    def tick(self) -> None:
        self.quarantine.tick()
        self.state_check.tick()
        self.progress.tick()

    def last_repair(self) -> Repair | None:
        return None if self._repairs is None else self._repairs.last_repair()

    def _sample(self) -> RepairSample:
        last = self.last_repair() or Repair()
        return RepairSample(
            is_quarantined=self._restrictions.is_quarantined,
            duplicate_members=len(self.suspects.duplicates()),
            repairs=last.count,
            last_repair_timestamp_seconds=last.time_s,
        )
