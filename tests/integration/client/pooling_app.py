"""An application whose import starts its recipes, for ``test_child_processes``."""

import multiprocessing
import os
import sys
from concurrent.futures import ProcessPoolExecutor
from threading import Event

from kvorum.client import Client
from kvorum.client.sync.claims import Leadership

URL, PREFIX, METHOD = sys.argv[1:]
context = multiprocessing.get_context(METHOD)
kv = Client(URL)
has_reported = Event()


def task(_number: int) -> tuple[bool, bool, object]:
    settings.catch_up()
    is_started = any(each._runner.own_worker() for each in (registration, job))
    with kv.register(f"{PREFIX}/task", "up") as own:
        return is_started, own.is_registered, settings.current


def report(leadership: Leadership) -> None:
    with context.Pool(1, maxtasksperchild=1) as recycling:  # Its own thread replaces the worker.
        results = recycling.map(task, range(2), chunksize=1)
    tasks_max = None if METHOD == "fork" else 1  # With fork, this pool cannot replace workers.
    with ProcessPoolExecutor(1, context, max_tasks_per_child=tasks_max) as pool:
        results += pool.map(task, range(2))
    kv.put(f"{PREFIX}/report", results)
    has_reported.set()
    leadership.lost.wait()


def worker() -> None:
    kv.register(f"{PREFIX}/workers/explicit", "up", ttl_s=300).start(wait_s=60)
    while not (registration.is_registered and kv.elections.show(PREFIX).queue):
        Event().wait(0.02)


settings = kv.mirror(f"{PREFIX}/settings/").start(wait_s=60)
registration = kv.register(lambda: f"{PREFIX}/workers/{os.getpid()}", "up", ttl_s=300)
registration.start(wait_s=60)
job = kv.leader_job(PREFIX, report, ttl_s=300)
job.start(wait_s=60)

if __name__ == "__main__":
    assert has_reported.wait(60)
    child = context.Process(target=worker)
    child.start()
    child.join()
    workers = [item.key.rpartition("/")[2] for item in kv.range(prefix=f"{PREFIX}/workers/")]
    assert (child.exitcode, workers) == (0, [str(os.getpid())])
    assert not kv.elections.show(PREFIX).queue
