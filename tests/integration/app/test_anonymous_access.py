"""What a real process that listens on all addresses serves without credentials."""

from pathlib import Path

import httpx
import pytest

from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port

SECRET = "0123456789abcdef"


def everywhere(address: str) -> str:
    return address.replace("localhost", "0.0.0.0")


def test_a_web_page_cannot_read_through_a_forwarded_port(node: NodeProcess) -> None:
    etcd = f"localhost:{free_port()}"
    node.start(
        REST_ADDRESS=everywhere(node.environ["REST_ADDRESS"]),
        ETCD_ADDRESS=everywhere(etcd),
        ALLOW_ANONYMOUS="true",
    )
    requests = (
        ("GET", f"{node.url}/key/a", None),  # the fast path
        ("GET", f"{node.url}/cluster/status", None),
        ("GET", f"{node.url}/metrics", None),
        ("POST", f"http://{etcd}/v3/kv/range", {"key": "YQ=="}),
        ("GET", f"http://{etcd}/metrics", None),
    )
    node.put("a", 1)
    with httpx.Client(timeout=30, trust_env=False) as client:  # One connection serves all names.
        for method, url, body in requests:
            for extra in ({}, {"Authorization": "Bearer made-up"}):
                own = client.request(method, url, json=body, headers=extra)
                assert own.status_code == 200
                headers = {"Host": "evil.example", **extra}
                foreign = client.request(method, url, json=body, headers=headers)
                assert (foreign.status_code, "ALLOWED_HOSTS" in foreign.text) == (403, True)
        for url in (f"{node.url}/readyz?verbose", f"{node.url}/livez", f"http://{etcd}/readyz"):
            assert client.get(url, headers={"Host": "balancer.example"}).text.strip() == "ok"


def test_a_request_that_a_proxy_has_forwarded_is_not_local(node: NodeProcess) -> None:
    etcd = f"localhost:{free_port()}"
    node.start(ETCD_ADDRESS=etcd)
    requests = (
        ("GET", f"{node.url}/key/a", None),  # the fast path
        ("GET", f"{node.url}/cluster/status", None),
        ("GET", f"{node.url}/metrics", None),
        ("POST", f"http://{etcd}/v3/kv/range", {"key": "YQ=="}),
        ("GET", f"http://{etcd}/metrics", None),
    )
    headers = {
        "Forwarded": "for=192.0.2.7",
        "X-Forwarded-For": "127.0.0.1",  # A client can choose the value.
        "X-Forwarded-Proto": "https",
        "X-Real-IP": "",
        "Via": "1.1 caddy",
    }
    node.put("a", 1)
    with httpx.Client(timeout=30, trust_env=False) as client:  # A proxy reuses its connection.
        for method, url, body in requests:
            for name, value in headers.items():
                assert client.request(method, url, json=body).status_code == 200
                forwarded = client.request(method, url, json=body, headers={name: value})
                assert (forwarded.status_code, "proxy" in forwarded.text) == (403, True), url
        for url in (f"{node.url}/readyz", f"{node.url}/livez"):
            assert client.get(url, headers=headers).status_code == 200


@pytest.mark.parametrize("lines", [None, f"{SECRET}\n-\n"])
def test_an_open_peer_port_beyond_loopback_needs_consent(
    node: NodeProcess, tmp_path: Path, lines: str | None
) -> None:
    node.environ["LISTEN_ADDRESS"] = everywhere(node.environ["SELF_ADDRESS"])
    file = tmp_path / "secret"
    if lines is not None:
        file.write_text(lines)
        node.environ["CLUSTER_SECRET_FILE"] = str(file)
    output = node.refuses_to_start()
    assert all(name in output for name in ("CLUSTER_SECRET_FILE", "PEER_TLS", "ALLOW_ANONYMOUS"))
    assert not Path(node.environ["DATA_DIR"]).exists()
    node.start(ALLOW_ANONYMOUS="true")
    node.stop()
    file.write_text(SECRET)
    node.start(CLUSTER_SECRET_FILE=str(file))
