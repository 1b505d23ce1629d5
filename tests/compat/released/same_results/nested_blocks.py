"""A lease and a job are entered again within their own blocks."""

import sys
import threading

from kvorum.client import Client

name = sys.argv[1]

leads = threading.Event()


def job(leadership):
    leads.set()
    leadership.lost.wait()


with Client.from_env() as client:
    with client.lease(60) as lease, lease, client.leader_job(name, job) as recipe, recipe:
        client.put(name, "up", lease=lease)
        print(leads.wait(), client.value(name))
    print(client.value(name, None), client.elections.show(name).holder)
