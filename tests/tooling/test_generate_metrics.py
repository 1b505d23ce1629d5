"""The generated reference lists every metric that the code registers."""

import re

from prometheus_client import CollectorRegistry

from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tools.generate_metrics import render


def test_every_family_is_in_it_once() -> None:
    text = render()
    registry = CollectorRegistry()
    topics = ServiceMetrics(registry, version="").topics
    names = [family.name for topic in topics for family in topic.families]
    assert len(names) == len(set(names)) > 70
    for name in names:
        assert len(re.findall(rf"^- `{name}[`{{]", text, re.MULTILINE)) == 1, name
    assert all(topic.title and f"\n## {topic.title}\n" in text for topic in topics)


def test_nothing_is_registered_beside_the_topics() -> None:
    """A metric outside the topics would be missing from the generated reference."""
    registry = CollectorRegistry()
    topics = ServiceMetrics(registry, version="").topics
    reported = {family.name.removesuffix("_total") for topic in topics for family in topic.families}
    names = {family.name for family in registry.collect()}
    assert {name for name in names if not name.startswith(("process_", "python_"))} == reported


def test_exactly_the_counters_end_in_total() -> None:
    """The reference gives this rule instead of each metric's type."""
    for topic in ServiceMetrics(CollectorRegistry(), version="").topics:
        for family in topic.families:
            assert family.name.endswith("_total") == (family.kind == "counter"), family.name
