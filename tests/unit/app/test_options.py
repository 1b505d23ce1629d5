"""The options that a node derives from its settings."""

import pytest

from kvorum.app.options import machine_name, node_options, transport_options
from kvorum.settings.load import load_settings
from tests.unit.app.identity import IDENTITY


@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        ("", ""),
        ("etcd.example:2379", "etcd.example:2379"),
        ("0.0.0.0:2379", "kv-0.kv:2379"),
        ("[::1]:2379", "[::1]:2379"),
    ],
)
def test_the_advertised_etcd_address_uses_the_peer_host(setting: str, expected: str) -> None:
    environ = {"SELF_ID": "Node-1", "SELF_ADDRESS": "kv-0.kv:8001", "OTHER_NODES": ""}
    settings = load_settings(None, {**environ, "ETCD_ADDRESS": setting})
    assert (
        transport_options(settings, IDENTITY, (), "0.3.0", descriptors=4).etcd_address == expected
    )


@pytest.mark.parametrize(
    ("election_ms", "most_ms"), [("500", 450), ("150", 135), ("20", 100), ("5000", 1000)]
)
def test_peers_redial_before_an_emptied_node_can_elect_itself(
    election_ms: str, most_ms: int
) -> None:
    environ = {"SELF_ID": "Node-1", "SELF_ADDRESS": "kv-0.kv:8001", "OTHER_NODES": ""}
    times = {"MIN_ELECTION_TIMEOUT_MS": election_ms, "BROADCAST_TIME_MS": "5"}
    settings = load_settings(None, {**environ, **times, "MAX_ELECTION_TIMEOUT_MS": "9000"})
    options = transport_options(settings, IDENTITY, (), "0.3.0", descriptors=4)
    assert options.reconnect_max_ms == most_ms


def test_outcomes_are_kept_as_long_as_clients_repeat_their_writes() -> None:
    environ = {"SELF_ID": "Node-1", "SELF_ADDRESS": "kv-0.kv:8001", "OTHER_NODES": ""}
    settings = load_settings(None, {**environ, "OUTCOMES_AGE_S_MAX": "5"})
    assert node_options(settings, IDENTITY, has_open_peers=False).outcomes_age_s_max == 20


def test_the_advertised_etcd_address_can_differ_from_the_bound_one() -> None:
    addresses = {"ETCD_ADDRESS": "0.0.0.0:2379", "ETCD_ADVERTISE_ADDRESS": "kv.example:32379"}
    settings = load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": "", **addresses})
    assert node_options(settings, IDENTITY, has_open_peers=False).etcd_address == "kv.example:32379"


@pytest.mark.parametrize(
    ("environ", "age_s"),
    [
        ({}, 366 * 86_400),
        ({"ETCD_ADDRESS": "localhost:2379"}, 366 * 86_400),
        ({"ETCD_ADDRESS": "localhost:2379", "HISTORY_AGE_S_MAX": "3600"}, 3600),
    ],
)
def test_history_lasts_a_year_unless_configured(environ: dict[str, str], age_s: int) -> None:
    settings = load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": "", **environ})
    assert node_options(settings, IDENTITY, has_open_peers=False).history_age_s_max == age_s


@pytest.mark.parametrize(
    ("environ", "age_s"),
    [
        ({}, 30),
        ({"HISTORY_BYTES_MAX": str(1 << 30)}, 30),
        ({"HISTORY_BYTES_MAX": str(1 << 20)}, 0),
        ({"HISTORY_REVISIONS_MAX": "2000"}, 0),
        ({"HISTORY_REVISIONS_MAX": "2000", "HISTORY_AGE_S_MIN": "5"}, 5),
    ],
)
def test_a_lowered_history_limit_is_strict_unless_a_minimum_age_is_set(
    environ: dict[str, str], age_s: int
) -> None:
    settings = load_settings(None, {"SELF_ID": "Node-1", "OTHER_NODES": "", **environ})
    assert node_options(settings, IDENTITY, has_open_peers=False).history_age_s_min == age_s


@pytest.mark.parametrize(
    ("address", "setting", "machine"),
    [
        ("kv-0.kv:8001", "worker-1", "worker-1"),
        ("kv-0.kv:8001", "", "kv-0.kv"),
        ("localhost:8001", "", ""),
        ("[::1]:8001", "", ""),
    ],
)
def test_the_machine_defaults_to_the_peer_host(address: str, setting: str, machine: str) -> None:
    environ = {"SELF_ID": "Node-1", "SELF_ADDRESS": address, "OTHER_NODES": ""}
    assert machine_name(load_settings(None, {**environ, "SELF_MACHINE": setting})) == machine
