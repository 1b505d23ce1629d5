"""Metrics of quarantines, automatic repairs and duplicate members."""

from msgspec import Struct

from kvorum.telemetry.metrics.meters import SampledTopic


class RepairSample(Struct, frozen=True, kw_only=True):
    """The state of a node at scrape time."""

    is_quarantined: bool
    duplicate_members: int
    repairs: int
    last_repair_timestamp_seconds: float


_GAUGES = {
    "is_quarantined": "1 if this node neither serves nor votes, because its data is missing, "
    "damaged or not the cluster's.",
    "duplicate_members": "Members of which this node is called by two processes.",
    "last_repair_timestamp_seconds": "Unix time of this node's last automatic repair, or 0.",
}


class RepairMetrics(SampledTopic[RepairSample]):
    title = "Quarantine and repair"

    def _declare(self) -> None:
        self.gauges_of_fields(_GAUGES)
        self.add(
            "counter",
            "kvorum_repairs_total",
            "Automatic repairs of this node. The count is stored in its data directory, so it "
            "survives restarts.",
            lambda: [] if self._sample is None else [((), self._sample.repairs)],
        )
