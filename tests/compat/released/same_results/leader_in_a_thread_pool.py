"""A call and a block in a thread pool complete their jobs after the main thread has ended."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from kvorum.client import Client

name = sys.argv[1]
client = Client.from_env()
all_lead = threading.Barrier(3)


def work(leadership):
    all_lead.wait()
    sys.stdout.write("stopped\n" if leadership.lost.wait(1.5) else "completed\n")


def work_in_block():
    is_done = threading.Event()
    with client.leader_job(f"{name}/block", lambda leadership: (work(leadership), is_done.set())):
        is_done.wait()


pool = ThreadPoolExecutor(2)
pool.submit(client.run_as_leader, name, work)
pool.submit(work_in_block)
all_lead.wait()
