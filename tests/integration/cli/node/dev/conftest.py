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

from tests.support.cli.dev_directory import Directory

FAKE_NODE = Path(__file__).with_name("fake_node.py")
DEADLINE_S = 60.0


class FakeNodes(Directory):
    """A project directory whose scripts start fake nodes."""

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

    async def read_until(self, pattern: str) -> re.Match[str]:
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
def directory(tmp_path: Path) -> FakeNodes:
    return FakeNodes(tmp_path, 3)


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
