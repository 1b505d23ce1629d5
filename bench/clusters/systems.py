"""A common interface to running kvorum and etcd clusters: processes, URLs and stored data."""

import http.client
import json
import signal
import time
from base64 import b64decode
from collections.abc import Iterable, Iterator, Sequence
from threading import Event
from typing import Any
from urllib.parse import quote

from msgspec import Struct

from bench.clusters.etcd_cluster import EtcdCluster
from bench.clusters.local_cluster import BenchCluster
from bench.clusters.processes import Cluster, processor_s, resident_mib
from bench.load.dialects import Dialect, EtcdDialect, Keys, KvorumDialect, base64, each_batch

KVORUM, ETCD, ETCD_GRPC = "kvorum", "etcd", "etcd gRPC"
HOST = "127.0.0.1"
_PAGE = 10_000
_TIMEOUT_S = 60.0
_POLL_S = 0.25
_IDLE_CPU_MAX = 0.16
"""The nodes count as idle when together they use at most this fraction of a core."""


class Record(Struct, frozen=True):
    """A stored value. ``version`` counts the writes to its key."""

    value: str
    version: int


class System:
    """A running kvorum or etcd cluster."""

    name: str
    health: str
    """The path that returns 200 when a node is ready."""

    def __init__(self, cluster: Cluster, dialect: Dialect) -> None:
        self.cluster = cluster
        self.dialect = dialect

    def port(self, node: int) -> int:
        return int(self.cluster.url(node).rpartition(":")[2])

    def url(self, node: int) -> str:
        """Return a node's URL with a numeric address, so that generators do no name lookups."""
        return f"http://{HOST}:{self.port(node)}"

    def grpc_url(self, node: int) -> str:
        """Return the URL at which a node serves etcd's gRPC API."""
        raise NotImplementedError

    def through(self, which: str) -> int:
        """Return the node to send requests to. ``which`` is ``leader`` or ``follower``."""
        leader = self.cluster.leader()
        return leader if which == "leader" else leader % len(self.cluster.nodes) + 1

    def resident_mib(self, node: int) -> float:
        return resident_mib(self.cluster.pid(node))

    def processor_s(self, node: int) -> float:
        """Return the CPU seconds that a node's process has used."""
        return processor_s(self.cluster.pid(node))

    def rest(self, cpu_max: float = _IDLE_CPU_MAX) -> None:
        """Wait until the nodes are idle, so that background work does not affect the next run."""
        used_s = self.total_processor_s()
        while True:
            Event().wait(_POLL_S)
            before_s, used_s = used_s, self.total_processor_s()
            if used_s - before_s <= cpu_max * _POLL_S:
                return

    def total_processor_s(self) -> float:
        """Return the CPU seconds that all nodes have used."""
        return sum(map(self.processor_s, self.cluster.nodes))

    def send(self, node: int, requests: Iterable[bytes]) -> None:
        """Send requests sequentially on one connection. Each must return 200."""
        connection = http.client.HTTPConnection(HOST, self.port(node), timeout=_TIMEOUT_S)
        for request in requests:
            answer(connection, request)
        connection.close()

    def fill(self, keys: Keys) -> None:
        """Write all keys in batches of at most 1 MiB."""
        size = max(1, min(128, 2**20 // (2 * keys.value_bytes)))
        self.send(self.cluster.leader(), each_batch(self.dialect, keys, size))

    def kill_and_restart(self, node: int) -> float:
        """Kill a node, start it again and return the seconds until it is ready."""
        self.cluster.stop(node, signal.SIGKILL)
        self.cluster.start(node)
        return self.await_healthy(node)

    def await_healthy(self, node: int, *, within_s: float = 120.0) -> float:
        """Wait until a node is ready, and return the seconds waited."""
        start_s = time.monotonic()
        while time.monotonic() - start_s < within_s:
            if self._is_healthy(node):
                return time.monotonic() - start_s
            Event().wait(0.01)
        raise TimeoutError(f"{self.name}: node {node} does not serve after {within_s} s")

    def _is_healthy(self, node: int) -> bool:
        connection = http.client.HTTPConnection(HOST, self.port(node), timeout=1)
        try:
            connection.request("GET", self.health)
            return connection.getresponse().status == 200
        except OSError, http.client.HTTPException:
            return False
        finally:
            connection.close()

    def records(self, node: int, prefix: str) -> dict[str, Record]:
        """Read all keys under a prefix linearizably through a node."""
        raise NotImplementedError


def answer(connection: http.client.HTTPConnection, request: bytes) -> Any:
    """Send an encoded request and return the JSON response. Raises ``RuntimeError`` unless 200."""
    head, _, body = request.partition(b"\r\n\r\n")
    method, path, _ = head.decode().split("\r\n")[0].split(" ")
    connection.request(method, path, body or None, {"Content-Type": "application/json"})
    response = connection.getresponse()
    text = response.read()
    if response.status != 200:
        raise RuntimeError(f"{method} {path} returned {response.status}: {text.decode()}")
    return json.loads(text)


class Kvorum(System):
    name = KVORUM
    health = "/readyz"

    def __init__(self, cluster: BenchCluster) -> None:
        super().__init__(cluster, KvorumDialect())
        self.local = cluster

    def grpc_url(self, node: int) -> str:
        return f"http://{HOST}:{self.local.etcd_port(node)}"

    def records(self, node: int, prefix: str) -> dict[str, Record]:
        return {
            item["key"]: Record(json.dumps(item["value"], ensure_ascii=False), item["version"])
            for page in self._pages(node, prefix)
            for item in page
        }

    def _pages(self, node: int, prefix: str) -> Iterator[Sequence[dict[str, Any]]]:
        connection = http.client.HTTPConnection(HOST, self.port(node), timeout=_TIMEOUT_S)
        asked = f"prefix={quote(prefix)}"
        while asked:
            found = answer(connection, f"GET /keys?{asked}&limit={_PAGE} HTTP/1.1\r\n".encode())
            yield found["items"]
            asked = f"cursor={found['cursor']}" if found["more"] else ""
        connection.close()

    def metric(self, node: int, name: str) -> float:
        """Return the first sample of a metric from a node's ``/metrics``."""
        connection = http.client.HTTPConnection(HOST, self.port(node), timeout=_TIMEOUT_S)
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
        connection.close()
        return next(float(line.split()[-1]) for line in lines if line.startswith(name))


class Etcd(System):
    name = ETCD
    health = "/health"

    def __init__(self, cluster: EtcdCluster) -> None:
        super().__init__(cluster, EtcdDialect())
        self.secret_url = cluster.secret_url

    def grpc_url(self, node: int) -> str:
        return self.url(node)

    def records(self, node: int, prefix: str) -> dict[str, Record]:
        connection = http.client.HTTPConnection(HOST, self.port(node), timeout=_TIMEOUT_S)
        records: dict[str, Record] = {}
        first, end = prefix, f"{prefix[:-1]}{chr(ord(prefix[-1]) + 1)}"
        more = True
        while more:
            asked = {"key": base64(first), "range_end": base64(end), "limit": _PAGE}
            body = json.dumps(asked)
            found = answer(connection, f"POST /v3/kv/range HTTP/1.1\r\n\r\n{body}".encode())
            for item in found.get("kvs", ()):
                key = b64decode(item["key"]).decode()
                records[key] = Record(b64decode(item["value"]).decode(), int(item["version"]))
                first = key + "\0"
            more = found.get("more", False)
        connection.close()
        return records
