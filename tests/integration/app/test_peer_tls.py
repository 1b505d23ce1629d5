"""TLS certificates between nodes."""

from functools import partial
from pathlib import Path

from kvorum.client import Client
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually


def test_a_plain_text_fallback_after_a_failed_verification_is_logged(tmp_path: Path) -> None:
    """These nodes would lose contact if PEER_TLS_MODE were changed to required."""
    with PodCluster(tmp_path, 2) as nodes:
        for number in range(2):
            authority = Authority(tmp_path, f"ca-{number}")
            pair = authority.node(f"tls-{number}", hosts=[nodes.host(number)])
            nodes.start(
                number,
                PEER_TLS_MODE="optional",
                PEER_TLS_CERT_FILE=str(pair.certificate),
                PEER_TLS_KEY_FILE=str(pair.key),
                PEER_TLS_CA_FILE=str(authority.ca),
            )
        nodes.await_ready(range(2))
        for number in range(2):
            message = f"speaking plain text with peer {nodes.peer(1 - number)}"
            eventually(message, partial(_is_logged, nodes, number, message))


def test_a_read_replica_with_a_certificate_of_its_own_waits_for_an_operator(
    tmp_path: Path,
) -> None:
    """Any program might hold such a certificate, and a member can read all data."""
    authority = Authority(tmp_path)
    with PodCluster(tmp_path, 3) as nodes:

        def start(number: int, **changes: str) -> None:
            pair = authority.node(f"tls-{number}", hosts=[nodes.host(number)])
            files = {
                "PEER_TLS_CERT_FILE": str(pair.certificate),
                "PEER_TLS_KEY_FILE": str(pair.key),
                "PEER_TLS_CA_FILE": str(authority.ca),
            }
            nodes.start(number, **files, **changes)

        for number in range(3):
            start(number)
        nodes.await_ready(range(3))
        start(5, READ_REPLICA="true")
        advice = f"run `kvorum member add {nodes.peer(5)}`"
        eventually("a member tells", lambda: any(advice in nodes[n].full_log for n in range(3)))
        with Client(nodes.endpoints(range(3))) as client:
            assert len(client.cluster.members().members) == 3
            client.cluster.add(nodes.peer(5))
            nodes.await_ready([5])
            assert client.cluster.members().members[-1].role == "learner"


def _is_logged(nodes: PodCluster, number: int, text: str) -> bool:
    return text in nodes[number].full_log
