"""Which processes a job or callback has created, so that they neither register nor campaign.

A forked child inherits the context of the thread that forked it. A child of ``spawn`` or
``forkserver`` inherits nothing, and starts the application's recipes by importing its modules
again. So its parent adds a mark to the data that ``multiprocessing`` sends it before any import.
The mark is an attribute of ``sys``, because the child cannot import this package at that point.

A pool replaces its workers from a thread of its own, which lacks the job's context. So the pools
whose workers a job has started are recorded, by their task queues.
"""

import sys
from contextvars import ContextVar
from functools import cache
from importlib import import_module
from traceback import walk_stack
from typing import Any
from weakref import WeakSet

from kvorum.client.fork_locks import import_lock
from kvorum.client.recipes import current_campaign, current_worker

_MARK = "kvorum_is_child_of_job"
_POOL_MODULES = ("multiprocessing.pool", "concurrent.futures.process")

_queues_of_jobs: WeakSet[object] = WeakSet()
_is_for_pool_of_job = ContextVar("is_for_pool_of_job", default=False)


def is_in_job() -> bool:
    """Return whether this code runs for a job or callback, in its process or in a descendant."""
    is_called_by_one = current_worker.get() is not None or current_campaign.get() is not None
    return is_called_by_one or _is_for_pool_of_job.get() or is_child_of_job()


def is_child_of_job() -> bool:
    return hasattr(sys, _MARK)


def mark_this_process() -> None:
    setattr(sys, _MARK, True)


def is_importing_for_job() -> bool:
    """Return whether a child of a job runs this code only because it is importing a module."""
    return is_child_of_job() and any(
        frame.f_code.co_name == "<module>" and frame.f_globals.get("__name__") != "__main__"
        for frame, _ in walk_stack(None)
    )


def is_fork_server() -> bool:
    """Return whether the server of ``forkserver`` is importing modules for its future children."""
    return "multiprocessing.forkserver" in sys.modules and any(
        frame.f_code.co_name == "_handle_preload" for frame, _ in walk_stack(None)
    )


class _PickledCall:
    """An object that is unpickled by calling a function."""

    def __init__(self, function: Any, *arguments: object) -> None:
        self._call = function, arguments

    def __reduce__(self) -> tuple[Any, tuple[object, ...]]:
        return self._call


@cache
def mark_children() -> None:
    """From now on, mark the processes that a job or its pool creates with ``multiprocessing``."""
    _mark_spawned_children()
    _mark_workers_of_pools()


def _mark_workers_of_pools() -> None:
    with import_lock:
        base: Any = import_module("multiprocessing.process").BaseProcess
    original = base.start

    def start(process: Any) -> None:
        # A process that was started before has no target, and the original reports that.
        if getattr(vars(process).get("_target"), "__module__", None) not in _POOL_MODULES:
            original(process)
            return
        queue = process._args[0]  # noqa: SLF001  # A worker's first argument, in both pools.
        if is_in_job():
            _queues_of_jobs.add(queue)
        with _is_for_pool_of_job.set(queue in _queues_of_jobs):
            original(process)

    base.start = start


def _mark_spawned_children() -> None:
    with import_lock:
        spawn: Any = import_module("multiprocessing.spawn")
    original = spawn.get_preparation_data

    def get_preparation_data(name: str) -> dict[str, object]:
        data: dict[str, object] = original(name)
        if is_in_job():
            data[_MARK] = _PickledCall(setattr, _PickledCall(import_module, "sys"), _MARK, True)
        return data

    spawn.get_preparation_data = get_preparation_data
