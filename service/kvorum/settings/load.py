"""Loading of settings: env file parsing, environment overrides, and checks across variables."""

import os
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from difflib import get_close_matches
from itertools import chain
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from pydantic import ValidationError

from kvorum.errors import ConfigurationError
from kvorum.settings.model import FIELDS, Settings
from kvorum.settings.tracing import ENDPOINT, HEADERS, SWITCHES, take_tracing, tls_conflicts
from kvorum.util.addresses import collide, is_host, without_credentials
from kvorum.util.env_files import InvalidLine, assignments
from kvorum.util.saved_text import decoded, expand_path, read_at_most

# --- Error reports ---------------------------------------------------------------------------

_WORDING = {
    "missing": "is missing",
    "int_parsing": "{input!r} is not a whole number",
    "int_from_float": "{input!r} is not a whole number",
    "float_parsing": "{input!r} is not a number",
    "finite_number": "{input!r} is not a number",
    "greater_than_equal": "{input} is less than {ge}",
    "less_than_equal": "{input} is greater than {le}",
    "string_too_short": "is empty",
    "literal_error": "{input!r} is not one of {expected}",
    "value_error": "{error}",
}
_DERIVED_ERROR = "default_factory_not_called"  # Caused by an error in another variable.


class Problem(NamedTuple):
    """One configuration error. ``variable`` is empty if it concerns the file itself."""

    variable: str
    what: str
    hint: str


def problems_in(values: Mapping[str, str]) -> Iterator[Problem]:
    """Validate each variable separately, and yield the problems."""
    try:
        Settings.model_validate(values)
    except ValidationError as error:
        for detail in error.errors():
            if detail["type"] != _DERIVED_ERROR:
                name, wording = str(detail["loc"][0]), _WORDING.get(detail["type"])
                found = {"input": detail["input"], **detail.get("ctx", {})}
                what = wording.format(**found) if wording else detail["msg"]
                yield Problem(name, what, hint_for(name))


def hint_for(variable: str) -> str:
    """Return a variable's description, followed by an example if it has one."""
    field = FIELDS[variable]
    example = f" Example: {variable}={field.examples[0]}" if field.examples else ""
    return f"{field.description}{example}"


def configuration_error(source: str, problems: Sequence[Problem]) -> ConfigurationError:
    """Combine all problems into one error, keeping their order."""
    count = "1 problem" if len(problems) == 1 else f"{len(problems)} problems"
    lines = [f"{source}: {count} in the configuration"]
    for variable, what, hint in problems:
        lines += [f"  {variable} {what}" if variable else f"  {what}", f"      {hint}"]
    return ConfigurationError("\n".join(lines))


# --- etcd's variables ------------------------------------------------------------------------

