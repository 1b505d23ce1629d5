"""Which addresses a node binds. These sockets never listen."""

import socket

import pytest

from kvorum.net.listen import bind


def bound_hosts(host: str, variable: str = "REST_ADDRESS") -> list[str]:
    sockets = bind(host, 0, variable)
    hosts = [bound.getsockname()[0] for bound in sockets]
    for bound in sockets:
        bound.close()
    return hosts


@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="the kernel has no IPv6")
@pytest.mark.parametrize("host", ["0.0.0.0", "::"])
def test_a_wildcard_means_both_address_families(host: str) -> None:
    assert bound_hosts(host) == ["0.0.0.0", "::"]


@pytest.mark.parametrize(
    ("variable", "setting"), [("SELF_ADDRESS", "LISTEN_ADDRESS"), ("ETCD_ADDRESS", "ETCD_ADDRESS")]
)
def test_a_name_that_resolves_to_loopback_is_reported(
    variable: str, setting: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    for host in ("localhost", "127.0.0.1", "0.0.0.0"):
        bound_hosts(host, variable)
    assert not caplog.records
    resolve = socket.getaddrinfo
    monkeypatch.setattr(socket, "getaddrinfo", lambda _, *a, **k: resolve("127.0.0.1", *a, **k))
    bound_hosts("node1", variable)
    assert f"{variable} node1:0 resolves to the loopback address 127.0.0.1" in caplog.text
    assert f"Set {setting}=0.0.0.0:0" in caplog.text
