"""A temporary kvorum cluster of real processes with the shipped settings."""

import os
import sys
from collections.abc import Mapping
from contextlib import AbstractContextManager
from pathlib import Path

from bench.clusters.processes import Cluster, ask, running
from bench.clusters.zones import listen_port

GRPC_PORT, REST_PORT, ETCD_PORT = 18000, 18080, 18090


class BenchCluster(Cluster):
    """A local kvorum cluster of ``size`` nodes with its data under ``directory``.

    Ports start at 18001 for peers, 18081 for REST and 18091 for the etcd API.
    """

    def __init__(
        self,
        size: int,
        directory: Path,
        settings: Mapping[str, str],
        *,
        offset: int = 0,
        is_delayed: bool = False,
    ) -> None:
        """Configure the cluster. ``offset`` shifts all ports so that two clusters can coexist.

        With ``is_delayed``, the caller must relay the peer ports (:mod:`bench.clusters.zones`).
        """
        super().__init__(size, directory)
        self._is_delayed = is_delayed
        self._settings = settings
        self._grpc_port, self._rest_port = GRPC_PORT + offset, REST_PORT + offset
        self._etcd_port = ETCD_PORT + offset

    def start(self, node: int, settings: Mapping[str, str] | None = None) -> None:
        """Start a node. ``settings`` override the cluster's settings for this node."""
        name = f"Node-{node}"
        environ = {
            **os.environ,
            "EXECUTED_COMMANDS_KEY": "_executed",
            "SELF_ADDRESS": f"localhost:{self._grpc_port + node}",
            "SELF_ID": name,
            "OTHER_NODES": ",".join(
                f"localhost:{self._grpc_port + other}" for other in self.nodes if other != node
            ),
            "BROADCAST_TIME_MS": "100",
            "MIN_ELECTION_TIMEOUT_MS": "500",
            "MAX_ELECTION_TIMEOUT_MS": "700",
            "REST_ADDRESS": f"localhost:{self._rest_port + node}",
            "ETCD_ADDRESS": f"localhost:{self.etcd_port(node)}",
            "DATA_DIR": str(self._directory / name),
            **self._settings,
            **(settings or {}),
        }
        if self._is_delayed:
            port = listen_port(self._grpc_port + node, is_delayed=True)
            environ["LISTEN_ADDRESS"] = f"127.0.0.1:{port}"
        self.launch(node, name, [sys.executable, "-m", "kvorum.cli.main", "serve"], environ)

    def url(self, node: int, path: str = "") -> str:
        return f"http://localhost:{self._rest_port + node}{path}"

    def etcd_port(self, node: int) -> int:
        return self._etcd_port + node

    def agreed_leader(self) -> int | None:
        infos = [ask(self.url(node, "/cluster/info")) for node in self.running]
        names = {info["leaderId"] if info else "" for info in infos}
        if len(names) != 1 or names == {""}:
            return None
        leader = int(names.pop().removeprefix("Node-"))
        return leader if leader in self.running else None


def local_cluster(
    size: int,
    settings: Mapping[str, str] | None = None,
    *,
    offset: int = 0,
    is_delayed: bool = False,
) -> AbstractContextManager[BenchCluster]:
    """Run a temporary kvorum cluster. The context is entered once it has a leader."""
    return running(
        lambda directory: BenchCluster(
            size, directory, settings or {}, offset=offset, is_delayed=is_delayed
        ),
        prefix="kvorum-bench-",
    )