_ETCD_SERVER_NAMES = """
ADVERTISE_CLIENT_URLS AUTH_TOKEN AUTH_TOKEN_TTL AUTO_COMPACTION_MODE AUTO_COMPACTION_RETENTION
AUTO_TLS BACKEND_BATCH_INTERVAL BACKEND_BATCH_LIMIT BACKEND_BBOLT_FREELIST_TYPE BCRYPT_COST
BOOTSTRAP_DEFRAG_THRESHOLD_MEGABYTES CERT_FILE CIPHER_SUITES CLIENT_CERT_ALLOWED_HOSTNAME
CLIENT_CERT_AUTH CLIENT_CERT_FILE CLIENT_CRL_FILE CLIENT_KEY_FILE COMPACTION_BATCH_LIMIT
COMPACTION_SLEEP_INTERVAL COMPACT_HASH_CHECK_ENABLED COMPACT_HASH_CHECK_TIME CONFIG_FILE
CORRUPT_CHECK_TIME CORS DATA_DIR DEBUG DISCOVERY DISCOVERY_CACERT DISCOVERY_CERT
DISCOVERY_DIAL_TIMEOUT DISCOVERY_ENDPOINTS DISCOVERY_FALLBACK DISCOVERY_INSECURE_SKIP_TLS_VERIFY
DISCOVERY_INSECURE_TRANSPORT DISCOVERY_KEEPALIVE_TIME DISCOVERY_KEEPALIVE_TIMEOUT DISCOVERY_KEY
DISCOVERY_PASSWORD DISCOVERY_PROXY DISCOVERY_REQUEST_TIMEOUT DISCOVERY_SRV DISCOVERY_SRV_NAME
DISCOVERY_TOKEN DISCOVERY_USER DISTRIBUTED_TRACING_ADDRESS DISTRIBUTED_TRACING_INSTANCE_ID
DISTRIBUTED_TRACING_SAMPLING_RATE DISTRIBUTED_TRACING_SERVICE_NAME DOWNGRADE_CHECK_TIME
ELECTION_TIMEOUT ENABLE_DISTRIBUTED_TRACING ENABLE_GRPC_GATEWAY ENABLE_LEASE_CHECKPOINT
ENABLE_LEASE_CHECKPOINT_PERSIST ENABLE_LOG_ROTATION ENABLE_PPROF ENABLE_V2 ENABLE_V2V3 FEATURE_GATES
FORCE_NEW_CLUSTER GRPC_KEEPALIVE_INTERVAL GRPC_KEEPALIVE_MIN_TIME GRPC_KEEPALIVE_TIMEOUT
HEARTBEAT_INTERVAL HOST_WHITELIST INITIAL_ADVERTISE_PEER_URLS INITIAL_CLUSTER INITIAL_CLUSTER_STATE
INITIAL_CLUSTER_TOKEN INITIAL_CORRUPT_CHECK INITIAL_ELECTION_TICK_ADVANCE KEY_FILE
LISTEN_CLIENT_HTTP_URLS LISTEN_CLIENT_URLS LISTEN_METRICS_URLS LISTEN_PEER_URLS LOGGER LOG_FORMAT
LOG_LEVEL LOG_OUTPUTS LOG_ROTATION_CONFIG_JSON MAX_CONCURRENT_STREAMS MAX_LEARNERS MAX_SNAPSHOTS
MAX_WALS MEMORY_MLOCK METRICS NAME PEER_AUTO_TLS PEER_CERT_ALLOWED_CN PEER_CERT_ALLOWED_HOSTNAME
PEER_CERT_FILE PEER_CLIENT_CERT_AUTH PEER_CLIENT_CERT_FILE PEER_CLIENT_KEY_FILE PEER_CRL_FILE
PEER_KEY_FILE PEER_SKIP_CLIENT_SAN_VERIFICATION PEER_TRUSTED_CA_FILE PRE_VOTE PROXY
PROXY_DIAL_TIMEOUT PROXY_FAILURE_WAIT PROXY_READ_TIMEOUT PROXY_REFRESH_INTERVAL PROXY_WRITE_TIMEOUT
QUOTA_BACKEND_BYTES RAFT_READ_TIMEOUT RAFT_WRITE_TIMEOUT ROOT_PASSWORD SELF_SIGNED_CERT_VALIDITY
SNAPSHOT_CATCHUP_ENTRIES SNAPSHOT_COUNT SOCKET_REUSE_ADDRESS SOCKET_REUSE_PORT
STOP_GRPC_SERVICE_ON_DEFRAG STRICT_RECONFIG_CHECK TLS_MAX_VERSION TLS_MIN_VERSION TRUSTED_CA_FILE
TXN_MODE_WRITE_WITH_SHARED_BUFFER UNSAFE_NO_FSYNC V2_DEPRECATION WAL_DIR WARNING_APPLY_DURATION
WARNING_UNARY_REQUEST_DURATION WATCH_PROGRESS_NOTIFY_INTERVAL
"""
ETCD_VARIABLES = frozenset(
    prefix + name
    for name in _ETCD_SERVER_NAMES.split()
    for prefix in ("ETCD_", "ETCD_EXPERIMENTAL_")
    if prefix + name not in FIELDS
)
"""The variables that configure an etcd server.

They are listed, because ETCD_ is also the prefix of clients' variables and of those that
Kubernetes sets for a service named etcd.
"""


