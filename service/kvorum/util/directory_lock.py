"""A lock for commands that read a directory's files, and then create or replace them."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

if sys.platform != "win32":
    import fcntl

WAIT_S_MAX: Final = 10.0
_POLL_S: Final = 0.01


@contextmanager
def locked_directory(directory: Path) -> Iterator[None]:
    """Run a short block while no other process runs one for this directory. Creates no file.

    The block runs without the lock where directories cannot be locked, as on Windows. So it does
    after ``WAIT_S_MAX``, because the holder may be waiting for it: `flock DIR kvorum certs DIR`.
    """
    with ExitStack() as stack:
        if sys.platform != "win32":
            with suppress(OSError):  # The block reports a directory that it cannot use.
                descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
                stack.callback(os.close, descriptor)
                _lock(descriptor)
        yield


def _lock(descriptor: int) -> None:
    deadline_s = time.monotonic() + WAIT_S_MAX
    while time.monotonic() < deadline_s:
        with suppress(BlockingIOError):
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return
        time.sleep(_POLL_S)  # noqa: TID251 - flock has no timeout
