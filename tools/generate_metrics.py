"""Generate the metrics reference from the metrics that a node registers; --check only compares.

Usage: python -m tools.generate_metrics [--check]
"""

import sys
from collections.abc import Iterator

from prometheus_client import CollectorRegistry

from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from kvorum.telemetry.metrics.meters import Family, Topic
from tools.generated_files import ROOT, bring_up_to_date

DOCUMENT = ROOT / "docs" / "reference" / "metrics.md"

SERIES_MAX = 700
"""The series limit per node in a five-node cluster under load, which a test enforces."""

_INTRODUCTION = f"""\
# Metrics

`GET /metrics` shows them as Prometheus text, or as OpenMetrics to whoever asks for that. Every node
shows its own; those about the store are the same on all nodes that are level. What to look at
first: [Monitor a cluster](../how-to/monitor.md#metrics).

Names follow the conventions of Prometheus: base units, `_total` for counters and nothing else. A
histogram has the endings `_bucket`, `_sum` and `_count`. Labels take their values from fixed lists
and from the members of the cluster, so the number of series depends neither on keys and clients nor
on former members: a node among five whose clients read, write and watch has fewer than {SERIES_MAX}
(the leader about 550, the others about 400), and every further route that is used with a method
adds about twenty. What only the leader knows has no series on the other nodes. A series with labels
may be missing until there is something to count.

With `ETCD_ADDRESS` there are also `etcd_*` and `grpc_server_*`, about 160 series by the [names that
etcd's dashboards know](../how-to/migrate-from-etcd.md#dashboards-and-alerts).

Prometheus' client adds `process_*` (memory, processor time, open files, start time) and `python_*`
(interpreter, objects freed by the garbage collector).

Written by `make generate` from the code; do not edit.
"""


def render() -> str:
    """Return the metrics reference as Markdown. The output is deterministic."""
    metrics = ServiceMetrics(CollectorRegistry(), version="")
    return "\n".join(
        [_INTRODUCTION, *(line for topic in metrics.topics for line in _section(topic))]
    )


def _section(topic: Topic) -> Iterator[str]:
    yield f"## {topic.title}\n"
    yield "| metric | type | meaning |"
    yield "|---|---|---|"
    yield from map(_row, topic.families)
    yield ""


def _row(family: Family) -> str:
    labels = "".join(f"<br>`{label.name}`: {_escaped(label.values)}." for label in family.labels)
    return f"| `{family.name}` | {family.kind} | {_escaped(family.text)}{labels} |"


def _escaped(text: str) -> str:
    return text.replace("|", "\\|")


if __name__ == "__main__":
    sys.exit(bring_up_to_date({DOCUMENT: render()}, sys.argv[1:]))
