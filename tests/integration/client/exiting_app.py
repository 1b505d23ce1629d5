"""An application whose main thread ends while its leader job uses other threads.

The arguments are the node's URL, the election, how the job runs its loops, and how ``main`` ends.
"""

import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from kvorum.client import Client

url, name, workers, ending = sys.argv[1:]
is_running = threading.Event()
shared_pool = ThreadPoolExecutor(1)
shared_pool.submit(int).result()  # Its thread is not a daemon, because the main thread starts it.


def consume(leadership):
    while not leadership.lost.wait(0.01):
        is_running.set()


def job(leadership):
    if workers == "own pool":
        with ThreadPoolExecutor(2) as pool:
            list(pool.map(consume, [leadership] * 2))
    elif workers == "shared pool":
        shared_pool.submit(consume, leadership).result()
    else:
        thread = threading.Thread(target=consume, args=[leadership], daemon=False)
        thread.start()
        thread.join()


def serve():
    """Keep the application running after its main thread, for longer than the client's check."""
    threading.Event().wait(1.5)
    print("leads" if recipe.is_leader else "stopped")


recipe = Client(url).leader_job(name, job, ttl_s=60).start()
is_running.wait()
if ending == "Ctrl-C":
    raise KeyboardInterrupt
if ending == "a thread continues":
    threading.Thread(target=serve).start()
