"""Runs kube-apiserver and kube-controller-manager with kvorum as their storage."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path

import httpx

from bench.programs import pinned_program
from tests.support.net.certificates import Authority
from tests.support.processes.ports import free_port
from tests.support.wait import eventually
from tools.pinned_programs import KUBERNETES

TOKEN = "of-the-administrator"
CONTROLLERS = "deployment-controller,replicaset-controller,namespace-controller"


class Kubernetes:
    """A running control plane. ``api`` is an HTTP client with administrator access."""

    def __init__(
        self, directory: Path, endpoints: Sequence[str], *options: str, scheme: str = "http"
    ) -> None:
        """Start both programs. ``options`` are extra flags for the API server."""
        self._directory = directory
        self._running: list[subprocess.Popen[bytes]] = []
        port = free_port()
        url = f"https://127.0.0.1:{port}"
        files = Authority(directory).node()
        tokens = directory / "tokens.csv"
        tokens.write_text(f'{TOKEN},admin,1,"system:masters"\n')
        self.api = httpx.Client(
            base_url=url,
            headers={"Authorization": f"Bearer {TOKEN}"},
            verify=False,
            timeout=60,
        )
        self._start(
            "kube-apiserver",
            f"--etcd-servers={','.join(f'{scheme}://{endpoint}' for endpoint in endpoints)}",
            "--bind-address=127.0.0.1",
            "--advertise-address=192.0.2.1",  # must not be loopback; never contacted
            "--endpoint-reconciler-type=none",
            f"--secure-port={port}",
            f"--tls-cert-file={files.certificate}",
            f"--tls-private-key-file={files.key}",
            f"--token-auth-file={tokens}",
            "--authorization-mode=RBAC",
            "--service-cluster-ip-range=10.0.0.0/16",
            "--service-account-issuer=https://kubernetes",
            f"--service-account-key-file={files.certificate}",
            f"--service-account-signing-key-file={files.key}",
            "--disable-admission-plugins=ServiceAccount",
            *options,
        )
        eventually("the API server is ready", self._is_ready, within_s=120)
        settings = directory / "kubeconfig.json"
        settings.write_text(json.dumps(kubeconfig(url)))
        self._start(
            "kube-controller-manager",
            f"--kubeconfig={settings}",
            f"--controllers={CONTROLLERS}",
            "--secure-port=0",
            "--leader-elect-lease-duration=4s",
            "--leader-elect-renew-deadline=3s",
            "--leader-elect-retry-period=1s",
        )

    def _start(self, name: str, *options: str) -> None:
        with self._log(name).open("wb") as log:
            command = [str(pinned_program(KUBERNETES, name)), *options]
            self._running.append(subprocess.Popen(command, stdout=log, stderr=log))

    def _log(self, name: str) -> Path:
        return self._directory / f"{name}.log"

    def _is_ready(self) -> bool:
        assert self._running[0].poll() is None, self._log("kube-apiserver").read_text()[-4000:]
        try:
            return self.api.get("/readyz").is_success
        except httpx.TransportError:
            return False

    def close(self) -> None:
        self.api.close()
        for process in reversed(self._running):
            process.kill()
            process.wait()


def kubeconfig(url: str) -> dict[str, object]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [
            {"name": "here", "cluster": {"server": url, "insecure-skip-tls-verify": True}}
        ],
        "users": [{"name": "admin", "user": {"token": TOKEN}}],
        "contexts": [{"name": "here", "context": {"cluster": "here", "user": "admin"}}],
        "current-context": "here",
    }
