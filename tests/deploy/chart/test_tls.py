"""Everything in the chart that connects to the nodes follows their TLS settings."""

import ssl
from base64 import b64decode
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from kvorum.settings import load_settings
from tests.deploy.chart.generated import generated_secrets
from tests.deploy.chart.helm import (
    CHART,
    Manifest,
    connected_pods,
    containers,
    environment,
    expanded,
    node,
    notes,
    one,
    render,
)

CA = "/etc/kvorum/tls/ca.crt"
ISSUED: dict[str, object] = {"tls.mode": "cert-manager", "certificates.issuerRef.name": "internal"}
SCRAPED: dict[str, object] = {"monitoring.serviceMonitor.enabled": True}


def is_named(host: str, names: list[str]) -> bool:
    """Return whether a certificate's names, which may be wildcards, match ``host``."""
    return host in names or f"*.{host.partition('.')[2]}" in names


def test_required_tls_applies_to_probes_hooks_and_scraping() -> None:
    found = render(ISSUED | SCRAPED)
    settings = one(found, "ConfigMap", "prod-kvorum")["data"]
    assert settings["TLS_MODE"] == "required"
    voter = node(found)
    for probe in ("livenessProbe", "readinessProbe"):
        assert voter[probe]["httpGet"]["scheme"] == "HTTPS"
    assert "KVORUM_ENDPOINT" not in environment(voter)  # It would replace the admin socket.
    jobs = [pod for name, pod in connected_pods(found) if "StatefulSet" not in name]
    assert jobs
    names = one(found, "Certificate")["spec"]["dnsNames"]
    for pod in jobs:
        for container in containers(pod):
            variables = environment(container)
            for endpoint in map(urlsplit, variables["KVORUM_ENDPOINT"].split(",")):
                assert endpoint.scheme == "https"
                assert is_named(str(endpoint.hostname), names)
            assert variables["KVORUM_CACERT"] == CA
        (volume,) = [each for each in pod["spec"]["volumes"] if each["name"] == "authority"]
        assert [item["key"] for item in volume["secret"]["items"]] == ["ca.crt"]
    (scraped,) = one(found, "ServiceMonitor")["spec"]["endpoints"]
    assert scraped["scheme"] == "https"
    assert scraped["tlsConfig"]["serverName"] in names


