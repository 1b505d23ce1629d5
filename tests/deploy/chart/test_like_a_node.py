"""Helm accepts the settings with which a node starts, and rejects the others.

The node's own loader decides each case. Helm reports all problems at once, so one run checks a
value of every setting.
"""

import re
from collections.abc import Iterator, Mapping
from itertools import zip_longest

import pytest

from kvorum.errors import ConfigurationError
from kvorum.settings.load import load_settings
from kvorum.settings.model import UNIT, Settings
from tests.deploy.chart.helm import (
    OWNED,
    Refused,
    environment,
    expanded,
    node,
    notes,
    render,
    settings,
    template,
)

NUMBERS = (
    *("", " ", "0", "-0", "-1", "+100", " 100 ", "0100", "09", "2_000", "2__000", "_2000", "2000_"),
    *("2000.0", "2000.", "2000.5", "2e3", "0x800", "2 000", "2,000", "9" * 30, "many", "true"),
)
SIZES = (
    *("2Mi", "10Mi", "4MiB", "4.000001Mi", "4.0000001Mi", "2 mb", "2048KIB", "2.Mi", ".5Gi", "2m"),
    *("0.5b", "2000B", "2ib", "2Pi", "Mi", "-2Mi", "+2Mi", "2Mi1Ki", "1h", "99999999999999Ti"),
)
DURATIONS = (
    *("730d", "366d", "366d1s", "52w", "1y", "2y", "1m30s", " 1 min 1 s ", "1.5s", "0.07s", "1.1h"),
    *("1000ms", "1500ms", "0.5ms", "0s", "1H", "1m30", "1.5.5s", "-1s", "s", "1GiB", "1sec"),
)
BOOLEANS = ("", "true", "False", "YES", "n", "on", "off", "t", "1", "0", "2", " true", "enabled")
TEXTS = {
    "EXECUTED_COMMANDS_KEY": ("", " ", "_done"),
    "SELF_ZONE": ("", "é" * 253, "a" * 254),
    "INITIAL_CLUSTER_UID": (" ", "ci_1-a", "a b", "a" * 65),
    "LOG_LEVEL": ("", "WARN", "Debug", "info ", "trace"),
    "LOG_FORMAT": ("JSON", "text"),
    "PEER_TLS_MODE": ("", "OFF", "false", "on"),
    "PEER_ALIAS": ("", "{}.Kv.", "a-{}{}", "kv.example", "{}:8001", "{a}.kv", "-{}", " {}"),
    "REST_URL": (
        *("HTTPS://a", " http://[::1]:1/b/ ", "http://u:p@a?", "a.example", "ftp://a", "http://"),
        *("http://a/?b", "http://a#b", "http://:1"),
    ),
    "ETCD_ADDRESS": (
        *("0.0.0.0:2379", " [::]:65535 ", "[::ffff:1.2.3.4]:1", "A_b.:1", "2379", ":2379", "a"),
        *("a:0", "a:65536", "a:01", "::1:2379", "[a]:1", "http://a:2379", "a..b:1"),
    ),
    "ETCD_ADVERTISE_ADDRESS": ("a:2379", "[::1]:1", "0.0.0.0:2379", "[::]:2379", "a"),
    "ALLOWED_HOSTS": ("", "*", "A.example., b", "a,", "a:80", "*.a", "http://a", "a b"),
    "ALLOWED_ORIGINS": (
        *("", "https://A:8443/, http://[::1]", "http://a:", "*", "a.example", "https://a/b"),
        *("https://a,", "https://a:65536", "https://a:b", "https://a?b"),
    ),
    "OIDC_JWKS_URL": ("https://a/keys?b", "http://a", "https://u@a", "https://a b"),
    "CLUSTER_SECRET_FILE": ("", "/a b", '"/a"', "/a ", "/a # b"),
    "AUDIT_LOG": ("-", "'/a'"),
}
CONTEXT = {"SELF_ID": "a", "OTHER_NODES": ""}


