"""A thread that has released a shared lock reads ``is_held`` while another thread holds it."""

import sys
from threading import Event, Thread

from kvorum.client import Client

has_lock, may_release = Event(), Event()

with Client.from_env() as client:
    lock = client.lock(sys.argv[1])

    def succeed() -> None:
        with lock:
            has_lock.set()
            may_release.wait()

    lock.acquire()
    lock.release()
    successor = Thread(target=succeed)
    successor.start()
    has_lock.wait()
    print(lock.is_held)
    may_release.set()
    successor.join()
