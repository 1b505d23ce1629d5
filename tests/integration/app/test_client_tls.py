"""Client TLS of a real process, on the REST and etcd ports."""

import os
import signal
import socket
import ssl
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest.mock import patch

import grpc
import httpx
import pytest

from kvorum.client import Client
from kvorum.client.errors import Unavailable
from kvorum.etcd.api import METHODS
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.transport.pb import kvorum_pb2
from tests.support.cli.command_line import CommandLine
from tests.support.net.certificates import Authority, PairFiles
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.transport.pb import kvorum_pb2_grpc
from tests.support.wait import eventually


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


def start(node: NodeProcess, authority: Authority, **changes: str) -> str:
    """Start the node with TLS and return the address of its etcd API."""
    pair = authority.node()
    address = f"localhost:{free_port()}"
    node.tls = ssl.create_default_context(cafile=authority.ca)
    files = {"TLS_CERT_FILE": str(pair.certificate), "TLS_KEY_FILE": str(pair.key)}
    node.start(ETCD_ADDRESS=address, **files, **changes)
    return address


def client_urls(address: str, authority: Authority | None) -> list[str]:
    """Return the client URLs from MemberList, using TLS if a CA is given."""
    method = METHODS["MemberList"]
    if authority is None:
        channel = grpc.insecure_channel(address)
    else:
        credentials = grpc.ssl_channel_credentials(authority.ca.read_bytes())
        channel = grpc.secure_channel(address, credentials)
    with channel:
        ask = channel.unary_unary(
            method.path, method.request.SerializeToString, pb.MemberListResponse.FromString
        )
        response: pb.MemberListResponse = ask(pb.MemberListRequest(linearizable=True), timeout=10)
    return [url for member in response.members for url in member.clientURLs]


def serial_number(node: NodeProcess) -> str:
    """Return the serial number of the certificate that the node presents to a new connection."""
    host, port = node.environ["REST_ADDRESS"].split(":")
    assert node.tls is not None
    with (
        socket.create_connection((host, int(port)), timeout=10) as plain,
        node.tls.wrap_socket(plain, server_hostname=host) as secret,
    ):
        certificate = secret.getpeercert()
    assert certificate
    return str(certificate["serialNumber"])


def test_a_certificate_makes_tls_required(node: NodeProcess, authority: Authority) -> None:
    address = start(node, authority)
    assert node.put("colour", "green").status_code == 200
    assert node.request("GET", "/key/colour").json()["value"] == "green"
    assert client_urls(address, authority) == [f"https://{address}"]
    version = httpx.get(f"https://{address}/version", verify=node.tls or False)
    assert version.status_code == 200
    proxy = ssl.create_default_context(cafile=authority.ca)
    proxy.set_alpn_protocols(["http/1.1", "h2"])
    with (
        socket.create_connection(("localhost", int(address.split(":")[1])), timeout=10) as raw,
        proxy.wrap_socket(raw, server_hostname="localhost") as secured,
    ):
        assert secured.selected_alpn_protocol() == "h2"
    for plain in (node.environ["REST_ADDRESS"], address):
        refused = httpx.get(f"http://{plain}/readyz")
        assert refused.status_code == 400
        assert "requires HTTPS" in refused.text
    assert node.stop() == 0


def test_changes_are_watched_over_grpc(node: NodeProcess, authority: Authority) -> None:
    address = start(node, authority)
    credentials = grpc.ssl_channel_credentials(authority.ca.read_bytes())
    with grpc.secure_channel(address, credentials) as channel:
        call = kvorum_pb2_grpc.WatchStub(channel).Watch(
            kvorum_pb2.WatchRequest(prefix=b""), timeout=60
        )
        assert next(call).opened.revision == 1
        assert node.put("colour", "green").status_code == 200
        assert next(call).change.events[0].record.value == b'"green"'
        call.cancel()
        refused = kvorum_pb2.WatchRequest()  # selects no keys
        with pytest.raises(grpc.RpcError) as caught:
            next(kvorum_pb2_grpc.WatchStub(channel).Watch(refused, timeout=60))
        assert caught.value.code() == grpc.StatusCode.INVALID_ARGUMENT


