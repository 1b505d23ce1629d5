"""Matching a host against the names in a peer certificate."""

import pytest

from kvorum.net.tls.peer_certificate import PeerCertificate


@pytest.mark.parametrize(
    ("name", "host", "fits"),
    [
        ("kv1.example", "kv1.example", True),
        ("KV1.example", "kv1.EXAMPLE.", True),
        ("*.pods.example", "kv-0.pods.example", True),
        ("*.pods.example", "pods.example", False),
        ("*.pods.example", "a.kv-0.pods.example", False),
        ("*.pods.example", "*.pods.example", True),
        ("*", "localhost", False),
        ("10.0.0.1", "10.0.0.1", True),
        ("10.0.0.1", "10.0.0.10", False),
        ("0:0:0:0:0:0:0:1", "::1", True),
        ("*.0.0.1", "10.0.0.1", False),
    ],
)
def test_a_name_fits(name: str, host: str, fits: bool) -> None:
    assert PeerCertificate("node", 0.0, ("other.example", name)).is_for(host) is fits
