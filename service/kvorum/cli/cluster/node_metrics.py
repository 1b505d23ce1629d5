"""Reads the metrics of nodes, for `kvorum check`."""

from collections.abc import Mapping
from functools import partial

from msgspec import Struct
from prometheus_client.parser import text_string_to_metric_families

from kvorum.client.errors import ClientError
from kvorum.client.request import Call, Response
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls

FSYNC = "kvorum_wal_fsync_duration_seconds"
LOOP_LAG = "kvorum_event_loop_lag_seconds"


class Histogram(Struct, frozen=True):
    """A Prometheus histogram as (upper bound, cumulative count) pairs. The last bound is +Inf."""

    buckets: tuple[tuple[float, float], ...] = ()

    def since(self, before: Histogram) -> Histogram:
        earlier = dict(before.buckets)
        return Histogram(tuple((bound, n - earlier.get(bound, 0.0)) for bound, n in self.buckets))

    def quantile(self, q: float) -> float | None:
        """Return the upper bound of the bucket that contains a quantile, or None if empty.

        This never underestimates. It is infinite if the quantile is above all finite bounds.
        """
        total = self.buckets[-1][1] if self.buckets else 0.0
        if not total:
            return None
        return next(bound for bound, count in self.buckets if count >= q * total)


class Metrics(Struct, frozen=True):
    """A node's unlabelled metrics by name."""

    values: Mapping[str, float] = {}
    histograms: Mapping[str, Histogram] = {}


def parse_metrics(response: Response) -> Metrics:
    """Parse a `GET /metrics` response. Raise ValueError if it is not in Prometheus format."""
    values: dict[str, float] = {}
    buckets: dict[str, list[tuple[float, float]]] = {}
    families = text_string_to_metric_families(response.body.decode())
    for name, labels, value, *_ in (sample for family in families for sample in family.samples):
        if name.endswith("_bucket") and set(labels) == {"le"}:
            bound = float(labels["le"])
            buckets.setdefault(name.removesuffix("_bucket"), []).append((bound, value))
        elif not labels:
            values[name] = value
    histograms = {name: Histogram(tuple(sorted(counts))) for name, counts in buckets.items()}
    return Metrics(values, histograms)


METRICS = Call("metrics", "GET", "/metrics", parse_metrics, prefers_leader=False)


class NodeSample(Struct, frozen=True):
    """The metrics of the node at an endpoint, or in ``error`` the reason why there are none."""

    endpoint: str
    name: str = ""
    is_leader: bool = False
    metrics: Metrics = Metrics()
    error: str = ""


def sample_metrics(client: ToolClient, timeout_s: float) -> list[NodeSample]:
    """Query all endpoints concurrently, with ``timeout_s`` per request."""
    executor = client.executor

    def query(url: str) -> NodeSample:
        run = partial(executor.run, timeout_s=timeout_s, router=executor.status_router(url))
        try:
            node = run(calls.node_status())
            return NodeSample(url, node.info.get("nodeId", ""), node.is_leader, run(METRICS))
        except ClientError as error:
            return NodeSample(url, error=error.reasons.get(url, error.detail))
        except ValueError as error:
            return NodeSample(url, error=f"not a kvorum node: {error}")

    return list(executor.query_each(query, executor.router.endpoints))