def test_a_certificate_is_a_user(node: NodeProcess, authority: Authority) -> None:
    """A client certificate grants exactly its user's permissions, on both ports."""
    address = start(node, authority, TLS_CLIENT_CA_FILE=str(authority.ca), ALLOW_ANONYMOUS="true")
    root = {"password": "correct horse battery", "roles": ["root"]}
    assert node.request("PUT", "/auth/users/root", json=root).status_code == 201
    assert node.request("PUT", "/auth/users/alice", json={"roles": []}).status_code == 201
    mode = {"mode": "on", "password": root["password"]}
    assert node.request("PUT", "/auth/mode", json=mode).status_code == 200
    assert node.put("colour", "green").status_code == 401
    pairs = {name: authority.user(name) for name in ("root", "alice", "eve")}
    found = {}
    for name, pair in pairs.items():
        node.tls = ssl.create_default_context(cafile=authority.ca)
        node.tls.load_cert_chain(*pair)
        found[name] = node.put("colour", "green").status_code
    assert found == {"root": 200, "alice": 403, "eve": 401}
    codes = {name: _watch_code(address, authority, pair) for name, pair in pairs.items()}
    assert codes == {
        "root": None,
        "alice": grpc.StatusCode.PERMISSION_DENIED,
        "eve": grpc.StatusCode.UNAUTHENTICATED,
    }


def test_required_certificates_keep_anonymous_clients_out_of_every_port(
    node: NodeProcess, authority: Authority, tmp_path: Path
) -> None:
    required = {"TLS_CLIENT_CA_FILE": str(authority.ca), "TLS_CLIENT_CERT_REQUIRED": "true"}
    address = start(node, authority, **required)
    for path in ("/livez", "/readyz", "/metrics"):
        assert node.request("GET", path).status_code == 200
    for path in (
        "/key/a",
        "/cluster/status",
        "/snapshot",
        "/watch?prefix=",
        "/metrics/%2e%2e/keys",
    ):
        assert node.request("GET", path).status_code == 403
    assert node.put("a", 1).status_code == 403
    with httpx.Client(verify=node.tls or False) as kept_alive:
        url = f"https://{node.environ['REST_ADDRESS']}"
        assert kept_alive.get(f"{url}/livez").status_code == 200
        assert kept_alive.get(f"{url}/key/a").status_code == 403

    pair = authority.user("jobs")
    assert _watch_code(address, authority, pair) is None
    before = serial_number(node)
    authority.node()  # The requirement also applies after a renewal.
    node.process.send_signal(signal.SIGHUP)
    eventually("the new certificate is used", lambda: serial_number(node) != before)
    with pytest.raises(grpc.RpcError) as rejected:
        client_urls(address, authority)
    assert rejected.value.code() == grpc.StatusCode.UNAVAILABLE
    with grpc.insecure_channel(node.environ["SELF_ADDRESS"]) as peer_port:
        request = kvorum_pb2.WatchRequest(prefix=b"")
        with pytest.raises(grpc.RpcError) as rejected:
            next(kvorum_pb2_grpc.WatchStub(peer_port).Watch(request, timeout=60))
        assert rejected.value.code() == grpc.StatusCode.UNAUTHENTICATED

    run = CommandLine(url)
    run.environ["KVORUM_CACERT"] = str(authority.ca)
    assert "requires a client certificate" in run("put", "a", "1", code=None).err
    admin = CommandLine("")
    admin.environ["DATA_DIR"] = node.environ["DATA_DIR"]
    admin("put", "a", "through the admin socket")
    run.environ |= {"KVORUM_CERT": str(pair.certificate), "KVORUM_KEY": str(pair.key)}
    run("selftest")
    run("snapshot", "save", str(tmp_path / "backup"))


