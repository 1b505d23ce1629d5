"""Every counter that an alert or a failure panel depends on is exported before its first event.

Prometheus computes a rate from two samples of one series. If a series appears with its first
events, a short outage shows as no errors at all.
"""

import re
from collections.abc import Iterator, Mapping
from itertools import product

import pytest
from prometheus_client import CollectorRegistry
from prometheus_client.parser import text_string_to_metric_families

from kvorum.etcd.api import METHODS
from kvorum.net.http2.calls import Status
from kvorum.rest.app import openapi_document
from kvorum.rest.errors import PROBLEM_TYPES
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from kvorum.telemetry.metrics.meters import Family, Label
from tests.deploy.dashboards.panels import annotations, targets
from tests.deploy.rules.rule_file import rules
from tests.support.net.certificates import Authority
from tests.support.net.dead_endpoint import dead_endpoint
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tools.generate_metrics import ETCD_REQUEST_SERIES, REQUEST_SERIES

type Series = tuple[str, frozenset[tuple[str, str]]]

TRAFFIC = {
    "API: Requests by route A",
    "API: Requests by user A",
    "API: Server time by user A",
    "API: Traffic by user A",
    "API: Connections with and without TLS A",
    "Overview: Writes and reads A",
    "Overview: Writes and reads B",
}
"""The queries that show load instead of failures, by too many label values to export them all."""

OF_A_SINGLE_NODE = {"peer": set(), "use": {"clients"}}
"""The label values of a node without peers. The unit tests cover the series of a link."""

COUNTERS = {
    family.name: family
    for topic in ServiceMetrics(CollectorRegistry(), version="0").topics
    for family in topic.families
    if family.kind == "counter"
}
_SELECTOR = re.compile(r'\b(kvorum_\w+)(?:\{((?:[^"}]|"[^"]*")*)\})?')
_MATCHER = re.compile(r'(\w+)(=~|!~|!=|=)"([^"]*)"')


@pytest.fixture(scope="module")
def exported(tmp_path_factory: pytest.TempPathFactory) -> set[Series]:
    """Return the series of a node that has every feature enabled, and has served only probes."""
    directory = tmp_path_factory.mktemp("new")
    pair = Authority(directory).node()
    node = NodeProcess(directory)
    try:
        with dead_endpoint() as collector:
            node.start(
                ETCD_ADDRESS=f"localhost:{free_port()}",
                AUDIT_LOG=str(directory / "audit.log"),
                OTEL_EXPORTER_OTLP_ENDPOINT=collector,
                TLS_MODE="optional",
                TLS_CERT_FILE=str(pair.certificate),
                TLS_KEY_FILE=str(pair.key),
            )
            text = node.request("GET", "/metrics").text
    finally:
        node.close()
    families = text_string_to_metric_families(text)
    samples = (sample for family in families for sample in family.samples)
    return {(sample.name, frozenset(sample.labels.items())) for sample in samples}


def possible_values(family: Family, label: Label) -> set[str]:
    """Return the values that a label can have, from the API or else from its documentation."""
    if label.name == "status":
        operations = (one for path in openapi_document()["paths"].values() for one in path.values())
        declared = {status for operation in operations for status in operation["responses"]}
        return declared | {str(problem.status) for problem in PROBLEM_TYPES}
    if label.name == "route":
        return set(openapi_document()["paths"])
    if label.name == "code":
        return {status.name for status in Status}
    if label.name == "method" and "grpc" in family.name:
        return {method.path[1:] for method in METHODS.values()} | {"kvorum.v1.Watch/Watch"}
    if label.name in OF_A_SINGLE_NODE:
        return OF_A_SINGLE_NODE[label.name]
    values = set(re.findall(r"`([^`]+)`", label.values.partition("(with")[0]))
    assert values, f"the values of {label.name} in {family.name} are unknown"
    return values


def matches(value: str, operator: str, operand: str) -> bool:
    is_equal = re.fullmatch(operand, value) if "~" in operator else value == operand
    return bool(is_equal) != operator.startswith("!")


def selected_series(query: str) -> Iterator[Series]:
    """Yield every series of a counter that the query would use if it existed."""
    for name, matchers in _SELECTOR.findall(query):
        family = COUNTERS.get(name)
        if family is None:
            continue
        conditions = _MATCHER.findall(matchers)
        if name == "kvorum_grpc_requests_total" and "code" not in matchers:
            continue  # This is all traffic, such as the divisor of an error rate.
        values: Mapping[str, list[str]] = {
            label.name: [
                value
                for value in possible_values(family, label)
                if all(matches(value, *rest) for of, *rest in conditions if of == label.name)
            ]
            for label in family.labels
        }
        for combination in product(*values.values()):
            yield name, frozenset(zip(values, combination, strict=True))


def test_no_alert_or_failure_panel_depends_on_a_missing_series(exported: set[Series]) -> None:
    queries = [(rule.alert, rule.expr) for rule in rules()]
    queries += [(one.name, one.expr) for one in (*targets(), *annotations())]
    assert {name for name, _ in queries} >= TRAFFIC
    impossible = {("kvorum_elections_total", frozenset({("kind", "pre"), ("cause", "transfer")}))}
    missing = {
        name: absent
        for name, query in queries
        if name not in TRAFFIC and (absent := set(selected_series(query)) - exported - impossible)
    }
    assert not missing


@pytest.mark.parametrize(
    "query",
    [
        'rate(kvorum_http_requests_total{status=~"5..", route="/key/{key}"}[5m])',
        'rate(kvorum_grpc_requests_total{code="INTERNAL"}[5m])',
    ],
)
def test_a_query_that_misses_the_first_failures_is_found(query: str, exported: set[Series]) -> None:
    assert set(selected_series(query)) - exported


def test_the_reference_states_how_many_request_series_start_at_zero(exported: set[Series]) -> None:
    names = ("http_responses", "grpc_requests", "grpc_server_errors", "etcd_calls")
    counted = [dict(labels) for name, labels in exported if name[7:-6] in names]
    of_etcd = [one for one in counted if one.get("method", "").startswith(("etcd", "v3"))]
    assert (len(counted) - len(of_etcd), len(of_etcd)) == (REQUEST_SERIES, ETCD_REQUEST_SERIES)
