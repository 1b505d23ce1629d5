"""The chart's setting names, bounds and defaults match those of the service."""

import json
from typing import Any

import pytest

from kvorum.settings.load import load_settings
from kvorum.settings.model import FIELDS
from tests.deploy.chart.helm import (
    CHART,
    OWNED,
    Manifest,
    Refused,
    environment,
    expanded,
    node,
    notes,
    one,
    render,
    settings,
)


def test_the_schema_knows_exactly_the_settings() -> None:
    schema = json.loads((CHART / "values.schema.json").read_text(encoding="utf-8"))
    config = schema["properties"]["config"]

    assert set(config["properties"]) == set(FIELDS)
    assert config["additionalProperties"] is False


def test_the_settings_loader_accepts_the_rendered_environment(manifests: list[Manifest]) -> None:
    """The real settings loader accepts it and removes the node itself from OTHER_NODES."""
    variables = expanded(manifests)
    found = load_settings(None, variables)

    assert found.self_id == one(manifests, "StatefulSet")["metadata"]["name"] + "-0"
    assert found.self_address not in found.other_nodes
    assert len(found.members) == len(variables["OTHER_NODES"].split(","))
    assert str(found.data_dir) == "/var/lib/kvorum"


def test_all_nodes_derive_the_same_members(default: list[Manifest]) -> None:
    assert len({load_settings(None, expanded(default, n)).members for n in range(3)}) == 1


@pytest.mark.parametrize("quota", ["4GiB", "4Gi", "4.5 gb", "4194304kib", "4000000KB"])
def test_the_chart_reads_sizes_as_a_node_does(quota: str) -> None:
    quota_bytes = load_settings(None, {"QUOTA_BYTES": quota}, name_in=lambda _: "a").quota_bytes
    assert f"for QUOTA_BYTES={quota_bytes}." in notes({"config.QUOTA_BYTES": quota})


def test_the_chart_reads_durations_as_a_node_does() -> None:
    config = {"MIN_ELECTION_TIMEOUT_MS": "1.5s", "MAX_ELECTION_TIMEOUT_MS": "1s 501ms"}
    found = load_settings(None, expanded(render({"config": config | {"TOKEN_TTL_S": "1d"}})))
    assert (found.min_election_timeout_ms, found.token_ttl_s) == (1500, 86_400)
    with pytest.raises(Refused, match=r"\(1500\) must be less than"):
        render({"config": config | {"MAX_ELECTION_TIMEOUT_MS": 1500}})
    with pytest.raises(Refused, match="TOKEN_TTL_S"):
        render({"config.TOKEN_TTL_S": "1GiB"})


def test_numbers_arrive_as_they_were_written(full: list[Manifest]) -> None:
    """Helm reads numbers as floats: 4294967296 must not become 4.294967296e+09."""
    variables = settings(full)

    assert variables["QUOTA_BYTES"] == "4294967296"
    assert variables["MIN_ELECTION_TIMEOUT_MS"] == "1000"
    assert variables["OTEL_TRACES_SAMPLER_ARG"] == "0.05"


def test_no_setting_is_in_both_the_config_map_and_the_pod(full: list[Manifest]) -> None:
    assert not set(settings(full)) & set(environment(node(full)))


def test_null_means_the_default(renders: dict[str, list[Manifest]]) -> None:
    variables = settings(renders["nulls"])

    assert "LOG_LEVEL" not in variables
    assert variables["QUOTA_BYTES"] == "0"


def test_own_hosts_come_beside_those_of_the_chart_and_own_sites_replace_them() -> None:
    """Jobs need the chart's hosts, whereas a user who lists origins may want only those."""
    ways_in = {"ingress.enabled": True, "ingress.hosts": ["kv.example", "*.kv.example"]}
    ways_in["exposeWithoutTls"] = True
    own = {"ALLOWED_ORIGINS": "https://console.example", "ALLOWED_HOSTS": "proxy.example"}
    found = load_settings(None, expanded(render(ways_in | {"config": own})))

    assert set(found.allowed_origins) == {"https://console.example"}
    assert {"kv.example", "proxy.example", "prod-kvorum.data.svc"} <= set(found.allowed_hosts)
    assert "ALLOWED_HOSTS" not in settings(render(ways_in)), "which means any"


def test_every_setting_can_be_given() -> None:
    """Each setting is given its default in the schema's form, and the node must read it back."""
    values: dict[str, Any] = {}
    depending = ("OTEL_RESOURCE_ATTRIBUTES", "TLS_MODE", "PEER_TLS_MODE")
    depending += ("AUTH_SETUP_DIR", "CLUSTER_SECRET_FILE")
    for name, field in FIELDS.items():
        if name not in OWNED and name not in depending:
            values[name] = field.get_default(call_default_factory=False)
    texts = {name: ",".join(v) if isinstance(v, tuple) else v for name, v in values.items()}
    variables = expanded(render({"config": texts, "tls.peers": "off"}))
    found = load_settings(None, variables)

    assert {name for name, value in values.items() if value is not None} <= set(variables)
    for name, value in values.items():
        assert getattr(found, name.lower()) == value


def test_a_setting_changes_the_pods_checksum(default: list[Manifest]) -> None:
    def checksum(manifests: list[Manifest]) -> object:
        template = one(manifests, "StatefulSet")["spec"]["template"]
        return template["metadata"]["annotations"]["checksum/config"]

    assert checksum(render({"config": {"LOG_LEVEL": "debug"}})) != checksum(default)
