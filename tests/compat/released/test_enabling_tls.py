"""Secure a running cluster of the latest release, and then remove the security again.

Enabling or disabling TLS on all ports takes two rolling restarts. Authentication takes none.
"""

import ssl
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Self

import httpx
import pytest

from kvorum.client import Client
from kvorum.client.errors import NotSignedIn
from tests.compat.released.kept import Released
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

NODES = range(3)


class Writer:
    """A client that writes and reads during a block, and fails if any request fails."""

    def __init__(
        self, endpoints: str, authority: Authority, *, password: str = "", key: str = "count"
    ) -> None:
        """Create a writer that authenticates as root if ``password`` is given."""
        self._key = key
        user = "root" if password else ""
        self._client = Client(endpoints, ca_file=authority.ca, user=user, password=password)
        self._ends = threading.Event()
        self._thread = threading.Thread(target=self._write)
        self._failure: Exception | None = None
        self.written = 0

    def _write(self) -> None:
        try:
            while not self._ends.wait(0.002):
                self._client.put(self._key, self.written + 1)
                assert self._client.value(self._key) == self.written + 1
                self.written += 1
        except Exception as error:  # noqa: BLE001 - raised on exit
            self._failure = error

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ends.set()
        self._thread.join()
        self._client.close()
        if self._failure is not None:
            raise self._failure


def restart(nodes: PodCluster, settings: Mapping[str, str]) -> None:
    """Restart the nodes one at a time with these settings."""
    for number in NODES:
        assert nodes[number].stop() == 0
        nodes.start(number, **settings)
        nodes.await_ready([number])


@pytest.fixture
def nodes(tmp_path: Path, latest_release: Released) -> Iterator[PodCluster]:
    with PodCluster(tmp_path, len(NODES)) as found:
        for number in NODES:
            found.start(number, PYTHONPATH=str(latest_release.path))
        found.await_ready(NODES)
        yield found


@pytest.mark.long
def test_tls_is_enabled_and_disabled_without_failing_a_write(
    nodes: PodCluster, tmp_path: Path
) -> None:
    authority = Authority(tmp_path)
    pair = authority.node(hosts=[nodes.host(number) for number in NODES])
    files = {
        "TLS_CERT_FILE": str(pair.certificate),
        "TLS_KEY_FILE": str(pair.key),
        "PEER_TLS_CERT_FILE": str(pair.certificate),
        "PEER_TLS_KEY_FILE": str(pair.key),
        "PEER_TLS_CA_FILE": str(authority.ca),
    }
    with Writer(nodes.endpoints(NODES), authority) as plain:
        restart(nodes, files | {"TLS_MODE": "optional", "PEER_TLS_MODE": "optional"})
    assert plain.written > 10
    plain_url = nodes.url(0)
    nodes.tls = ssl.create_default_context(cafile=authority.ca)
    with Writer(nodes.endpoints(NODES), authority) as secret:
        restart(nodes, files)
    assert secret.written > 10
    assert httpx.get(f"{plain_url}/readyz").status_code == 400
    _check_other_host_is_rejected(nodes, authority, files)
    _come_and_go_by_users(nodes, authority)

    optional = files | {"TLS_MODE": "optional", "PEER_TLS_MODE": "optional"}
    with Writer(nodes.endpoints(NODES), authority) as secret:
        restart(nodes, optional)
    assert secret.written > 10
    nodes.tls = None
    with Writer(nodes.endpoints(NODES), authority) as plain:
        restart(nodes, {})
    assert plain.written > 10
    assert httpx.get(f"{plain_url}/readyz").status_code == 200


def _come_and_go_by_users(nodes: PodCluster, authority: Authority) -> None:
    """Enable and disable authentication, checking that authenticated clients never fail."""
    endpoints, password = nodes.endpoints(NODES), "correct horse battery"
    with Client(endpoints, ca_file=authority.ca) as anonymous:
        anonymous.users.add("root", password, roles=["root"])
        anonymous.users.set_mode("optional")
    with (
        Writer(endpoints, authority, password=password) as root,
        Client(endpoints, ca_file=authority.ca, user="root", password=password) as operator,
    ):
        with Writer(endpoints, authority, key="strangers"):
            eventually("root has written", lambda: root.written > 10)
        operator.users.set_mode("on", root_password=password)
        with Client(endpoints, ca_file=authority.ca) as outsider, pytest.raises(NotSignedIn):
            outsider.get("count")
        written = root.written
        eventually("root is still served", lambda: root.written > written + 10)
        operator.users.set_mode("off")
        with Writer(endpoints, authority, key="strangers"):
            written = root.written
            eventually("root is still served", lambda: root.written > written + 10)


def _check_other_host_is_rejected(
    nodes: PodCluster, authority: Authority, files: dict[str, str]
) -> None:
    """Check that a certificate from the same CA for another host does not admit a member."""
    other = authority.node("other", hosts=["elsewhere.example"])
    paths = {
        "PEER_TLS_CERT_FILE": str(other.certificate),
        "PEER_TLS_KEY_FILE": str(other.key),
    }
    nodes[2].stop()
    nodes.start(2, **(files | paths))
    eventually(
        "the others refuse it",
        lambda: "the certificate is for elsewhere.example" in nodes[0].full_log + nodes[1].full_log,
    )
    assert not nodes[2].is_ready()
    assert nodes[2].stop() == 0
    nodes.start(2, **files)
    nodes.await_ready([2])