_ETCD_SECURITY = re.compile(
    r"ETCD_(EXPERIMENTAL_)?(ROOT_PASSWORD|HOST_WHITELIST|(PEER_)?(AUTO_TLS|CERT_FILE|KEY_FILE"
    r"|TRUSTED_CA_FILE|CLIENT_CERT_AUTH)|.*_CRL_FILE|.*_ALLOWED_(CN|HOSTNAME))"
)
"""The variables that restrict access to an etcd server. Ignoring one would leave a node open."""
_ETCD_LISTENERS = re.compile(r"ETCD_(EXPERIMENTAL_)?LISTEN_(CLIENT|CLIENT_HTTP|METRICS|PEER)_URLS")
_ETCD_TLS_URL = re.compile(r"\b(https|unixs)://")
_ETCD_ADVICE = "docs/reference/etcd.md#server-settings lists kvorum's equivalents"


def _etcd_warnings(variables: Mapping[str, str], problems: list[Problem]) -> Iterator[str]:
    """Warn of each variable of an etcd server, but add a problem if it asks for protection.

    Values are omitted, because some are secrets.
    """
    for name in sorted(variables.keys() & ETCD_VARIABLES):
        value = variables[name].strip().lower()
        what = "is a security setting of etcd, and would not protect this node"
        if _ETCD_SECURITY.fullmatch(name):
            if value not in ("", "false", "f", "0", "*"):  # Otherwise it asks for nothing.
                problems.append(Problem(name, what, f"Replace it; {_ETCD_ADVICE}."))
        elif _ETCD_LISTENERS.fullmatch(name) and _ETCD_TLS_URL.search(value):
            ours = "PEER_TLS_CERT_FILE" if "PEER" in name else "TLS_CERT_FILE"
            hint = f"Replace it; {_ETCD_ADVICE}. For TLS, set {ours}."
            problems.append(Problem(name, what, hint))
        elif value:
            yield f"{name} is a setting of etcd and has no effect; {_ETCD_ADVICE}"


# --- Env files -------------------------------------------------------------------------------

_SYNTAX_HINT = "Each line must be NAME=value, or a comment that starts with #."
_INNER_ASSIGNMENT = re.compile(r"\s([A-Z0-9_]+)[ \t]*=")
ENV_FILE_BYTES_MAX = 1 << 20


def read_env_file(path: Path) -> tuple[dict[str, str], list[Problem]]:
    """Return kvorum's and etcd's variables in an env file, and the problems in its lines.

    Quotes and comments are supported, but not interpolation. Raises ``ConfigurationError`` if the
    file cannot be read.
    """
    values: dict[str, str] = {}
    problems: list[Problem] = []
    try:
        lines = assignments(_text(path))
    except InvalidLine as error:
        problem = Problem("", f"line {error.line} cannot be read: {error.why}", _SYNTAX_HINT)
        raise configuration_error(str(path), [problem]) from None
    for found in lines:
        name, line = found.name, found.line
        swallowed = FIELDS.keys() & _INNER_ASSIGNMENT.findall(found.value)
        if name in values:
            what = f"is set a second time in line {line}"
            problems.append(Problem(name, what, "Keep one of the two lines."))
        elif name not in FIELDS and name not in ETCD_VARIABLES and name not in SWITCHES:
            problems.append(Problem(name, f"in line {line} is unknown", _nearest(name)))
        elif swallowed:
            what = f"in line {line} includes {min(swallowed)} in its value"
            problems.append(Problem(name, what, "Add the missing quote or line break."))
        else:
            values[name] = found.value
    return values, problems


def _nearest(name: str) -> str:
    near = get_close_matches(name.upper(), FIELDS, n=1)
    if near:
        return f"Did you mean {near[0]}? {FIELDS[near[0]].description}"
    return "Run `kvorum variables` to list all variables."


def _text(path: Path) -> str:
    try:
        with path.open("rb") as stream:
            return decoded(read_at_most(stream, ENV_FILE_BYTES_MAX))
    except FileNotFoundError:
        what, hint = "the file does not exist", "Pass an existing file: --env-file 1.env"
    except UnicodeDecodeError as error:
        what, hint = f"byte {error.start} is not UTF-8", "Save the file as UTF-8."
    except OSError as error:
        what, hint = f"cannot be read: {error.strerror}", "Check the path and its permissions."
    raise configuration_error(str(path), [Problem("", what, hint)])


# --- Loading ---------------------------------------------------------------------------------