def test_a_client_ca_admits_no_client_without_credentials(
    node: NodeProcess, authority: Authority
) -> None:
    address = start(node, authority, TLS_CLIENT_CA_FILE=str(authority.ca))
    run = CommandLine(f"https://{node.environ['REST_ADDRESS']}")
    run.environ["KVORUM_CACERT"] = str(authority.ca)
    assert "send a client certificate" in run("put", "a", "1", code=None).err
    with pytest.raises(grpc.RpcError, match="send a client certificate") as rejected:
        client_urls(address, authority)
    assert rejected.value.code() == grpc.StatusCode.PERMISSION_DENIED
    admin = CommandLine("")
    admin.environ["DATA_DIR"] = node.environ["DATA_DIR"]
    admin("put", "a", "through the admin socket")
    pair = authority.user("ann")
    run.environ |= {"KVORUM_CERT": str(pair.certificate), "KVORUM_KEY": str(pair.key)}
    run("put", "a", "2")

    node.stop()
    start(node, authority, TLS_CLIENT_CA_FILE=str(authority.ca), ALLOW_ANONYMOUS="true")
    assert node.put("a", 3).status_code == 200


def _watch_code(address: str, authority: Authority, pair: PairFiles) -> grpc.StatusCode | None:
    """Open a watch with a client certificate and return its error code, or None on success."""
    files = (authority.ca, pair.key, pair.certificate)
    credentials = grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
    with grpc.secure_channel(address, credentials) as channel:
        request = kvorum_pb2.WatchRequest(prefix=b"")
        call = kvorum_pb2_grpc.WatchStub(channel).Watch(request, timeout=60)
        try:
            next(call)
        except grpc.RpcError as error:
            code: grpc.StatusCode = error.code()
            return code
        call.cancel()
        return None


def test_where_it_is_optional_both_are_served_and_counted(
    node: NodeProcess, authority: Authority
) -> None:
    address = start(node, authority, TLS_MODE="optional")
    assert client_urls(address, authority) == [f"https://{address}"]
    assert client_urls(address, None) == [f"http://{address}"]
    plain = httpx.get(f"http://{node.environ['REST_ADDRESS']}/metrics").text
    assert 'kvorum_client_connections_total{port="rest",tls="no"} 1.0' in plain
    assert 'kvorum_client_connections_total{port="etcd",tls="yes"} 1.0' in plain
    assert 'kvorum_certificate_left_seconds{use="clients"} 2.59' in plain  # 30 days
    assert 'kvorum_certificate_lifetime_seconds{use="clients"} 2.59' in plain


def test_sighup_reloads_the_certificate(node: NodeProcess, authority: Authority) -> None:
    start(node, authority)
    before = serial_number(node)
    with httpx.Client(verify=node.tls or False) as staying:
        url = f"https://{node.environ['REST_ADDRESS']}/readyz"
        assert staying.get(url).status_code == 200
        authority.node()
        node.process.send_signal(signal.SIGHUP)
        eventually("the new one is shown", lambda: serial_number(node) != before)
        assert staying.get(url).status_code == 200
    assert "reloaded the TLS certificate" in node.log


