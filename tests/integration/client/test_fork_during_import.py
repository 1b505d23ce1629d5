"""A fork waits for another thread's first use of a feature, without blocking that thread."""

import subprocess
import sys

import pytest

PROGRAM = """
import os, sys, threading

forking = threading.Event()
from kvorum.client import {name}
from kvorum.client.fork_locks import import_lock
import logging

# Hooks run in the reverse order of their registration, so this one precedes the client's.
os.register_at_fork(before=forking.set)
importing = threading.Event()

def first_use():
    with import_lock:
        importing.set()
        forking.wait()
        # The interpreter switches to this thread only once the fork blocks.
        logging.getLogger("as.the.client.modules.do")

sys.setswitchinterval(100)
thread = threading.Thread(target=first_use)
thread.start()
importing.wait()
if (child := os.fork()) == 0:
    os._exit(0)
thread.join()
sys.exit(os.waitpid(child, 0)[1])
"""


@pytest.mark.parametrize("name", ["Client", "AsyncClient"])
def test_a_fork_does_not_hold_the_lock_of_logging_while_it_waits(name: str) -> None:
    program = PROGRAM.format(name=name)
    subprocess.run([sys.executable, "-W", "ignore", "-c", program], check=True, timeout=60)
