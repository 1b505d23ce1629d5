"""Allocate ports without conflicts between test processes on the same machine."""

import fcntl
import os
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cache
from itertools import cycle
from pathlib import Path
from typing import Final

from tests.support.wait import eventually

_FIRST, _END, _BLOCK = 10_000, 32_000, 1000
"""The range is below the kernel's ephemeral ports."""
_WAIT_S: Final = 100.0
"""This is shorter than the test timeout."""


def free_port() -> int:
    """Return a port that is free on 127.0.0.1 and that no other test process receives.

    A port is reused only after a thousand others.
    """
    return next(port for port in _own_ports() if _is_free(port))


@cache
def _own_ports() -> Iterator[int]:
    """Lock a block of ports and cycle through it."""
    for first in range(_FIRST, _END, _BLOCK):
        if _lock(f"{first}") is not None:
            return cycle(range(first, first + _BLOCK))
    raise AssertionError(f"other runs of these tests have all ports; see {_path('*')}")


def _is_free(port: int) -> bool:
    try:
        with socket.create_server(("127.0.0.1", port)):
            return True
    except OSError:
        return False


@contextmanager
def shipped_ports() -> Iterator[None]:
    """Reserve 8001 to 8005 and 8081 to 8085, which the shipped settings and released data use.

    Other test processes wait for them, and fail if that takes too long.
    """
    what = f"ports 8001 to 8005 are free of other runs of these tests; see {_path('shipped')}"
    descriptor = eventually(what, lambda: _lock("shipped"), within_s=_WAIT_S)
    try:
        yield
    finally:
        os.close(descriptor)


def _path(name: str) -> Path:
    return Path(tempfile.gettempdir(), f"kvorum-tests-ports-{name}")


def _lock(name: str) -> int | None:
    """Return a descriptor that holds the lock until it is closed, or None if the lock is taken."""
    # The file may belong to another user. Locking needs only read access, and in /tmp Linux
    # rejects O_CREAT on another user's file.
    with suppress(FileExistsError):
        created = os.open(_path(name), os.O_CREAT | os.O_EXCL)
        os.fchmod(created, 0o644)
        os.close(created)
    descriptor = os.open(_path(name), os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        return None
    return descriptor
