"""Lock-free counters, gauges and histograms, grouped into topics.

A topic is a Prometheus collector that declares its metric families and their label values up front,
so that the metrics reference can be generated from the code. It builds samples only at scrape time.

The series of a metric with the label ``prefix`` name keys, so a registry alone exports none.
:class:`VisibleMetrics` adds those that a caller may see.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from operator import attrgetter
from typing import Literal

from msgspec import Struct
from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.registry import Collector

from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range
from kvorum.telemetry.metrics.distribution import Distribution
from kvorum.util.text import printable

type MetricKind = Literal["counter", "gauge", "histogram"]


class Label(Struct, frozen=True):
    """A label name, with a description of its possible values for the documentation."""

    name: str
    values: str


class Family(Struct, frozen=True):
    """A metric family. ``name`` is as used in queries, but without the suffixes of a histogram."""

    name: str
    kind: MetricKind
    text: str
    labels: tuple[Label, ...] = ()


PEER = Label("peer", "the peer's `SELF_ID`, or its member ID until that is known")
PORT = Label("port", "`rest`, `etcd`")
ANONYMOUS_USER = "(anonymous)"
NO_FOLDER = "(no folder)"
"""The value of the label ``prefix`` for the keys that are in no folder."""


def user_label(user: str) -> str:
    """Return the value of the label ``user`` for a name, which is "" for anonymous clients."""
    if user == ANONYMOUS_USER:
        return f"user:{user}"  # No user's name has a colon.
    return user or ANONYMOUS_USER


type Series = Iterable[tuple[Sequence[str], float | Distribution]]
"""Pairs of label values and the current value of that series."""


class Count:
    """A counter without labels."""

    __slots__ = ("value",)

    def __init__(self) -> None:
        self.value = 0

    def inc(self, by: int = 1) -> None:
        self.value += by


class Counts:
    """A counter with labels. The ``expected`` label values are exported from the start, as 0."""

    __slots__ = ("values",)

    def __init__(self, expected: Iterable[Sequence[str]]) -> None:
        self.values: dict[tuple[str, ...], int] = {tuple(labels): 0 for labels in expected}

    def inc(self, *labels: str, by: int = 1) -> None:
        self.values[labels] = self.values.get(labels, 0) + by


class Topic(Collector):
    """A group of related metric families, which registers itself after declaring them."""

    title = ""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._read: list[tuple[Family, Callable[[], Series]]] = []
        self._declare()
        registry.register(self)

    def _declare(self) -> None:
        """Declare the metric families of this topic."""
        raise NotImplementedError

    @property
    def families(self) -> tuple[Family, ...]:
        return tuple(family for family, _ in self._read)

    def add(
        self, kind: MetricKind, name: str, text: str, read: Callable[[], Series], *labels: Label
    ) -> None:
        """Declare a metric family whose series ``read`` returns at each scrape."""
        self._read.append((Family(name, kind, text, labels), read))

    def counter(self, name: str, text: str) -> Count:
        count = Count()
        self.add("counter", name, text, lambda: [((), count.value)])
        return count

    def counters(
        self, name: str, text: str, *labels: Label, expected: Iterable[Sequence[str]] = ()
    ) -> Counts:
        counts = Counts(expected)
        self.add("counter", name, text, lambda: list(counts.values.items()), *labels)
        return counts

    def counters_by(self, name: str, text: str, label: str, values: Sequence[str]) -> Counts:
        """Declare a counter with one label, which has a fixed set of ``values``."""
        shown = ", ".join(f"`{value}`" for value in values)
        return self.counters(
            name, text, Label(label, shown), expected=[(value,) for value in values]
        )

    def histogram(self, name: str, text: str, bounds: Sequence[float]) -> Distribution:
        distribution = Distribution(bounds)
        self.add("histogram", name, text, lambda: [((), distribution)])
        return distribution

    def describe(self) -> Iterable[Metric]:
        return [_metric(family, ()) for family in self.families]

    def collect(self) -> Iterable[Metric]:
        return [_metric(family, read()) for family, read in self._read]


class SampledTopic[S](Topic):
    """A topic whose gauges are all read from one sample, taken at each scrape.

    A gauge has no series if there is no sample, or if its value is None.
    """

    def __init__(self, registry: CollectorRegistry) -> None:
        self._source: Callable[[], S | None] | None = None
        self._sample: S | None = None
        super().__init__(registry)

    def sample_from(self, source: Callable[[], S | None]) -> None:
        """Set the function that returns the current sample, or None if there is none."""
        self._source = source

    def gauges_of_fields(self, texts: Mapping[str, str]) -> None:
        """Declare a gauge ``kvorum_<field>`` for each (field, help text) in ``texts``."""
        for field, text in texts.items():
            self.gauge(f"kvorum_{field}", text, attrgetter(field))

    def gauge(self, name: str, text: str, value_of: Callable[[S], float | None]) -> None:
        def read() -> Series:
            value = None if self._sample is None else value_of(self._sample)
            return [] if value is None else [((), float(value))]

        self.add("gauge", name, text, read)

    def gauges(self, name: str, text: str, label: Label, values_of: Callable[[S], Series]) -> None:
        """Declare a gauge with one label, whose series ``values_of`` computes at each scrape."""

        def read() -> Series:
            return [] if self._sample is None else values_of(self._sample)

        self.add("gauge", name, text, read, label)

    def collect(self) -> Iterable[Metric]:
        self._sample = self._source() if self._source is not None else None
        try:
            return super().collect()
        finally:
            self._sample = None


class VisibleMetrics(Collector):
    """A registry's metrics, with the series of the prefixes whose keys ``may_see`` accepts."""

    def __init__(self, registry: CollectorRegistry, may_see: Callable[[KeyRange], bool]) -> None:
        self._registry = registry
        self._may_see = may_see

    def collect(self) -> Iterable[Metric]:
        return [
            metric.visible(self._may_see) if isinstance(metric, _PrefixMetric) else metric
            for metric in self._registry.collect()
        ]


