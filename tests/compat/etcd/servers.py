"""Starts single-member etcd and kvorum servers on free ports."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx

from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


@contextmanager
def etcd(program: Path, directory: Path, *flags: str) -> Iterator[str]:
    """Run etcd with extra ``flags``, and yield its client address."""
    address, peers = f"localhost:{free_port()}", f"http://localhost:{free_port()}"
    options = {
        "name": "one",
        "data-dir": str(directory / "etcd"),
        "listen-client-urls": f"http://{address}",
        "advertise-client-urls": f"http://{address}",
        "listen-peer-urls": peers,
        "initial-advertise-peer-urls": peers,
        "initial-cluster": f"one={peers}",
    }
    with (directory / "etcd.log").open("wb") as log:
        command = [str(program), *(f"--{name}={value}" for name, value in options.items())]
        process = subprocess.Popen([*command, *flags], stdout=log, stderr=log)
    try:
        eventually("etcd is healthy", lambda: _is_healthy(address))
        yield address
    finally:
        process.kill()
        process.wait()


def _is_healthy(address: str) -> bool:
    try:
        return httpx.get(f"http://{address}/health", timeout=5, verify=NO_TLS).status_code == 200
    except httpx.TransportError:
        return False


@contextmanager
def kvorum(directory: Path) -> Iterator[str]:
    """Run a kvorum node, and yield the address of its etcd API."""
    node = NodeProcess(directory)
    address = f"localhost:{free_port()}"
    try:
        node.start(ETCD_ADDRESS=address)
        yield address
    finally:
        node.close()
