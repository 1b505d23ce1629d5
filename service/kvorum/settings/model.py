"""The configuration variables of a node, with their defaults, bounds and descriptions.

Each field's docstring is its description, which also appears in error messages, in the manual and
in ``kvorum variables``.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, field_validator
from pydantic.fields import FieldInfo
from pydantic_settings import BaseSettings, PydanticBaseSettingsSource, SettingsConfigDict

from kvorum.settings.tracing import otlp_endpoint, resource_attributes, traces_url
from kvorum.telemetry.spans import OtlpProtocol, SamplerName
from kvorum.util.addresses import (
    base_url,
    canonical_address,
    canonical_origin,
    host_name,
    peer_address,
)
from kvorum.util.sizes import parse_duration_ms, parse_size

_NODE_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")
UNIT = re.compile(r"(?<!_per)_(bytes|ms|s)(?:_max|_min)?$")
"""The unit in the name of a size or duration setting."""
MIB = 1 << 20

CLUSTER_VARIABLES = (
    "EXECUTED_COMMANDS_KEY",
    "SELF_ADDRESS",
    "SELF_ID",
    "OTHER_NODES",
    "BROADCAST_TIME_MS",
    "MIN_ELECTION_TIMEOUT_MS",
    "MAX_ELECTION_TIMEOUT_MS",
    "REST_ADDRESS",
)
"""The variables that define a cluster member. A standalone node needs none of them."""


def _split_list(value: object) -> object:
    if not isinstance(value, str):
        return value
    return tuple(item.strip() for item in value.split(",")) if value.strip() else ()


def _node_id(value: str) -> str:
    if not _NODE_ID.fullmatch(value) or value in (".", ".."):
        raise ValueError(f"{value!r} is not 1 to 64 letters, digits, dots, underscores or dashes")
    return value


def _not_blank(value: object) -> object:
    if value == "":
        raise ValueError("is empty; set a value, or remove the variable")
    return value


def _lower_case(value: object) -> object:
    return value.lower() if isinstance(value, str) else value


def _level(value: object) -> object:
    name = _lower_case(value)
    return "warning" if name == "warn" else name


def _host_names(value: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name if name == "*" else host_name(name) for name in value)


def _origins(value: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(canonical_origin(origin) for origin in value)


def _alias_pattern(value: str) -> str:
    try:
        host_name(value.replace("{}", "node"))
    except ValueError:
        value = ""
    if "{}" not in value:
        raise ValueError("must be a host name that contains {}, such as {}-peer.kv.example")
    return value


def _https_url(value: str) -> str:
    if not re.fullmatch(r"https://[^\s/@]+(/\S*)?", value):
        raise ValueError("is not an https:// URL without credentials")
    return value


def _unless_blank(check: Callable[[str], str]) -> AfterValidator:
    return AfterValidator(lambda value: check(value) if value.strip() else "")


ListenAddress = Annotated[str, AfterValidator(canonical_address)]
OptionalAddress = Annotated[str, _unless_blank(canonical_address)]
OptionalPeerAddress = Annotated[str, _unless_blank(peer_address)]
AliasPattern = Annotated[str, _unless_blank(_alias_pattern)]
OptionalUrl = Annotated[str, _unless_blank(base_url)]
HttpsUrl = Annotated[str, _unless_blank(_https_url)]
PeerAddress = Annotated[str, AfterValidator(peer_address)]
PeerAddresses = Annotated[tuple[PeerAddress, ...], BeforeValidator(_split_list)]
NodeName = Annotated[str, AfterValidator(_node_id)]
HostNames = Annotated[tuple[str, ...], BeforeValidator(_split_list), AfterValidator(_host_names)]
Origins = Annotated[tuple[str, ...], BeforeValidator(_split_list), AfterValidator(_origins)]
OptionalPath = Annotated[Path | None, BeforeValidator(lambda value: None if value == "" else value)]
TlsMode = Annotated[Literal["off", "optional", "required"], BeforeValidator(_lower_case)]
LogLevel = Annotated[Literal["debug", "info", "warning", "error"], BeforeValidator(_level)]
LogFormat = Annotated[Literal["auto", "human", "json"], BeforeValidator(_lower_case)]
Compression = Annotated[Literal["none", "gzip"], BeforeValidator(_lower_case)]
ResourceAttributes = Annotated[dict[str, str], BeforeValidator(resource_attributes)]


class Settings(BaseSettings):
    """The immutable settings of a node. Create them with ``load_settings``."""

    model_config = SettingsConfigDict(
        frozen=True, extra="forbid", alias_generator=str.upper, use_attribute_docstrings=True
    )

    _notes: tuple[str, ...] = ()

    executed_commands_key: str = Field("_executed", min_length=1, examples=["_executed"])
    """Reserved key for the outcomes of executed commands. Never change it: nodes with different
    values reject each other."""
    self_address: PeerAddress = Field("localhost:8001", examples=["localhost:8001"])
    """Address at which the other nodes reach this node (gRPC)."""
    self_id: NodeName = Field(examples=["Node-1"])
    """Name of this node, unique in the cluster. A standalone node defaults to the name stored in
    DATA_DIR, or at its first start to the host name."""
    self_machine: str = Field("", max_length=253, examples=["worker-1"])
    """Machine that this node runs on, used to report voters that would fail together. Empty: the
    host of SELF_ADDRESS, or unknown if that is a loopback address."""
    self_zone: str = Field("", max_length=253, examples=["eu-west-1a"])
    """Zone or rack of that machine, used in the same way."""
    other_nodes: PeerAddresses = Field((), examples=["localhost:8002,localhost:8003"])
    """Comma-separated SELF_ADDRESS of the other nodes, used at the first start. Empty for a single
    node."""
    initial_cluster_uid: str = Field("", pattern=r"^[A-Za-z0-9_-]{0,64}$", examples=["ci-cluster"])
    """UID that a new cluster takes, up to 64 letters, digits, dashes or underscores. Set it on
    all nodes if clients should accept the cluster after it was created again. Empty: random."""
    wait_for_all_nodes: bool = Field(True, examples=["false"])
    """Form a new cluster only when all of OTHER_NODES are running. If false, a majority is enough,
    but new nodes that list a stopped cluster can then form a second one. Set it alike on all
    nodes."""
    read_replica: bool = Field(False, examples=["true"])
    """Join the running cluster of OTHER_NODES automatically, to serve reads and watches without
    voting. The other nodes must not list this one in OTHER_NODES."""
    broadcast_time_ms: int = Field(100, ge=1, le=60_000, examples=["100"])
    """Interval between the leader's heartbeats."""
    min_election_timeout_ms: int = Field(500, ge=2, le=600_000, examples=["500"])
    """Minimum time without a leader before a node starts an election."""
    max_election_timeout_ms: int = Field(700, ge=2, le=600_000, examples=["700"])
    """Maximum time without a leader before a node starts an election."""
    rest_address: ListenAddress = Field("localhost:8081", examples=["localhost:8081"])
    """Listen address of the REST API."""

    listen_address: ListenAddress = Field(
        default_factory=lambda data: data.get("self_address", ""), examples=["0.0.0.0:8001"]
    )
    """Listen address for peers (default: SELF_ADDRESS)."""
    peer_alias: AliasPattern = Field("", examples=["{}-peer.kv.example"])
    """A second host name at which each peer is dialled, with {} for the first label of its own
    name. Use names whose IP addresses never change, so that DNS caches cannot delay a
    reconnection."""
    rest_url: OptionalUrl = Field("", examples=["https://node1.kv.example/"])
    """URL at which browsers reach this particular node, for links in the console."""
    etcd_address: OptionalAddress = Field("", examples=["localhost:2379"])
    """Listen address of the etcd v3 API. Empty: disabled."""
    etcd_advertise_address: OptionalPeerAddress = Field("", examples=["node1.kv.example:2379"])
    """Address at which clients reach this node's etcd API, for member lists. Empty: ETCD_ADDRESS,
    with the host of SELF_ADDRESS in place of 0.0.0.0 or [::]."""
    etcd_max_txn_ops: int = Field(128, ge=1, le=100_000)
    """Maximum comparisons, and operations per branch, in an etcd transaction."""
    etcd_max_request_bytes: int = Field(1_572_864, ge=1024, le=10 * MIB)
    """Maximum size of an etcd put or transaction. VALUE_BYTES_MAX also applies to each value."""
    etcd_progress_interval_s: int = Field(5, ge=1, le=3600)
    """Interval in seconds between progress notifications, for etcd watches that request them."""
    allow_anonymous: bool = Field(False, examples=["true"])
    """Serve clients without credentials from other machines too, unless authentication is required,
    and allow a peer port beyond loopback without a secret or TLS. Anyone who reaches such a port
    can read and change all data."""
    tls_cert_file: OptionalPath = Field(None, examples=["/etc/kvorum/tls/tls.crt"])
    """PEM file with the server certificate for clients, including any intermediate CAs. Reloaded
    when it changes."""
    tls_key_file: OptionalPath = Field(None, examples=["/etc/kvorum/tls/tls.key"])
    """PEM file with the private key for TLS_CERT_FILE."""
    tls_client_ca_file: OptionalPath = Field(None, examples=["/etc/kvorum/tls/ca.crt"])
    """PEM file with the CAs that sign client certificates. Clients then need a certificate or
    other credentials, unless ALLOW_ANONYMOUS is set."""
    tls_client_cert_required: bool = Field(False, examples=["true"])
    """Reject clients without a certificate signed by TLS_CLIENT_CA_FILE, even if they have other
    credentials. Only /livez, /readyz and /metrics at REST_ADDRESS are exempt."""
    tls_mode: TlsMode = Field(
        default_factory=lambda data: "required" if data.get("tls_cert_file") else "off",
        examples=["optional"],
    )
    """TLS on REST_ADDRESS and ETCD_ADDRESS: off, optional (TLS and plain text on the same ports) or
    required (default: required if TLS_CERT_FILE is set)."""
    peer_tls_cert_file: OptionalPath = Field(None, examples=["/etc/kvorum/peers/tls.crt"])
    """PEM file with the certificate that identifies this node to its peers. It must be valid for
    the host of SELF_ADDRESS, as both server and client."""
    peer_tls_key_file: OptionalPath = Field(None, examples=["/etc/kvorum/peers/tls.key"])
    """PEM file with the private key for PEER_TLS_CERT_FILE."""
    peer_tls_ca_file: OptionalPath = Field(None, examples=["/etc/kvorum/peers/ca.crt"])
    """PEM file with the CAs that sign the peer certificates of all nodes."""
    peer_tls_mode: TlsMode = Field(
        default_factory=lambda data: "required" if data.get("peer_tls_cert_file") else "off",
        examples=["optional"],
    )
    """TLS between nodes: off, optional (with peers that support it) or required (default: required
    if PEER_TLS_CERT_FILE is set)."""
    cluster_secret_file: OptionalPath = Field(None, examples=["/etc/kvorum/peers/secret"])
    """File with shared secrets that authenticate peers without TLS. The first line is sent, and
    every line is accepted. A line with only - also accepts peers without a secret, and needs
    ALLOW_ANONYMOUS."""
    data_dir: Annotated[Path, BeforeValidator(_not_blank)] = Field(
        default_factory=lambda data: Path("data") / data.get("self_id", ""),
        examples=["/var/lib/kvorum"],
    )
    """Directory for this node's data (default: data/<SELF_ID>, or kvorum-data without SELF_ID).
    Relative to the env file."""
    allowed_hosts: HostNames = Field((), examples=["kv.example"])
    """Host names accepted in HTTP requests, besides the node's own, localhost and IP addresses. *:
    any. If it is empty, requests with credentials may use any name, unless the port listens only on
    loopback."""
    allowed_origins: Origins = Field((), examples=["https://console.example"])
    """Comma-separated origins whose web pages may use this node (CORS). Patterns never match."""
    auth_setup_dir: OptionalPath = Field(None, examples=["/etc/kvorum/users"])
    """Directory with one file per user, containing the password. The node enables authentication
    when it starts, and adds those users that are missing. root is required; jobs may change members
    and take backups, and prometheus may see all metrics."""
    oidc_issuer: HttpsUrl = Field("", examples=["https://token.actions.githubusercontent.com"])
    """Issuer whose OIDC tokens are accepted, exactly as in their iss claim. Empty: the one that
    OIDC_DISCOVERY_URL names, or none."""
    oidc_audience: str = Field("", examples=["kvorum"])
    """Audience that an OIDC token must list in its aud claim. Required with an issuer."""
    oidc_discovery_url: HttpsUrl = Field(
        "", examples=["https://kubernetes.default.svc/.well-known/openid-configuration"]
    )
    """URL of the issuer's discovery document. Empty: derived from OIDC_ISSUER."""
    oidc_jwks_url: HttpsUrl = Field("", examples=["https://kubernetes.default.svc/openid/v1/jwks"])
    """URL of the issuer's public keys. Empty: the one in the discovery document."""
    oidc_ca_file: OptionalPath = Field(None, examples=["/etc/kvorum/oidc/ca.crt"])
    """PEM file with the CAs of those URLs. If unset, the public CAs are trusted."""
    oidc_token_file: OptionalPath = Field(None, examples=["/etc/kvorum/oidc/token"])
    """File with a bearer token for those URLs, as Kubernetes requires. Read for each request."""
    token_ttl_s: int = Field(3600, ge=60, le=366 * 86_400)
    """Seconds for which a login token stays valid after its last use."""
    stale_rights_s_max: int = Field(60, ge=0, le=366 * 86_400)
    """With authentication enabled, a node that may be more than this many seconds out of date
    rejects stale reads and new watches, because permissions may have been revoked. 0: no limit."""
    user_requests_per_s_max: int = Field(0, ge=0, le=10_000_000)
    """Maximum requests per second for each user on each node. 0: no limit."""
    user_watches_max: int = Field(0, ge=0, le=1_000_000)
    """Maximum open watches for each user on each node. 0: no limit."""
    audit_log: str = Field("", examples=["/var/log/kvorum/audit.jsonl"])
    """File for the audit log, in JSON lines. -: standard output. Empty: disabled."""
    audit_reads: bool = False
    """Also record reads and watches in AUDIT_LOG."""
    key_bytes_max: int = Field(4096, ge=1, le=65_535)
    """Maximum size of a key, in UTF-8 bytes."""
    value_bytes_max: int = Field(1_572_864, ge=1, le=4 * MIB)
    """Maximum size of a value, in bytes."""
    request_timeout_ms: int = Field(5000, ge=10, le=600_000)
    """Time after which the node gives up on a request."""
    outcomes_count_max: int = Field(100_000, ge=1000, le=100_000_000)
    """Maximum write outcomes kept to deduplicate retries."""
    outcomes_age_s_max: int = Field(3600, ge=1, le=366 * 86_400)
    """Seconds for which write outcomes are kept. They are always kept for at least 20."""
    # The minimum is more revisions than one log entry can create.
    history_revisions_max: int = Field(100_000, ge=2000, le=100_000_000)
    """Maximum past revisions kept for reads and watches."""
    history_age_s_max: int = Field(366 * 86_400, ge=1, le=366 * 86_400)
    """Maximum age of past revisions, in seconds. The default is a year."""
    history_bytes_max: int = Field(64 * MIB, ge=MIB, le=1 << 40)
    """Maximum size of past revisions, including an overhead for each change. Beyond that, each
    folder keeps a sixteenth of this size, and all folders together keep at most this size."""
    history_age_s_min: int = Field(30, ge=0, le=86_400)
    """Seconds for which revisions are kept beyond HISTORY_REVISIONS_MAX and HISTORY_BYTES_MAX, so
    that a burst of writes does not break lists and watches. The default is 0 if one of those is
    lowered."""
    history_recent_bytes_max: int = Field(256 * MIB, ge=MIB, le=1 << 40)
    """Size of the history at which revisions younger than HISTORY_AGE_S_MIN are compacted too."""
    quota_bytes: int = Field(2048 * MIB, ge=0, le=1 << 44)
    """Size in bytes at which the store is full, and its largest folder cannot grow. 0: no
    limit. Use the same value on all nodes."""
    memory_guard: bool = True
    """Report the cgroup's memory limit, and reject requests near it."""
    lease_checkpoint_ms: int = Field(1000, ge=50, le=600_000)
    """Maximum time by which a leader change can extend a lease."""
    watchers_max: int = Field(20_000, ge=1, le=1_000_000)
    """Maximum open watches on this node."""
    watch_buffer_events_max: int = Field(10_000, ge=16, le=10_000_000)
    """Maximum events buffered for one watch. A slower reader is disconnected."""
    pending_writes_max: int = Field(10_000, ge=1, le=10_000_000)
    """Maximum pending writes."""
    pending_bytes_max: int = Field(64 * MIB, ge=1, le=16 << 30)
    """Maximum bytes of pending writes."""
    pending_reads_max: int = Field(20_000, ge=1, le=10_000_000)
    """Maximum pending reads."""
    wal_segment_bytes: int = Field(64 * MIB, ge=64 << 10, le=1 << 30)
    """Size of one segment file of the write-ahead log."""
    snapshot_entries: int = Field(100_000, ge=1, le=1_000_000_000)
    """Number of log entries after which a snapshot is taken."""
    snapshot_bytes: int = Field(64 * MIB, ge=1, le=1 << 40)
    """Bytes of log after which a snapshot is taken. For a larger store, the threshold is the size
    of the last snapshot, or of the next one if that would be smaller. Each voter uses 75 to 100 %
    of that size, so that they take snapshots at different times."""
    snapshot_keep_entries: int = Field(10_000, ge=0, le=1_000_000_000)
    """Maximum log entries kept before a snapshot, so that slightly lagging nodes can catch up
    without one."""
    state_check_interval_s: int = Field(10, ge=0, le=86_400)
    """Interval in seconds at which nodes compare hashes of their state. 0: disabled. Use the same
    value on all nodes."""
    scrub_interval_s: int = Field(10, ge=0, le=86_400)
    """Pause in seconds between background verifications of the data in memory. The pause for the
    files on disk is six times as long. 0: only verify snapshots and backups as they are taken."""
    auto_repair: bool = True
    """Whether a node with an unreadable log or an old copy of its data sets that aside and rejoins
    empty, once a majority confirms it. If false, an old copy waits for an operator, and a node with
    an unreadable log exits."""
    restore_request_file: OptionalPath = Field(None, examples=["/etc/kvorum/desired/restore"])
    """Start of the names of the files with which the Helm chart enables restores and the bootstrap
    from a backup."""
    restore_port: int = Field(8002, ge=1, le=65_535)
    """Port for `kvorum rollout restore`, the same on all nodes. It is open only under the Helm
    chart, at the host of LISTEN_ADDRESS, and is protected like the peer port. The chart's
    restorePort overrides it."""
    log_level: LogLevel = "info"
    """Minimum log level: debug, info, warning or error."""
    log_format: LogFormat = "auto"
    """Log format: human, json, or auto (human on a terminal, otherwise json)."""
    slow_request_ms: int = Field(500, ge=0, le=600_000)
    """Log requests that take at least this long, with their client and keys. 0: none."""
    slow_request_bytes: int = Field(MIB, ge=0, le=1 << 40)
    """Log requests that transfer at least this many bytes. 0: none."""
    slow_request_keys: bool = True
    """Include keys and prefixes in log lines about slow requests and shared limits."""

    otel_exporter_otlp_protocol: Annotated[OtlpProtocol, BeforeValidator(_lower_case)] = "grpc"
    """Protocol of the trace collector. Collectors usually accept grpc on port 4317, and
    http/protobuf on 4318."""
    otel_exporter_otlp_endpoint: str = Field("", examples=["http://localhost:4317"])
    """URL of the trace collector. With http/protobuf, v1/traces is added to its path. Empty:
    tracing is disabled."""
    otel_exporter_otlp_traces_endpoint: str = Field("", examples=["https://traces.example"])
    """URL that is used instead of OTEL_EXPORTER_OTLP_ENDPOINT, without an added path."""
    otel_exporter_otlp_headers: str = Field("", examples=["x-scope-orgid=shop"], repr=False)
    """Headers for the trace collector, as comma-separated name=value pairs with percent-encoded
    values."""
    otel_exporter_otlp_compression: Compression = "none"
    """Compression of the requests to the trace collector."""
    otel_exporter_otlp_timeout: float = Field(10_000, ge=0, le=86_400_000, allow_inf_nan=False)
    """Milliseconds allowed for exporting a batch of spans, including retries. 0: no limit."""
    otel_exporter_otlp_certificate: str = Field("", examples=["collector-ca.crt"])
    """PEM file with the CAs that verify an https:// trace collector. Empty: public CAs."""
    otel_exporter_otlp_client_certificate: str = Field("", examples=["collector-client.crt"])
    """PEM file with the client certificate for the trace collector."""
    otel_exporter_otlp_client_key: str = Field("", examples=["collector-client.key"])
    """PEM file with the private key of OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE."""
    otel_traces_sampler: Annotated[SamplerName, BeforeValidator(_lower_case)] = (
        "parentbased_traceidratio"
    )
    """Sampler for traces. The parentbased_ samplers follow the client's decision, if it sent
    one."""
    otel_traces_sampler_arg: float = Field(0.01, ge=0, le=1, allow_inf_nan=False)
    """Fraction of requests that the traceidratio samplers trace, from 0 to 1."""
    otel_service_name: Annotated[str, BeforeValidator(_not_blank)] = "kvorum"
    """Service name in traces. If set, it overrides service.name in OTEL_RESOURCE_ATTRIBUTES."""
    otel_resource_attributes: ResourceAttributes = Field(
        {}, examples=["deployment.environment.name=production"]
    )
    """Resource attributes for traces, as comma-separated name=value pairs. service.instance.id
    defaults to SELF_ID."""

    @field_validator("*", mode="before")
    @classmethod
    def _with_unit(cls, value: object, info: ValidationInfo) -> object:
        """Convert a value such as ``2GiB`` or ``1h`` to the unit in the setting's name."""
        unit = UNIT.search(info.field_name or "")
        if unit is None or not isinstance(value, str) or not any(map(str.isalpha, value)):
            return value
        if unit[1] == "bytes":
            if (size := parse_size(value)) is None:
                raise ValueError(f"{value!r} is not a whole number, or a size such as 64MiB or 2GB")
            return size
        if (ms := parse_duration_ms(value)) is None:
            raise ValueError(f"{value!r} is not a whole number, or a duration such as 30s or 1h")
        whole, rest = divmod(ms, 1 if unit[1] == "ms" else 1000)
        if rest:
            raise ValueError(f"{value!r} is not a multiple of 1{unit[1]}")
        return whole

    @field_validator("otel_exporter_otlp_endpoint", "otel_exporter_otlp_traces_endpoint")
    @classmethod
    def _for_protocol(cls, value: str, info: ValidationInfo) -> str:
        return otlp_endpoint(value, info.data.get("otel_exporter_otlp_protocol"))

    @field_validator("other_nodes")
    @classmethod
    def _without_self(cls, value: tuple[str, ...], info: ValidationInfo) -> tuple[str, ...]:
        """Remove this node's own address from OTHER_NODES, so that all nodes can share one list."""
        twice = sorted({address for address in value if value.count(address) > 1})
        if twice:
            raise ValueError(f"{', '.join(twice)} is listed more than once")
        return tuple(address for address in value if address != info.data.get("self_address"))

    @classmethod
    def settings_customise_sources(
        cls,
        settings_cls: type[BaseSettings],
        init_settings: PydanticBaseSettingsSource,
        env_settings: PydanticBaseSettingsSource,
        dotenv_settings: PydanticBaseSettingsSource,
        file_secret_settings: PydanticBaseSettingsSource,
    ) -> tuple[PydanticBaseSettingsSource, ...]:
        """Read only the given values. ``load_settings`` merges the file and the environment."""
        return (init_settings,)

    @property
    def members(self) -> tuple[str, ...]:
        """The peer addresses of all initial members, sorted to be the same on every node."""
        return tuple(sorted({self.self_address, *self.other_nodes}))

    @property
    def collector_url(self) -> str:
        """The URL that receives spans, or "" if tracing is disabled."""
        return traces_url(
            self.otel_exporter_otlp_endpoint,
            self.otel_exporter_otlp_traces_endpoint,
            self.otel_exporter_otlp_protocol,
        )

    @property
    def warnings(self) -> tuple[str, ...]:
        """Warnings about settings that are valid but probably unintended."""
        count = len(self.members)
        if count % 2 or self.read_replica:
            return self._notes
        even = f"{count} members tolerate no more failures than {count - 1}, and commit more slowly"
        uneven = f"OTHER_NODES makes an even cluster, unless this node joins one: {even}"
        return (*self._notes, uneven)

    def with_warnings(self, notes: Sequence[str]) -> Settings:
        """Return a copy that carries these warnings."""
        noted = self.model_copy()
        noted._notes = tuple(notes)  # noqa: SLF001  # same class
        return noted


