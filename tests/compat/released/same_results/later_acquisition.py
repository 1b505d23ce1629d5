"""The result of ``acquire()`` is read after the lock was released and acquired again."""

import sys

from kvorum.client import Client

with Client.from_env() as client:
    lock = client.lock(sys.argv[1])
    first = lock.acquire()
    lock.release()
    with lock:
        print(first.is_held, client.txn(when=first.still_held).succeeded)
