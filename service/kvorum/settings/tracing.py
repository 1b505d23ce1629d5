"""The standard OpenTelemetry environment variables.

They are often set for a whole machine or namespace, so they never prevent a node from starting.
Empty ones count as unset. An unusable one causes a warning and, at worst, disables tracing. See
"Environment Variable Specification" in the OpenTelemetry specification.
"""

import re
from collections.abc import Callable, Iterator, Mapping, MutableMapping, Sequence
from urllib.parse import unquote, urlsplit

ENDPOINT = "OTEL_EXPORTER_OTLP_ENDPOINT"
_TRACES_ENDPOINT = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
_EXPORTER = "OTEL_TRACES_EXPORTER"
_ONLY_OTLP = "only otlp and none are supported"
_PORTS = {"http": 4317, "https": 443}
"""The default ports: a collector's for http, and a TLS proxy's for https."""
_ATTRIBUTE = re.compile(r"[A-Za-z0-9_.\-*/]{1,255}")


FaultsIn = Callable[[Mapping[str, str]], Mapping[str, str]]
"""A function that returns the problem of each invalid variable, keyed by its name."""


def take_tracing(
    values: MutableMapping[str, str], environ: Mapping[str, str], faults_in: FaultsIn
) -> list[str]:
    """Apply the OTEL_* variables in ``environ`` to the settings ``values``, and return warnings."""
    given = {
        name: value.strip()
        for name, value in environ.items()
        if name.startswith("OTEL_") and value.strip()
    }
    if endpoint := given.get(_TRACES_ENDPOINT):
        values[ENDPOINT] = given[ENDPOINT] = endpoint
    warnings = list(_drop_unreadable(values, given, faults_in))
    exporter = given.get(_EXPORTER, "otlp").lower()
    is_off = exporter == "none" or given.get("OTEL_SDK_DISABLED", "").lower() == "true"
    if values.get(ENDPOINT) and is_off:
        values[ENDPOINT] = ""
    elif values.get(ENDPOINT):
        exporters = [name.strip() for name in exporter.split(",") if name.strip()]
        if "otlp" in exporters and len(exporters) > 1:
            warnings.append(f"{_EXPORTER}: {_ONLY_OTLP}; others are ignored")
        if why := _unsupported_exporter_reason(given, exporters):
            values[ENDPOINT] = ""
            warnings.append(f"tracing is disabled: {why}")
    return warnings


def _drop_unreadable(
    values: MutableMapping[str, str], given: Mapping[str, str], faults_in: FaultsIn
) -> Iterator[str]:
    for variable, what in faults_in(values).items():
        if variable in given:
            del values[variable]
            if variable == ENDPOINT:
                name = _TRACES_ENDPOINT if _TRACES_ENDPOINT in given else ENDPOINT
                yield f"{name} {what}: tracing is disabled"
            else:
                yield f"{variable} {what}: it is ignored"


def _unsupported_exporter_reason(given: Mapping[str, str], exporters: Sequence[str]) -> str:
    """Return why the requested exporter or protocol is unsupported, or "" if it is supported."""
    if "otlp" not in exporters:
        return f"{_EXPORTER} is {given[_EXPORTER]!r}, but {_ONLY_OTLP}"
    for name in ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"):
        if name in given:
            return "" if given[name] == "grpc" else f"{name} is {given[name]!r}, not grpc"
    return ""


def otlp_endpoint(value: str) -> str:
    """Validate a collector URL and add the default port. Raise ``ValueError`` if it is invalid."""
    value = value.strip()
    if not value:
        return value
    url = urlsplit(value)
    if url.scheme not in ("http", "https"):
        raise ValueError(f"{value!r} does not start with http:// or, for TLS, https://")
    if not url.hostname:
        raise ValueError(f"{value!r} lacks a host")
    if url.path.strip("/") or url.query or url.fragment or url.username:
        raise ValueError(f"{value!r} must contain only a host and a port for gRPC")
    if url.port is None:  # Raises ValueError for an invalid port.
        return f"{url.scheme}://{url.netloc.rstrip(':')}:{_PORTS[url.scheme]}"
    return value


def resource_attributes(value: object) -> object:
    """Parse ``name=value,…`` with percent-encoded values. Raise ``ValueError`` if it is invalid."""
    if not isinstance(value, str):
        return value
    attributes: dict[str, str] = {}
    for item in filter(None, (part.strip() for part in value.split(","))):
        name, separator, text = item.partition("=")
        if not separator or not _ATTRIBUTE.fullmatch(name.strip()):
            raise ValueError(f"{item!r} is not name=value")
        attributes[name.strip()] = unquote(text.strip())
    return attributes
