"""Lets a client program ask the test to kill or start the node that it is connected to."""

import os
import sys


def ask_to(what: str) -> None:
    """Request ``kill`` or ``start``, and wait until the test has done it."""
    print(what, flush=True)
    assert sys.stdin.readline(), "the test has ended"


def user() -> tuple[str | None, str | None]:
    """Return the user name and password, or None for both if authentication is disabled."""
    return os.environ.get("ETCD_USER"), os.environ.get("ETCD_PASSWORD")
