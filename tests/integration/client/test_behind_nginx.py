"""Concurrent calls, joined or not, and the checks of a mirror work behind nginx."""

import asyncio
import re
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import quote

import httpx
import pytest

from kvorum.client import AsyncClient, Client, PermissionDenied, SettingsRejected
from tests.support.net.nginx import HOST, PATH, nginx, running_nginx
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

pytestmark = pytest.mark.deploy

KEEP_ALIVE = 'proxy_http_version 1.1; proxy_set_header Connection "";'
CALLS = 100


@contextmanager
def proxied(node: NodeProcess, directory: Path, options: str, other: str = "") -> Iterator[str]:
    port = free_port()
    site = f"""
        upstream kvorum {{ server {node.environ["REST_ADDRESS"]}; keepalive 8; }}
        server {{
            listen 127.0.0.1:{port};
            location / {{ proxy_pass http://kvorum; proxy_set_header Host $host; {options} }}
            {other}
        }}
    """
    with running_nginx(site, port, directory):
        yield f"http://127.0.0.1:{port}"


def joined_requests(node: NodeProcess) -> int:
    metrics = node.request("GET", "/metrics").text
    return sum(map(int, re.findall(r'_total{.*route="/joined",status="200"} (\d+)', metrics)))


@pytest.mark.parametrize(
    ("options", "other", "is_joined"),
    [
        ("proxy_http_version 1.0;", "", True),
        (KEEP_ALIVE, "", True),
        (KEEP_ALIVE, "location = /joined { return 404; }", False),
        (KEEP_ALIVE, "location = /joined { return 444; }", False),
    ],
    ids=["HTTP/1.0", "keep-alive", "rejected", "dropped"],
)
async def test_each_call_gets_its_own_result(
    one_node: NodeProcess, tmp_path: Path, options: str, other: str, is_joined: bool
) -> None:
    keys, before = (
        [f"nginx/{tmp_path.name}/{n}//ü" for n in range(CALLS)],
        joined_requests(one_node),
    )
    with proxied(one_node, tmp_path, options, other) as url:
        async with AsyncClient(url) as client:
            await client.put("nginx/first", 0)
            written = await asyncio.gather(*(client.put(key, key) for key in keys))
            found = await asyncio.gather(*map(client.get, keys))
    assert [(each.value, each.mod_revision, each.version) for each in found] == [
        (key, each.revision, 1) for key, each in zip(keys, written, strict=True)
    ]
    assert (joined_requests(one_node) > before) == is_joined


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as process:
        yield process


def test_the_manuals_configuration_passes_the_longest_keys(
    node: NodeProcess, tmp_path: Path
) -> None:
    node.start(ALLOW_ANONYMOUS="true", ALLOWED_HOSTS=HOST)
    key = "ü" * 2048
    with nginx(node.environ["REST_ADDRESS"], tmp_path) as url:
        local = url.replace(HOST, "127.0.0.1")
        with httpx.Client(base_url=local, headers={"host": HOST}, verify=False) as proxy:
            assert proxy.put(f"/key/{quote(key)}", json={"value": 1}).is_success
            assert proxy.get(f"/key/{quote(key)}").json()["value"] == 1
            assert proxy.get("/keys", params={"start": key, "end": "ý" * 2048}).is_success


class BelowPath(httpx.HTTPTransport):
    """Sends the client's requests to the host and the path of the manual's configuration."""

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        request.url = request.url.copy_with(raw_path=PATH.encode() + request.url.raw_path)
        request.headers["host"] = HOST
        return super().handle_request(request)


def test_the_manuals_configuration_passes_checks(node: NodeProcess, tmp_path: Path) -> None:
    node.start(ALLOW_ANONYMOUS="true", ALLOWED_HOSTS=HOST)
    with nginx(node.environ["REST_ADDRESS"], tmp_path) as url:
        local = url.replace(HOST, "127.0.0.1").removesuffix(PATH)
        with Client(local, transport=BelowPath(verify=False)) as client:
            client.mirror("app/", type=dict[str, int], application=("shop", "v1")).start(wait_s=60)
            eventually("it is listed", lambda: any(g.instances for g in client.mirrors().groups))
            with pytest.raises(SettingsRejected):
                client.put("app/rate", "5O")
            revision = client.put("app/rate", 50).revision
            assert client.mirrors("app/", revision=revision, wait_s=None).rollout == "complete"


async def test_a_forwarded_anonymous_caller_is_denied_each_call(
    one_node: NodeProcess, tmp_path: Path
) -> None:
    options = KEEP_ALIVE + "proxy_set_header X-Forwarded-For 127.0.0.2;"
    with proxied(one_node, tmp_path, options) as url:
        async with AsyncClient(url) as client:
            puts = (client.put("nginx/denied", number) for number in range(CALLS))
            errors = await asyncio.gather(*puts, return_exceptions=True)
    assert set(map(type, errors)) == {PermissionDenied}
    assert one_node.request("GET", "/key/nginx/denied").status_code == 404
