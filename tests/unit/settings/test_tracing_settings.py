"""OpenTelemetry's variables among a node's settings."""

import sys
import threading
from pathlib import Path

import pytest
from prometheus_client import CollectorRegistry

from kvorum.app.options import open_tracing, tracing_options
from kvorum.errors import ConfigurationError
from kvorum.settings import Settings, load_settings
from kvorum.telemetry.metrics.process import SpanMetrics
from kvorum.telemetry.spans import CollectorOptions


def load(**environ: str) -> Settings:
    return load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": "", **environ})


def problem(file: Path) -> str:
    with pytest.raises(ConfigurationError) as caught:
        load_settings(file, {"SELF_ID": "Node-1", "OTHER_NODES": ""})
    return str(caught.value)


def test_tracing_is_off_by_default() -> None:
    registry = CollectorRegistry()
    assert open_tracing(load(), "1.0", SpanMetrics(registry)) is None
    labels = {"result": "exported"}
    assert registry.get_sample_value("kvorum_spans_total", labels) is None


def test_an_invalid_limit_only_disables_tracing(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv("OTEL_ATTRIBUTE_COUNT_LIMIT", "many")
    threads = threading.active_count()
    settings = load(OTEL_EXPORTER_OTLP_ENDPOINT="http://localhost:1")
    assert open_tracing(settings, "1.0", SpanMetrics(CollectorRegistry())) is None
    assert "tracing is disabled" in caplog.text
    assert "many" in caplog.records[0].why
    assert threading.active_count() == threads


def test_packages_that_cannot_be_imported_only_disable_tracing(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.delitem(sys.modules, "kvorum.telemetry.otel", raising=False)
    monkeypatch.setitem(sys.modules, "opentelemetry.sdk.trace", None)
    settings = load(OTEL_EXPORTER_OTLP_ENDPOINT="http://localhost:1")
    assert open_tracing(settings, "1.0", SpanMetrics(CollectorRegistry())) is None
    assert "PYTHONPATH" in caplog.text
    assert "opentelemetry.sdk.trace" in caplog.records[0].why


def test_defaults() -> None:
    options = tracing_options(load(OTEL_EXPORTER_OTLP_ENDPOINT="http://collector:4317"), "1.0")
    assert options.collector == CollectorOptions(url="http://collector:4317")
    assert (options.sampler, options.ratio) == ("parentbased_traceidratio", 0.01)
    assert options.resource == {
        "service.name": "kvorum",
        "service.version": "1.0",
        "service.instance.id": "Node-1",
    }


@pytest.mark.parametrize(
    ("name", "attribute", "sent"),
    [
        ("", "orders", "orders"),
        ("kvorum", "orders", "kvorum"),
        ("kv", "", "kv"),
        ("", "", "kvorum"),
    ],
)
def test_the_service_name_variable_overrides_the_attribute(
    name: str, attribute: str, sent: str
) -> None:
    settings = load(OTEL_SERVICE_NAME=name, OTEL_RESOURCE_ATTRIBUTES=f"service.name={attribute}")
    assert tracing_options(settings, "1.0").resource["service.name"] == sent


def exporting(**variables: str) -> tuple[CollectorOptions, tuple[str, ...]]:
    """Return the options and warnings for variables whose names lack OTEL_EXPORTER_OTLP_."""
    variables = {"ENDPOINT": "http://c:4317", **variables}
    settings = load(**{f"OTEL_EXPORTER_OTLP_{name}": text for name, text in variables.items()})
    return tracing_options(settings, "1.0").collector, settings.warnings


@pytest.mark.parametrize(
    ("variables", "url"),
    [
        ({"ENDPOINT": "http://c"}, "http://c/v1/traces"),
        ({"ENDPOINT": "https://c:4318/otlp/"}, "https://c:4318/otlp/v1/traces"),
        ({"ENDPOINT": "http://c/otlp?tenant=a"}, "http://c/otlp/v1/traces?tenant=a"),
        ({"ENDPOINT": "nonsense", "TRACES_ENDPOINT": "http://c:4318"}, "http://c:4318"),
        ({"ENDPOINT": "http://c", "TRACES_PROTOCOL": "grpc"}, "http://c:4317"),
    ],
)
def test_urls_for_http(variables: dict[str, str], url: str) -> None:
    options, warnings = exporting(PROTOCOL=" HTTP/protobuf", **variables)
    assert (options.url, warnings) == (url, ())


@pytest.mark.parametrize(
    ("value", "timeout_s", "warning"),
    [
        ("2500", 2.5, ""),
        ("0", 0, ""),
        ("30", 0.03, ""),
        ("10s", 10, "it is ignored"),
        ("-1", 10, "it is ignored"),
    ],
)
def test_timeouts(value: str, timeout_s: float, warning: str) -> None:
    options, warnings = exporting(TIMEOUT=value)
    assert options.timeout_s == timeout_s
    assert [warning in text for text in warnings] == ([True] if warning else [])


@pytest.mark.parametrize(
    ("variables", "url"),
    [
        ({"INSECURE": "false", "ENDPOINT": "https://c:1"}, "https://c:1"),
        ({"INSECURE": "TRUE"}, "http://c:4317"),
        ({"INSECURE": "true", "ENDPOINT": "https://c:1"}, "https://c:1"),
        ({"INSECURE": "false", "PROTOCOL": "http/protobuf"}, "http://c:4317/v1/traces"),
    ],
)
def test_the_scheme_selects_tls(variables: dict[str, str], url: str) -> None:
    options, warnings = exporting(**variables)
    assert (options.url, warnings) == (url, ())


@pytest.mark.parametrize(
    "variables", [{"INSECURE": "false"}, {"INSECURE": "true", "TRACES_INSECURE": "False"}]
)
def test_asking_for_tls_with_an_http_endpoint_fails_the_start(variables: dict[str, str]) -> None:
    with pytest.raises(ConfigurationError, match=r"INSECURE.* asks for TLS"):
        exporting(**variables)


def test_an_unknown_compression_is_ignored() -> None:
    options, [warning] = exporting(TRACES_COMPRESSION="zstd")
    assert (options.url, options.is_gzipped) == ("http://c:4317", False)
    assert warning.startswith("OTEL_EXPORTER_OTLP_TRACES_COMPRESSION 'zstd' is not one of")


def test_invalid_headers_are_skipped_and_not_shown() -> None:
    options, warnings = exporting(HEADERS="Authorization: secret,A=b%20c=,d=secret%0Ae: f")
    assert options.headers == {"a": "b c="}
    assert ["entry 1" in warnings[0], "entry 3" in warnings[1]] == [True, True]
    assert "secret" not in "".join(warnings)


def test_exporter_variables_cause_no_warning_without_an_endpoint() -> None:
    assert exporting(ENDPOINT="", PROTOCOL="http/json", TIMEOUT="5", HEADERS="x")[1] == ()


def test_an_env_file_configures_the_exporter(tmp_path: Path) -> None:
    file = tmp_path / "1.env"
    file.write_text(
        "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf\n"
        "OTEL_EXPORTER_OTLP_ENDPOINT=https://ann:secret@c/otlp\n"
        "OTEL_EXPORTER_OTLP_CERTIFICATE=ca.crt\n"
        "OTEL_EXPORTER_OTLP_HEADERS=key=one\n"
    )
    environ = {"SELF_ID": "Node-1", "OTHER_NODES": "", "OTEL_EXPORTER_OTLP_HEADERS": "key=secret"}
    options = tracing_options(load_settings(file, environ), "1.0").collector
    assert options.url == "https://ann:secret@c/otlp/v1/traces"
    assert (options.ca_file, options.headers) == (str(tmp_path / "ca.crt"), {"key": "secret"})

    overridden = load_settings(file, environ | {"OTEL_EXPORTER_OTLP_PROTOCOL": "grpc"})
    assert overridden.collector_url == ""
    assert overridden.warnings[-1].endswith("tracing is disabled")
    assert "secret" not in "".join(overridden.warnings)


@pytest.mark.parametrize("line", ["OTEL_TRACES_EXPORTER=none", "OTEL_SDK_DISABLED=true"])
def test_an_env_file_can_disable_tracing(line: str, tmp_path: Path) -> None:
    file = tmp_path / "1.env"
    file.write_text(f"{line}\n")
    environ = {"SELF_ID": "Node-1", "OTHER_NODES": "", "OTEL_EXPORTER_OTLP_ENDPOINT": "http://c:1"}
    assert load_settings(file, environ).collector_url == ""
    environ |= {"OTEL_TRACES_EXPORTER": "otlp", "OTEL_SDK_DISABLED": "false"}
    assert load_settings(file, environ).collector_url == "http://c:1"


def test_attributes_of_the_resource() -> None:
    message = "k8s.pod.name=kvorum-0, note=a%2Cb%3D%C3%A9 ,empty=,"
    found = load(OTEL_RESOURCE_ATTRIBUTES=message).otel_resource_attributes
    assert found == {"k8s.pod.name": "kvorum-0", "note": "a,b=é", "empty": ""}


@pytest.mark.parametrize("endpoint", ["", "http://c:4317", "https://c:443", "http://[::1]:4317/"])
def test_endpoints(endpoint: str) -> None:
    assert load(OTEL_EXPORTER_OTLP_ENDPOINT=endpoint).otel_exporter_otlp_endpoint == endpoint


@pytest.mark.parametrize(
    ("name", "value", "what"),
    [
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4317", "does not start with http:// or"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "grpc://c:4317", "does not start with http:// or"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://:4317", "lacks a host"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:99999", "Port out of range"),
        ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://c:4318/v1/traces", "only a host and a port"),
        ("OTEL_TRACES_SAMPLER", "sometimes", "'sometimes' is not one of 'always_on'"),
        ("OTEL_TRACES_SAMPLER_ARG", "often", "'often' is not a number"),
        ("OTEL_TRACES_SAMPLER_ARG", "1.5", "1.5 is greater than 1"),
        ("OTEL_TRACES_SAMPLER_ARG", "-0.1", "-0.1 is less than 0"),
        ("OTEL_TRACES_SAMPLER_ARG", "nan", "'nan' is not a number"),
        ("OTEL_SERVICE_NAME", "", "is empty"),
        ("OTEL_RESOURCE_ATTRIBUTES", "pod", "'pod' is not name=value"),
        ("OTEL_RESOURCE_ATTRIBUTES", "a=1,=2", "'=2' is not name=value"),
        ("OTEL_RESOURCE_ATTRIBUTES", "a b=1", "'a b=1' is not name=value"),
    ],
)
def test_a_wrong_value_in_a_nodes_own_file_is_explained(
    name: str, value: str, what: str, tmp_path: Path
) -> None:
    file = tmp_path / "1.env"
    file.write_text(f'{name}="{value}"\n', encoding="utf-8")
    reported = problem(file)
    assert name in reported
    assert what in reported
