"""A command's descendants, and the guard that kills them if `kvorum lock` is killed.

The guard is this file, run as a script, so it imports only the standard library. It reads a pipe
from `kvorum lock`, which the system closes however that process ends. It then finds the command by
its PID, and on Linux also the command's orphans, by a variable that they have inherited.
"""

import os
import signal
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
lazy import subprocess


def descendants(roots: Iterable[int]) -> set[int]:
    """Return the PIDs of the running descendants of these processes. Only Linux lists them."""
    children: dict[int, list[int]] = {}
    for stat in Path("/proc").glob("[0-9]*/stat"):
        try:
            state, parent = stat.read_text(errors="replace").rpartition(")")[2].split()[:2]
        except OSError:
            continue  # the process has exited
        if state not in "ZX":
            children.setdefault(int(parent), []).append(int(stat.parent.name))
    found = [child for root in roots for child in children.pop(root, ())]
    for process in found:
        found += children.pop(process, ())
    return set(found)


def kill_on_windows(process: int) -> None:
    """Kill a process and its descendants."""
    with suppress(OSError):  # taskkill is missing.
        command = ("taskkill", "/F", "/T", "/PID", str(process))
        subprocess.run(command, capture_output=True, check=False)  # noqa: S603  # a fixed command


@contextmanager
def guarded(variable: str) -> Iterator[Callable[[subprocess.Popen[bytes]], None]]:
    """Start a guard, and yield a function that takes the command, once that has started.

    ``variable`` is a ``NAME=VALUE`` that only the command's environment has. The guard kills the
    command if this process dies within the block, or leaves it while the command is running.
    """
    commands: list[subprocess.Popen[bytes]] = []
    with subprocess.Popen(  # noqa: S603  # a fixed command
        (sys.executable, "-I", "-S", __file__, variable),
        bufsize=0,
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        start_new_session=True,  # Signals for the process group must not reach it.
    ) as guard:

        def watch(command: subprocess.Popen[bytes]) -> None:
            assert guard.stdin is not None, "it is a pipe"
            commands.append(command)
            with suppress(BrokenPipeError):  # A service manager is stopping all these processes.
                guard.stdin.write(b"%d\n" % command.pid)

        try:
            yield watch
        finally:
            if all(command.poll() is not None for command in commands):
                guard.kill()


def _with_variable(variable: bytes) -> Iterator[int]:
    for environ in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):  # It has exited, or belongs to another user.
            if variable in environ.read_bytes().split(b"\0"):
                yield int(environ.parent.name)


def _kill_all(commands: set[int], variable: bytes) -> None:
    """Stop the processes before killing any, so that none can start a child that is then missed."""
    stopped: set[int] = set()
    while True:
        roots = {*commands, *stopped, *_with_variable(variable)}
        if not (found := (roots | descendants(roots)) - stopped):
            break
        _send(found, signal.SIGSTOP)
        stopped |= found
    _send(stopped, signal.SIGKILL)


def _send(processes: set[int], number: int) -> None:
    for process in processes:
        with suppress(ProcessLookupError, PermissionError):  # It has exited, or runs under sudo.
            os.kill(process, number)


def _guard(variable: str) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # A Windows console sends it to every process.
    commands = set(map(int, sys.stdin.buffer.read().split()))
    if sys.platform == "win32":
        for command in commands:
            kill_on_windows(command)
    else:
        _kill_all(commands, os.fsencode(variable))
    sys.stderr.write("kvorum: killed the command, because `kvorum lock` has ended before it\n")


if __name__ == "__main__":
    _guard(sys.argv[1])
