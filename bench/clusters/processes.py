"""The base class of temporary clusters that run as local processes."""

import http.client
import json
import os
import shutil
import signal
import tempfile
import time
import urllib.error
import urllib.request
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from threading import Event
from typing import Any

from tests.support.processes.nodes import NodeProcess


def processor_s(pid: int) -> float:
    """Return the CPU seconds that a process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident_mib(pid: int) -> float:
    return _memory_mib(pid, "VmRSS")


def peak_resident_mib(pid: int) -> float:
    return _memory_mib(pid, "VmHWM")


def _memory_mib(pid: int, field: str) -> float:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.split(f"{field}:")[1].split()[0]) / 1024


class Cluster(ABC):
    """A cluster of nodes 1 to ``size``, with their logs and data under ``directory``."""

    def __init__(self, size: int, directory: Path) -> None:
        self.nodes = tuple(range(1, size + 1))
        self._directory = directory
        self._processes: dict[int, NodeProcess] = {}

    @abstractmethod
    def start(self, node: int) -> None: ...

    @abstractmethod
    def url(self, node: int, path: str = "") -> str: ...

    @abstractmethod
    def agreed_leader(self) -> int | None:
        """Return the leader that all running nodes report, or None if they do not agree on one."""

    @property
    def running(self) -> Sequence[int]:
        return tuple(self._processes)

    def launch(
        self, node: int, name: str, command: Sequence[str], environ: Mapping[str, str]
    ) -> None:
        """Start a node's process and append its output to ``<name>.log``."""
        process = self._processes[node] = NodeProcess(self._directory, environ, name=name)
        process.command = command
        process.launch()

    def stop(self, node: int, how: signal.Signals) -> None:
        """Signal a node and wait until it exits."""
        self._processes.pop(node).stop(how)

    def close(self) -> None:
        """Kill all running nodes with SIGKILL."""
        for node in self.running:
            self.stop(node, signal.SIGKILL)

    def discard(self) -> None:
        """Kill all nodes and delete their data, but keep their logs."""
        self.close()
        for path in self._directory.iterdir():
            if path.is_dir():
                shutil.rmtree(path)

    def start_all(self) -> None:
        """Start all nodes, and wait for a leader."""
        for node in self.nodes:
            self.start(node)
        self.leader()

    def pid(self, node: int) -> int:
        return self._processes[node].process.pid

    def leader(self, *, within_s: float = 60.0) -> int:
        """Wait until all running nodes agree on a leader, and return it.

        Raises ``TimeoutError``.
        """
        deadline_s = time.monotonic() + within_s
        while time.monotonic() < deadline_s:
            leader = self.agreed_leader()
            if leader is not None:
                return leader
            Event().wait(0.02)
        raise TimeoutError(f"no leader within {within_s} s; logs are in {self._directory}")


@contextmanager
def running[ClusterT: Cluster](
    make: Callable[[Path], ClusterT], *, prefix: str
) -> Iterator[ClusterT]:
    """Start a cluster and wait for a leader. On exit, kill it and delete its data.

    ``make`` receives a temporary directory whose name starts with ``prefix``.
    """
    with tempfile.TemporaryDirectory(prefix=prefix) as directory:
        cluster = make(Path(directory))
        try:
            cluster.start_all()
            yield cluster
        finally:
            cluster.close()


def ask(url: str, body: bytes | None = None) -> dict[str, Any] | None:
    """Return the JSON response from a URL, or None on failure. Use POST if there is a body."""
    try:
        asked = urllib.request.Request(url, data=body)
        with urllib.request.urlopen(asked, timeout=1) as response:
            answer: dict[str, Any] = json.load(response)
            return answer
    except urllib.error.URLError, OSError, http.client.HTTPException:
        return None
