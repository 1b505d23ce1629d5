"""Three real nodes that serve etcd's API, and the operations that tests perform on them."""

import signal
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import httpx

from tests.support.net.certificates import Authority
from tests.support.processes.nodes import PodCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually

NODES = range(3)


class EtcdCluster(PodCluster):
    """The nodes accept both plain text and TLS."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory, len(NODES))
        self.hosts = [self.host(number) for number in NODES]
        port = free_port()
        self.etcd_addresses = [f"{host}:{port}" for host in self.hosts]
        self.authority = Authority(directory)
        files = self.authority.node(hosts=self.hosts)
        tls = {
            "TLS_MODE": "optional",
            "TLS_CERT_FILE": str(files.certificate),
            "TLS_KEY_FILE": str(files.key),
            "TLS_CLIENT_CA_FILE": str(self.authority.ca),
            "ALLOW_ANONYMOUS": "true",  # Most programs have no certificate.
        }
        for number in NODES:
            self[number].environ |= {"ETCD_ADDRESS": self.etcd_addresses[number], **tls}

    def kill(self, number: int) -> None:
        self[number].stop(signal.SIGKILL)

    def resume(self, *numbers: int) -> None:
        """Start stopped nodes and wait until they are ready."""
        for number in numbers:
            self.start(number)
        self.await_ready(numbers)

    def restart(self, number: int) -> None:
        """Restart a node gracefully."""
        assert self[number].stop() == 0
        self.resume(number)

    def clear(self) -> None:
        """Delete all keys."""
        everything = {"key": "AA==", "range_end": "AA=="}
        url = f"http://{self.etcd_addresses[0]}/v3/kv/deleterange"
        httpx.post(url, json=everything, timeout=60).raise_for_status()

    @contextmanager
    def secured(self) -> Iterator[Mapping[str, str]]:
        """Enable authentication, and yield the variables of a user who may access all keys."""
        everything = {"permType": "READWRITE", "key": "AA==", "range_end": "AA=="}
        for path, body in (
            ("user/add", {"name": "root", "password": "of root"}),
            ("user/grant", {"user": "root", "role": "root"}),
            ("role/add", {"name": "app"}),
            ("role/grant", {"name": "app", "perm": everything}),
            ("user/add", {"name": "app", "password": "of app"}),
            ("user/grant", {"user": "app", "role": "app"}),
            ("enable", {}),
        ):
            self.administer(path, body)
        try:
            authority = str(self.authority.ca)
            yield {"ETCD_USER": "app", "ETCD_PASSWORD": "of app", "ETCD_CACERT": authority}
        finally:
            self.administer("disable", {})
            for path, body in (
                ("user/delete", {"name": "root"}),
                ("user/delete", {"name": "app"}),
                ("role/delete", {"role": "app"}),
            ):
                self.administer(path, body)

    def end_logins(self) -> None:
        """Revoke all login tokens, as if ``TOKEN_TTL_S`` had passed."""
        url = f"{self.url(0)}/auth/tokens?all=true"
        httpx.delete(url, auth=("root", "of root"), timeout=60).raise_for_status()

    def administer(self, path: str, body: Mapping[str, object]) -> None:
        url = f"http://{self.etcd_addresses[0]}/v3/auth/{path}"
        response = httpx.post(url, json=body, auth=("root", "of root"), timeout=60)
        response.raise_for_status()

    def compacted_revision(self) -> int:
        info = httpx.get(f"{self.url(0)}/cluster/info", auth=("root", "of root"), timeout=60)
        return int(info.json()["store"]["compactedRevision"])

    def leader(self) -> int:
        return eventually("all nodes agree on the leader", self._leader) - 1

    def _leader(self) -> int | None:
        """Return the leader's number plus one, or None if the nodes disagree."""
        names = {
            httpx.get(f"{self.url(number)}/cluster/info", timeout=10).json()["leaderId"]
            for number in NODES
        }
        name = names.pop()
        return int(name.removeprefix("kv-")) + 1 if name and not names else None
