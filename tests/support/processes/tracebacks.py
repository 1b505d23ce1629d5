"""Find the tracebacks in a node's log. A node that works normally logs none."""

import os
from collections.abc import Callable
from pathlib import Path

_MARK = "Traceback (most recent call last)"
_LINES_MAX = 80


def tracebacks(log: str) -> list[str]:
    """Return each JSON line that has a traceback, and the first lines of each plain traceback."""
    lines = log.splitlines()
    return [
        line if line.startswith("{") else "\n".join(lines[at : at + _LINES_MAX])
        for at, line in enumerate(lines)
        if _MARK in line
    ]


class NodeLogs:
    """The log files of real nodes, which the plugin in ``background_failures`` checks.

    A file stays open until its node has exited, because a harness may delete it before the check.
    """

    def __init__(self) -> None:
        self.is_enabled = False  # Benchmarks also start nodes, and never check their logs.
        self._watched: dict[Path, tuple[int, Callable[[], bool]]] = {}

    def watch(self, path: Path, is_running: Callable[[], bool]) -> None:
        """Check what is appended to ``path`` from now on. Call this before the node starts."""
        if not self.is_enabled:
            return
        if path in self._watched:
            descriptor, _ = self._watched[path]
        else:
            descriptor = os.open(path, os.O_RDONLY | os.O_CREAT, 0o666)
            os.lseek(descriptor, 0, os.SEEK_END)
        self._watched[path] = descriptor, is_running

    def new_tracebacks(self) -> list[str]:
        """Describe each traceback that a node has logged since the last call."""
        found = []
        for path, (descriptor, is_running) in list(self._watched.items()):
            has_exited = not is_running()
            with open(descriptor, "rb", closefd=has_exited) as file:
                log = file.read().decode(errors="replace")
            if has_exited:
                del self._watched[path]
            found += [f"A node logged a traceback in {path}:\n{each}" for each in tracebacks(log)]
        return found


node_logs = NodeLogs()
