"""Nodes find each other through DNS records that appear late and change, like those of pods.

The test runs its own DNS server, which the nodes use through a private mount namespace.
"""

import os
import shlex
import signal
from collections.abc import Iterator, Sequence
from pathlib import Path

import httpx
import pytest

from tests.support.net.name_server import NameServer, name_server
from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import PodCluster
from tests.support.wait import eventually

DOMAIN = "kv-headless.db.svc.cluster.test"
MOVED = 22  # number of the address that node 2 moves to


def why_no_names() -> str:
    """Return why these tests cannot run on this host, or "" if they can."""
    return "" if os.geteuid() == 0 else "not root"


def launcher(directory: Path, server: str) -> Sequence[str]:
    """Return a command prefix that resolves names through ``server``, configured like a pod."""
    files = {
        "/etc/resolv.conf": f"nameserver {server}\nsearch db.svc.cluster.test\noptions ndots:5\n",
        "/etc/hosts": "127.0.0.1 localhost\n",
        "/etc/nsswitch.conf": "hosts: files dns\n",
    }
    mounts = ["mount --make-rprivate /"]
    for place, content in files.items():
        own = directory / Path(place).name
        own.write_text(content)
        mounts.append(f"mount --bind {shlex.quote(str(own))} {place}")
    return "unshare", "--mount", "sh", "-ec", " && ".join([*mounts, 'exec "$@"']), "sh"


class NamedNodes(PodCluster):
    """Nodes that know each other only by name. ``at`` selects a node's IP address by number."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, founders=3)
        self.wrapper = launcher(directory, self.host(99))

    def name(self, number: int) -> str:
        return f"kv-{number}.{DOMAIN}"

    def start_at(self, number: int, at: int) -> None:
        names = [f"{self.name(each)}:{self.peer_port}" for each in range(3)]
        self.start(
            number,
            SELF_ADDRESS=names[number],
            LISTEN_ADDRESS=self.peer(at),
            REST_ADDRESS=f"{self.host(at)}:{self.rest_port}",
            OTHER_NODES=",".join(names),
        )


@pytest.fixture
def nodes(tmp_path: Path, not_run: dict[str, str]) -> Iterator[NamedNodes]:
    if reason := why_no_names():
        not_run["names that move"] = reason
        pytest.skip(reason)  # The summary lists the skip.
    named = NamedNodes(tmp_path)
    try:
        yield named
    finally:
        named.close()


@pytest.fixture
def server(nodes: NamedNodes) -> Iterator[NameServer]:
    with name_server(nodes.host(99)) as serving:
        yield serving


def is_active(nodes: NamedNodes, number: int, among: Sequence[int] = (0, 1)) -> bool:
    """Return whether the leader reports the node as active. False if no leader is in ``among``."""
    for each in among:
        response = httpx.get(f"{nodes.url(each)}/cluster/members", timeout=10, verify=NO_TLS).json()
        if response["isLeader"]:
            named = [m for m in response["members"] if m["name"] == f"kv-{number}"]
            return bool(named and named[0]["active"])
    return False


def look_for(server: NameServer, name: str, times: int) -> None:
    """Wait until the unknown ``name`` has been queried ``times`` more times."""
    last = server.asked.get(name, 0) + times
    eventually(f"{name} is looked for", lambda: server.asked.get(name, 0) >= last)


def test_nodes_handle_names_that_resolve_late_or_change_address(
    nodes: NamedNodes, server: NameServer
) -> None:
    for number in range(3):
        nodes.start_at(number, number)
    for number in range(3):
        look_for(server, nodes.name(number), times=20)
        assert nodes[number].is_running
    for number in range(3):
        server.names[nodes.name(number)] = nodes.host(number)
    nodes.await_ready(range(3), within_s=20)
    eventually("node 2 takes part", lambda: is_active(nodes, 2, among=range(3)))

    nodes[2].stop(signal.SIGKILL)
    del server.names[nodes.name(2)]
    eventually("node 2 is missed", lambda: not is_active(nodes, 2))
    look_for(server, nodes.name(2), times=10)
    nodes.start_at(2, MOVED)
    server.names[nodes.name(2)] = nodes.host(MOVED)
    eventually("it is found elsewhere", lambda: is_active(nodes, 2), within_s=20)
    nodes.await_ready((MOVED,))
