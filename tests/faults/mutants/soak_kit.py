"""Kits that run parts of the soak. Its node processes plant the same mutant as this process."""

from pathlib import Path
from tempfile import TemporaryDirectory

import uvloop

from tests.faults.soak.run import abandon_requests, soak


def find_leak(_seed: int) -> None:
    """Run the shortest possible soak."""
    with TemporaryDirectory() as directory:
        uvloop.run(soak(Path(directory), 0, say=lambda _: None))


def abandon(_seed: int) -> None:
    """Abandon requests while a node has no leader, and while it stops."""
    with TemporaryDirectory() as directory:
        uvloop.run(abandon_requests(Path(directory)))
