"""Run deploy/compose with Docker Compose on Podman: `make compose-test`."""

import json
import shutil
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import httpx
import pytest

from kvorum.client import Client
from tests.deploy.image.real.engine import run
from tests.support.net.plain_http import NO_TLS
from tests.support.wait import eventually

DEPLOY = Path(__file__).resolve().parents[3] / "deploy"
URLS = {f"node{number}": f"http://127.0.0.1:808{number}" for number in (1, 2, 3)}
PROJECT = "kvorum-test"  # not the file's own name, whose volumes may hold a user's data


class Compose:
    def __init__(self, socket: Path) -> None:
        self._environ = {"DOCKER_HOST": f"unix://{socket}"}

    def __call__(self, *arguments: str) -> str:
        file = str(DEPLOY / "compose/compose.yaml")
        return run(["docker-compose", "-f", file, "-p", PROJECT, *arguments], env=self._environ)

    def is_healthy(self, node: str) -> bool:
        """Run the health check now, because Podman schedules it only on hosts with systemd."""
        command = ["podman", "healthcheck", "run", f"{PROJECT}-{node}-1"]
        return subprocess.run(command, capture_output=True, check=False).returncode == 0

    def await_healthy(self) -> None:
        for node, url in URLS.items():
            eventually(f"{node} serves", partial(get, f"{url}/readyz"), within_s=180)
            eventually(f"{node} is healthy", partial(self.is_healthy, node))


@pytest.fixture
def compose(tmp_path: Path) -> Iterator[Compose]:
    assert shutil.which("docker-compose"), "this test needs docker-compose 2 or newer on the PATH"
    socket = tmp_path / "podman.sock"
    service = ["podman", "system", "service", "--time=0", f"unix://{socket}"]
    with subprocess.Popen(service, process_group=0) as api:  # The cleanup needs it after Ctrl-C.
        compose = Compose(socket)
        try:
            eventually("Podman listens", socket.exists)
            yield compose
        finally:
            try:
                print(compose("logs", "--tail=30"))  # pytest shows it after a failure
                compose("--profile=monitoring", "down", "--volumes")
            finally:
                api.terminate()


def get(url: str) -> httpx.Response | None:
    """Return the response, or None if ``url`` is not served yet."""
    try:
        response = httpx.get(url, timeout=10, trust_env=False, verify=NO_TLS)
    except httpx.TransportError:
        return None
    return response if response.is_success else None


def test_writes_survive_a_killed_leader_and_down_and_up(compose: Compose) -> None:
    compose("up", "--detach")
    compose.await_healthy()
    assert "3 of 3 voters healthy" in compose("exec", "node1", "kvorum", "status", "--once")
    with Client(",".join(URLS.values())) as client:
        client.put("first", "all nodes")
        leader = get(f"{URLS['node1']}/key/first").json()["leaderId"]
        compose("kill", leader)
        client.put("second", "two nodes")

        follower, last = sorted(URLS.keys() - {leader})
        compose("stop", follower)
        eventually("a node without a quorum is unhealthy", lambda: not compose.is_healthy(last))
        compose("start", leader, follower)
        compose.await_healthy()

        compose("down")
        assert not compose("ps", "--all", "--quiet")
        compose("up", "--detach")
        compose.await_healthy()
        client.put("third", "new containers")
    for url in URLS.values():
        values = [get(f"{url}/key/{key}").json()["value"] for key in ("first", "second", "third")]
        assert values == ["all nodes", "two nodes", "new containers"]


def test_a_crashed_node_is_restarted(compose: Compose) -> None:
    compose("up", "--detach")
    compose.await_healthy()
    name = f"{PROJECT}-node1-1"
    compose("exec", "--detach", "node1", "bash", "-c", "kill -KILL $(</proc/1/task/1/children)")
    count = ["podman", "inspect", "--format={{.RestartCount}}", name]
    eventually("the container is restarted", lambda: run(count) == "1")
    compose.await_healthy()


def test_the_monitoring_profile_loads_the_shipped_files(compose: Compose) -> None:
    compose("--profile=monitoring", "up", "--detach")
    api = "http://127.0.0.1:9090/api/v1"

    def nodes_with_a_leader() -> int:
        found = get(f"{api}/query?query=kvorum_has_leader==1")
        return len(found.json()["data"]["result"]) if found else 0

    eventually("all nodes are scraped", lambda: nodes_with_a_leader() == 3, within_s=300)
    groups = get(f"{api}/rules").json()["data"]["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    assert "KvorumNoLeader" in {rule["name"] for rule in rules}
    assert [rule["name"] for rule in rules if rule["health"] == "err"] == []

    eventually("Grafana responds", lambda: get("http://127.0.0.1:3000/api/health"), within_s=300)
    overview = "/var/lib/grafana-dashboards/kvorum-overview.json"
    shipped = DEPLOY / "helm/kvorum/dashboards/kvorum-overview.json"
    mounted = compose("exec", "grafana", "busybox", "cat", overview)
    assert json.loads(mounted) == json.loads(shipped.read_text())
