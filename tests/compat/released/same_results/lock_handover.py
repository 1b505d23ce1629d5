"""A lock is acquired twice, released by another thread, and lost with its lease."""

import sys
from concurrent.futures import ThreadPoolExecutor

from kvorum.client import Client, Taken

name = sys.argv[1]

with Client.from_env() as client, ThreadPoolExecutor(1) as pool, client.lease(6) as lease:
    lock = client.lock(name, lease=lease)
    print(lock.acquire() is lock)
    for second in (lock, client.lock(name, wait_s=0)):
        try:
            second.acquire()
        except (RuntimeError, Taken) as error:
            print(type(error).__name__)
    pool.submit(lock.release).result()
    lock.release()
    print(lock.is_held, client.txn(when=lock.still_held).succeeded)
    with lock:
        lease.lost.set()
        print(lock.lost.wait(), lock.is_held)
