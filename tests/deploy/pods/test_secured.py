"""With values-production.yaml, the chart rejects unauthenticated clients and serves its users.

All tests share one installation. test_pods.py also upgrades such a release.
"""

import asyncio
import re
import shlex
import subprocess
from collections.abc import AsyncIterator
from pathlib import Path

import pytest
import pytest_asyncio

from kvorum.net.http2.calls import Status
from tests.deploy.pods import scan, secured
from tests.deploy.pods.asking import REST_PORT
from tests.deploy.pods.cluster import FakeKubernetes
from tests.deploy.pods.image import Image
from tests.deploy.pods.installation import Installation, Row
from tests.deploy.pods.pods import Pod
from tests.deploy.pods.sandbox import ROOT
from tests.support.wait import eventually_async

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.timeout(300)]

RUNBOOKS = ROOT / "docs/runbooks/README.md"
PEER_PORT, RESTORE_PORT, ETCD_PORT = 8001, 8002, 2379
NAMED = {"/livez", "/readyz", "/console", "/console/index.html", "/swagger", "/swagger/index.html"}
"""The REST paths that are public, apart from the login. The pages' files contain no data."""
NAMED_OF_ETCD = {"/health", "/livez", "/readyz", "/version"}
NAMED_CALLS = {
    "/etcdserverpb.Auth/Authenticate",
    "/grpc.health.v1.Health/Check",
    "/grpc.health.v1.Health/Watch",
}


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def installation(image: Image, rows: list[Row]) -> AsyncIterator[Installation]:
    async with FakeKubernetes(image) as cluster:
        installation = Installation(cluster, secured.VALUES, rows)
        await installation.install()
        yield installation


async def test_a_pod_listens_where_it_should(installation: Installation) -> None:
    for pod in installation.pods():
        assert pod.container is not None
        assert scan.ports(pod.container.pid) == {PEER_PORT, RESTORE_PORT, REST_PORT, ETCD_PORT}


async def test_the_restore_port_serves_nothing_without_credentials(
    installation: Installation,
) -> None:
    query = "?request=1@empty/command&attempt=1"
    asked = [("GET", f"/state{query}"), ("POST", f"/claim{query}"), ("GET", f"/backup{query}")]
    for tls in (None, scan.stranger()):
        responses = await scan.ask_all(installation.pods()[0].ip, RESTORE_PORT, asked, tls)
        assert {status for status, _ in responses.values()} <= {0, 403}, responses


async def test_rest_serves_only_the_public_routes_without_credentials(
    installation: Installation,
) -> None:
    pod = installation.pods()[0]
    responses = await scan.ask_all(pod.ip, REST_PORT, scan.rest_requests(), scan.stranger())
    served = {asked for asked, (status, _) in responses.items() if status != 401}
    expected = {(method, path) for path in NAMED for method in scan.METHODS}
    login = {(method, "/auth/login") for method in scan.METHODS}
    assert served == expected | login
    done = {asked for asked, (status, _) in responses.items() if status < 400}
    assert done == {(method, path) for path in NAMED for method in ("GET", "HEAD")}
    texts = [
        text.replace("'kvorum-cluster'", "") for _, text in responses.values()
    ]  # a header's name
    assert not [text for text in texts if "kvorum-" in text], "who the nodes are"


async def test_the_etcd_port_serves_only_the_public_methods_without_credentials(
    installation: Installation,
) -> None:
    pod = installation.pods()[0]
    responses = await scan.ask_all(pod.ip, ETCD_PORT, scan.etcd_requests(), scan.stranger())
    served = {path for (_, path), (status, _) in responses.items() if status == 200}
    assert served == NAMED_OF_ETCD | {"/v3/watch"}
    assert '"canceled":true' in responses["POST", "/v3/watch"][1], "as etcd rejects a watch"
    output = await scan.call_all(pod.ip, ETCD_PORT, scan.stranger())
    served = {path for path, each in output.items() if scan.is_served(path, each)}
    assert served == NAMED_CALLS


