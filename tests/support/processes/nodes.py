"""Start real ``kvorum serve`` processes on free ports: one node, or a cluster of them.

The chaos tests and the benchmarks also start their nodes, and etcd's, as a :class:`NodeProcess`.
"""

import os
import signal
import ssl
import subprocess
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from fcntl import ioctl
from functools import partial
from pathlib import Path
from termios import TIOCSCTTY
from typing import Any, Self

import httpx

from tests.support.net.plain_http import NO_TLS
from tests.support.processes.forked_node import ForkedNode, can_fork
from tests.support.processes.ports import free_port
from tests.support.processes.tracebacks import node_logs
from tests.support.wait import eventually

EXIT_S_MAX = 30
SLOW = {
    "REQUEST_TIMEOUT_MS": "600000",
    "MIN_ELECTION_TIMEOUT_MS": "200000",
    "MAX_ELECTION_TIMEOUT_MS": "300000",
}
"""Settings that make requests wait for a leader much longer than :data:`EXIT_S_MAX`."""
SEGMENT_BYTES = 2 << 20
"""The size of WAL segments. Reading one of the default size takes half of a forked node's start.

Nodes with a ``command``, such as those of the end-to-end tests and benchmarks, keep the default.
"""
PYTHON = os.environ.get("KVORUM_NODE_PYTHON", sys.executable)
"""The nodes' interpreter. `make installs` sets it when the tests have only the client package."""
SERVE = (PYTHON, "-m", "kvorum.cli.main", "serve")


class NodeProcess:
    """One node, which can be started and stopped repeatedly.

    Without ``environ`` it is a cluster of one. The ``changes`` that methods accept are environment
    variables for that start only.
    """

    def __init__(
        self, directory: Path, environ: Mapping[str, str] | None = None, *, name: str = "node"
    ) -> None:
        self.directory = directory
        self.environ = {"DATA_DIR": str(directory / "data"), **(environ or _single_node_settings())}
        # Without a command, the node is forked if possible, which is faster.
        self.command: Sequence[str] | None = None if sys.executable == PYTHON else SERVE
        self.tls: ssl.SSLContext | None = None  # If set, requests use HTTPS.
        self.terminal: int | None = None  # If set, the descriptor of the controlling terminal.
        self.is_started = False  # True from launch() until stop(), even if the process has exited.
        self.descriptors: Sequence[int] = ()  # Those that the process inherits.
        self.log_file = directory / f"{name}.log"
        self._log_offset = 0
        self._process: subprocess.Popen[bytes] | ForkedNode | None = None

    @property
    def process(self) -> subprocess.Popen[bytes] | ForkedNode:
        assert self._process is not None, "start the node first"
        return self._process

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    @property
    def url(self) -> str:
        return f"{'https' if self.tls else 'http'}://{self.environ['REST_ADDRESS']}"

    @property
    def log(self) -> str:
        """The output since the latest start."""
        return self.log_file.read_bytes()[self._log_offset :].decode(errors="replace")

    @property
    def full_log(self) -> str:
        """The output of all starts."""
        return self.log_file.read_text(errors="replace") if self.log_file.exists() else ""

    @property
    def wal(self) -> Path:
        """The newest WAL segment."""
        return max(Path(self.environ["DATA_DIR"], "wal").glob("*.wal"))

    def launch(self, **changes: str) -> None:
        """Start the process without waiting for it."""
        defaults = {"WAL_SEGMENT_BYTES": str(SEGMENT_BYTES)} if self.command is None else {}
        environ = {**defaults, **os.environ, **self.environ, **changes}
        terminal = self.terminal
        take_terminal = None if terminal is None else partial(ioctl, terminal, TIOCSCTTY, 0)
        node_logs.watch(self.log_file, lambda: self.is_running)
        with self.log_file.open("ab") as log:
            self._log_offset = log.tell()
            if self.command is None and terminal is None and can_fork(environ):
                self._process = ForkedNode(environ, self.log_file)
            else:
                self._process = subprocess.Popen(
                    self.command or SERVE,
                    env=environ,
                    stdout=log,
                    stderr=log,
                    pass_fds=self.descriptors,
                    start_new_session=terminal is not None,
                    preexec_fn=take_terminal,  # noqa: PLW1509 - no threads here
                )
        self.is_started = True

    def start(self, **changes: str) -> None:
        """Start the process and wait until it is ready."""
        self.launch(**changes)
        self.await_ready()

    def is_ready(self) -> bool:
        try:
            return self.request("GET", "/readyz").status_code == 200
        except httpx.TransportError:
            return False

    def readiness(self) -> str:
        """Return the text of the response to ``/readyz``."""
        return self.request("GET", "/readyz").text

    def await_ready(self, *, within_s: float = 60.0) -> None:
        """Wait until ``/readyz`` succeeds. Fail at once if the process exits."""

        def ready() -> bool:
            self.check_alive()
            return self.is_ready()

        eventually(f"{self.url} is ready", ready, within_s=within_s)

    def check_alive(self) -> None:
        """Fail if the process has exited without :meth:`stop`."""
        assert self.is_running or not self.is_started, f"{self.url} has exited:\n{self.log}"

    def request(self, method: str, path: str, **options: Any) -> httpx.Response:
        options.setdefault("verify", self.tls or NO_TLS)
        return httpx.request(method, f"{self.url}{path}", timeout=10, trust_env=False, **options)

    def put(self, key: str, value: object) -> httpx.Response:
        return self.request("PUT", f"/key/{key}", json={"value": value})

    def exit_code(self) -> int:
        """Wait until the process exits."""
        return self.process.wait(timeout=EXIT_S_MAX)

    def stop(self, number: signal.Signals = signal.SIGTERM) -> int:
        """Send a signal and return the exit code."""
        self.is_started = False
        self.process.send_signal(number)
        return self.exit_code()

    def refuses_to_start(self, **changes: str) -> str:
        """Check that the node exits with code 1 and no traceback, and return its output."""
        self.launch(**changes)
        assert self.exit_code() == 1, self.log
        assert "Traceback" not in self.log
        return self.log

    def close(self) -> None:
        if self.is_running:
            self.stop(signal.SIGKILL)


