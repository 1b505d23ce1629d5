"""Fixtures of the transport's integration tests."""

import asyncio
import time
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from kvorum.net.tls.certificates import Certificates, Files
from kvorum.net.tls.connection import Gate, Handshakes, Rules
from kvorum.transport.connections import PeerTls
from tests.integration.transport.harness import MakeTls, PeerGroup
from tests.support.net.certificates import Authority


@pytest.fixture
async def cluster() -> AsyncIterator[PeerGroup]:
    cluster = PeerGroup()
    yield cluster
    await cluster.stop()


@pytest.fixture
def tls(tmp_path: Path) -> MakeTls:
    """Return a function that builds a node's TLS configuration for the given hosts."""
    authority = Authority(tmp_path)

    def make(*hosts: str) -> PeerTls:
        pair = authority.node("-".join(hosts), hosts=hosts)
        files = Files(
            prefix="PEER_TLS",
            certificate=pair.certificate,
            key=pair.key,
            ca_file=authority.ca,
            ca_variable="PEER_TLS_CA_FILE",
            mutual=True,
            host=hosts[0],
        )
        certificates = Certificates(files, [["h2"]])
        rules = Rules(
            lambda: certificates.context(0), plaintext_response=b"", counted=lambda _: None
        )
        handshakes = Handshakes(asyncio.get_running_loop().call_later, time.perf_counter)
        return PeerTls(certificates, Gate(rules, handshakes), is_required=True)

    return make
