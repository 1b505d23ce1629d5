"""Runs the ``etcdctl`` command lines of a case."""

import os
import re
import subprocess
from collections.abc import Iterator

_REVISION = re.compile(r"\br([+-]\d+)")
_OWN = re.compile(r"localhost:\d+|\b[0-9a-f]{15,16}\b|\d+(\.\d+)?(ms|s|µs)\b|\d+ [kMG]?B\b")
"""Addresses, IDs, durations and sizes, which differ between servers."""


def run_command(line: str, address: str, base: int) -> Iterator[str]:
    """Yield a command's output, and its exit code if nonzero. ``r+1`` in ``line`` is a revision."""
    line = _REVISION.sub(lambda match: str(base + int(match[1])), line)
    environ = {**os.environ, "ETCDCTL_API": "3", "ETCDCTL_ENDPOINTS": address}
    done = subprocess.run(
        ["sh", "-c", line], env=environ, capture_output=True, text=True, timeout=30, check=False
    )
    printed = [*done.stdout.splitlines(), *_errors(done.stderr)]
    yield from (_OWN.sub("~", text) for text in printed if text)
    if done.returncode:
        yield f"exit {done.returncode}"


def _errors(text: str) -> Iterator[str]:
    """Yield the lines of stderr, without etcdctl's JSON log lines."""
    yield from (line for line in text.splitlines() if not line.startswith("{"))