def test_optional_tls_lets_hooks_use_both_schemes() -> None:
    """During the switch, a hook can meet both HTTPS-only and HTTP-only pods."""
    found = render(ISSUED | SCRAPED | {"tls.stage": "optional"})
    assert node(found)["livenessProbe"]["httpGet"]["scheme"] == "HTTPS", "it is no such client"
    assert "scheme" not in one(found, "ServiceMonitor")["spec"]["endpoints"][0]
    hook = one(found, "Job", "prod-kvorum-pre-upgrade")["spec"]["template"]
    variables = environment(containers(hook)[0])["KVORUM_ENDPOINT"].split(",")
    pods = [each.removeprefix("https://") for each in variables[: len(variables) // 2]]
    assert variables == [f"{scheme}://{pod}" for scheme in ("https", "http") for pod in pods]


def test_only_peers_use_tls_by_default(default: list[Manifest]) -> None:
    read = load_settings(None, expanded(default))
    volumes = one(default, "StatefulSet")["spec"]["template"]["spec"]["volumes"]
    (mounted,) = (each["secret"]["secretName"] for each in volumes if each["name"] == "tls")

    assert (read.peer_tls_mode, read.tls_mode) == ("required", "off")
    assert "ca.crt" in one(generated_secrets(default), "Secret", mounted)["data"]
    assert "scheme" not in node(default)["readinessProbe"]["httpGet"]
    assert "https://" not in str(one(default, "Job", "prod-kvorum-pre-upgrade"))


@pytest.mark.parametrize(
    "values",
    [
        {"certificates.enabled": True, "certificates.existingSecret": "own"},
        {"certificates.enabled": True, "certificates.issuerRef.name": "internal"},
        {"config": {f"PEER_TLS_{kind}_FILE": "/own" for kind in ("CERT", "KEY", "CA")}},
    ],
)
def test_peers_use_a_certificate_that_the_values_provide(values: dict[str, object]) -> None:
    found = render(values)

    assert load_settings(None, expanded(found)).peer_tls_mode == "required"
    assert {each["type"] for each in generated_secrets(found)} == {"Opaque"}


@pytest.mark.parametrize("stage", ["off", "optional"])
def test_the_notes_say_how_to_reach_required_peer_tls(stage: str) -> None:
    assert f"- tls.peers={stage}: " in notes({"tls.peers": stage})
    assert "tls.peers" not in notes()


def test_production_values_require_tls_for_clients_and_peers() -> None:
    found = render(files=[CHART / "values-production.yaml"])
    settings = one(found, "ConfigMap", "prod-kvorum")["data"]
    assert settings["TLS_MODE"] == settings["PEER_TLS_MODE"] == "required"
    assert settings["PEER_TLS_CA_FILE"] == CA


@pytest.mark.parametrize(
    ("stage", "clients", "etcd"), [("required", "https", "https"), ("optional", "http", "tcp")]
)
def test_services_declare_the_app_protocol_of_the_tls_stage(
    stage: str, clients: str, etcd: str
) -> None:
    """Every Service declares the same protocol, because a mesh uses only one per port.

    The etcd port is opaque, or the mesh would retry writes whose outcome is unknown.
    """
    values = {"tls.stage": stage, "tls.peers": stage, "etcd.enabled": True, "readReplicas": 1}
    services = [each["spec"] for each in render(ISSUED | values) if each["kind"] == "Service"]
    ports = {(port["name"], port.get("appProtocol")) for each in services for port in each["ports"]}
    assert ports == {("http", clients), ("etcd", etcd), ("grpc-peer", "tcp")}


def test_a_generated_certificate_fits(tmp_path: Path) -> None:
    secret = one(generated_secrets(render({"tls.mode": "generated"})), "Secret", "prod-kvorum-tls")
    for name, content in secret["data"].items():
        (tmp_path / name).write_bytes(b64decode(content))
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    context.load_cert_chain(tmp_path / "tls.crt", tmp_path / "tls.key")
    context.load_verify_locations(tmp_path / "ca.crt")


@pytest.mark.parametrize(
    ("duration", "renewed"),
    [("24h", "480m"), ("720h", "14400m"), ("2160h", "720h"), ("9000h", "720h")],
)
def test_a_certificate_is_renewed_within_its_lifetime(duration: str, renewed: str) -> None:
    """cert-manager rejects a renewBefore that exceeds the certificate's duration."""
    spec = one(render(ISSUED | {"certificates.duration": duration}), "Certificate")["spec"]
    assert (spec["duration"], spec["renewBefore"]) == (duration, renewed)


@pytest.mark.parametrize("public", [True, False])
def test_a_public_ca_needs_no_cacert_variable(public: bool) -> None:
    found = render(ISSUED | {"tls.publicAuthority": public, "tls.peers": "off"})
    assert ("KVORUM_CACERT" in environment(node(found))) is not public


def test_the_notes_show_tls_commands() -> None:
    message = notes({"tls.mode": "generated", "image.repository": "registry.example/kvorum"})
    assert 'curl --cacert ca.crt -u "root:$password" https://localhost:8081/key/greeting' in message
    assert "get secret prod-kvorum-tls" in message
    assert "Plaintext" not in message


def test_jobs_present_a_client_certificate_and_nodes_get_only_its_ca() -> None:
    values = {"tls.clientSecret": "clients", "tls.requireClientCertificate": True}
    backup = {"backup.enabled": True, "backup.persistence.enabled": True}
    found = render(ISSUED | values | backup | {"readReplicas": 1})
    settings = one(found, "ConfigMap", "prod-kvorum")["data"]
    assert settings["TLS_CLIENT_CERT_REQUIRED"] == "true"
    pods = list(connected_pods(found))
    assert {name.partition("/")[0] for name, _ in pods} >= {"StatefulSet", "Job", "CronJob", "Pod"}
    for name, pod in pods:
        (secret,) = [v["secret"] for v in pod["spec"]["volumes"] if v["name"] == "client-tls"]
        container = pod["spec"]["containers"][0]
        (mount,) = [each for each in container["volumeMounts"] if each["name"] == "client-tls"]
        files = [f"{mount['mountPath']}/{item['path']}" for item in secret["items"]]
        assert secret["secretName"] == "clients"
        if "StatefulSet" in name:
            assert files == [settings["TLS_CLIENT_CA_FILE"]]
        else:
            assert files == [environment(container)[each] for each in ("KVORUM_CERT", "KVORUM_KEY")]