KEPT_IF_EMPTY = frozenset(
    {
        "ALLOWED_HOSTS",
        "ALLOWED_ORIGINS",
        "OTEL_RESOURCE_ATTRIBUTES",
        "OTHER_NODES",
        ENDPOINT,
        "DATA_DIR",
        "EXECUTED_COMMANDS_KEY",
        "SELF_ADDRESS",
        "SELF_ID",
    }
)
"""Variables for which an empty value in the environment does not count as unset.

In the first group, empty has a meaning. In the second it is an error, because falling back to the
default would start a different node or use different data.
"""

_PATHS = tuple(name for name, field in FIELDS.items() if field.annotation in (Path, Path | None))
UNPARSED = re.compile(r"""^[\s"'“‘#]|[\s"”]$|\s#""")
"""Env file syntax in a value. `docker run --env-file` passes on all of it, and systemd comments."""

_SET_BY_DEV = "LOG_FORMAT"
"""Overriding this causes no warning: `kvorum dev` always sets it, and it does not affect data."""

DATA_DIR = "kvorum-data"
"""The default data directory of a node without SELF_ID."""


def load_settings(
    env_file: Path | None,
    environ: Mapping[str, str],
    *,
    name_in: Callable[[Path], str] | None = None,
) -> Settings:
    """Load settings from an env file, with overrides from ``environ``.

    Each override adds a warning, because a container image may set variables unknown to its user.
    Relative paths are resolved against the file's directory. Unknown variables are ignored in
    ``environ``, but are errors in the file. In both places, those of an etcd server add a warning,
    or an error if they concern security.

    If SELF_ID is unset, ``name_in`` derives it from the data directory; without ``name_in`` it is
    required. A partial cluster configuration is an error, because the node would otherwise run
    standalone and appear to work.

    Raises ``ConfigurationError``, which lists all problems.
    """
    values, problems = read_env_file(env_file) if env_file else ({}, [])
    given = {
        name: environ[name]
        for name in FIELDS
        if environ.get(name, "").strip() or (name in environ and name in KEPT_IF_EMPTY)
    }
    notes = [
        f"{name} in {env_file} is overridden by the environment: {name}={_shown(name, value)}"
        for name, value in given.items()
        if value.strip() != values.get(name, value).strip() and name != _SET_BY_DEV
    ]
    notes += _etcd_warnings({**values, **environ}, problems)
    switches = {
        name: values[name] for name in SWITCHES & values.keys() if not environ.get(name, "").strip()
    }
    values = {name: value for name, value in values.items() if name in FIELDS} | given
    base = env_file.parent if env_file else Path()
    notes += take_tracing(values, {**environ, **switches}, base, _faults_in)
    notes += _expand_paths(values, base, environ, problems)
    problems += (Problem(*conflict) for conflict in tls_conflicts(values, environ))
    problems += _missing(values)
    if name_in is not None and "SELF_ID" not in values:
        values["SELF_ID"] = name_in(base / values.setdefault("DATA_DIR", DATA_DIR))
    settings = _validate(values, problems)
    if problems:
        raise configuration_error(str(env_file or "environment"), problems)
    settings = settings.with_warnings([*notes, *_origin_warnings(settings.allowed_origins)])
    if env_file is None:
        return settings
    # Paths must not depend on the working directory, or the node could start without its data.
    paths = {name: getattr(settings, name) for name in map(str.lower, _PATHS)}
    moved = {name: base / path for name, path in paths.items() if path is not None}
    if settings.audit_log not in ("", "-"):
        moved["audit_log"] = str(base / settings.audit_log)
    return settings.model_copy(update=moved)


def _shown(name: str, value: str) -> str:
    """Return a variable's value for the log, without secrets."""
    return "…" if name == HEADERS else without_credentials(value)


def _origin_warnings(origins: Sequence[str]) -> list[str]:
    """Warn of each allowed origin that no browser can send, such as a pattern."""
    return [
        f"ALLOWED_ORIGINS has {origin}, which never matches: list each origin in full, without "
        "patterns, and with a non-ASCII name in its xn-- form"
        for origin in origins
        if not is_host(urlsplit(origin).hostname or "")
    ]


