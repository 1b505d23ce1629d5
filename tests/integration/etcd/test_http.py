"""WebSockets, headers and metrics on the etcd port of a real node."""

import json
import re
import ssl
import urllib.request
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import httpx
import pytest
from wsproto.events import AcceptConnection, RejectConnection

from tests.compat.etcd import websocket
from tests.support.net.certificates import Authority
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

ORIGIN = "https://console.example"
PASSWORD = "a long enough password"
WATCH = '{"create_request": {"key": "YQ=="}}'


class Port:
    """The etcd port of a secured node, and a token of its user root."""

    def __init__(self, address: str, rest_address: str) -> None:
        self.address = address
        self.rest_address = rest_address
        self.http = httpx.Client(base_url=f"http://{address}", timeout=10, verify=NO_TLS)
        login = {"name": "root", "password": PASSWORD}
        self.token: str = self.http.post("/v3/auth/authenticate", json=login).json()["token"]
        self.root = {"authorization": self.token}

    def metric(self, name: str) -> float:
        text = self.http.get("/metrics", headers=self.root).text
        return float(re.findall(rf"^{name} (.*)", text, re.MULTILINE)[0])


@pytest.fixture(scope="module")
def port(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Port]:
    directory, users = tmp_path_factory.mktemp("node"), tmp_path_factory.mktemp("users")
    (users / "root").write_text(PASSWORD)
    node, address = NodeProcess(directory), f"localhost:{free_port()}"
    try:
        node.start(ETCD_ADDRESS=address, ALLOWED_ORIGINS=ORIGIN, AUTH_SETUP_DIR=str(users))
        port = Port(address, node.environ["REST_ADDRESS"])
        with closing(port.http):
            yield port
        with websocket.connect(address, "/v3/watch", subprotocols=("Bearer", port.token)) as socket:
            socket.send(WATCH)
            assert socket.receive()
            assert node.stop() == 0, "an open WebSocket does not prevent a clean shutdown"
        assert "Traceback" not in node.log
    finally:
        node.close()


def test_a_websocket_gets_events_until_its_client_disconnects(port: Port) -> None:
    tokens = ("Bearer", port.token)
    with websocket.connect(port.address, "/v3/watch", subprotocols=tokens) as socket:
        assert isinstance(socket.handshake, AcceptConnection)
        assert socket.handshake.subprotocol == "Bearer"
        socket.send(WATCH)
        assert json.loads(socket.receive() or "")["result"]["created"]
        assert port.metric("etcd_debugging_mvcc_watcher_total") == 1
        port.http.post("/v3/kv/put", json={"key": "YQ==", "value": "MQ=="}, headers=port.root)
        [event] = json.loads(socket.receive() or "")["result"]["events"]
        assert event["kv"]["value"] == "MQ=="
    eventually("the watch ends", lambda: not port.metric("etcd_debugging_mvcc_watcher_total"))


def test_a_websocket_needs_a_token_which_a_cookie_can_carry(port: Port) -> None:
    cookie = (b"cookie", b"theme=dark; token=" + port.token.encode())
    for headers, field in (((), "code"), ((cookie,), "header")):
        with websocket.connect(port.address, "/v3/kv/range", headers=headers) as socket:
            socket.send('{"key": "Yg=="}')
            assert field in json.loads(socket.receive() or "")
            assert socket.receive() is None


@pytest.mark.parametrize(
    ("origin", "expected"),
    [(ORIGIN, AcceptConnection), ("https://other.example", RejectConnection)],
)
def test_only_allowed_origins_may_use_the_gateway(port: Port, origin: str, expected: type) -> None:
    headers = [(b"origin", origin.encode())]
    with websocket.connect(port.address, "/v3/watch", headers=headers) as socket:
        assert isinstance(socket.handshake, expected)
    for method, path in (("OPTIONS", "/v3/kv/put"), ("GET", "/version")):
        response = port.http.request(method, path, headers={"origin": origin})
        allowed = response.headers.get("access-control-allow-origin")
        assert (response.status_code, allowed) == (200, origin if origin == ORIGIN else None)


