"""How the sync client's background work relates to its process: threads, gevent, forks and exit.

A forked child has none of its parent's threads, so it resumes the started recipes itself. It does
so after a short delay, in which a child that only wants to ``exec`` is gone. gunicorn's gevent
worker patches the standard library after the fork, so if gevent is loaded, the child waits for the
patch and then uses greenlets.

Greenlets, unlike threads, survive a fork, and would read from the parent's connections. The child
therefore kills the ones that it inherited from this module.

uWSGI forks without Python's hooks, and a worker can hang if the master had a thread. Its master
therefore starts none, and the recipes start in uWSGI's own hook. Nor does the server of
``forkserver`` run any: each child starts them once it knows whether a job has created it.

The interface mirrors ``aio.runtime``, because the generated modules use both.
"""

import _thread
import atexit
import os
import sys
import threading
import weakref
from collections.abc import Callable
from contextlib import ExitStack, suppress
from contextvars import ContextVar
from functools import cache
from importlib import import_module
from typing import Any

from kvorum.client.child_processes import (
    is_child_of_job,
    is_fork_server,
    is_in_job,
    mark_this_process,
)
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.log import log

_RESUME_DELAY_S = 0.1
_PATCH_WAIT_S = 2.0
"""How long a child waits for gevent's patch, which never comes if gevent is merely imported."""


started: dict[Any, None] = {}
"""The runners of the recipes that run until they are stopped, in the order of their start."""

_greenlets: set[Any] = set()
_fork_servers: set[int] = set()  # The PID of this process or an ancestor, if it is one.


def owner() -> object:
    """Return the identity of what background work belongs to, which is the process."""
    return os.getpid()


def has_ended(other: object) -> bool:
    """Return whether the work of this :func:`owner` can no longer run in this process."""
    return other != os.getpid()


def is_suspended(_other: object) -> bool:
    """Return False, because threads, unlike an event loop, always run."""
    return False


def run_in[T](_other: object, work: Callable[[], T], _within_s: float) -> T:
    """Return the result of ``work``, which any thread of the process can run."""
    return work()


class _Caller:
    def __init__(self) -> None:
        self.thread = weakref.ref(threading.current_thread())


_caller: ContextVar[_Caller | None] = ContextVar("kvorum_caller", default=None)


def current_caller() -> object:
    """Return the identity of the running thread in its context.

    ``asyncio.to_thread`` runs each job in a copied context, so each is a caller of its own.
    """
    caller = _caller.get()
    if caller is None or caller.thread() is not threading.current_thread():
        _caller.set(caller := _Caller())
    return caller


def may_be_pooled() -> bool:
    """Return whether a pool could run the jobs of many callers in this thread.

    Nothing shows which threads belong to a pool, so only the main thread is known not to.
    """
    return threading.current_thread() is not threading.main_thread()


def wait_for(event: threading.Event, within_s: float) -> bool:
    """Wait until ``event`` is set, and return False on timeout."""
    return event.wait(max(0.0, within_s))


def wait_in_property(event: threading.Event, within_s: float) -> None:
    """Wait for ``event`` within a property, which only a thread can do."""
    event.wait(within_s)


# --- gevent ----------------------------------------------------------------------------------


def is_cooperative(module: str = "threading") -> bool:
    """Return whether gevent has patched a module of the standard library."""
    is_patched = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
    return is_patched is not None and bool(is_patched(module))


def spawn(work: Callable[[], None], name: str) -> None:
    """Run ``work`` in a daemon thread, or in a greenlet under gevent."""
    if not is_cooperative():
        threading.Thread(target=work, name=name, daemon=True).start()
        return
    greenlet = sys.modules["gevent"].spawn(work)
    _greenlets.add(greenlet)
    greenlet.rawlink(_greenlets.discard)


# --- uWSGI -----------------------------------------------------------------------------------


def is_uwsgi_master() -> bool:
    """Return whether uWSGI will fork this process, which must therefore start no thread."""
    uwsgi: Any = sys.modules.get("uwsgi")
    if not hasattr(uwsgi, "worker_id"):
        return False
    if uwsgi.worker_id() or uwsgi.mule_id():
        return False
    return not (hasattr(uwsgi, "i_am_the_spooler") and uwsgi.i_am_the_spooler())


def defer_until_fork() -> bool:
    """Return whether this process only forks others, which then resume the started recipes."""
    if is_fork_server():
        _fork_servers.add(os.getpid())
        return True
    uwsgi: Any = sys.modules.get("uwsgi")
    if not hasattr(uwsgi, "worker_id"):
        return False
    if not (uwsgi.has_threads or is_cooperative()):
        log.warning("uWSGI runs no background threads, so recipes stall: use --enable-threads")
    if not is_uwsgi_master():
        return False
    _hook_into(uwsgi)
    return True


