"""The five nodes of ``run1.sh`` to ``run5.sh``, on the fixed ports of ``1.env`` to ``5.env``."""

import signal
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any
from urllib.parse import quote

import httpx

from tests.support.net.plain_http import NO_TLS
from tests.support.processes.nodes import NodeGroup, kill_together
from tests.support.wait import eventually

ROOT = Path(__file__).resolve().parents[3]
NODES = (1, 2, 3, 4, 5)


class ShippedCluster(NodeGroup):
    """Everything but the data directory and the log format comes from the shipped files."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self._client = httpx.Client(timeout=10.0, verify=NO_TLS)
        for node in NODES:
            self.add(node, {"LOG_FORMAT": "json"}).command = [str(ROOT / f"run{node}.sh")]

    def start(self, nodes: Iterable[int] = NODES) -> None:
        for node in nodes:
            assert not self[node].is_started, f"node {node} is already running"
            self[node].launch()

    def heal(self) -> None:
        """Resume or start every node, and wait until all agree on a leader."""
        for node in self.running:
            self[node].process.send_signal(signal.SIGCONT)
        self.start(set(NODES) - set(self.running))
        self.leader()

    def kill(self, nodes: Sequence[int]) -> None:
        kill_together([self[node] for node in nodes])

    @property
    def running(self) -> Sequence[int]:
        return tuple(node for node in NODES if self[node].is_started)

    def close(self) -> None:
        super().close()
        self._client.close()

    def request(self, method: str, node: int, path: str, **options: Any) -> httpx.Response:
        return self._client.request(method, f"http://localhost:808{node}{path}", **options)

    def info(self, node: int) -> dict[str, Any] | None:
        """Return ``/cluster/info``, or None if the node is unreachable."""
        try:
            response = self.request("GET", node, "/cluster/info")
        except httpx.TransportError:
            return None
        info: dict[str, Any] = response.json()
        return info

    def leader(self, nodes: Iterable[int] | None = None) -> int:
        """Wait until ``nodes`` (default: all running ones) agree on a leader."""
        asked = tuple(nodes or self.running)

        def agreed() -> int | None:
            for node in self.nodes:
                node.check_alive()
            infos = [self.info(node) for node in asked]
            names = {info["leaderId"] if info else "" for info in infos}
            terms = {info["info"]["currentTerm"] if info else -1 for info in infos}
            if len(names) != 1 or len(terms) != 1 or names == {""}:
                return None
            leader = int(names.pop().removeprefix("Node-"))
            return leader if leader in self.running else None

        return eventually(f"nodes {asked} agree on a leader", agreed)

    def real_elections(self, node: int) -> float:
        """Count the elections that this process has started, excluding pre-votes."""
        lines = self.request("GET", node, "/metrics").text.splitlines()
        counts = (line for line in lines if line.startswith("kvorum_elections_total{"))
        return sum(float(line.split()[-1]) for line in counts if 'kind="real"' in line)

    def term(self, node: int) -> int:
        info = self.info(node)
        assert info is not None
        term: int = info["info"]["currentTerm"]
        return term

    def put(
        self, node: int, key: str, value: object, *, request_id: str = ""
    ) -> httpx.Response | None:
        """Return None if the connection broke, so that the outcome is unknown."""
        headers = {"Idempotency-Key": request_id} if request_id else {}
        try:
            return self.request(
                "POST", node, f"/key/{quote(key)}", json={"value": value}, headers=headers
            )
        except httpx.TransportError:
            return None

    def values(self, node: int) -> dict[str, object]:
        """Read all keys linearizably."""
        found: dict[str, object] = {}
        query = "limit=1000"
        while query:
            response = self.request("GET", node, f"/keys?{query}")
            assert response.status_code == 200, (node, response.text)
            page = response.json()
            found |= {item["key"]: item["value"] for item in page["items"]}
            query = f"cursor={page['cursor']}" if page["more"] else ""
        return found

    def get(self, node: int, key: str, *, consistency: str = "linearizable") -> httpx.Response:
        path = f"/key/{quote(key)}?consistency={consistency}"
        return self.request("GET", node, path)
