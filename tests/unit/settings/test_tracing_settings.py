"""OpenTelemetry's variables among a node's settings."""

import threading
from pathlib import Path

import pytest
from prometheus_client import CollectorRegistry

from kvorum.app.options import open_tracing, tracing_options
from kvorum.errors import ConfigurationError
from kvorum.settings import Settings, load_settings
from kvorum.telemetry.metrics.process import SpanMetrics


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


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "zstd"),
        ("OTEL_ATTRIBUTE_COUNT_LIMIT", "many"),
    ],
)
def test_an_invalid_opentelemetry_variable_only_disables_tracing(
    name: str, value: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setenv(name, value)
    threads = threading.active_count()
    settings = load(OTEL_EXPORTER_OTLP_ENDPOINT="http://localhost:1")
    assert open_tracing(settings, "1.0", SpanMetrics(CollectorRegistry())) is None
    assert "tracing is disabled" in caplog.text
    assert value in caplog.text
    assert threading.active_count() == threads


def test_an_invalid_export_timeout_is_logged(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """OpenTelemetry 1.45 raises an error for it, and later versions use their default."""
    monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "10s")
    settings = load(OTEL_EXPORTER_OTLP_ENDPOINT="http://localhost:1")
    if tracing := open_tracing(settings, "1.0", SpanMetrics(CollectorRegistry())):
        tracing.close()
    assert "10s" in caplog.text


def test_defaults() -> None:
    options = tracing_options(load(OTEL_EXPORTER_OTLP_ENDPOINT="http://collector:4317"), "1.0")
    assert options.endpoint == "http://collector:4317"
    assert (options.sampler, options.ratio) == ("parentbased_traceidratio", 0.01)
    assert (options.service_name, options.service_version) == ("kvorum", "1.0")
    assert (options.instance_id, options.attributes) == ("Node-1", {})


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