def candidates() -> dict[str, list[str]]:
    """Return the texts to try for each setting: its bounds, and for some, other spellings."""
    table = {name: list(texts) for name, texts in TEXTS.items()}
    table["AUDIT_READS"] = list(BOOLEANS)
    table["WATCHERS_MAX"] = list(NUMBERS)
    table["SLOW_REQUEST_BYTES"] = list(NUMBERS)
    table["VALUE_BYTES_MAX"] = list(SIZES)
    table["HISTORY_AGE_S_MAX"] = list(DURATIONS)
    table["SLOW_REQUEST_MS"] = list(DURATIONS)
    for name, field in Settings.model_json_schema()["properties"].items():
        if field.get("type") == "integer" and name not in OWNED:
            unit = UNIT.search(name.lower())
            suffix = {"bytes": "B", "ms": "ms", "s": "s"}[unit[1]] if unit else ""
            low, high = field["minimum"], field["maximum"]
            bounds = [f"{number}{suffix}" for number in (low - 1, low, high, high + 1)]
            table[name] = bounds + table.get(name, [])
    return table


def rounds() -> Iterator[dict[str, str]]:
    table = candidates()
    for texts in zip_longest(*table.values()):
        yield {name: text for name, text in zip(table, texts, strict=True) if text is not None}


def node_rejects(variables: Mapping[str, str]) -> str:
    """Return the node's error, or "" if it starts."""
    try:
        load_settings(None, variables)
    except ConfigurationError as error:
        return str(error)
    return ""


def helm_rejects(values: Mapping[str, object]) -> str:
    """Return Helm's error, or "" if it renders the chart."""
    try:
        template(values)
    except Refused as error:
        assert "kvorum: invalid values" in str(error)  # noqa: PT017 - both outcomes are expected
        return str(error)
    return ""


def placed(texts: Mapping[str, object], where: str) -> dict[str, object]:
    if where == "config":
        return {"config": dict(texts)}
    return {"extraEnv": [{"name": name, "value": text} for name, text in texts.items()]}


def is_invalid(name: str, text: str) -> bool:
    """Return whether a node rejects a value by itself, and not for a conflict with another one."""
    problems = re.findall(rf"^  {name} (.*)", node_rejects(CONTEXT | {name: text}), re.MULTILINE)
    return any(not re.search("_MS, |_MAX, |largest write", what) for what in problems)


@pytest.mark.parametrize("where", ["config", pytest.param("extraEnv", marks=pytest.mark.long)])
def test_each_value_is_judged_as_by_a_node(where: str) -> None:
    differences = []
    for texts in rounds():
        error = helm_rejects(placed(texts, where))
        rejected = re.findall(r'- (?:config\.)?(\w+)(?: in extraEnv)? is ".*", but it must', error)
        for name, text in texts.items():
            if (name in rejected) != is_invalid(name, text):
                differences.append((name, text, "Helm" if name in rejected else "only the node"))
    assert differences == []


PAIR = {"TLS_CERT_FILE": "/a", "TLS_KEY_FILE": "/b"}
PEERS = {"PEER_TLS_CERT_FILE": "/a", "PEER_TLS_KEY_FILE": "/b", "PEER_TLS_CA_FILE": "/c"}
CERTIFIED = PAIR | {"TLS_CLIENT_CERT_REQUIRED": "on", "TLS_CLIENT_CA_FILE": "/c"}
COMBINATIONS = [
    {"MIN_ELECTION_TIMEOUT_MS": "0.7s"},
    {"BROADCAST_TIME_MS": "251"},
    {"BROADCAST_TIME_MS": "0250", "MAX_ELECTION_TIMEOUT_MS": "501", "KEY_BYTES_MAX": "9"},
    {"KEY_BYTES_MAX": "8"},
    {"KEY_BYTES_MAX": "3", "EXECUTED_COMMANDS_KEY": "éé"},
    {"VALUE_BYTES_MAX": "1Ki", "PENDING_BYTES_MAX": "6Ki", "ETCD_ADDRESS": "a:18001"},
    {"VALUE_BYTES_MAX": "1Ki", "PENDING_BYTES_MAX": "6143"},
    {"VALUE_BYTES_MAX": "1Ki", "PENDING_BYTES_MAX": "3Ki", "KEY_BYTES_MAX": "1025"},
    {"ETCD_ADDRESS": "localhost:8081"},
    {"TLS_MODE": "optional"},
    {"TLS_MODE": "off", "TLS_CLIENT_CA_FILE": "/c"},
    PEERS | {"PEER_TLS_CA_FILE": ""},
    PEERS | CERTIFIED,
    CERTIFIED | {"TLS_MODE": "optional"},
    CERTIFIED | {"TLS_CLIENT_CA_FILE": ""},
    {"OIDC_ISSUER": "https://a"},
    {"OIDC_AUDIENCE": "kvorum"},
    {"OIDC_DISCOVERY_URL": "https://a", "OIDC_AUDIENCE": "kvorum", "OTEL_TRACES_SAMPLER": "often"},
]


