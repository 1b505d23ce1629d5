"""An application under gevent, whose timers interrupt the client. It prints what it observes."""

from gevent import monkey

monkey.patch_all()

import sys  # noqa: E402
from contextlib import suppress  # noqa: E402

import gevent  # noqa: E402

from kvorum.client import Client  # noqa: E402

url, name = sys.argv[1:]
runs = []


def job(leadership):
    runs.append(True)
    with gevent.Timeout(0.01 if len(runs) == 1 else None):
        leadership.lost.wait()


with Client(url) as client:
    with client.lock(name), client.watch(name) as changes:
        for wait in (client.lock(name).acquire, changes.__next__):
            with suppress(TimeoutError), gevent.Timeout(0.1, TimeoutError("timed out")):
                wait()
            print("timed out")
    with client.leader_job(name, job):
        while len(runs) < 2:
            gevent.sleep(0.01)
    print("ran again")
    client.leader_job(name, lambda _: sys.exit(7)).start()
    gevent.sleep(60)
