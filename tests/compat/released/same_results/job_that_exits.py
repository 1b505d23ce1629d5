"""A background job ends with ``sys.exit(0)``, and does not run again."""

import sys
import threading

from kvorum.client import Client

name = sys.argv[1]

runs = threading.Semaphore(0)


def job(_):
    runs.release()
    sys.exit(0)


with Client.from_env() as client, client.leader_job(name, job):
    print(runs.acquire(), runs.acquire(timeout=1))
