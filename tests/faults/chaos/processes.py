"""Start, stop, kill, pause and query five real node processes."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Collection, Iterable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Self

import kvorum
from tests.faults.chaos.commands import DIRECTORY_PREFIX, unmount_below
from tests.faults.chaos.places import MACHINES, Places
from tests.faults.chaos.rest_client import Broken, NotSent, RestClient
from tests.faults.chaos.slow_disk import LAUNCH, SlowDisk
from tests.support.processes.nodes import NodeProcess, kill_together
from tests.support.processes.tracebacks import tracebacks
from tests.support.wait import eventually_async

SERVICE = Path(kvorum.__file__).resolve().parents[1]
"""The build that the tests import, which is the compiled one under `make chaos COMPILED=1`."""
SETTINGS = {
    "EXECUTED_COMMANDS_KEY": "_executed",
    "BROADCAST_TIME_MS": "100",
    "MIN_ELECTION_TIMEOUT_MS": "500",
    "MAX_ELECTION_TIMEOUT_MS": "700",
    "REQUEST_TIMEOUT_MS": "2500",
    "WAL_SEGMENT_BYTES": "262144",
    "SNAPSHOT_ENTRIES": "200",  # one every second or two
    "SNAPSHOT_KEEP_ENTRIES": "20",
    "STATE_CHECK_INTERVAL_S": "1",
    "LOG_FORMAT": "json",
}
DISK_FAILURE = re.compile(r'"level":"critical".*"stopping after a fatal error.*\[Errno (5|28)\]')


class Processes:
    """Nodes 1 to 5 and a spare one, with their data and logs under ``directory``.

    | :meth:`surprises` reports nodes that have exited unexpectedly.
    """

    def __init__(
        self,
        places: Places,
        *,
        service: Path = SERVICE,
        settings: Mapping[str, str] | None = None,
        slow_disks: bool = False,
    ) -> None:
        """Prepare the nodes. With ``slow_disks``, :attr:`disks` controls their syncs."""
        self.places = places
        self.directory = Path(tempfile.mkdtemp(prefix=f"{DIRECTORY_PREFIX}{os.getpid()}-"))
        self.settings = {**SETTINGS, **(settings or {})}
        self.rest = RestClient(places.clients)
        self.etcd_ports: dict[int, int] = {}  # Set this to make nodes serve etcd's API.
        self.disks: dict[int, SlowDisk] = {}
        self._services = dict.fromkeys(MACHINES, service)
        self._slow_disks = slow_disks
        self._data = {node: self.directory / f"Node-{node}" for node in MACHINES}
        self._log_checked: dict[int, int] = {}
        self._nodes = {node: NodeProcess(self.directory, name=f"Node-{node}") for node in MACHINES}
        self._running: dict[int, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # --- processes ---------------------------------------------------------------------

    def start(self, nodes: Iterable[int] | None = None) -> None:
        """Start the given nodes, by default the initial members."""
        for node in self.places.nodes if nodes is None else nodes:
            assert node not in self._running, f"node {node} runs already"
            process, launch = self._nodes[node], [sys.executable, str(LAUNCH)]
            if self._slow_disks:
                self.disks[node] = SlowDisk()
                process.descriptors = (self.disks[node].theirs.fileno(),)
                launch += ("--notify", str(process.descriptors[0]))
            process.command = [*self.places.inside(node), *launch, *self._command(node)]
            process.environ = self._environment(node)
            process.launch()
            assert isinstance(process.process, subprocess.Popen), "it has a command"
            self._running[node] = process.process
            if self._slow_disks:
                self.disks[node].start()

    def _command(self, node: int) -> Sequence[str]:
        return (sys.executable, "-m", "kvorum.cli.main", "serve")

    def _environment(self, node: int) -> dict[str, str]:
        addresses = {each: self.address(each) for each in sorted({*self.places.nodes, node})}
        etcd_port = self.etcd_ports.get(node)
        return {
            **({"ETCD_ADDRESS": f"127.0.0.1:{etcd_port}"} if etcd_port else {}),
            "ALLOW_ANONYMOUS": "true",  # Each node may be in a network namespace of its own.
            **self.settings,
            "PYTHONPATH": str(self._services[node]),
            "SELF_ID": f"Node-{node}",
            "SELF_ADDRESS": addresses.pop(node),
            "OTHER_NODES": ",".join(addresses.values()),
            "REST_ADDRESS": "{}:{}".format(*self.places.clients[node]),
            "DATA_DIR": str(self._data[node]),
        }

    def run_program(self, node: int, service: Path) -> None:
        """Select the build that the node runs from its next start."""
        self._services[node] = service

    @property
    def has_other_builds(self) -> bool:
        """Whether a node is set to run another build than this checkout, such as a release."""
        return any(service != SERVICE for service in self._services.values())

    def address(self, node: int) -> str:
        """Return the node's peer address."""
        return "{}:{}".format(*self.places.peers[node])

    def kill(self, nodes: Collection[int]) -> None:
        """Send SIGKILL to all the nodes, and only then wait for them."""
        kill_together([self._nodes[node] for node in nodes])
        for node in nodes:
            self._gone(node, self._running[node].returncode)

    async def terminate(self, node: int, *, within_s: float = 20.0) -> int:
        """Send SIGTERM and return the exit code."""
        self._running[node].terminate()
        return await self.exit_code(node, within_s=within_s)

    async def exit_code(self, node: int, *, within_s: float) -> int:
        """Wait for the node to exit without being signalled, and return its exit code."""

        async def ended() -> bool:
            return self._running[node].poll() is not None

        await eventually_async(f"node {node} ends", ended, within_s=within_s)
        return self._gone(node, self._running[node].returncode)

    def _gone(self, node: int, code: int) -> int:
        del self._running[node]
        disk = self.disks.pop(node, None)
        if disk is not None:
            disk.close()
        return code

    def pause(self, nodes: Collection[int]) -> None:
        for node in nodes:
            self._running[node].send_signal(signal.SIGSTOP)

    def go_on(self, nodes: Collection[int]) -> None:
        for node in nodes:
            self._running[node].send_signal(signal.SIGCONT)

    @property
    def running(self) -> tuple[int, ...]:
        return tuple(sorted(self._running))

    def is_alive(self, node: int) -> bool:
        return self._running[node].poll() is None

    def surprises(self) -> list[str]:
        """Describe each node that has exited unexpectedly."""
        return [
            f"node {node} ended with exit code {process.returncode}: {self.last_words(node)}"
            for node, process in self._running.items()
            if process.poll() is not None
        ]

    def new_tracebacks(self) -> list[str]:
        """Describe each unexpected traceback that a node has logged since the last call."""
        found = []
        for node in (one for one in MACHINES if self.log_file(one).exists()):
            log = self.log_file(node).read_bytes()
            new = log[self._log_checked.get(node, 0) : log.rfind(b"\n") + 1]
            self._log_checked[node] = log.rfind(b"\n") + 1
            found += [
                f"node {node} logged a traceback: {each}"
                for each in tracebacks(new.decode(errors="replace"))
                if not DISK_FAILURE.search(each)
            ]
        return found

    def close(self) -> None:
        for disk in self.disks.values():
            disk.make()
        self.kill(tuple(self._running))
        self.rest.close()
        if os.geteuid() == 0:
            unmount_below(self.directory)

    def keep(self) -> Path:
        """Rename the directory after :meth:`close`, so that the next run does not remove it."""
        return self.directory.rename(self.directory.with_name(f"kept-{self.directory.name}"))

    # --- files -------------------------------------------------------------------------

    def data(self, node: int) -> Path:
        return self._data[node]

    def wipe(self, node: int) -> None:
        """Delete the data directory of a stopped node."""
        assert node not in self._running, f"node {node} runs"
        shutil.rmtree(self._data[node])

    def move_data(self, node: int, directory: Path) -> None:
        """Set the data directory that the node uses from its next start."""
        self._data[node] = directory

    def log_file(self, node: int) -> Path:
        return self._nodes[node].log_file

    def said(self, node: int) -> str:
        """Return the node's log since its last start."""
        return self._nodes[node].log

    def last_words(self, node: int) -> str:
        """Return the node's last critical log message, or else its last log line."""
        lines = self.said(node).splitlines() or [""]
        stops = [line for line in lines if '"level":"critical"' in line]
        return str(json.loads(stops[-1])["message"]) if stops else lines[-1]

    async def metric(self, node: int, name: str) -> float:
        """Return a metric summed over its labels, or 0 if it is missing or the request fails."""
        try:
            response = await self.rest.ask(node, "GET", "/metrics", timeout_s=2.0)
        except NotSent, Broken:
            return 0.0
        lines = re.findall(rf"^{name}(?:{{[^}}]*}})? (\S+)$", response.text, re.MULTILINE)
        return sum(map(float, lines))

    # --- queries -----------------------------------------------------------------------

    async def info(self, node: int) -> Mapping[str, Any] | None:
        """Return the body of ``/cluster/info``, or None if the request fails."""
        try:
            response = await self.rest.ask(node, "GET", "/cluster/info", timeout_s=1.0)
        except NotSent, Broken:
            return None
        return response.body if response.status == 200 else None

    async def leader(self, nodes: Collection[int] = (), *, within_s: float = 40.0) -> int:
        """Wait until ``nodes`` (default: all running) agree on a term and a leader among them."""

        async def agreed() -> int | None:
            asked = nodes or self.running
            infos = [await self.info(node) for node in asked]
            seen = {(i["leaderId"], i["info"]["currentTerm"]) if i else ("", 0) for i in infos}
            name, _ = seen.pop()
            if seen or not name:
                return None
            leader = int(str(name).removeprefix("Node-"))
            return leader if leader in asked else None

        return await eventually_async("the nodes agree on a leader", agreed, within_s=within_s)

    async def ready(self, nodes: Collection[int] = (), *, within_s: float = 40.0) -> None:
        """Wait until ``nodes`` (default: all running) know a leader and have caught up."""
        for node in nodes or self.running:
            is_ready = partial(self.is_ready, node)
            await eventually_async(f"node {node} is ready", is_ready, within_s=within_s)

    async def is_ready(self, node: int) -> bool:
        """Query ``/readyz``. Fail if any node has exited unexpectedly, since waiting is futile."""
        assert not self.surprises(), self.surprises()
        try:
            response = await self.rest.ask(node, "GET", "/readyz", timeout_s=1.0)
        except NotSent, Broken:
            return False
        return response.status == 200
