"""Metrics of the limits that clients share, and of the container's memory limit."""

from collections.abc import Mapping

from msgspec import Struct

from kvorum.telemetry.metrics.meters import Label, SampledTopic, Series


class LimitSample(Struct, frozen=True, kw_only=True):
    shares: Mapping[str, float]
    rejections: Mapping[str, int]
    memory_used_bytes: int | None
    memory_limit_bytes: int | None


_LIMITS = (
    "`watches`, `watched_ranges`, `rest_connections`, `etcd_connections`, `request_bodies`, "
    "`pending_writes`, `pending_bytes`, `pending_reads`, `pending_ranges`, `key_counts`, `leases`, "
    "`lock_waiters`"
)
_MEMORY_GAUGES = {
    "memory_limit_bytes": "Memory limit of this node's cgroup, such as its container; absent if it "
    "has none, or with `MEMORY_GUARD=false`.",
    "memory_used_bytes": "Memory in use in that cgroup, without the page cache.",
}


class LimitMetrics(SampledTopic[LimitSample]):
    title = "Shared limits"

    def _declare(self) -> None:
        self.gauges(
            "kvorum_limit_usage_ratio",
            "Used share of a limit that all clients of this node share.",
            Label("limit", f"{_LIMITS}, `history`"),
            lambda sample: [((name,), share) for name, share in sample.shares.items()],
        )
        self.add(
            "counter",
            "kvorum_limit_rejections_total",
            "Requests and connections rejected to keep a reserve for other clients, or for lack "
            "of memory.",
            self._rejections,
            Label("limit", f"{_LIMITS}, `memory`"),
        )
        self.gauges_of_fields(_MEMORY_GAUGES)

    def _rejections(self) -> Series:
        counts = {} if self._sample is None else self._sample.rejections
        return [((name,), count) for name, count in counts.items()]
