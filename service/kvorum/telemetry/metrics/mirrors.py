"""Metrics of the checks of writes, and of the running mirrors."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kvorum.schemas.checks import CheckState
from kvorum.telemetry.metrics.meters import Label, SampledTopic

PROBLEMS_MAX: Final = 256
_CHECK_BUCKETS_S: Final = (0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 30)
_PREFIX: Final = Label("prefix", "a prefix that an application mirrors")


class MirrorsSample(Struct, frozen=True, kw_only=True):
    """``problems`` counts instances by prefix, name and state."""

    instances: int
    waiting_writes: int
    problems: Counter[tuple[str, str, str]]
    rejections: Sequence[tuple[tuple[str, str], int]]


class MirrorMetrics(SampledTopic[MirrorsSample]):
    title = "Checks and mirrors"

    def _declare(self) -> None:
        self.checks = self.counters_by(
            "kvorum_checks_total",
            "Writes and dry runs below a checked prefix, by the result of their check. "
            "After unchecked, look for a frozen or slow application with `kvorum mirrors`.",
            "result",
            [state.value for state in CheckState if state is not CheckState.SKIPPED],
        )
        self.check_times = self.histogram(
            "kvorum_check_seconds",
            "Time that a write has waited for its check, including the queue.",
            _CHECK_BUCKETS_S,
        )
        self.gauge(
            "kvorum_check_queue_length",
            "Writes that wait on this node for their check.",
            lambda sample: sample.waiting_writes,
        )
        self.gauge(
            "kvorum_mirror_instances",
            "Running mirrors that have their stream on this node.",
            lambda sample: sample.instances,
        )
        self.add(
            "gauge",
            "kvorum_mirror_problems",
            "Those of them that are stuck or stale, so that they lack the stored settings.",
            lambda: [] if self._sample is None else self._sample.problems.most_common(PROBLEMS_MAX),
            _PREFIX,
            Label("application", f"its name and release; at most {PROBLEMS_MAX} series"),
            Label("state", "as in `GET /mirrors`"),
        )
        self.add(
            "gauge",
            "kvorum_settings_rejections",
            "Releases and types of an application that reject the stored settings below a prefix.",
            lambda: [] if self._sample is None else self._sample.rejections,
            _PREFIX,
            Label("application", "its name; at most 256 pairs"),
        )