def _single_node_settings() -> dict[str, str]:
    return {
        "EXECUTED_COMMANDS_KEY": "_executed",
        "SELF_ADDRESS": f"localhost:{free_port()}",
        "SELF_ID": "Node-1",
        "OTHER_NODES": "",
        "BROADCAST_TIME_MS": "20",
        "MIN_ELECTION_TIMEOUT_MS": "100",
        "MAX_ELECTION_TIMEOUT_MS": "150",
        "REST_ADDRESS": f"localhost:{free_port()}",
    }


class NodeGroup:
    """Numbered nodes. Subclasses decide their addresses and settings.

    As a context manager, it kills the nodes on exit and prints their logs, which pytest shows if
    the test has failed.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._nodes: dict[int, NodeProcess] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
        for number, node in self._nodes.items():
            print(f"--- node {number} ---\n{node.full_log[-4000:]}")

    def __getitem__(self, number: int) -> NodeProcess:
        return self._nodes[number]

    @property
    def nodes(self) -> list[NodeProcess]:
        return list(self._nodes.values())

    def add(self, number: int, environ: Mapping[str, str]) -> NodeProcess:
        """Define a node without starting it."""
        directory = self._directory / f"node-{number}"
        directory.mkdir()
        self._nodes[number] = NodeProcess(directory, environ)
        return self._nodes[number]

    def await_ready(self, numbers: Iterable[int], *, within_s: float = 60.0) -> None:
        for number in numbers:
            self[number].await_ready(within_s=within_s)

    def start_all(self) -> None:
        """Start the stopped nodes, resume the paused ones and wait until all are ready."""
        for node in self.nodes:
            if node.is_started:
                node.process.send_signal(signal.SIGCONT)
            else:
                node.launch()
        self.await_ready(self._nodes)

    def close(self) -> None:
        for node in self.nodes:
            node.close()


def kill_together(nodes: Sequence[NodeProcess]) -> None:
    """Send SIGKILL to all the nodes, and only then wait for them."""
    for node in nodes:
        node.process.kill()
    for node in nodes:
        node.stop(signal.SIGKILL)


class ProcessCluster(NodeGroup):
    """``Node-1`` to ``Node-<size>`` on localhost, with short election timeouts.

    As with ``run1.sh`` to ``run5.sh``, a majority forms the cluster.
    """

    def __init__(self, directory: Path, size: int = 3, **changes: str) -> None:
        super().__init__(directory)
        settings = [_single_node_settings() for _ in range(size)]
        for number, own in enumerate(settings, 1):
            others = [other["SELF_ADDRESS"] for other in settings if other is not own]
            in_cluster = {
                "SELF_ID": f"Node-{number}",
                "OTHER_NODES": ",".join(others),
                "WAIT_FOR_ALL_NODES": "false",
                "BROADCAST_TIME_MS": "50",
                "MIN_ELECTION_TIMEOUT_MS": "300",
                "MAX_ELECTION_TIMEOUT_MS": "450",
            }
            self.add(number, own | in_cluster | changes)

    @property
    def endpoints(self) -> str:
        return ",".join(node.url for node in self.nodes)

    def leader(self) -> NodeProcess:
        """Wait until a node reports that it is the leader."""
        return eventually("a leader is elected", lambda: next(filter(_is_leader, self.nodes), None))

    def kill(self, node: NodeProcess) -> None:
        node.stop(signal.SIGKILL)


@contextmanager
def three_of_five(directory: Path, **first_node: str) -> Iterator[ProcessCluster]:
    """Run three nodes of a new cluster of five, as ``run1.sh`` to ``run3.sh`` do.

    ``first_node`` has further settings for the first one.
    """
    with ProcessCluster(directory, 5) as cluster:
        cluster[1].launch(**first_node)
        cluster[2].launch()
        cluster[3].launch()
        cluster.await_ready((1, 2, 3))
        yield cluster


def _is_leader(node: NodeProcess) -> bool:
    try:
        return bool(node.request("GET", "/cluster/members").json()["isLeader"])
    except httpx.TransportError:
        return False


class PodCluster(NodeGroup):
    """``kv-0``, ``kv-1`` … like the pods of a StatefulSet: the same ports, separate addresses.

    The first ``founders`` nodes are the initial members. Any number from 0 to 99 can be started.
    The addresses are in 127.0.0.0/8.
    """

    def __init__(self, directory: Path, founders: int) -> None:
        super().__init__(directory)
        self._founders = founders
        pid = os.getpid()
        self._network = f"127.{64 + pid // 250 % 64}.{pid % 250}"
        self.peer_port, self.rest_port = free_port(), free_port()
        self.tls: ssl.SSLContext | None = None  # If set, requests use HTTPS.
        self.wrapper: Sequence[str] = ()  # A command that runs each node, such as `unshare`.

    def __getitem__(self, number: int) -> NodeProcess:
        if number not in self._nodes:
            environ = {
                "SELF_ADDRESS": self.peer(number),
                "SELF_ID": f"kv-{number}",
                "OTHER_NODES": ",".join(map(self.peer, range(self._founders))),
                "REST_ADDRESS": f"{self.host(number)}:{self.rest_port}",
                "SNAPSHOT_ENTRIES": "50",
            }
            node = self.add(number, environ)
            if self.wrapper:
                node.command = (*self.wrapper, *SERVE)
        self._nodes[number].tls = self.tls
        return self._nodes[number]

    @property
    def pattern(self) -> str:
        """The peer address with ``{}`` in place of the node's number."""
        return f"{self._network}.1{{}}:{self.peer_port}"

    def host(self, number: int) -> str:
        return f"{self._network}.1{number}"

    def peer(self, number: int) -> str:
        return f"{self.host(number)}:{self.peer_port}"

    def url(self, number: int) -> str:
        return self[number].url

    def endpoints(self, numbers: Iterable[int]) -> str:
        return ",".join(map(self.url, numbers))

    def data(self, number: int) -> Path:
        return Path(self[number].environ["DATA_DIR"])

    def start(self, number: int, **changes: str) -> None:
        """Start a node without waiting for it."""
        self[number].launch(**{"REST_URL": self.url(number), **changes})

    def start_founders(self) -> None:
        """Start the initial members and wait until they are ready."""
        for number in range(self._founders):
            self.start(number)
        self.await_ready(range(self._founders))
