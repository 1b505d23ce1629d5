"""Commands that connect to nodes over TLS."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cli.command_line import CommandLine
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[tuple[NodeProcess, NodeProcess]]:
    directories = tmp_path / "one", tmp_path / "other"
    for directory in directories:
        directory.mkdir()
    one, other = map(NodeProcess, directories)
    try:
        yield one, other
    finally:
        one.close()
        other.close()


def test_keys_move_between_two_clusters_by_tls(
    nodes: tuple[NodeProcess, NodeProcess], tmp_path: Path
) -> None:
    """Every CA file holds only an intermediate CA, as cert-manager writes with Vault."""
    authority = Authority(tmp_path, "root").below("intermediate")
    pair, alice = authority.node(), authority.user("alice")
    files = {
        "TLS_CERT_FILE": str(pair.certificate),
        "TLS_KEY_FILE": str(pair.key),
        "TLS_CLIENT_CA_FILE": str(authority.ca),
    }
    addresses = [f"localhost:{free_port()}" for _ in nodes]
    runs = []
    for node, address in zip(nodes, addresses, strict=True):
        node.launch(ETCD_ADDRESS=address, **files)
        run = CommandLine(f"https://{node.environ['REST_ADDRESS']}")
        run.environ |= {
            "KVORUM_CACERT": str(authority.ca),
            "KVORUM_CERT": str(alice.certificate),
            "KVORUM_KEY": str(alice.key),
        }
        run("selftest", "--timeout", "30s")
        runs.append(run)
    one, other = runs
    one("put", "colour", "green")
    source = ("--from-etcd", f"https://{addresses[0]}", "--etcd-cacert", str(authority.ca))
    source += ("--etcd-cert", str(alice.certificate), "--etcd-key", str(alice.key))
    assert "every key up to revision" in other("import", *source, "--once").out
    assert "green" in other("get", "colour").out
    assert "certificate" in other("get", "colour", "--cacert", str(pair.key), code=1).err
