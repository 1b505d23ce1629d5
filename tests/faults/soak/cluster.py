"""The soak's nodes, with authentication, auditing and optional TLS on every port."""

import asyncio
import json
import os
import signal
import ssl
import time
from collections import Counter
from pathlib import Path

from kvorum.node.status.load.accounts import USERS_MAX
from tests.faults.soak.clients import STEP_S_MAX, Endpoint, Http
from tests.faults.soak.node import HISTORY_VIEWS
from tests.support.net.certificates import Authority
from tests.support.processes.nodes import PYTHON, NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import soon

ROOT = Path(__file__).resolve().parents[3]
PASSWORD = "correct horse battery"
RESIDENT, DESCRIPTORS, SERIES = "resident KiB", "descriptors", "metric series"
FOLDER_BYTES = "bytes in the folders' histories"
HISTORY_BYTES_MAX = 1 << 20
OUTCOMES_COUNT_MAX = 1000
USER_SERIES_MAX = 4 * USERS_MAX

SETTINGS = {
    "TLS_MODE": "optional",
    "PEER_TLS_MODE": "optional",
    "AUDIT_LOG": os.devnull,
    "AUDIT_READS": "true",
    "REQUEST_TIMEOUT_MS": "30000",
    "BROADCAST_TIME_MS": "100",
    "MIN_ELECTION_TIMEOUT_MS": "500",
    "MAX_ELECTION_TIMEOUT_MS": "1500",
    # The smallest limits, so that the warm-up can fill everything that is meant to grow.
    "OUTCOMES_COUNT_MAX": str(OUTCOMES_COUNT_MAX),
    "HISTORY_REVISIONS_MAX": "2000",
    "HISTORY_BYTES_MAX": str(HISTORY_BYTES_MAX),
    "SNAPSHOT_ENTRIES": "50",
    "SNAPSHOT_KEEP_ENTRIES": "10",
    "WAL_SEGMENT_BYTES": "262144",
}


class SoakCluster(ProcessCluster):
    """Two voters, which is the smallest cluster that forwards writes and can lose its quorum."""

    def __init__(self, directory: Path, **changes: str) -> None:
        authority, users = Authority(directory), directory / "users"
        pair = authority.node()
        users.mkdir()
        (users / "root").write_text(PASSWORD)
        files = {
            "AUTH_SETUP_DIR": users,
            "TLS_CERT_FILE": pair.certificate,
            "TLS_KEY_FILE": pair.key,
            "PEER_TLS_CERT_FILE": pair.certificate,
            "PEER_TLS_KEY_FILE": pair.key,
            "PEER_TLS_CA_FILE": authority.ca,
        }
        paths = {name: str(path) for name, path in files.items()}
        super().__init__(directory, 2, **(SETTINGS | paths | changes))
        search_path = os.pathsep.join(filter(None, (os.environ.get("PYTHONPATH"), str(ROOT))))
        for node in self.nodes:
            node.environ |= {"ETCD_ADDRESS": f"localhost:{free_port()}", "PYTHONPATH": search_path}
            node.command = (PYTHON, "-m", "tests.faults.soak.node", str(_census_file(node)))
        self._tls = ssl.create_default_context(cafile=authority.ca)
        self._tls_h2 = ssl.create_default_context(cafile=authority.ca)
        self._tls_h2.set_alpn_protocols(["h2"])
        self._tls_h2.load_cert_chain(*pair)
        self._token = ""

    async def log_in(self) -> None:
        """Get the token of root that all endpoints use from now on."""
        async with Http(self.endpoint(self[1], "REST_ADDRESS")) as rest:
            login = await rest.call("POST", "/auth/login", {"user": "root", "password": PASSWORD})
        self._token = login["token"]

    def endpoint(self, node: NodeProcess, variable: str, *, tls: bool = False) -> Endpoint:
        """Return the port of ``node`` whose address is in the setting ``variable``."""
        port = int(node.environ[variable].rpartition(":")[2])
        return Endpoint(port, self._token, *((self._tls, self._tls_h2) if tls else (None, None)))

    async def measure(self, node: NodeProcess) -> Counter[str]:
        """Return the node's object counts, resident memory, descriptors and metric series."""
        async with Http(self.endpoint(node, "REST_ADDRESS")) as rest:
            metrics = (await rest.send("GET", "/metrics")).body.splitlines()
        counts = await _count_without_views(node)
        counts[SERIES] = count_series(metrics)
        counts[FOLDER_BYTES] = _gauge(metrics, b"kvorum_folder_history_bytes")
        return counts

    async def collect_garbage(self) -> Counter[str]:
        """Count the reference cycles that the nodes have left as garbage since the last call."""
        found = Counter[str]()
        for node in self.nodes:
            file = await _request_census(node, signal.SIGUSR2)
            found.update(json.loads(file.read_text()))
        return found

    def cpu_s(self) -> float:
        """Return the CPU time that this process and the running nodes have used."""
        stats = (Path(f"/proc/{node.process.pid}/stat").read_text() for node in self.nodes)
        ticks = sum(int(each) for text in stats for each in text.rpartition(")")[2].split()[11:13])
        return ticks / os.sysconf("SC_CLK_TCK") + sum(os.times()[:2])


def _census_file(node: NodeProcess) -> Path:
    return node.directory / "census.json"


async def _request_census(node: NodeProcess, number: signal.Signals) -> Path:
    file = _census_file(node)
    file.unlink(missing_ok=True)
    node.check_alive()
    node.process.send_signal(number)
    await soon(file.exists)
    return file


async def _count_without_views(node: NodeProcess) -> Counter[str]:
    """Take a census once no scrub or snapshot holds a second, older copy of the histories."""
    deadline_s = time.monotonic() + STEP_S_MAX
    while True:
        file = await _request_census(node, signal.SIGUSR1)
        counts = await asyncio.to_thread(_read_counts, file, node.process.pid)
        if not counts[HISTORY_VIEWS]:
            return counts
        assert time.monotonic() < deadline_s, "views of the histories are never released"
        await asyncio.sleep(0.2)  # The next census can succeed only after the scrub has run.


def _read_counts(census: Path, pid: int) -> Counter[str]:
    counts = Counter[str](json.loads(census.read_text()))
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    counts[RESIDENT] = pages * os.sysconf("SC_PAGE_SIZE") >> 10
    counts[DESCRIPTORS] = len(list(Path(f"/proc/{pid}/fd").iterdir()))
    return counts


def _gauge(metrics: list[bytes], name: bytes) -> int:
    [value] = (line.split()[1] for line in metrics if line.startswith(name + b" "))
    return int(float(value))


def count_series(metrics: list[bytes]) -> int:
    """Count the series in these lines, but those of users only beyond their limit.

    The table of users fills and is halved in cycles of 32 rounds, which a short run sees as growth.
    A node creates a histogram of round trips for each peer when it first leads, which can be at any
    time. Its sum and count show a leak of these histograms, so its buckets are omitted, also under
    etcd's name.
    """
    omitted = (
        b"#",
        b"kvorum_peer_round_trip_seconds_bucket",
        b"etcd_network_peer_round_trip_time_seconds_bucket",
    )
    series = sum(not line.startswith(omitted) for line in metrics)
    of_users = sum(line.startswith(b"kvorum_user_") for line in metrics)
    return series - min(of_users, USER_SERIES_MAX)
