"""An application that starts its recipes and forks, for ``test_lifecycle``.

The child and then the parent exit cleanly when the test writes their keys.
"""

import os
import sys
import warnings

URL, PREFIX, PATCH = sys.argv[1:]


def patch_if(moment: str) -> None:
    if moment == PATCH:
        warnings.simplefilter("ignore")  # gevent warns that ssl is already imported.
        from gevent import monkey  # noqa: PLC0415

        monkey.patch_all()


patch_if("before the fork")

from kvorum.client import Client  # noqa: E402
from kvorum.client.sync import runtime  # noqa: E402

if PATCH == "after the fork":
    # The patch itself must resume the recipes. The timer's thread could deadlock with it.
    runtime._RESUME_DELAY_S = 3600
elif PATCH == "by module":
    import gevent.monkey
    import gevent.socket
    import gevent.threading

    gevent.get_hub()  # With the imports done, the child has patched long before the timer expires.

kv = Client(URL)
settings = kv.mirror(f"{PREFIX}/settings", type=dict[str, int], application=("shop", "v1"))
settings.start(wait_s=60)
settings.on_change(lambda new: kv.put(f"{PREFIX}/seen/{os.getpid()}", new))
kv.register(lambda: f"{PREFIX}/workers/{os.getpid()}", "up", ttl_s=60).start(wait_s=60)
kv.register(f"{PREFIX}/host", "up", ttl_s=60).start(wait_s=60)
kv.leader_job(PREFIX, lambda leadership: leadership.lost.wait(), ttl_s=60).start()
with kv.elections.observe(PREFIX) as observations:
    next(one for one in observations if one.leader)
FIRST_REVISION = settings.revision + 1


def run_until(key: str) -> None:
    with kv.watch(f"{PREFIX}/{key}", from_revision=FIRST_REVISION) as changes:
        next(changes)


def work() -> None:
    patch_if("after the fork")
    if PATCH == "by module":
        gevent.monkey.patch_thread()
        gevent.monkey.patch_socket()
    run_until("end of the child")


if PATCH == "multiprocessing":
    import multiprocessing

    child = multiprocessing.get_context("fork").Process(target=work)
    child.start()
    child.join()
elif pid := os.fork():
    os.waitpid(pid, 0)
else:
    work()
    sys.exit()
kv.put(f"{PREFIX}/child has exited", True)
run_until("end of the parent")
