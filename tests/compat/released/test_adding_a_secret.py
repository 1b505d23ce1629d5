"""An open cluster of the latest release is upgraded and gets a secret, as the manual says."""

from pathlib import Path

import pytest

from kvorum.client import Client
from tests.compat.released.kept import Released
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import PodCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

NODES = range(3)
STRANGER = 7
PASSWORD = "correct horse battery"


@pytest.mark.parametrize("has_users", [False, True])
def test_two_rolling_restarts_close_the_peer_port(
    tmp_path: Path, latest_release: Released, has_users: bool
) -> None:
    secret = tmp_path / "secret"
    with PodCluster(tmp_path, len(NODES)) as nodes:
        ports = [free_port() for _ in NODES]
        addresses = ",".join(f"127.0.0.1:{port}" for port in ports)
        nodes[STRANGER].environ |= {"OTHER_NODES": addresses, "READ_REPLICA": "true"}
        for number, port in enumerate(ports):
            nodes[number].environ |= {"SELF_ADDRESS": f"127.0.0.1:{port}", "OTHER_NODES": addresses}
            nodes.start(number, PYTHONPATH=str(latest_release.path))
        nodes.await_ready(NODES)
        if has_users:
            with Client(nodes.endpoints(NODES), timeout_s=60) as anonymous:
                anonymous.users.add("root", PASSWORD, roles=["root"])
                anonymous.users.set_mode("on", root_password=PASSWORD)
        # The release enables authentication only on loopback, so the port opens with the upgrade.
        for number, port in enumerate(ports):
            nodes[number].environ["LISTEN_ADDRESS"] = f"0.0.0.0:{port}"

        def restart(number: int, lines: str, **settings: str) -> None:
            assert nodes[number].stop() == 0
            secret.write_text(lines)
            nodes.start(number, CLUSTER_SECRET_FILE=str(secret), **settings)
            nodes.await_ready(NODES)
            for each in NODES:
                with Client(nodes.url(each), user="root", password=PASSWORD, timeout_s=60) as root:
                    root.increment("writes")

        def status() -> str:
            run = CommandLine(nodes.url(0))
            run.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(password)}
            return run("status", code=None).out

        password = tmp_path / "password"
        password.write_text(PASSWORD)
        for number in NODES:
            restart(number, "0123456789abcdef\n-\n", ALLOW_ANONYMOUS="true")
        assert ("open peer port" in status()) == has_users
        for number in NODES:
            restart(number, "0123456789abcdef\n")
        eventually("the port is closed", lambda: "open peer port" not in status())

        nodes.start(STRANGER)
        eventually("it is rejected", lambda: "valid cluster secret" in nodes[STRANGER].log)
        with Client(nodes.endpoints(NODES), user="root", password=PASSWORD, timeout_s=60) as root:
            assert root.value("writes") == 2 * len(NODES) ** 2
            assert len(root.cluster.members().members) == len(NODES)
