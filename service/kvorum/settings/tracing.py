"""The standard OpenTelemetry environment variables.

They are often set for a whole machine or namespace, so an unusable one causes a warning and, at
worst, disables tracing. Only a conflict about TLS prevents a node from starting. Empty ones count
as unset. See "Environment Variable Specification" and "OpenTelemetry Protocol Exporter" in the
OpenTelemetry specification.
"""

import re
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from pathlib import Path
from urllib.parse import unquote, urlsplit

from kvorum.util.addresses import without_credentials

_PREFIX = "OTEL_EXPORTER_OTLP_"
ENDPOINT = f"{_PREFIX}ENDPOINT"
HEADERS = f"{_PREFIX}HEADERS"
_TRACES_ENDPOINT = f"{_PREFIX}TRACES_ENDPOINT"
_PROTOCOL = f"{_PREFIX}PROTOCOL"
_TIMEOUT = f"{_PREFIX}TIMEOUT"
_FILES = (f"{_PREFIX}CERTIFICATE", f"{_PREFIX}CLIENT_CERTIFICATE", f"{_PREFIX}CLIENT_KEY")
_FOR_TRACES = {
    name: name.replace(_PREFIX, f"{_PREFIX}TRACES_")
    for name in (_PROTOCOL, HEADERS, f"{_PREFIX}COMPRESSION", _TIMEOUT, *_FILES)
}
"""The variables that apply only to traces, keyed by the setting that each one overrides."""
_INSECURE = (f"{_PREFIX}TRACES_INSECURE", f"{_PREFIX}INSECURE")
_ESSENTIAL = (ENDPOINT, _TRACES_ENDPOINT, _PROTOCOL)
"""If one of these is invalid, the node cannot know where or how to send spans."""

_EXPORTER = "OTEL_TRACES_EXPORTER"
_SDK_DISABLED = "OTEL_SDK_DISABLED"
SWITCHES = frozenset({_EXPORTER, _SDK_DISABLED})
"""The variables that can disable tracing. They are not settings, but an env file may have them."""
_ONLY_OTLP = "only otlp and none are supported"
_GRPC_PORTS = {"http": 4317, "https": 443}
"""The default ports for gRPC: a collector's for http, and a TLS proxy's for https."""
_ATTRIBUTE = re.compile(r"[A-Za-z0-9_.\-*/]{1,255}")
_GRPC_HEADER = re.compile(r"[0-9a-z_.-]+=[\x20-\x7e]*")
_HTTP_HEADER = re.compile(r"[0-9a-z_.!#$%&'*+^`|~-]+=[^\x00-\x1f\x7f\ud800-\udfff]*")


type FaultsIn = Callable[[Mapping[str, str]], Mapping[str, str]]
"""A function that returns the problem of each invalid variable, keyed by its name."""


# --- The environment -------------------------------------------------------------------------


def take_tracing(
    values: MutableMapping[str, str], environ: Mapping[str, str], base: Path, faults_in: FaultsIn
) -> list[str]:
    """Apply the OTEL_* variables in ``environ`` to the settings ``values``, and return warnings.

    Relative paths in the env file are resolved against ``base``.
    """
    given = {
        name: value.strip()
        for name, value in environ.items()
        if name.startswith("OTEL_") and value.strip()
    }
    sources = {name: name for name in given}
    for name, specific in _FOR_TRACES.items():
        source = specific if specific in given else name
        if source in given:
            values[name] = given[source]
            sources[name] = source
    for name in _FILES:
        if values.get(name) and name not in sources:
            values[name] = str(base / values[name])
    if values.get(_TRACES_ENDPOINT):
        values.pop(ENDPOINT, None)
    if _PROTOCOL in sources:  # It decides which endpoints are valid, including the file's.
        sources |= {name: name for name in (ENDPOINT, _TRACES_ENDPOINT)}
    warnings = list(_drop_unreadable(values, sources, faults_in))
    if values.get(ENDPOINT) or values.get(_TRACES_ENDPOINT):
        warnings += _select_exporter(values, given)
    if values.get(ENDPOINT) or values.get(_TRACES_ENDPOINT):
        warnings += _request_warnings(values, sources)
    return warnings


def _disable(values: MutableMapping[str, str]) -> None:
    values.pop(ENDPOINT, None)
    values.pop(_TRACES_ENDPOINT, None)


def _drop_unreadable(
    values: MutableMapping[str, str], sources: Mapping[str, str], faults_in: FaultsIn
) -> Iterator[str]:
    """Remove the invalid settings that ``sources`` traces to a variable of the environment."""
    is_wanted = bool(values.get(ENDPOINT) or values.get(_TRACES_ENDPOINT))
    for name, what in faults_in(values).items():
        if name not in sources:
            continue
        values.pop(name, None)
        if name in _ESSENTIAL and is_wanted:
            _disable(values)
            yield f"{sources[name]} {what}: tracing is disabled"
        elif is_wanted or not name.startswith(_PREFIX):
            yield f"{sources[name]} {what}: it is ignored"