def _missing(values: Mapping[str, str]) -> Iterator[Problem]:
    """Yield a problem for each cluster variable that is unset although a related one is set."""
    if values.get("OTHER_NODES", "").strip():
        for name in ("SELF_ADDRESS", "SELF_ID"):
            if name not in values:
                yield Problem(name, "is missing, but OTHER_NODES is set", hint_for(name))
    elif "OTHER_NODES" not in values:
        present = [n for n in ("SELF_ADDRESS", "LISTEN_ADDRESS", "SELF_ID") if n in values]
        if present:
            hint = f"{hint_for('OTHER_NODES')}. For a single node: OTHER_NODES="
            yield Problem("OTHER_NODES", f"is missing, but {present[0]} is set", hint)


def _expand_paths(
    values: dict[str, str], base: Path, environ: Mapping[str, str], problems: list[Problem]
) -> Iterator[str]:
    """Expand ``~`` and variables in the paths in ``values``, and yield any warnings.

    A path with quotes or a comment is a problem, because it would name a new, empty directory.
    A path that exists as written is kept, because it may hold the data of a node.
    """
    for name in (*_PATHS, "AUDIT_LOG"):
        text = values.get(name, "")
        if UNPARSED.search(text):
            what = f"{text!r} includes quotes, a comment or surrounding spaces"
            if os.path.lexists(base / text):
                yield f"{name} {what}, and is used because that path exists"
            else:
                hint = "Remove them. If they are part of the name, create that path first."
                problems.append(Problem(name, what, hint))
        elif text.startswith("~") or "$" in text:
            if os.path.lexists(base / text):
                yield f"{name} is not expanded, because {(base / text).absolute()} exists"
                continue
            try:
                values[name] = expand_path(text, environ)
            except ValueError as error:
                problems.append(Problem(name, str(error), "Write the full path instead."))


def _faults_in(values: Mapping[str, str]) -> dict[str, str]:
    """Map each invalid environment variable, except SELF_ID, to its error message."""
    return {found.variable: found.what for found in problems_in({**values, "SELF_ID": "any"})}


def _validate(values: dict[str, str], problems: list[Problem]) -> Settings:
    found = list(problems_in(values))
    wrong = {problem.variable for problem in found}
    reported = {problem.variable for problem in problems} - values.keys()  # as missing
    problems += [problem for problem in found if problem.variable not in reported]
    # To check the others, drop the invalid variables, or use an example for a required one.
    valid = {name: value for name, value in values.items() if name not in wrong}
    required = (name for name in wrong if FIELDS[name].is_required())
    examples = {name: str((FIELDS[name].examples or [""])[0]) for name in required}
    settings = Settings.model_validate(valid | examples)
    rules = (_timeouts, _addresses, _sizes, _replica, _tls, _client_certificates, _oidc)
    conflicts = chain.from_iterable(rule(settings) for rule in rules)
    problems += [problem for involved, problem in conflicts if not involved & wrong]
    return settings


type Conflicts = Iterator[tuple[set[str], Problem]]
"""Problems between variables, each with the names of the variables involved."""


def _timeouts(settings: Settings) -> Conflicts:
    low, high = settings.min_election_timeout_ms, settings.max_election_timeout_ms
    name, broadcast = "MIN_ELECTION_TIMEOUT_MS", settings.broadcast_time_ms
    if low >= high:
        what = f"{low} is not less than MAX_ELECTION_TIMEOUT_MS, {high}"
        hint = "The timeout is chosen at random in this range; a wide range avoids split votes."
        yield {name, "MAX_ELECTION_TIMEOUT_MS"}, Problem(name, what, hint)
    if low < 2 * broadcast:
        what = f"{low} is less than twice BROADCAST_TIME_MS, {broadcast}"
        hint = (
            "One late heartbeat would start an election. Five to ten times BROADCAST_TIME_MS "
            f"is usual: {5 * broadcast} to {10 * broadcast}."
        )
        yield {name, "BROADCAST_TIME_MS"}, Problem(name, what, hint)


