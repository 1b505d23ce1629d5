"""Real nodes that have the chart's settings and files, as pods do."""

import signal
from pathlib import Path
from shutil import rmtree

from kvorum.client import Client
from tests.support.processes.nodes import NodeProcess, PodCluster
from tests.support.processes.ports import free_port

SECRET = "a-cluster-secret-for-tests"
PASSWORDS = {"root": "root-password-1", "jobs": "jobs-password-1"}


class Release:
    """Nodes with the chart's settings."""

    def __init__(self, pods: PodCluster, directory: Path, size: int) -> None:
        self.pods, self.directory, self.size = pods, directory, size
        (directory / "request").touch()  # Nodes of the last release need it.
        (directory / "secret").write_text(SECRET)
        self.settings = {
            "RESTORE_REQUEST_FILE": str(directory / "request"),
            "RESTORE_PORT": str(free_port()),
            "CLUSTER_SECRET_FILE": str(directory / "secret"),
            "WAIT_FOR_ALL_NODES": "true",
            "WAL_SEGMENT_BYTES": "65536",
        }

    def start(self, *numbers: int) -> None:
        for number in numbers:
            self.pods.start(number, **self.settings)

    def require_users(self, directory: Path) -> None:
        directory.mkdir()
        for name, password in PASSWORDS.items():
            (directory / name).write_text(password)
        self.settings["AUTH_SETUP_DIR"] = str(directory)

    def replace_volume(self, number: int) -> None:
        self.pods[number].stop(signal.SIGKILL)
        rmtree(self.pods.data(number))

    def client(self, number: int, **access: str) -> Client:
        self.pods[number].await_ready()
        return Client(self.pods.url(number), **access)


def save_backup(node: NodeProcess, file: Path) -> str:
    file.write_bytes(node.request("GET", "/snapshot").raise_for_status().content)
    return str(file)