class _PrefixMetric(Metric):
    """A metric without samples, which holds back its series."""

    def __init__(self, family: Family, series: Series, position: int) -> None:
        empty = _with_samples(family, ())
        super().__init__(empty.name, empty.documentation, empty.type)
        self._family = family
        self._series = [(_keys_of(labels[position]), labels, value) for labels, value in series]

    def visible(self, may_see: Callable[[KeyRange], bool]) -> Metric:
        series = [(labels, value) for keys, labels, value in self._series if may_see(keys)]
        return _with_samples(self._family, series)


def _keys_of(prefix: str) -> KeyRange:
    if prefix == NO_FOLDER:
        return EVERYTHING
    return prefix_range(prefix.encode(errors="surrogateescape"))


def _label_text(name: str) -> str:
    r"""Escape a label value so that different names never get the same text.

    A backslash is doubled. A byte that is not UTF-8, which arrives as a surrogate, becomes
    ``\x85``, and an unprintable character with the same number becomes ``\u0085``.
    """
    if name.isprintable() and "\\" not in name:
        return name
    return "".join(map(_escaped, name))


def _escaped(char: str) -> str:
    if char == "\\":
        return 2 * char
    if "\udc80" <= char <= "\udcff":
        return f"\\x{ord(char) - 0xDC00:x}"
    text = printable(char)
    return text if char.isascii() else text.replace("\\x", "\\u00")


def _metric(family: Family, series: Series) -> Metric:
    names = [label.name for label in family.labels]
    if "prefix" not in names:
        return _with_samples(family, series)
    return _PrefixMetric(family, series, names.index("prefix"))


def _with_samples(family: Family, series: Series) -> Metric:
    names = [label.name for label in family.labels]
    series = (([*map(_label_text, labels)], value) for labels, value in series)
    if family.kind == "histogram":
        histogram = HistogramMetricFamily(family.name, family.text, labels=names)
        for labels, distribution in series:
            assert isinstance(distribution, Distribution), family.name
            histogram.add_metric(labels, distribution.buckets(), distribution.sum)
        return histogram
    made = CounterMetricFamily if family.kind == "counter" else GaugeMetricFamily
    metric = made(family.name, family.text, labels=names)
    for labels, value in series:
        assert not isinstance(value, Distribution), family.name
        metric.add_metric(labels, value)
    return metric
