"""Fixtures that run the real supervisor on env files and run scripts of fake nodes."""

import asyncio
import os
import re
import signal
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.ports import free_port

FAKE_NODE = Path(__file__).with_name("fake_node.py")
DEADLINE_S = 60.0


class Directory:
    """A project directory with an N.env and a runN.sh for each node."""

    def __init__(self, path: Path, size: int) -> None:
        self.path = path
        ports = [free_port() for _ in range(2 * size)]
        self.peer_ports, self.rest_ports = ports[:size], ports[size:]
        for number in range(1, size + 1):
            self.write_env(number)

    def write_env(self, number: int, **changes: str) -> Path:
        values = {
            "EXECUTED_COMMANDS_KEY": "_executed",
            "SELF_ADDRESS": f"127.0.0.1:{self.peer_ports[number - 1]}",
            "SELF_ID": f"Node-{number}",
            "OTHER_NODES": ",".join(f"127.0.0.1:{port}" for port in self.peer_ports),
            "BROADCAST_TIME_MS": "100",
            "MIN_ELECTION_TIMEOUT_MS": "500",
            "MAX_ELECTION_TIMEOUT_MS": "700",
            "REST_ADDRESS": f"127.0.0.1:{self.rest_ports[number - 1]}",
        } | changes
        path = self.path / f"{number}.env"
        path.write_text("".join(f"{name}={value}\n" for name, value in values.items()))
        return path

    def write_script(self, number: int, command: str) -> None:
        path = self.path / f"run{number}.sh"
        path.write_text(f"#!/bin/sh\n{command}\n")
        path.chmod(0o755)

    def serve(self, number: int, leader: str) -> None:
        port = self.rest_ports[number - 1]
        self.write_script(number, f"exec {sys.executable} {FAKE_NODE} {port} '{leader}'")

    async def in_log(self, number: int, pattern: str) -> str:
        """Wait for ``pattern`` to appear in the node's log and return its first group."""
        path = self.path / "data" / f"Node-{number}.log"
        async with asyncio.timeout(DEADLINE_S):
            while True:
                found = re.search(pattern, path.read_text()) if path.exists() else None
                if found:
                    return found[1]
                await asyncio.sleep(0.01)  # a file that grows gives no event to wait for

    async def pid(self, number: int) -> int:
        return int(await self.in_log(number, r"pid (\d+)"))


class Supervised:
    """A running `kvorum dev` process and its output so far."""

    def __init__(self, process: asyncio.subprocess.Process) -> None:
        self.process = process
        self.seen = ""

    async def until(self, pattern: str) -> "re.Match[str]":
        """Read its output until the pattern appears in it."""
        assert self.process.stdout
        async with asyncio.timeout(DEADLINE_S):
            while (found := re.search(pattern, self.seen)) is None:
                line = await self.process.stdout.readline()
                assert line, f"ended without {pattern!r}:\n{self.seen}"
                self.seen += line.decode()
        return found

    async def end(self) -> int:
        """Wait for the process to exit and return its exit code."""
        assert self.process.stdout
        async with asyncio.timeout(DEADLINE_S):
            self.seen += (await self.process.stdout.read()).decode()
            return await self.process.wait()


@pytest.fixture
def directory(tmp_path: Path) -> Directory:
    return Directory(tmp_path, 3)


@pytest.fixture
async def start_dev(directory: Directory) -> AsyncIterator[Callable[[], object]]:
    started: list[asyncio.subprocess.Process] = []

    async def start() -> Supervised:
        process = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "kvorum.cli.main", "dev"),
            cwd=directory.path,
            env={name: value for name, value in os.environ.items() if name != "LOG_FORMAT"},
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        started.append(process)
        return Supervised(process)

    yield start
    for process in started:
        with suppress(ProcessLookupError):
            process.send_signal(signal.SIGTERM)
        await process.wait()
