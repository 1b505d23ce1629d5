"""A real node warns its callers of credentials that are about to expire."""

import ssl
from collections.abc import Iterator
from datetime import timedelta
from pathlib import Path

import httpx
import pytest

from kvorum.cli.auth.certs import for_user
from kvorum.client import Client
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

HEADER = "Kvorum-Credential-Expires-In"
PASSWORD = "correct horse battery"
HOUR_S = 3600


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path)
    yield node
    node.close()


def test_the_holder_of_a_previous_secret_is_warned_on_every_path(
    node: NodeProcess, caplog: pytest.LogCaptureFixture
) -> None:
    node.start()
    with Client(node.url, user="root", password=PASSWORD) as root:
        root.users.add("root", password=PASSWORD, roles=["root"])
        root.users.set_mode("on", root_password=PASSWORD)
        old = root.users.tokens.create("shop", user="root")
        new = root.users.tokens.rotate(old.id, overlap_s=HOUR_S)
        root.put("a", 1)
    with httpx.Client(base_url=node.url, trust_env=False) as http:
        # Only the first request of a caller, and the last path, are not served by the fast path.
        for path in ("/key/a", "/key/a", "/key/missing", "/auth/me"):
            warned, other = (
                http.get(path, headers={"Authorization": f"Bearer {token.text}"})
                for token in (old, new)
            )
            assert HOUR_S - 120 < int(warned.headers[HEADER]) <= HOUR_S
            assert HEADER not in other.headers
            assert warned.status_code == other.status_code
    with Client(node.url, token=old.text) as client:
        assert [client.value("a") for _ in range(3)] == [1] * 3
    assert ["token expires in" in line for line in caplog.messages] == [True]


def test_a_certificate_is_monitored_without_authentication(
    node: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The certificate is used on the etcd port, and has one of its 30 days left."""
    authority, etcd = Authority(tmp_path), f"localhost:{free_port()}"
    certificate, key = authority.node()
    monkeypatch.setattr("kvorum.cli.auth.certs._BACKDATED", timedelta(days=29))
    pair = for_user(authority.pair, "ann", 1)
    node.tls, as_ann = (ssl.create_default_context(cafile=authority.ca) for _ in range(2))
    as_ann.load_cert_chain(*authority.write("ann", pair))
    node.start(
        TLS_CERT_FILE=str(certificate),
        TLS_KEY_FILE=str(key),
        TLS_CLIENT_CA_FILE=str(authority.ca),
        ETCD_ADDRESS=etcd,
        ALLOW_ANONYMOUS="true",  # The metrics are read without the certificate.
    )
    url = f"https://{etcd}/v3/kv/range"
    httpx.post(url, json={"key": "YQ=="}, verify=as_ann, trust_env=False).raise_for_status()
    series = 'kvorum_client_certificate_expires_in_seconds{lifetime="long",user="ann"}'
    eventually("it is reported", lambda: series in node.request("GET", "/metrics").text)
