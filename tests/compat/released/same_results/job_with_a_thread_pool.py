"""A program exits although jobs in the background keep a thread pool busy."""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from kvorum.client import Client

name = sys.argv[1]
client = Client.from_env()
pool = ThreadPoolExecutor(2)
all_lead = threading.Barrier(3)


def consume(leadership):
    all_lead.wait()
    leadership.lost.wait()
    sys.stdout.write("stopped\n")


def job(leadership):
    pool.submit(consume, leadership).result()


client.leader_job(f"{name}/started", job).start()
threading.Thread(target=client.run_as_leader, args=(name, job), daemon=True).start()
all_lead.wait()
