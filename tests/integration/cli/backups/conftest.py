"""Fixtures for backups: nodes with data, an S3 server, and a bucket per test."""

import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.backup import s3
from kvorum.client import Client
from tests.support.backup.s3_server import S3Server, TestBucket, s3_server
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess

PATIENT = {
    "BROADCAST_TIME_MS": "50",
    "MIN_ELECTION_TIMEOUT_MS": "1000",
    "MAX_ELECTION_TIMEOUT_MS": "1500",
}
LARGE_KEYS = 13
LARGE_BYTES = 1_000_000


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("backup"))
    try:
        node.start(**PATIENT)
        for number in range(3):
            assert node.put(f"k{number}", number).status_code == 200
        yield node
    finally:
        node.close()


@pytest.fixture(scope="session")
def large_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    """Start a node whose backup needs three upload parts."""
    node = NodeProcess(tmp_path_factory.mktemp("large"))
    try:
        node.start(**PATIENT)
        with Client(node.environ["REST_ADDRESS"]) as client:
            for number in range(LARGE_KEYS):
                client.put(f"large/{number}", "x" * LARGE_BYTES)
        yield node
    finally:
        node.close()


@pytest.fixture
def large(large_node: NodeProcess) -> CommandLine:
    """Return a command runner for the large node."""
    return CommandLine(f"http://{large_node.environ['REST_ADDRESS']}")


@pytest.fixture
def kvorum(node: NodeProcess) -> CommandLine:
    return CommandLine(f"http://{node.environ['REST_ADDRESS']}")


@pytest.fixture
def place(tmp_path: Path) -> Path:
    path = tmp_path / "backups"
    path.mkdir()
    return path


@pytest.fixture(scope="session")
def one_s3_server() -> Iterator[S3Server]:
    with s3_server() as server:
        yield server


@pytest.fixture
def server(one_s3_server: S3Server, monkeypatch: pytest.MonkeyPatch) -> S3Server:
    """Reset the S3 server's faults and point the environment at it."""
    one_s3_server.faults = []
    one_s3_server.seen = []
    one_s3_server.during = None
    for name in ("AWS_SESSION_TOKEN", "AWS_REGION", "AWS_DEFAULT_REGION"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr(s3, "_RETRIES", s3._RETRIES.new(backoff_factor=0.01))
    for name, value in one_s3_server.environ.items():
        monkeypatch.setenv(name, value)
    return one_s3_server


@pytest.fixture
def unused_endpoint() -> Iterator[str]:
    """Yield the URL of a port that is reserved but not listening, so connections fail."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"


@pytest.fixture
def bucket(server: S3Server) -> TestBucket:
    return TestBucket(server)


@pytest.fixture
def small_parts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Use the smallest part size that S3 accepts."""
    for module in ("s3", "s3_target"):
        monkeypatch.setattr(f"kvorum.backup.{module}.PART_BYTES", 5 << 20)