def _addresses(settings: Settings) -> Conflicts:
    peers = {"SELF_ADDRESS": settings.self_address, "LISTEN_ADDRESS": settings.listen_address}
    for name, address in peers.items():
        if collide(settings.rest_address, address):
            what = f"{settings.rest_address} is taken by {name}, {address}"
            hint = "Clients and peers need separate ports, for example 8081 and 8001."
            yield {"REST_ADDRESS", name, "SELF_ADDRESS"}, Problem("REST_ADDRESS", what, hint)
            return
    peers["REST_ADDRESS"] = settings.rest_address
    for name, address in peers.items():
        if settings.etcd_address and collide(settings.etcd_address, address):
            what = f"{settings.etcd_address} is taken by {name}, {address}"
            hint = "The etcd API needs its own port, for example 2379."
            yield {"ETCD_ADDRESS", name, "SELF_ADDRESS"}, Problem("ETCD_ADDRESS", what, hint)
            return
    if settings.rest_address in settings.other_nodes:
        what = f"{settings.rest_address} is also listed in OTHER_NODES"
        hint = "OTHER_NODES takes peer addresses (SELF_ADDRESS), not client addresses."
        yield {"REST_ADDRESS", "OTHER_NODES"}, Problem("REST_ADDRESS", what, hint)


def _replica(settings: Settings) -> Conflicts:
    if settings.read_replica and not settings.other_nodes:
        what = "is true, but OTHER_NODES is empty, so there is no cluster to join"
        hint = "List the voters of the running cluster in OTHER_NODES."
        yield {"READ_REPLICA", "OTHER_NODES"}, Problem("READ_REPLICA", what, hint)


def _sizes(settings: Settings) -> Conflicts:
    reserved_bytes = len(settings.executed_commands_key.encode())
    if reserved_bytes > settings.key_bytes_max:
        name = "EXECUTED_COMMANDS_KEY"
        what = f"has {reserved_bytes} bytes, more than KEY_BYTES_MAX, {settings.key_bytes_max}"
        hint = "The key size limit applies to it too. Shorten it."
        yield {name, "KEY_BYTES_MAX"}, Problem(name, what, hint)
    write_bytes = settings.key_bytes_max + 2 * settings.value_bytes_max
    if write_bytes > settings.pending_bytes_max:
        name = "PENDING_BYTES_MAX"
        what = f"{settings.pending_bytes_max} is less than the largest write, {write_bytes}"
        hint = "A compare-and-set holds two values: allow KEY_BYTES_MAX + 2 × VALUE_BYTES_MAX."
        yield {name, "KEY_BYTES_MAX", "VALUE_BYTES_MAX"}, Problem(name, what, hint)


def _client_certificates(settings: Settings) -> Conflicts:
    if not settings.tls_client_cert_required:
        return
    name, ca = "TLS_CLIENT_CERT_REQUIRED", "TLS_CLIENT_CA_FILE"
    if settings.tls_client_ca_file is None:
        yield {name, ca}, Problem(ca, f"is missing, but {name} is true", hint_for(ca))
    elif settings.tls_mode != "required":
        what = f"is true, but TLS_MODE is {settings.tls_mode}"
        hint = "Plain HTTP carries no certificate. Set TLS_MODE=required."
        yield {name, "TLS_MODE"}, Problem(name, what, hint)


def _oidc(settings: Settings) -> Conflicts:
    names = {name for name in FIELDS if name.startswith("OIDC_")}
    given = sorted(name for name in names if getattr(settings, name.lower()))
    needed = {
        "OIDC_ISSUER": settings.oidc_issuer or settings.oidc_discovery_url,
        "OIDC_AUDIENCE": settings.oidc_audience,
    }
    for name, value in needed.items():
        if given and not value:
            yield names, Problem(name, f"is missing, but {given[0]} is set", hint_for(name))


def _tls(settings: Settings) -> Conflicts:
    """Yield a problem for each TLS file variable that is unset although a related one is set."""
    for prefix, needed in (("TLS", ("CERT", "KEY")), ("PEER_TLS", ("CERT", "KEY", "CA"))):
        mode = getattr(settings, f"{prefix}_MODE".lower())
        names = [name for name in _PATHS if name.startswith(prefix)]
        reasons = [f"{prefix}_MODE={mode}"] if mode != "off" else []
        reasons += [name for name in names if getattr(settings, name.lower()) is not None]
        for kind in needed:
            name = f"{prefix}_{kind}_FILE"
            if reasons and getattr(settings, name.lower()) is None:
                problem = Problem(name, f"is missing, but {reasons[0]} is set", hint_for(name))
                yield {name, f"{prefix}_MODE"}, problem