def _select_exporter(values: MutableMapping[str, str], given: Mapping[str, str]) -> Iterator[str]:
    """Disable tracing unless the environment allows the OTLP exporter."""
    exporter = given.get(_EXPORTER, "otlp").lower()
    exporters = [name.strip() for name in exporter.split(",") if name.strip()]
    if exporter == "none" or given.get(_SDK_DISABLED, "").lower() == "true":
        _disable(values)
    elif "otlp" not in exporters:
        _disable(values)
        yield f"tracing is disabled: {_EXPORTER} is {given[_EXPORTER]!r}, but {_ONLY_OTLP}"
    elif len(exporters) > 1:
        yield f"{_EXPORTER}: {_ONLY_OTLP}; others are ignored"


def _request_warnings(values: Mapping[str, str], sources: Mapping[str, str]) -> Iterator[str]:
    """Warn of invalid headers, without showing their secrets."""
    protocol = _protocol(values)
    for number, header in enumerate(_split_headers(values.get(HEADERS, "")), 1):
        if not _is_valid_header(header, protocol):
            name = sources.get(HEADERS, HEADERS)
            yield f"{name}: entry {number} is not a valid name=value for {protocol}: it is ignored"


def tls_conflicts(
    values: Mapping[str, str], environ: Mapping[str, str]
) -> Iterator[tuple[str, str, str]]:
    """Yield the name, problem and remedy of an INSECURE variable that contradicts the endpoint.

    By the specification, ``http://`` takes precedence over INSECURE=false. The headers would then
    be sent in plain text, although the operator has asked for TLS.
    """
    name = next((name for name in _INSECURE if environ.get(name, "").strip()), "")
    if not name or environ[name].strip().lower() == "true" or _protocol(values) != "grpc":
        return
    setting = _TRACES_ENDPOINT if values.get(_TRACES_ENDPOINT) else ENDPOINT
    if values.get(setting, "").strip().lower().startswith("http://"):
        yield (
            name,
            f"asks for TLS, but {setting} starts with http://",
            "Use https://, or unset it",
        )


def _protocol(values: Mapping[str, str]) -> str:
    return values.get(_PROTOCOL, "grpc").strip().lower()


# --- Values ----------------------------------------------------------------------------------


def otlp_endpoint(value: str, protocol: str | None) -> str:
    """Validate a collector URL, and add gRPC's default port. Raise ``ValueError`` if it is invalid.

    ``protocol`` is None if that setting is itself invalid.
    """
    value = value.strip()
    if not value:
        return value
    url = urlsplit(value)
    shown = repr(without_credentials(value))
    if url.scheme not in ("http", "https"):
        raise ValueError(f"{shown} does not start with http:// or, for TLS, https://")
    if not url.hostname:
        raise ValueError(f"{shown} lacks a host")
    port = url.port  # Raises ValueError for an invalid port.
    if protocol != "grpc":
        return value
    if url.path.strip("/") or url.query or url.fragment or url.username:
        raise ValueError(
            f"{shown} must contain only a host and a port for gRPC "
            f"(for HTTP, set {_PROTOCOL}=http/protobuf)"
        )
    if port is None:
        return f"{url.scheme}://{url.netloc.rstrip(':')}:{_GRPC_PORTS[url.scheme]}"
    return value


def traces_url(endpoint: str, traces_endpoint: str, protocol: str) -> str:
    """Return the URL that receives spans, or "" if tracing is disabled."""
    if traces_endpoint or not endpoint or protocol == "grpc":
        return traces_endpoint or endpoint
    url = urlsplit(endpoint)
    return url._replace(path=f"{url.path.removesuffix('/')}/v1/traces").geturl()


def otlp_headers(text: str, protocol: str) -> dict[str, str]:
    """Parse ``name=value,…`` with percent-encoded values, and skip the invalid entries."""
    valid = (header for header in _split_headers(text) if _is_valid_header(header, protocol))
    return dict(header.split("=", 1) for header in valid)


def _split_headers(text: str) -> Iterator[str]:
    """Yield each entry decoded, with its name in lower case and without surrounding spaces."""
    for entry in filter(str.strip, text.split(",")):
        name, separator, value = entry.partition("=")
        yield unquote(name).strip().lower() + separator + unquote(value).strip()


def _is_valid_header(header: str, protocol: str) -> bool:
    pattern = _GRPC_HEADER if protocol == "grpc" else _HTTP_HEADER
    return pattern.fullmatch(header) is not None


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
