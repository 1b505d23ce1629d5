"""Real nodes that follow a request file as pods do, and the Jobs that restore them."""

import json
import os
import signal
from pathlib import Path
from shutil import rmtree
from unittest.mock import patch

from kvorum.client import Client
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess, PodCluster
from tests.support.processes.ports import free_port

SECRET = "a-cluster-secret-for-tests"
PASSWORDS = {"root": "root-password-1", "jobs": "jobs-password-1"}


class Release:
    """Nodes with the chart's settings, and the commands of its Jobs."""

    def __init__(self, pods: PodCluster, directory: Path, size: int) -> None:
        self.pods, self.directory, self.size = pods, directory, size
        self.request_file = directory / "request"
        self.request_file.touch()
        (directory / "secret").write_text(SECRET)
        self.settings = {
            "RESTORE_REQUEST_FILE": str(self.request_file),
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

    def place(self, request: str) -> list[str]:
        """Give the request to the nodes, and return the command of its Job, without a source."""
        self.request_file.with_suffix(".new").write_text(request)
        self.request_file.with_suffix(".new").replace(self.request_file)
        words = ["rollout", "restore", "--request", request, "--timeout", "60s"]
        return [*words, "--replicas", str(self.size), "--members", self.pods.pattern]

    def restore(self, request: str, *options: str) -> tuple[int, str]:
        """Place the request, run the Job, and return its exit code and output."""
        words = self.place(request)
        with patch.dict(os.environ, self.settings, DATA_DIR=str(self.directory)):
            output, code = CommandLine("").shown(*words, *options)
        return code, output

    def token(self, number: int) -> str:
        """Return the value for ``restore.replaces`` from a node's `kvorum status -o json`."""
        output, _ = CommandLine(self.pods.url(number)).shown("status", "-o", "json")
        return json.loads(output)["restoreReplaces"]

    def client(self, number: int, **access: str) -> Client:
        self.pods[number].await_ready()
        return Client(self.pods.url(number), **access)


def save_backup(node: NodeProcess, file: Path) -> str:
    file.write_bytes(node.request("GET", "/snapshot").raise_for_status().content)
    return str(file)