def test_an_invalid_websocket_message_ends_the_stream_with_an_error(port: Port) -> None:
    tokens = ("Bearer", port.token)
    with websocket.connect(port.address, "/v3/lease/keepalive", subprotocols=tokens) as socket:
        socket.send('{"ID": 5}')
        assert "result" in json.loads(socket.receive() or "")
        socket.send("nonsense")
        assert "invalid request body" in json.loads(socket.receive() or "")["error"]["message"]
        assert socket.receive() is None


def test_other_upgrades_are_ignored(port: Port) -> None:
    headers = {"connection": "upgrade", "upgrade": "h2c", **port.root}
    assert port.http.post("/v3/kv/range", json={"key": "Yg=="}, headers=headers).is_success


def test_a_401_has_a_challenge(port: Port) -> None:
    response = port.http.post("/v3/kv/range", json={"key": "Yg=="}, headers={"authorization": "x"})
    challenge = response.headers["www-authenticate"]
    assert (response.status_code, challenge) == (401, "etcdserver: invalid auth token")


@pytest.mark.parametrize("api", ["rest", "etcd"])
def test_urllib_sends_its_password_after_a_401(port: Port, api: str) -> None:
    """With a Digest handler, as in Ansible's ``uri``, urllib rejects an unknown first scheme."""
    url = f"http://{port.rest_address if api == 'rest' else port.address}/metrics"
    passwords = urllib.request.HTTPPasswordMgrWithDefaultRealm()
    passwords.add_password(None, url, "root", PASSWORD)
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}),
        urllib.request.HTTPBasicAuthHandler(passwords),
        urllib.request.HTTPDigestAuthHandler(passwords),
    )
    with opener.open(url, timeout=30) as response:
        assert response.status == 200


def test_grpc_metadata_headers_become_metadata(port: Port) -> None:
    headers = {"Grpc-Metadata-Token": port.token}
    assert port.http.post("/v3/kv/range", json={"key": "Yg=="}, headers=headers).is_success


def test_the_metrics_of_etcds_mixin_are_exported(port: Port) -> None:
    port.http.post("/v3/kv/range", json={"key": "Yg=="}, headers=port.root)
    text = port.http.get("/metrics", headers=port.root).text
    assert set(re.findall(r"^# TYPE (\w+)", text, re.MULTILINE)) >= {
        *(f"etcd_disk_{step}_duration_seconds" for step in ("backend_commit", "wal_fsync")),
        *(f"etcd_mvcc_db_total_size_in_{what}" for what in ("bytes", "use_in_bytes")),
        *(f"etcd_network_client_grpc_{way}_bytes_total" for way in ("received", "sent")),
        *(f"etcd_network_peer_{way}_bytes_total" for way in ("received", "sent")),
        *(f"etcd_server_proposals_{what}_total" for what in ("applied", "committed", "failed")),
        *(f"grpc_server_{what}" for what in ("handled_total", "started_total", "handling_seconds")),
        "etcd_network_peer_round_trip_time_seconds",
        "etcd_network_peer_sent_failures_total",
        "etcd_server_has_leader",
        "etcd_server_leader_changes_seen_total",
        "etcd_server_proposals_pending",
        "etcd_server_quota_backend_bytes",
        "process_resident_memory_bytes",
    }
    assert re.search(r'grpc_server_handling_seconds_bucket\{grpc_method="Range"', text)
    assert re.search(r'grpc_method="Snapshot".*grpc_type="server_stream"', text)


def test_a_websocket_is_authenticated_by_its_client_certificate(tmp_path: Path) -> None:
    authority, users = Authority(tmp_path), tmp_path / "users"
    users.mkdir()
    (users / "root").write_text(PASSWORD)
    cert, key = map(str, authority.node()[:2])
    node, address = NodeProcess(tmp_path), f"localhost:{free_port()}"
    node.environ |= {"TLS_CERT_FILE": cert, "TLS_KEY_FILE": key, "ETCD_ADDRESS": address}
    node.tls, root = (ssl.create_default_context(cafile=authority.ca) for _ in range(2))
    root.load_cert_chain(*authority.user("root")[:2])
    with closing(node):
        node.start(TLS_CLIENT_CA_FILE=str(authority.ca), AUTH_SETUP_DIR=str(users))
        for tls, text in ((node.tls, "user name is empty"), (root, f"https://{address}")):
            with websocket.connect(address, "/v3/cluster/member/list", tls=tls) as socket:
                socket.send("{}")
                assert text in (socket.receive() or "")
