"""A signal handler can close a client or a watch that its own thread is using."""

import sys
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

from kvorum.client import Client
from kvorum.client.errors import ClientClosed
from kvorum.client.sync import connections
from tests.support.client.http_node import EchoServer

pytestmark = pytest.mark.usefixtures("virtual_clock")

SOURCE = str(Path(connections.__file__).parent)


def is_reached(line: int, handler: Callable[[], None], work: Callable[[], object]) -> bool:
    """Run ``work``, calling ``handler`` at the given client line. Return whether it got there."""
    left = line

    def trace(frame: FrameType, event: str, _: object) -> Any:
        nonlocal left
        if not frame.f_code.co_filename.startswith(SOURCE):
            return None
        if event == "line":
            left -= 1
            if left == 0:
                handler()
        return trace

    def run() -> None:
        sys.settrace(trace)
        with suppress(ClientClosed):
            work()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    thread.join(20)
    assert not thread.is_alive(), f"it hangs, closed before line {line}"
    return left <= 0


def read_twice(client: Client) -> None:
    """Read a key twice, so that the second read reuses the connection."""
    for _ in range(2):
        client.value("k")


def test_a_call_can_be_closed_at_any_line(node: EchoServer) -> None:
    line, is_over = 0, False
    while not is_over:
        line += 1
        with Client(node.url) as client:
            is_over = not is_reached(line, client.close, partial(read_twice, client))
            pool = client._executor._state.pool
        assert not pool._busy
        assert not any(kept.idle for kept in pool._host_pools.values())
    assert line > 100


@pytest.mark.parametrize("closed", ["client", "watch"])
def test_a_watch_can_be_closed_at_any_line(closed: str, node: EchoServer) -> None:
    line, is_over = 0, False
    while not is_over:
        line += 1
        with Client(node.url) as client:
            watch = client.watch("k")
            close = client.close if closed == "client" else watch.close
            is_over = not is_reached(line, close, partial(next, watch, None))
    assert line > 100