@cache
def _hook_into(uwsgi: Any) -> None:
    if uwsgi.masterpid() and not {"post_fork_hook", "spooler", "mule_msg_hook"} & {*vars(uwsgi)}:
        with suppress(ImportError):  # It sets these, so a later import would replace our hook.
            import_module("uwsgidecorators")
    earlier = getattr(uwsgi, "post_fork_hook", lambda: None)

    def after_fork() -> None:
        earlier()
        _resume_all()

    uwsgi.post_fork_hook = after_fork


# --- Forks and exit --------------------------------------------------------------------------


def _after_fork() -> None:
    for greenlet in tuple(_greenlets):
        if greenlet is not sys.modules["gevent"].getcurrent():
            greenlet.kill(block=False)
    if util := sys.modules.get("multiprocessing.util"):  # Its children skip the atexit handlers.
        util.register_after_fork(_stop_all, lambda stop: util.Finalize(None, stop, exitpriority=0))
    if util and os.getppid() in _fork_servers:
        _fork_servers.clear()
        util.register_after_fork(_resume_all, lambda resume: resume())
    elif is_in_job():  # A mirror resumes at its first use.
        mark_this_process()
    elif started and is_cooperative():
        sys.modules["gevent"].spawn_later(_RESUME_DELAY_S, _resume_all)
    elif started:
        _Resumption().start()


class _Resumption:
    """Resumes the recipes in a child that gevent may be about to patch.

    A thread that runs during the patch can deadlock, because its locks and its ID change under it.
    """

    def __init__(self) -> None:
        self._is_patching = False
        self._timer = threading.Lock()  # Unlike an Event, it stays native after the patch.
        self._timer.acquire()

    def start(self) -> None:
        # gevent may not be imported yet. It publishes its events through this small dependency.
        with suppress(ImportError):  # gevent is not installed.
            import_module("zope.event").subscribers.append(self._on_gevent_event)
        _thread.start_new_thread(self._run, ())  # threading would lose track of it in the patch.

    def _on_gevent_event(self, event: object) -> None:
        if type(event).__name__ == "GeventWillPatchAllEvent":
            self._is_patching = True
        elif type(event).__name__ == "GeventDidPatchAllEvent":
            _resume_all()

    def _run(self) -> None:
        self._timer.acquire(timeout=_RESUME_DELAY_S)
        if "gevent" in sys.modules:
            self._timer.acquire(timeout=_PATCH_WAIT_S)
        if not self._is_patching:
            _resume_all()
            if is_cooperative():  # Patched without patch_all(). The recipes use this thread's hub.
                sys.modules["gevent"].wait()


def _resume_all() -> None:
    for runner in tuple(started):
        if runner.represents_process and is_child_of_job():
            continue
        try:
            runner.resume()
        except Exception:  # noqa: BLE001 - the other recipes must still resume
            if not _has_main_ended():  # No thread can start then.
                log.exception("cannot resume a %s after a fork", type(runner.recipe).__name__)


def delays_exit() -> bool:
    """Return whether Python waits for the running thread before it exits."""
    return not threading.current_thread().daemon


def _has_main_ended() -> bool:
    """Return whether the program's main code has ended.

    The main thread counts as alive while it waits for thread pools, which no public name shows.
    """
    return not threading.main_thread().is_alive() or getattr(threading, "_SHUTTING_DOWN", False)


def is_exiting(*, is_awaited: bool) -> bool:
    """Return whether a job has to stop so that the process can exit.

    After Ctrl-C has ended the main thread, every job does. Otherwise, one that the application
    waits for runs to its end, and a background job runs until only daemon threads and thread pools
    are left. Pools do not count, because the job itself may be keeping one busy.
    """
    if not _has_main_ended():
        return False
    if isinstance(getattr(sys, "last_value", None), KeyboardInterrupt):
        return True
    main = threading.main_thread()
    pooled = getattr(sys.modules.get("concurrent.futures.thread"), "_threads_queues", ())
    others = [thread for thread in threading.enumerate() if thread is not main]
    return not is_awaited and all(thread.daemon or thread in pooled for thread in others)


def _stop_all() -> None:
    """Stop all recipes. Their jobs get one grace period together."""
    since_s = lease_clock()
    with ExitStack() as stops:
        for runner in tuple(started):
            stops.callback(runner.stop, since_s)
            runner.interrupt()


atexit.register(_stop_all)
if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_after_fork)