def test_files_change_while_clients_come_and_go(
    node: NodeProcess, authority: Authority, tmp_path: Path
) -> None:
    """Clients are served through a partial key, a mismatched key, and a pair from a new CA."""
    start(node, authority)
    other = Authority(tmp_path, "other")
    both = tmp_path / "both.crt"
    both.write_bytes(authority.ca.read_bytes() + other.ca.read_bytes())
    url, files = f"https://{node.environ['REST_ADDRESS']}/readyz", authority.node("next")
    ours = PairFiles(tmp_path / "tls.crt", tmp_path / "tls.key")
    seen, ends = Counter[int](), threading.Event()

    def come_and_go() -> None:
        context = ssl.create_default_context(cafile=both)
        while not ends.is_set():
            seen[httpx.get(url, verify=context).status_code] += 1  # on a new connection

    def swapped(file: Path, content: bytes, told: str) -> None:
        before, complaints = seen.total(), node.log.count(told)
        file.write_bytes(content)
        node.process.send_signal(signal.SIGHUP)
        eventually(told, lambda: node.log.count(told) > complaints and seen.total() > before + 3)

    with ThreadPoolExecutor() as clients:
        coming = clients.submit(come_and_go)
        try:
            key = ours.key.read_bytes()
            swapped(ours.key, key[: len(key) // 2], "holds no private key")
            swapped(ours.key, files.key.read_bytes(), "does not match the certificate")
            foreign = other.node("foreign")
            ours.key.write_bytes(foreign.key.read_bytes())
            swapped(
                ours.certificate, foreign.certificate.read_bytes(), "reloaded the TLS certificate"
            )
        finally:
            ends.set()
        coming.result()
    assert seen.keys() == {200}
    with pytest.raises(httpx.ConnectError):  # It trusts only the old CA.
        httpx.get(url, verify=node.tls or False)


def test_files_that_do_not_fit_are_named(node: NodeProcess, authority: Authority) -> None:
    one, other = authority.node("one"), authority.node("other")
    message = node.refuses_to_start(TLS_CERT_FILE=str(one.certificate), TLS_KEY_FILE=str(other.key))
    assert f"TLS_KEY_FILE {other.key} does not match the certificate" in message


def test_a_certificate_for_another_use_is_rejected_by_name(
    node: NodeProcess, authority: Authority
) -> None:
    """A server-only certificate is not valid for a client, and vice versa."""
    start(node, authority, TLS_CLIENT_CA_FILE=str(authority.ca))
    assert write_error(node, authority, authority.user("alice")) == ""
    message = write_error(node, authority, authority.server("server"))
    assert "it is not valid for client authentication" in message
    assert node.stop() == 0
    alice = authority.user("alice")
    node.tls = ssl._create_unverified_context()
    node.start(TLS_CERT_FILE=str(alice.certificate), TLS_KEY_FILE=str(alice.key))
    assert "not valid for server authentication" in write_error(node, authority, None)
    assert "is not valid for server use" in node.log


def test_a_certificate_from_an_untrusted_ca_fails_at_once(
    node: NodeProcess, authority: Authority, tmp_path: Path
) -> None:
    start(node, authority, TLS_CLIENT_CA_FILE=str(authority.ca))
    run = CommandLine(f"https://{node.environ['REST_ADDRESS']}")
    for words in (("get", "x"), ("member", "list")):
        unknown = run(*words, code=5).err
        assert "signed by an unknown CA" in unknown
        assert "--cacert FILE or KVORUM_CACERT" in unknown
        assert "Check that a node is running there" not in unknown

    looked = run("status", code=5).out
    assert "with --cacert" in looked

    run.environ["KVORUM_CACERT"] = str(tmp_path / "typo.crt")
    remark = f"KVORUM_CACERT names {tmp_path}/typo.crt, which does not exist"
    with patch.dict(os.environ, run.environ):
        for words in (("get", "x"), ("member", "list"), ("status",)):
            ran = run(*words, code=5)
            assert remark in ran.out + ran.err
            assert "--cacert" in ran.out + ran.err
        with Client.from_env() as client, pytest.raises(Unavailable, match=remark):
            client.get("x")
    del run.environ["KVORUM_CACERT"]

    outsider = Authority(tmp_path, "stranger").user("alice")
    shown = ("--cacert", str(authority.ca), "--cert", str(outsider.certificate))
    # Waiting for either limit would outlast the test.
    with patch.multiple("kvorum.cli.session", TIMEOUT_S=3600.0, UNREACHED_S=3600.0):
        message = run("get", "x", *shown, "--key", str(outsider.key), code=5).err
    assert "a CA that the node does not trust" in message
    assert "Check that a node is running there" not in message


def test_a_node_warns_if_its_certificate_is_for_another_host(
    node: NodeProcess, authority: Authority
) -> None:
    pair = authority.node(hosts=["node1"])
    node.start(
        PEER_TLS_CERT_FILE=str(pair.certificate),
        PEER_TLS_KEY_FILE=str(pair.key),
        PEER_TLS_CA_FILE=str(authority.ca),
    )
    assert "is not valid for localhost, the host of SELF_ADDRESS" in node.log


def write_error(node: NodeProcess, authority: Authority, shown: PairFiles | None) -> str:
    """Write with a client certificate and return the error message, or "" on success."""
    certificate, key = shown or (None, None)
    url = f"https://{node.environ['REST_ADDRESS']}"
    with Client(
        url, ca_file=authority.ca, cert_file=certificate, key_file=key, timeout_s=2
    ) as client:
        try:
            client.put("colour", "green")
        except Unavailable as error:
            return str(error)
    return ""