async def test_the_peer_port_rejects_clients_without_a_peer_certificate(
    installation: Installation,
) -> None:
    pod = installation.pods()[0]
    for tls in (None, scan.stranger()):
        output = await scan.call_all(pod.ip, PEER_PORT, tls)
        found = {getattr(each, "status", each) for each in output.values()}
        assert found == {Status.UNAVAILABLE}, "no connection stands"
        responses = await scan.ask_all(pod.ip, PEER_PORT, scan.etcd_requests(), tls)
        assert {status for status, _ in responses.values()} <= {0, 400}


async def test_plain_text_requests_are_rejected_on_all_ports(installation: Installation) -> None:
    pod = installation.pods()[0]
    for port, requests in (
        (REST_PORT, scan.rest_requests()),
        (ETCD_PORT, scan.etcd_requests()),
    ):
        responses = await scan.ask_all(pod.ip, port, requests, None)
        assert {status for status, _ in responses.values()} == {400}
    output = await scan.call_all(pod.ip, ETCD_PORT, None)
    assert not {path for path, each in output.items() if scan.is_served(path, each)}


async def test_prometheus_can_scrape_with_its_credentials(installation: Installation) -> None:
    responses = await secured.scrape(installation.cluster, installation.release.rendered)
    assert len(responses) == 3
    for response in responses:
        assert response.status_code == 200
        assert "kvorum_users_mode 2.0" in response.text


async def test_the_notes_commands_work(installation: Installation, tmp_path: Path) -> None:
    """The kubectl commands are emulated, and curl really runs."""
    cluster, output = installation.cluster, {}
    password = ""
    for command in secured.commands():
        words = shlex.split(command.removesuffix(")"))
        if "secret" in words:
            piece = secured.piece_of_secret(cluster, words)
            if ">" in words:
                (tmp_path / words[-1]).write_text(piece)
            else:
                password = piece
        elif "exec" in words:
            container = cluster.pod(0).container
            assert container is not None
            inside = words[words.index("--") + 1 :]
            output[inside[1]] = await container.told(inside)
        elif words[0] == "curl":
            typed = f"password={password}; {command}"
            output[words[0]] = await _forwarded(cluster.pod(0), typed, tmp_path)
    assert {code for code, _ in output.values()} == {0}, output
    assert '"value":"hello"' in output["curl"][1].replace(" ", "")
    assert "kvorum-2" in output["status"][1]
    assert "kvorum-2" in output["member"][1]


async def test_the_runbooks_commands_work(installation: Installation) -> None:
    container = installation.cluster.pod(0).container
    assert container is not None
    for command in ("status", "member list"):
        words = _in_a_pod(command)

        async def works(words: list[str] = words) -> bool:
            code, output = await container.told(words)
            return code == 0 and "kvorum-2" in output

        await eventually_async(f"`{shlex.join(words)}` works", works)


def _in_a_pod(command: str) -> list[str]:
    """Return the command that the runbooks' `kvorum` shell function runs inside a pod."""
    (setup,) = re.findall(r"^```sh\n(NS=.*?)^```", RUNBOOKS.read_text(), re.DOTALL | re.MULTILINE)
    script = f"kubectl() {{ printf '%s\\n' \"$@\"; }}\n{setup}\nkvorum {command}"
    done = subprocess.run(["bash", "-euc", script], capture_output=True, text=True, check=True)
    return done.stdout.partition("--\n")[2].splitlines()


async def _forwarded(pod: Pod, command: str, directory: Path) -> tuple[int, str]:
    """Run a shell command in the pod's network, which emulates `kubectl port-forward`."""
    process = await asyncio.create_subprocess_exec(
        *("nsenter", f"--net=/run/netns/{pod.network}", "sh", "-c", command),
        cwd=directory,
        stdout=asyncio.subprocess.PIPE,
    )
    output, _ = await process.communicate()
    return process.returncode or 0, output.decode()


async def test_the_releases_test_signs_in(installation: Installation) -> None:
    assert "passed" in await installation.release.test()
