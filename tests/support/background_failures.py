"""A pytest plugin that fails a test for errors that never reach the test's own code.

An event loop only logs an exception from a callback or a task, including the one that
pytest-timeout raises, and a node only logs a traceback. This plugin collects both, and reports them
after a test's set-up, call and teardown. It also fails a test that has outlasted its timeout.
pytest itself reports exceptions in threads, because warnings are errors.

A test that causes such an error on purpose declares it with a regular expression::

    @pytest.mark.provokes("No space left on device")

A test that installs its own exception handler on a loop is responsible for that loop's errors.
"""

import asyncio
import logging
import re
import signal
import traceback
import weakref
from collections import deque
from functools import wraps
from importlib import import_module
from importlib.util import find_spec
from time import monotonic  # Imported by name, because virtual time replaces `time.monotonic`.

import pytest
from pytest_timeout import is_debugging

from kvorum.errors import KvorumError
from kvorum.testing.cluster import LocalCluster
from tests.support.processes.tracebacks import node_logs

_REPEAT_TIMEOUT_S = 30.0
_SHOWN_MAX = 3


class LoopErrors:
    """The unhandled exceptions of all event loops in this process."""

    def __init__(self):
        self._errors = deque()
        self._tasks = set()

    def install(self, patch):
        # The default exception handlers of asyncio and uvloop call this method. A logging handler
        # would miss their errors while a test has disabled or reconfigured logging.
        logger = logging.getLogger("asyncio")
        patch.setattr(logger, "error", self._recording(logger.error))
        loop_classes = [asyncio.BaseEventLoop]
        if find_spec("uvloop"):  # kvorum-client does not install it.
            loop_classes.append(import_module("uvloop").Loop)
        for loop_class in loop_classes:
            patch.setattr(loop_class, "create_task", self._tracking(loop_class.create_task))

    def _recording(self, log_error):
        def record(message, *args, exc_info=None, **options):
            if isinstance(exc_info, tuple):
                if _is_unread_result(message, exc_info[1]):
                    return  # The garbage collector reports it, often in a later test's log.
                self._errors.append(f"{message}\n{''.join(traceback.format_exception(*exc_info))}")
            log_error(message, *args, exc_info=exc_info, **options)

        return record

    def _tracking(self, create):
        def track(*args, **options):
            task = create(*args, **options)
            self._tasks.add(weakref.ref(task, self._tasks.discard))
            return task

        return track

    def report_unretrieved(self):
        """Pass each exception that is still waiting in a task to its loop's handler.

        asyncio does that only when the task is destroyed, which may be in a later test, or never.
        """
        for reference in self._tasks.copy():
            task = reference()
            if task is not None and task._log_traceback:
                context = {
                    "message": "Task exception was never retrieved",
                    "exception": task.exception(),
                    "future": task,
                }
                task.get_loop().call_exception_handler(context)

    def take(self):
        return [self._errors.popleft() for _ in range(len(self._errors))]


def _is_unread_result(message, error):
    """Return whether a plain future holds the outcome of a request or a stream that nobody read.

    No code has failed then. Tests submit many requests only for their effect on a node.
    """
    was_never_raised = error.__traceback__ is None
    is_outcome = was_never_raised or isinstance(error, KvorumError | ConnectionError)
    return is_outcome and message.startswith("Future exception was never retrieved")


class BackgroundFailures:
    """The plugin's hooks."""

    def __init__(self):
        self._loop_errors = LoopErrors()
        self._deadline_s = None
        self._timeouts = []

    def pytest_configure(self, config):
        patch = pytest.MonkeyPatch()
        self._loop_errors.install(patch)
        patch.setattr(node_logs, "is_enabled", True)
        _watch_local_clusters(patch)
        config.add_cleanup(patch.undo)

    @pytest.hookimpl(wrapper=True)
    def pytest_timeout_set_timer(self, settings):
        """Repeat the timeout's signal, so that a test that swallows it once cannot hang."""
        self._deadline_s = monotonic() + settings.timeout
        result = yield
        if settings.method == "signal":
            repeat_s = min(settings.timeout, _REPEAT_TIMEOUT_S)
            signal.setitimer(signal.ITIMER_REAL, settings.timeout, repeat_s)
        return result

    def pytest_timeout_cancel_timer(self):
        self._check_deadline()
        self._deadline_s = None

    def _check_deadline(self):
        if self._deadline_s is not None and monotonic() >= self._deadline_s and not is_debugging():
            self._deadline_s = None
            self._timeouts.append("The test has outlasted its timeout.")

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item, call):
        report = yield
        if call.when == "teardown":  # Until then, a fixture may still await its tasks.
            self._loop_errors.report_unretrieved()
        self._check_deadline()
        problems, self._timeouts = self._timeouts + self._undeclared_errors(item), []
        if problems:
            _fail(report, problems)
        return report

    def _undeclared_errors(self, item):
        errors = [f"Unhandled in an event loop: {error}" for error in self._loop_errors.take()]
        errors += node_logs.new_tracebacks()
        declared = [pattern for mark in item.iter_markers("provokes") for pattern in mark.args]
        return [error for error in errors if not any(re.search(each, error) for each in declared)]


def _watch_local_clusters(patch):
    """Check the logs of the public ``LocalCluster``. The tests' own harnesses register theirs."""
    restart = LocalCluster.restart

    @wraps(restart)
    def watch_and_restart(cluster):
        for url in cluster.endpoints:
            node_logs.watch(cluster._log_file(url), lambda: bool(cluster._processes))
        restart(cluster)

    patch.setattr(LocalCluster, "restart", watch_and_restart)


def _fail(report, problems):
    text = "\n\n".join(problems[:_SHOWN_MAX])
    if len(problems) > _SHOWN_MAX:
        text += f"\n\n… and {len(problems) - _SHOWN_MAX} more"
    if report.failed:
        report.sections.append(("Failures in the background", text))
    else:
        report.outcome, report.longrepr = "failed", text