FIELDS: dict[str, FieldInfo] = {
    name.upper(): field for name, field in Settings.model_fields.items()
}
"""All settings, keyed by the name of their environment variable."""
for _field in FIELDS.values():
    _field.description = " ".join((_field.description or "").split())  # unwrap the docstring


def describe_variables() -> str:
    """Return a commented env file: the cluster variables, then the optional ones commented out."""
    others = [name for name in FIELDS if name not in CLUSTER_VARIABLES]
    return "\n".join(
        [
            "# A cluster member needs SELF_ID, SELF_ADDRESS and OTHER_NODES.",
            "# A standalone node needs no variable.",
            *_lines(CLUSTER_VARIABLES),
            "",
            "# Further variables. Each shows its default, or else an example.",
            "# Sizes and durations may have a unit, as in 2GiB or 1h.",
            *_lines(others, mark="# "),
        ]
    )


def _lines(names: Iterable[str], mark: str = "") -> list[str]:
    lines = []
    for name in names:
        field = FIELDS[name]
        default = field.default
        if isinstance(default, int | float | str) and default != "":
            value, kind = str(default).lower() if default is False else default, ""
        else:
            value, kind = field.examples[0] if field.examples else "", " For example:"
        lines += ["", f"# {field.description}{kind if mark else ''}", f"{mark}{name}={value}"]
    return lines
