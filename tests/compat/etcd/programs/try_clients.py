"""Tests etcd client libraries, each with a program in ``clients/`` that checks its own results."""

import os
import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

import pytest

from bench.programs import go_program
from tests.compat.etcd.programs.cluster import EtcdCluster
from tests.compat.etcd.programs.environments import node_modules_with, python_with
from tools.ensure_programs import ROOT

# A first run installs each library within its test, and compiles the Go libraries too.
pytestmark = pytest.mark.timeout(600)

type Action = Callable[[int], None]
CLIENTS = Path(__file__).with_name("clients")
PYTHON = {
    "with_etcd3.py": ("etcd3==0.12.0", "protobuf<3.21", "tenacity<7"),
    "with_aetcd.py": ("aetcd==1.0.0",),
    "with_etcd3gw.py": ("etcd3gw==2.8.0",),
}


def run(
    cluster: EtcdCluster, command: Sequence[str | Path], environ: dict[str, str], **others: Action
) -> None:
    """Run a client program, and kill or start node 0 when it asks. ``others`` override actions."""
    actions: dict[str, Action] = {"kill": cluster.kill, "start": cluster.resume, **others}
    process = subprocess.Popen(
        [*command, *cluster.etcd_addresses],
        env={**os.environ, **environ},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        bufsize=1,
    )
    assert process.stdin is not None
    assert process.stdout is not None
    with process:
        try:
            for line in process.stdout:
                actions.pop(line.strip())(0)
                process.stdin.write("done\n")
            assert process.wait() == 0
            assert not actions, "the program exited early"
        finally:
            process.kill()


@pytest.fixture(autouse=True)
def _empty(cluster: EtcdCluster) -> None:
    cluster.clear()


@pytest.mark.parametrize("program", PYTHON)
def test_python(cluster: EtcdCluster, program: str) -> None:
    run_python(cluster, program, {})


@pytest.mark.parametrize("program", PYTHON)
def test_python_with_a_password(cluster: EtcdCluster, program: str) -> None:
    with cluster.secured() as user:
        run_python(cluster, program, user)


def run_python(cluster: EtcdCluster, program: str, environ: Mapping[str, str]) -> None:
    python = python_with(*PYTHON[program])
    run(cluster, [python, CLIENTS / program], {"PYTHONPATH": str(ROOT), **environ})


def test_node(cluster: EtcdCluster) -> None:
    run_node(cluster, {})


def test_node_with_a_password(cluster: EtcdCluster) -> None:
    with cluster.secured() as user:
        run_node(cluster, user)


def run_node(cluster: EtcdCluster, environ: Mapping[str, str]) -> None:
    modules = node_modules_with("etcd3@1.1.2")
    run(cluster, ["node", CLIENTS / "with_etcd3.cjs"], {"NODE_PATH": str(modules), **environ})


def test_go(cluster: EtcdCluster) -> None:
    run_go(cluster, {})


def test_go_with_a_password(cluster: EtcdCluster) -> None:
    """The Go client authenticates again after its token has been revoked."""

    def start(number: int) -> None:
        cluster.resume(number)
        cluster.end_logins()

    with cluster.secured() as user:
        run_go(cluster, user, start=start)


def run_go(cluster: EtcdCluster, environ: Mapping[str, str], **actions: Action) -> None:
    run(cluster, [go_program(CLIENTS / "with_clientv3.go")], dict(environ), **actions)
