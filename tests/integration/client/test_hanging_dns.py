"""A process that uses a client can fork and exit while a DNS lookup hangs."""

import subprocess
import sys

import pytest

from tests.support.client.tagged_node import tagged_node

pytestmark = pytest.mark.system

PROGRAM = """
import _thread, asyncio, os, signal, socket, sys, warnings
warnings.simplefilter("ignore")  # about a fork with threads
url, how = sys.argv[1:]
never, mode = _thread.allocate_lock(), "working"
never.acquire()

def getaddrinfo(host, port, *_, **__):
    if host == "a.test" and mode == "silent":
        never.acquire()
    return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", ("127.0.0.1", port))]

socket.getaddrinfo = getaddrinfo
if how == "gevent":
    from gevent import monkey, spawn_later
    monkey.patch_all()
from kvorum.client import AsyncClient, Client, Unavailable

known, new = Client(url), Client(url, timeout_s=0.3)
known.value("k")
mode = "silent"
other = spawn_later(0.05, bool) if how == "gevent" else None
try:
    if how == "asyncio":
        asyncio.run(AsyncClient(url, timeout_s=0.3).value("k"))
    new.value("k")
except Unavailable as error:
    print("DNS" in str(error) and (other is None or other.dead), flush=True)
known.value("k")
if child := os.fork():  # Both clients have a lookup in progress.
    print(os.waitpid(child, 0)[1])
else:
    signal.alarm(40)
    known.watch("k").open().close()
    mode = "working"
    new.value("k", timeout_s=20)
"""


@pytest.mark.parametrize("how", ["threads", "gevent", "asyncio"])
def test_a_lookup_that_hangs_blocks_neither_a_fork_nor_the_exit(how: str) -> None:
    with tagged_node() as node:
        command = [sys.executable, "-c", PROGRAM, f"http://a.test:{node.server_port}", how]
        ran = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    assert (ran.stdout, ran.returncode) == ("True\n0\n", 0), ran.stderr
    assert "Traceback" not in ran.stderr
