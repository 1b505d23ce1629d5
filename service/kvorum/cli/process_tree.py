"""A command's descendants, and the guard that kills them if `kvorum` is killed.

The guard is this file, run as a script, so it imports only the standard library. It reads a pipe
from `kvorum`, which the system closes however that process ends. It then finds the command by its
PID, and on Linux also the command's orphans, by a variable that they have inherited. It names the
processes that it may not signal, such as those under sudo.
"""

import os
import signal
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
lazy import subprocess

_TASKKILL_NOT_FOUND = 128
_NAMED_MAX = 20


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


def kill_on_windows(process: int) -> bool:
    """Kill a process and its descendants. Return False if any of them may still run."""
    command = ("taskkill", "/F", "/T", "/PID", str(process))
    try:
        ended = subprocess.run(command, capture_output=True, check=False)  # noqa: S603  # a fixed command
    except OSError:  # taskkill is missing.
        return False
    return ended.returncode in (0, _TASKKILL_NOT_FOUND)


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


def _kill_all(commands: set[int], variable: bytes) -> set[int]:
    """Kill the commands and their descendants, and return those that may not be signalled.

    All are stopped before any is killed, so that none can start a child that is then missed. The
    search ends when it stops no further process, because the others can start children for ever.
    """
    seen: set[int] = set()
    while True:
        roots = {*commands, *seen, *_with_variable(variable)}
        found = (roots | descendants(roots)) - seen
        seen |= found
        if found == _send(found, signal.SIGSTOP):
            return _send(seen, signal.SIGKILL)


def _send(processes: set[int], number: int) -> set[int]:
    """Send a signal to each process, and return those for which that is not permitted."""
    denied = set()
    for process in processes:
        try:
            os.kill(process, number)
        except ProcessLookupError:
            continue  # It has exited.
        except PermissionError:
            denied.add(process)
    return denied


def _described(process: int) -> str:
    """Return a process's PID and name. Its arguments could contain a secret."""
    try:
        name = Path(f"/proc/{process}/comm").read_text(errors="replace").strip()
    except OSError:
        return str(process)
    return f"{process} ({name})" if name.isprintable() else str(process)


def _report(survivors: set[int]) -> str:
    if not survivors:
        return "kvorum: killed the command, because kvorum has ended before it"
    names = [_described(process) for process in sorted(survivors)[:_NAMED_MAX]]
    if len(survivors) > _NAMED_MAX:
        names.append(f"and {len(survivors) - _NAMED_MAX} more")
    return (
        "kvorum: ended before its command, and may not kill these processes, which still run: "
        f"{', '.join(names)}. Stop them as their user or as root."
    )


def _guard(variable: str) -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # A Windows console sends it to every process.
    commands = set(map(int, sys.stdin.buffer.read().split()))
    if sys.platform == "win32":
        survivors = {command for command in commands if not kill_on_windows(command)}
    else:
        survivors = _kill_all(commands, os.fsencode(variable))
    sys.stderr.write(f"{_report(survivors)}\n")


if __name__ == "__main__":
    _guard(sys.argv[1])
