"""A temporary etcd cluster with default settings, the counterpart of ``local_cluster``."""

import os
from contextlib import AbstractContextManager
from pathlib import Path
from typing import NamedTuple

from bench.clusters.processes import Cluster, ask, running
from bench.clusters.zones import listen_port

CLIENT_PORT, PEER_PORT, SECRET_PORT = 24790, 24890, 24990


class TlsFiles(NamedTuple):
    """The files of a certificate that serves both client and peer connections."""

    certificate: Path
    key: Path
    authority: Path

    def options(self) -> dict[str, str]:
        pair = {"cert-file": str(self.certificate), "key-file": str(self.key)}
        peers = {f"peer-{name}": path for name, path in pair.items()}
        return pair | peers | {"peer-trusted-ca-file": str(self.authority)}


class EtcdCluster(Cluster):
    """A local etcd cluster with client ports from 24791 and peer ports from 24891."""

    def __init__(
        self,
        program: Path,
        size: int,
        directory: Path,
        tls: TlsFiles | None = None,
        *,
        is_delayed: bool = False,
        quota_bytes: int | None = None,
    ) -> None:
        """Configure the cluster. ``tls`` enables peer TLS and a separate TLS port for clients.

        With ``is_delayed``, the caller must relay the peer ports (:mod:`bench.clusters.zones`).
        """
        super().__init__(size, directory)
        self._program = program
        self._tls = tls
        self._is_delayed = is_delayed
        self._quota_bytes = quota_bytes

    def start(self, node: int) -> None:
        name = f"n{node}"
        scheme = "http" if self._tls is None else "https"
        peers = {peer: f"{scheme}://127.0.0.1:{PEER_PORT + peer}" for peer in self.nodes}
        port = listen_port(PEER_PORT + node, is_delayed=self._is_delayed)
        options = {
            "name": name,
            "data-dir": str(self._directory / name),
            "listen-client-urls": self.url(node),
            "advertise-client-urls": self.url(node),
            "listen-peer-urls": f"{scheme}://127.0.0.1:{port}",
            "initial-advertise-peer-urls": peers[node],
            "initial-cluster": ",".join(f"n{peer}={url}" for peer, url in peers.items()),
            "initial-cluster-state": "new",
        }
        if self._quota_bytes is not None:
            options["quota-backend-bytes"] = str(self._quota_bytes)
        if self._tls is not None:
            options["listen-client-urls"] += f",{self.secret_url(node)}"
            options |= self._tls.options()
        command = [str(self._program), *(f"--{option}={of}" for option, of in options.items())]
        self.launch(node, name, command, os.environ)

    def url(self, node: int, path: str = "") -> str:
        return f"http://127.0.0.1:{CLIENT_PORT + node}{path}"

    def secret_url(self, node: int) -> str:
        """Return the URL of a node's TLS client port."""
        return f"https://127.0.0.1:{SECRET_PORT + node}"

    def agreed_leader(self) -> int | None:
        """Return the node whose member ID all running members report as the leader, or None."""
        found = {
            node: ask(self.url(node, "/v3/maintenance/status"), b"{}") for node in self.running
        }
        ids = {status.get("leader", "0") if status else "0" for status in found.values()}
        if len(ids) != 1 or ids == {"0"}:
            return None
        for node, status in found.items():
            if status and status["header"]["member_id"] in ids:
                return node
        return None


def etcd_cluster(
    program: Path,
    size: int,
    tls: TlsFiles | None = None,
    *,
    is_delayed: bool = False,
    quota_bytes: int | None = None,
) -> AbstractContextManager[EtcdCluster]:
    """Run a temporary etcd cluster. The context is entered once it has a leader."""
    return running(
        lambda directory: EtcdCluster(
            program, size, directory, tls, is_delayed=is_delayed, quota_bytes=quota_bytes
        ),
        prefix="etcd-bench-",
    )
