"""The virtual clock, on which the client's tests rely for their timeouts."""

import asyncio
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

pytestmark = pytest.mark.usefixtures("virtual_clock")


async def test_threads_and_tasks_wake_in_the_order_of_their_timeouts() -> None:
    started_s = time.monotonic()

    async def in_task(seconds: float) -> float:
        await asyncio.sleep(seconds)
        return time.monotonic() - started_s

    def in_thread(seconds: float) -> float:
        threading.Event().wait(seconds)
        return time.monotonic() - started_s

    woken_s = await asyncio.gather(
        in_task(50), asyncio.to_thread(in_thread, 70), asyncio.to_thread(in_thread, 30)
    )
    assert woken_s == pytest.approx([50, 70, 30], abs=0.001)


def test_a_socket_times_out_only_if_its_peer_is_waiting_too() -> None:
    ours, theirs = socket.socketpair()

    def respond_slowly() -> None:
        time.sleep(0.05)  # noqa: TID251  # A slow machine, which the clock must not notice.
        theirs.sendall(b"!")

    with ours, theirs, ThreadPoolExecutor() as threads:
        ours.settimeout(0.001)
        responding = threads.submit(respond_slowly)
        assert ours.recv(1) == b"!"
        responding.result()
        with pytest.raises(TimeoutError):
            ours.recv(1)


def test_an_endless_wait_fails_the_test() -> None:
    with pytest.raises(pytest.fail.Exception, match="virtual time"):
        threading.Event().wait()
