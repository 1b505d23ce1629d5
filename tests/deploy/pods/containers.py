"""A running container: start it, signal it, run commands in it and wait for its exit."""

import asyncio
import os
import shutil
import signal
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from tests.deploy.pods.sandbox import Box, enter_command, start_command
from tests.support.wait import eventually_async


class Container:
    """One run of a container. A restart creates a new instance.

    ``pid`` is the host PID of the container's PID 1.
    """

    def __init__(self, process: asyncio.subprocess.Process, box: Box) -> None:
        self._process = process
        self._box = box
        self.pid = 0

    @classmethod
    async def start(cls, box: Box, workplace: Path, log: Path) -> Container:
        """Start a container whose output is appended to ``log``."""
        shutil.rmtree(workplace, ignore_errors=True)  # Left by the previous run.
        command = start_command(box, workplace)
        with log.open("ab") as output:
            process = await asyncio.create_subprocess_exec(
                *command, stdin=asyncio.subprocess.DEVNULL, stdout=output, stderr=output
            )
        container = cls(process, box)
        await eventually_async(f"{box.hostname} has a first process", container._found)
        await eventually_async(f"{box.hostname} has its own root", container._is_set_up)
        return container

    async def _found(self) -> bool:
        """Look for the child of `unshare`, which is PID 1. Return True if found or exited."""
        if pids := _children(self._process.pid):
            self.pid = pids[0]
        return bool(pids) or not self.is_running

    async def _is_set_up(self) -> bool:
        """Return whether PID 1 has dropped its privileges, which is the last step, or has exited.

        A command that enters the container earlier can be left in the host's detached root.
        """
        return _user(self.pid) == self._box.security.user or not self.is_running

    @property
    def is_running(self) -> bool:
        return self._process.returncode is None

    def send(self, number: signal.Signals) -> None:
        """Send a signal to the container's PID 1, which forwards it if it is an init."""
        if self.is_running:
            with suppress(ProcessLookupError):  # It exits before `unshare` does.
                os.kill(self.pid, number)

    def send_to_program(self, number: signal.Signals) -> None:
        """Send a signal to the children of the container's init process."""
        for pid in _children(self.pid):
            os.kill(pid, number)

    async def ended(self) -> int:
        """Wait for the exit code, which is 128 + the number of a fatal signal, as in Kubernetes."""
        code = await self._process.wait()
        return code if code >= 0 else 128 - code

    async def execute(self, command: Sequence[str]) -> int:
        """Run a command in the container and return its exit code."""
        return (await self.told(command))[0]

    async def told(self, command: Sequence[str]) -> tuple[int, str]:
        """Run a command like `kubectl exec` and return its exit code and output."""
        words = enter_command(self._box, self.pid, command)
        process = await asyncio.create_subprocess_exec(
            *words,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )
        try:
            output, _ = await process.communicate()
        except asyncio.CancelledError:  # The caller timed out, or the container has ended.
            with suppress(ProcessLookupError):  # It would replace the cancellation.
                process.kill()
            await process.wait()
            raise
        assert process.returncode is not None, "it has ended"
        return process.returncode, output.decode()


def _user(pid: int) -> int | None:
    """Return the real user ID of a process, or None if the process is gone."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return None
    return int(status.partition("\nUid:")[2].split()[0])


def _children(pid: int) -> list[int]:
    """Return the PIDs of a process's children, or [] if the process is gone."""
    try:
        return [
            int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        ]
    except OSError:
        return []
