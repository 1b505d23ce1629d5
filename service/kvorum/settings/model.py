"""The variables a node understands: names, meanings, defaults, bounds.

The descriptions and examples also make the hints of error messages and the text of
``kvorum variables``.
"""

import re
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path
from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator, Field, ValidationInfo, field_validator
from pydantic.fields import FieldInfo
from pydantic_settings import (
    BaseSettings,
    NoDecode,
    PydanticBaseSettingsSource,
    SettingsConfigDict,
)

from kvorum.addresses import base_url, canonical_address, canonical_origin, host_name, peer_address
from kvorum.settings.tracing import otlp_endpoint, resource_attributes
from kvorum.telemetry.spans import SamplerName

_NODE_ID = re.compile(r"[A-Za-z0-9._-]{1,64}")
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
"""The eight that describe a node of a cluster; a node alone needs none of them."""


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
        raise ValueError("is empty; give it a value, or leave the line out")
    return value


def _path_or_none(value: object) -> object:
    return None if value == "" else value


def _lower_case(value: object) -> object:
    """A name from a list, which others may have set for a whole machine or namespace."""
    return value.lower() if isinstance(value, str) else value


def _level(value: object) -> object:
    name = _lower_case(value)
    return "warning" if name == "warn" else name


def _host_names(value: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(name if name == "*" else host_name(name) for name in value)


def _origins(value: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(canonical_origin(origin) for origin in value)


def _unless_blank(check: Callable[[str], str]) -> AfterValidator:
    return AfterValidator(lambda value: check(value) if value.strip() else "")


ListenAddress = Annotated[str, AfterValidator(canonical_address)]
OptionalAddress = Annotated[str, _unless_blank(canonical_address)]
OptionalUrl = Annotated[str, _unless_blank(base_url)]
PeerAddress = Annotated[str, AfterValidator(peer_address)]
PeerAddresses = Annotated[tuple[PeerAddress, ...], NoDecode, BeforeValidator(_split_list)]
NodeName = Annotated[str, AfterValidator(_node_id)]
HostNames = Annotated[
    tuple[str, ...], NoDecode, BeforeValidator(_split_list), AfterValidator(_host_names)
]
Origins = Annotated[
    tuple[str, ...], NoDecode, BeforeValidator(_split_list), AfterValidator(_origins)
]
OptionalPath = Annotated[Path | None, BeforeValidator(_path_or_none)]
TlsMode = Annotated[Literal["off", "optional", "required"], BeforeValidator(_lower_case)]
LogLevel = Annotated[Literal["debug", "info", "warning", "error"], BeforeValidator(_level)]
LogFormat = Annotated[Literal["auto", "human", "json"], BeforeValidator(_lower_case)]
OtlpEndpoint = Annotated[str, AfterValidator(otlp_endpoint)]
ResourceAttributes = Annotated[dict[str, str], NoDecode, BeforeValidator(resource_attributes)]


class Settings(BaseSettings):
    """A node's settings; :func:`~kvorum.settings.load_settings` makes them."""

    model_config = SettingsConfigDict(
        frozen=True, extra="forbid", alias_generator=str.upper, populate_by_name=True
    )

    _notes: tuple[str, ...] = ()

    executed_commands_key: str = Field(
        "_executed",
        min_length=1,
        description="The store's own key. Never change it: nodes that differ refuse each other.",
        examples=["_executed"],
    )
    self_address: PeerAddress = Field(
        "localhost:8001",
        description="Where the other nodes reach this node (gRPC).",
        examples=["localhost:8001"],
    )
    self_id: NodeName = Field(
        description="This node's name, unique in the cluster. A node alone is called as DATA_DIR "
        "says or, at its first start, like its host.",
        examples=["Node-1"],
    )
    other_nodes: PeerAddresses = Field(
        (),
        description="SELF_ADDRESS of the other nodes at the first start, separated by commas; "
        "empty if alone.",
        examples=["localhost:8002,localhost:8003"],
    )
    read_replica: bool = Field(
        False,
        description="true: this node joins the running cluster of OTHER_NODES by itself, serves "
        "reads and watches, and has no vote. Do not name it in OTHER_NODES of the others.",
        examples=["true"],
    )
    broadcast_time_ms: int = Field(
        100,
        ge=1,
        le=60_000,
        description="Interval between a leader's heartbeats.",
        examples=["100"],
    )
    min_election_timeout_ms: int = Field(
        500,
        ge=2,
        le=600_000,
        description="Shortest time without a leader before a node starts an election.",
        examples=["500"],
    )
    max_election_timeout_ms: int = Field(
        700,
        ge=2,
        le=600_000,
        description="Longest time without a leader before a node starts an election.",
        examples=["700"],
    )
    rest_address: ListenAddress = Field(
        "localhost:8081",
        description="Where clients reach this node (HTTP).",
        examples=["localhost:8081"],
    )

    listen_address: ListenAddress = Field(
        default_factory=lambda data: data.get("self_address", ""),
        description="Where this node listens for the others (default: SELF_ADDRESS).",
        examples=["0.0.0.0:8001"],
    )
    rest_url: OptionalUrl = Field(
        "",
        description="Where people reach this very node with a browser; the console links to it. "
        "Empty: no link.",
        examples=["https://node1.kv.example/"],
    )
    etcd_address: OptionalAddress = Field(
        "",
        description="Where programs that speak etcd's API reach this node; empty: nowhere.",
        examples=["localhost:2379"],
    )
    etcd_progress_interval_s: int = Field(
        5,
        ge=1,
        le=3600,
        description="How often watches of etcd's clients that ask for it report their progress, "
        "seconds.",
    )
    tls_cert_file: OptionalPath = Field(
        None,
        description="Certificate for clients, as PEM, with those between it and the authority. New "
        "files are taken up while the node runs.",
        examples=["/etc/kvorum/tls/tls.crt"],
    )
    tls_key_file: OptionalPath = Field(
        None, description="Its private key, as PEM.", examples=["/etc/kvorum/tls/tls.key"]
    )
    tls_client_ca_file: OptionalPath = Field(
        None,
        description="Authority of clients' own certificates, as PEM; without it they are not asked "
        "for one.",
        examples=["/etc/kvorum/tls/ca.crt"],
    )
    tls_client_cert_required: bool = Field(
        False,
        description="true: reject clients without a certificate signed by TLS_CLIENT_CA_FILE. "
        "Only /livez, /readyz and /metrics at REST_ADDRESS are exempt.",
        examples=["true"],
    )
    tls_mode: TlsMode = Field(
        default_factory=lambda data: "required" if data.get("tls_cert_file") else "off",
        description="Whether clients speak TLS at REST_ADDRESS and ETCD_ADDRESS: off, optional "
        "(both on the same ports) or required (default: required if there is a TLS_CERT_FILE).",
        examples=["optional"],
    )
    peer_tls_cert_file: OptionalPath = Field(
        None,
        description="Certificate by which this node proves to the others who it is, as PEM: for "
        "the host of SELF_ADDRESS, as server and as client.",
        examples=["/etc/kvorum/peers/tls.crt"],
    )
    peer_tls_key_file: OptionalPath = Field(
        None, description="Its private key, as PEM.", examples=["/etc/kvorum/peers/tls.key"]
    )
    peer_tls_ca_file: OptionalPath = Field(
        None,
        description="Authority of all nodes' certificates, as PEM.",
        examples=["/etc/kvorum/peers/ca.crt"],
    )
    peer_tls_mode: TlsMode = Field(
        default_factory=lambda data: "required" if data.get("peer_tls_cert_file") else "off",
        description="Whether nodes speak TLS with each other: off, optional (with those that do) "
        "or required (default: required if there is a PEER_TLS_CERT_FILE).",
        examples=["optional"],
    )
    cluster_secret_file: OptionalPath = Field(
        None,
        description="A secret that all nodes know, where they speak no TLS. The first line is sent "
        "to the others, each line is taken from them; a line with - lets in those without one.",
        examples=["/etc/kvorum/peers/secret"],
    )
    data_dir: Annotated[Path, BeforeValidator(_not_blank)] = Field(
        default_factory=lambda data: Path("data") / data.get("self_id", ""),
        description="Where this node keeps its data (default: data/<SELF_ID>, or kvorum-data for a "
        "node without SELF_ID; beside the env file, if there is one).",
        examples=["/var/lib/kvorum"],
    )
    allowed_hosts: HostNames = Field(
        (),
        description="Names besides its own, localhost and IP addresses under which a node answers "
        "HTTP; *: any. Empty: any, unless REST_ADDRESS is reached from this machine alone.",
        examples=["kv.example"],
    )
    allowed_origins: Origins = Field(
        (),
        description="Other sites whose web pages may read and write here, separated by commas.",
        examples=["https://console.example"],
    )
    auth_setup_dir: OptionalPath = Field(
        None,
        description="Users that a new cluster begins with: a file for each, which holds the "
        "password. root is needed; jobs may change members and make backups.",
        examples=["/etc/kvorum/users"],
    )
    token_ttl_s: int = Field(
        3600,
        ge=60,
        le=366 * 86_400,
        description="How long a login stays valid after its last use, seconds.",
    )
    stale_rights_s_max: int = Field(
        60,
        ge=0,
        le=366 * 86_400,
        description="While users count, a node that may lack changes older than this, in seconds, "
        "refuses stale reads and new watches, since rights may have been revoked; 0: never.",
    )
    user_requests_per_s_max: int = Field(
        0,
        ge=0,
        le=10_000_000,
        description="How many requests a second each user may send to a node; further ones are "
        "answered 429. 0: any number.",
    )
    user_watches_max: int = Field(
        0,
        ge=0,
        le=1_000_000,
        description="How many watches each user may have open at a node; further ones are answered "
        "429. 0: any number.",
    )
    audit_log: str = Field(
        "",
        description="File that tells who did what, when, and from where, as JSON lines; "
        "-: standard output; empty: none.",
        examples=["/var/log/kvorum/audit.jsonl"],
    )
    audit_reads: bool = Field(False, description="Whether AUDIT_LOG has reads and watches, too.")
    key_bytes_max: int = Field(1024, ge=1, le=65_535, description="Longest key, in bytes of UTF-8.")
    value_bytes_max: int = Field(
        1_572_864, ge=1, le=4 * MIB, description="Longest value, in bytes of JSON."
    )
    request_timeout_ms: int = Field(
        5000, ge=10, le=600_000, description="How long a request waits for its answer."
    )
    outcomes_count_max: int = Field(
        100_000, ge=1000, le=100_000_000, description="How many outcomes of commands are kept."
    )
    outcomes_age_s_max: int = Field(
        3600, ge=1, le=366 * 86_400, description="How long outcomes are kept, seconds; 20 at least."
    )
    history_revisions_max: int = Field(
        100_000,
        ge=2000,  # more than one entry can make
        le=100_000_000,
        description="How many past revisions can be read and watched.",
    )
    history_age_s_max: int = Field(
        3600, ge=1, le=366 * 86_400, description="How old past revisions may get, seconds."
    )
    history_bytes_max: int = Field(
        64 * MIB,
        ge=MIB,
        le=1 << 40,
        description="Bytes of keys and values that are kept of the past.",
    )
    quota_bytes: int = Field(
        2048 * MIB,
        ge=0,
        le=1 << 44,
        description="Bytes of keys and values at which writes are refused until some are deleted; "
        "0: no bound. Give all nodes the same.",
    )
    lease_checkpoint_ms: int = Field(
        1000,
        ge=50,
        le=600_000,
        description="Longest time by which a change of leader can prolong a lease.",
    )
    watchers_max: int = Field(
        20_000, ge=1, le=1_000_000, description="Watches on this node before new ones get 429."
    )
    watch_buffer_events_max: int = Field(
        10_000,
        ge=16,
        le=10_000_000,
        description="Events that may wait for one watcher before it is cut off.",
    )
    pending_writes_max: int = Field(
        10_000, ge=1, le=10_000_000, description="Writes that may wait before new ones get 429."
    )
    pending_bytes_max: int = Field(
        64 * MIB, ge=1, le=16 << 30, description="Bytes of waiting writes before new ones get 429."
    )
    pending_reads_max: int = Field(
        20_000, ge=1, le=10_000_000, description="Reads that may wait before new ones get 429."
    )
    wal_segment_bytes: int = Field(
        64 * MIB, ge=64 << 10, le=1 << 30, description="Size of one file of the log."
    )
    snapshot_entries: int = Field(
        100_000, ge=1, le=1_000_000_000, description="Log entries after which a snapshot is taken."
    )
    snapshot_bytes: int = Field(
        64 * MIB,
        ge=1,
        le=1 << 40,
        description="Bytes of log after which a snapshot is taken; for a larger store, as many as "
        "the last one has, or the next one would have if those are fewer.",
    )
    snapshot_keep_entries: int = Field(
        10_000,
        ge=0,
        le=1_000_000_000,
        description="Log entries kept behind a snapshot at most, for nodes that lag a little.",
    )
    state_check_interval_s: int = Field(
        10,
        ge=0,
        le=86_400,
        description="How often replicas compare hashes of their states, seconds; 0: never. Give "
        "all nodes the same.",
    )
    log_level: LogLevel = Field("info", description="Least important message that is logged.")
    log_format: LogFormat = Field(
        "auto", description="auto: human on a terminal, JSON lines otherwise."
    )

    otel_exporter_otlp_endpoint: OtlpEndpoint = Field(
        "",
        description="Collector of traces (OTLP over gRPC); empty: nothing is traced. Headers, "
        "certificates and a timeout are taken from the environment as OpenTelemetry names them.",
        examples=["http://localhost:4317"],
    )
    otel_traces_sampler: Annotated[SamplerName, BeforeValidator(_lower_case)] = Field(
        "parentbased_traceidratio",
        description="Which requests are traced; parentbased_…: as the client says, if it says so.",
    )
    otel_traces_sampler_arg: float = Field(
        0.01,
        ge=0,
        le=1,
        allow_inf_nan=False,
        description="Share of requests that the samplers by ratio take, 0 to 1.",
    )
    otel_service_name: Annotated[str, BeforeValidator(_not_blank)] = Field(
        "kvorum", description="What the nodes are called in traces."
    )
    otel_resource_attributes: ResourceAttributes = Field(
        {},
        description="What else traces tell of this node: name=value, separated by commas.",
        examples=["deployment.environment.name=production"],
    )

    @field_validator("other_nodes")
    @classmethod
    def _without_self(cls, value: tuple[str, ...], info: ValidationInfo) -> tuple[str, ...]:
        """One list may serve every node (a StatefulSet has one), so it may name this one."""
        twice = sorted({address for address in value if value.count(address) > 1})
        if twice:
            raise ValueError(f"{', '.join(twice)} is named more than once")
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
        """Only what is handed in: the process environment is read by the caller, not here."""
        return (init_settings,)

    @property
    def members(self) -> tuple[str, ...]:
        """Peer addresses of the whole cluster, sorted, so that every node derives the same."""
        return tuple(sorted({self.self_address, *self.other_nodes}))

    @property
    def warnings(self) -> tuple[str, ...]:
        """Settings that work, but are probably not intended."""
        count = len(self.members)
        if count % 2 or self.read_replica:
            return self._notes
        even = f"{count} members survive no more failures than {count - 1}, and agree more slowly"
        uneven = f"OTHER_NODES makes an even cluster, unless this node joins one: {even}"
        return (*self._notes, uneven)

    def noting(self, notes: Sequence[str]) -> "Settings":
        """A copy with these warnings added."""
        noted = self.model_copy()
        noted._notes = tuple(notes)  # noqa: SLF001  # its own
        return noted


FIELDS: dict[str, FieldInfo] = {
    name.upper(): field for name, field in Settings.model_fields.items()
}
"""Every variable by its name in the environment."""


def describe_variables() -> str:
    """An env file: those of a cluster, then the others as comments, each with its meaning."""
    others = [name for name in FIELDS if name not in CLUSTER_VARIABLES]
    return "\n".join(
        [
            "# These eight describe a node of a cluster. A node alone needs none of them.",
            *_lines(CLUSTER_VARIABLES),
            "",
            "# All others are optional. Each has its default here, or an example if it has none.",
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
