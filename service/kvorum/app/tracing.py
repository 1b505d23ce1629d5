"""Tracing of a node, if its settings want any."""

import logging
from typing import TYPE_CHECKING

from kvorum.settings import Settings
from kvorum.telemetry.metrics.process import SpanMetrics
from kvorum.telemetry.spans import TracingOptions

if TYPE_CHECKING:
    from kvorum.telemetry.otel import Tracing

_log = logging.getLogger("kvorum.node")


def tracing_options(settings: Settings, version: str) -> TracingOptions:
    return TracingOptions(
        endpoint=settings.otel_exporter_otlp_endpoint,
        sampler=settings.otel_traces_sampler,
        ratio=settings.otel_traces_sampler_arg,
        service_name=settings.otel_service_name,
        service_version=version,
        instance_id=settings.self_id,
        attributes=settings.otel_resource_attributes,
    )


def open_tracing(settings: Settings, version: str, metrics: SpanMetrics) -> "Tracing | None":
    """None if it is off: then OpenTelemetry is not even loaded. Log lines tell their traces.

    What only OpenTelemetry reads may be meant for other programs: it keeps no node from starting.
    """
    if not settings.otel_exporter_otlp_endpoint:
        return None

    from kvorum.telemetry.otel import TraceIds, Tracing  # noqa: PLC0415 - only if it is on

    try:
        tracing = Tracing(tracing_options(settings, version))
    except Exception as error:  # noqa: BLE001 - it has many kinds for a value that it cannot read
        _log.warning("tracing is disabled: an OTEL_ variable has an invalid value: %s", error)
        return None
    for handler in logging.getLogger().handlers:
        if not any(isinstance(known, TraceIds) for known in handler.filters):
            handler.addFilter(TraceIds())
    metrics.show(tracing.counts)
    return tracing