@pytest.mark.parametrize("texts", COMBINATIONS, ids=str)
def test_each_combination_is_judged_as_by_a_node(texts: dict[str, str]) -> None:
    by_node = node_rejects(expanded(render()) | texts)
    by_helm = helm_rejects(placed(texts, "extraEnv"))
    assert bool(by_helm) == bool(by_node), by_helm or by_node


def test_a_node_starts_with_values_of_other_yaml_types_and_from_several_places() -> None:
    config = {
        "SELF_ZONE": 1,
        "AUDIT_READS": 1,
        "MIN_ELECTION_TIMEOUT_MS": 1000,
        "OTEL_EXPORTER_OTLP_ENDPOINT": "http://otel",
        "OTEL_EXPORTER_OTLP_PROTOCOL": "GRPC",
        "OTEL_TRACES_SAMPLER_ARG": 0.00001,
    }
    more = placed({"MAX_ELECTION_TIMEOUT_MS": "2s", "AUTO_REPAIR": False}, "extraEnv")
    found = load_settings(None, expanded(render({"config": config} | more)))

    assert (found.self_zone, found.audit_reads, found.auto_repair) == ("1", True, False)
    assert (found.collector_url, found.warnings) == ("http://otel:4317", ())


SECRET = {"secretKeyRef": {"name": "own", "key": "a"}}


@pytest.mark.parametrize(
    "values",
    [
        {"config.OIDC_ISSUER": "https://a", "existingSecret": "own"},
        placed({"MIN_ELECTION_TIMEOUT_MS": "1s"}, "extraEnv")
        | {"extraEnvFrom": [{"configMapRef": {"name": "own"}}]},
        {
            "config": {"OIDC_ISSUER": "https://a", "MIN_ELECTION_TIMEOUT_MS": "1s"},
            "extraEnv": [
                {"name": "OIDC_AUDIENCE", "valueFrom": SECRET},
                {"name": "MAX_ELECTION_TIMEOUT_MS", "valueFrom": SECRET},
                {"name": "PEER_TLS_MODE", "valueFrom": SECRET},
                {"name": "QUOTA_BYTES", "value": "$(LIMIT)"},
                {"name": "ETCD_ADVERTISE_ADDRESS", "value": "$(POD_NAME).kv.example:2379"},
                {"name": "LOG_LEVEL"},
            ],
        },
    ],
)
def test_what_only_the_pod_knows_is_accepted(values: dict[str, object]) -> None:
    assert helm_rejects(values) == ""


def test_settings_that_the_chart_derives_are_checked() -> None:
    ingress = {"ingress.enabled": True, "ingress.hosts": ["kv.example/path"]}
    assert "ALLOWED_ORIGINS is" in helm_rejects(ingress)


def test_the_sizing_reads_the_quota_in_extra_env() -> None:
    assert "for QUOTA_BYTES=8589934592." in notes(placed({"QUOTA_BYTES": "8Gi"}, "extraEnv"))


def test_an_unquoted_off_means_off() -> None:
    """YAML reads it as false."""
    assert render({"tls.mode": False, "tls.peers": False}) == render({"tls.peers": "off"})
    assert "PEER_TLS_MODE" not in settings(render({"tls.mode": "generated", "tls.peers": False}))

    config = PAIR | {"TLS_MODE": False}
    found = render({"config": config} | placed({"PEER_TLS_MODE": False}, "extraEnv"))
    assert settings(found)["TLS_MODE"] == "off"
    assert environment(node(found))["PEER_TLS_MODE"] == "off"
