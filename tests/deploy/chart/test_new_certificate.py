"""Real nodes follow the certificate that the hook generates after its Secret was deleted."""

import re
import subprocess
from pathlib import Path

import pytest

from kvorum.cli.auth.certs import for_node, new_ca
from kvorum.client import Client
from tests.deploy.chart.helm import ROOT
from tests.support.processes.nodes import PodCluster

FILES = {"CA": "ca.crt", "CERT": "tls.crt", "KEY": "tls.key"}


def generated(nodes: PodCluster, days: int) -> dict[str, bytes]:
    ca = new_ca("kvorum authority")
    pair = for_node(ca, [nodes.host(number) for number in range(3)], days)
    return {"ca.crt": ca.certificate_pem, "tls.crt": pair.certificate_pem, "tls.key": pair.key_pem}


def mount(secret: dict[str, bytes], volume: Path) -> dict[str, str]:
    """Write a Secret to a pod's volume, and return the settings that use it."""
    volume.mkdir(exist_ok=True)
    for name, content in secret.items():
        (volume / name).write_bytes(content)
        (volume / name).chmod(0o600)
    return {f"PEER_TLS_{kind}_FILE": str(volume / name) for kind, name in FILES.items()}


def checked_as_in_the_runbook(address: str, volume: Path) -> tuple[str, str]:
    """Return the end of the mounted certificate, and of the one that a node presents."""
    runbook = (ROOT / "docs/runbooks/certificates.md").read_text("utf-8")
    [script] = re.findall(r"```sh\n(.*?)```", runbook, re.DOTALL)
    script = script.replace("/etc/kvorum/tls", str(volume)).replace("localhost:8001", address)
    done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, check=True)
    mounted, _, presented = re.findall(r"notAfter=(.*)", done.stdout)
    return mounted, presented


@pytest.mark.long
def test_running_pods_load_the_new_ca_and_accept_a_new_pod(tmp_path: Path) -> None:
    volumes = [tmp_path / f"tls-{number}" for number in range(3)]
    with PodCluster(tmp_path, 3) as nodes, Client(nodes.endpoints([2]), timeout_s=60) as client:
        lost, new = generated(nodes, 100), generated(nodes, 200)
        for number in range(3):
            nodes.start(number, **mount(lost, volumes[number]))
        nodes.await_ready(range(3))
        client.put("before", 1)

        nodes[2].stop()  # The upgrade replaces it before the kubelets have updated the others.
        nodes.start(2, **mount(new, volumes[2]))
        for number in (0, 1):
            mount(new, volumes[number])
        nodes.await_ready(range(3))
        client.put("after", client.value("before"))

        mounted, presented = checked_as_in_the_runbook(nodes.peer(2), volumes[2])
        assert mounted == presented
