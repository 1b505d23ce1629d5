# Generated from ../aio/instance.py by tools/generate_client.py.
"""A running mirror as an instance: it reports its progress, and answers its node's questions.

The instance holds a stream to one node (:mod:`kvorum.schemas.instances`). One thread reads it, a
second sends the reports, and a third answers once there is a question. So a slow check delays no
report, and the instance knows how long each question has waited.

None of this can disturb the mirror. Its requests have their own backoff, and its errors are only
logged. This module performs the I/O for :mod:`kvorum.client.mirrors.progress` and
:mod:`kvorum.client.mirrors.answers`.
"""

import logging
import os
import threading
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any
from weakref import WeakSet

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.errors import ClientError, UnexpectedAnswer
from kvorum.client.log import log
from kvorum.client.mirrors import instance_calls
from kvorum.client.mirrors.answers import Answers
from kvorum.client.mirrors.instance_calls import Identity
from kvorum.client.mirrors.progress import ProgressTracker, ReportSchedule
from kvorum.client.mirrors.validator import Validator
from kvorum.client.request import Call, Response
from kvorum.client.sync.background import Background, contained
from kvorum.client.sync.executor import Executor
from kvorum.client.sync.open_stream import OpenStream
from kvorum.client.sync.runtime import wait_for
from kvorum.client.wire.dialing import random_share
from kvorum.client.wire.feeds import StreamInterrupted, parsed_event
from kvorum.client.wire.retry import Router
from kvorum.schemas.checks import Answer, CheckState, Question, StepResult
from kvorum.schemas.instances import Progress, Report, Ticket
from kvorum.util.text import printable

_RETRY_S_MIN = 0.1
_RETRY_S_MAX = 30.0
_STABLE_S = 5.0
"""A stream that has lasted this long is opened again without a backoff."""
_POST_TIMEOUT_S = 3.0
_LAST_REPORT_TIMEOUT_S = 0.5
_QUESTIONS_MAX = 1024
"""With more unanswered questions, the instance drops them together with its stream."""
_TURN_OF_CHANGES_S = 0.15
"""Longer than a stored change waits for the end of its burst."""
_IDLE_S = 60.0


def _backoff_s(failures: int) -> float:
    limit_s = min(_RETRY_S_MIN * 2.0 ** min(failures, 16), _RETRY_S_MAX)
    return limit_s * (1 + random_share()) / 2


class MirrorInstance:
    """Keeps a stream open for one worker of a mirror."""

    def __init__(
        self,
        executor: Executor,
        name: str,
        identity: Identity,
        validator: Validator[Any],
        tracker: ProgressTracker,
    ) -> None:
        self.executor = executor
        self.name = name
        self.identity = identity
        self.validator = validator
        self.tracker = tracker
        self.count = 1
        """The instances of this release on the same node, as far as that has said."""
        self.was_tried = threading.Event()
        """Set once the node lists this instance, or the first attempt has failed."""
        self._background = Background()
        self._is_started = False
        self._retry = threading.Event()
        self._stream: OpenStream | None = None
        self._session: _Session | None = None
        self._last_endpoint = ""
        self._logged: set[str] = set()  # The kinds of failure since the last success.

    def connect(self, is_connected: Callable[[], bool]) -> None:
        """Start, or else end a backoff, because the node may just have been upgraded.

        A failure is logged only if ``is_connected`` returns True, as the mirror logs an outage.
        """
        if self._is_started:
            self._retry.set()
            return
        self._is_started = True
        work = partial(self._keep_stream, is_connected)
        self._background.start(work, f"kvorum: the stream of {self.name}")

    def close(self) -> None:
        self._background.stopped.set()
        self._retry.set()
        self.was_tried.set()
        stream, session = self._stream, self._session
        if stream is not None and not stream.is_inherited:
            if session is not None and self.identity.checks:
                session.report_stop()
            self.executor.finish(stream.interrupt)
        self._background.stop()

    @property
    def is_stopped(self) -> bool:
        return self._background.stopped.is_set() or self.executor.is_closed

    def log_failure(self, kind: str, consequence: str, reason: str, level: int) -> None:
        """Log the first failure of each kind since :meth:`succeeded`."""
        if kind not in self._logged and not self.is_stopped:
            self._logged.add(kind)
            log.log(level, "%s %s: %s", self.name, consequence, printable(reason))

    def succeeded(self, kind: str) -> None:
        self._logged.discard(kind)

    def _keep_stream(self, is_connected: Callable[[], bool]) -> None:
        failures = 0
        while not self.is_stopped:
            self._retry.clear()
            try:
                with contained():
                    lasted_s = self._hold_stream()
            except Exception as error:  # noqa: BLE001 - the instance must not disturb the mirror
                lasted_s = 0.0
                if is_connected():
                    self._log_rejection(error)
            self.was_tried.set()
            failures = 0 if lasted_s >= _STABLE_S else failures + 1
            if not self.is_stopped:
                wait_for(self._retry, _backoff_s(failures))

    def _log_rejection(self, error: Exception) -> None:
        problem = error.problem if isinstance(error, ClientError) else None
        if problem is not None and problem.kind == "unknown-route":
            level, reason = logging.INFO, "the nodes run a release before 0.18.0"
        else:
            level, reason = logging.WARNING, _reason(error)
        consequence = "follows its keys, but is neither listed nor asked about changes"
        self.log_failure("stream", consequence, reason, level)

    def _hold_stream(self) -> float:
        """Serve one stream, and return how long it has lasted."""
        progress = self.tracker.progress()
        stream = self._open(self.identity.stream(progress))
        opened_s = lease_clock()
        _open_streams.add(stream)
        self._stream = stream
        self._last_endpoint = stream.head.endpoint
        try:
            if not self.is_stopped:  # Otherwise close() has missed this stream.
                self._session = _Session(self, stream, progress)
                with suppress(StreamInterrupted):
                    self._session.run()
        finally:
            self._stream = self._session = None
            _open_streams.discard(stream)
            self.executor.finish(stream.close)
        return lease_clock() - opened_s

    def _open(self, call: Call[Response]) -> OpenStream:
        """Open the stream at any endpoint that has its route. That of the last one comes last."""
        shared = self.executor.router
        endpoints = sorted(
            shared.endpoints, key=lambda url: (url == self._last_endpoint, url != shared.current)
        )
        while True:
            router = Router(endpoints, jitter=random_share, cluster=shared.cluster)
            try:
                return self.executor.open(call, None, self._background.stopped, router)
            except ClientError as error:
                if error.status != 404 or len(endpoints) == 1:
                    raise
                endpoints.remove(router.current)


def _reason(error: Exception) -> str:
    """Describe an error. Only the client's own are known to quote no value."""
    return str(error) if isinstance(error, ClientError) else type(error).__name__


class _Session:
    """The reports and answers of one stream, which has started with the progress ``known``."""

    def __init__(self, instance: MirrorInstance, stream: OpenStream, known: Progress) -> None:
        self._instance = instance
        self._stream = stream
        cluster = instance.executor.router.cluster
        self._router = Router((stream.head.endpoint,), jitter=random_share, cluster=cluster)
        self._ticket = ""
        self._numbers = count(1)  # of the reports
        self._schedule = ReportSchedule(known)
        self._progressed = threading.Event()
        self._reporting = Background()
        self._questions: deque[tuple[Question, float]] = deque()  # With their deadlines.
        self._asked = threading.Event()
        self._answering: Background | None = None
        self._ended = threading.Event()

    def run(self) -> None:
        """Read the stream until it ends. Unknown events, from newer nodes, are ignored."""
        self._note_count(self._stream.head)
        try:
            while (event := self._stream.next_event()) is not None:
                if event.event == "ticket":
                    self._take_ticket(parsed_event(event.data, Ticket).ticket)
                elif event.event == "question":
                    self._take_question(parsed_event(event.data, Question))
        finally:
            self._end()

    def _end(self) -> None:
        for event in (self._ended, self._progressed, self._asked):
            event.set()
        self._reporting.stop()
        if self._answering is not None:
            self._answering.stop()

    def _note_count(self, response: Response) -> None:
        self._instance.count = instance_calls.instance_count(response) or self._instance.count

    def _post(
        self, call: Call[Response], kind: str, timeout_s: float = _POST_TIMEOUT_S
    ) -> Response | None:
        """Send a report or an answer to the stream's node. Return None if that fails."""
        instance = self._instance
        try:
            with contained():
                response = instance.executor.run(
                    call, timeout_s, router=self._router, stop=self._ended
                )
        except Exception as error:  # noqa: BLE001 - the instance must not disturb the mirror
            if not self._ended.is_set():
                instance.log_failure(kind, f"cannot send {kind}", _reason(error), logging.WARNING)
            return None
        instance.succeeded(kind)
        return response

    # --- Reports -----------------------------------------------------------------------------

    def _take_ticket(self, ticket: str) -> None:
        instance = self._instance
        if self._ticket:
            self._schedule.is_requested = True
            self._progressed.set()
            return
        self._ticket = ticket
        instance.identity.note_ticket(ticket)
        instance.tracker.on_change = self._progressed.set
        self._reporting.start(self._report, f"kvorum: the reports of {instance.name}")
        instance.succeeded("stream")
        instance.was_tried.set()

    def _report(self) -> None:
        failures = 0
        while True:
            self._progressed.clear()
            if self._ended.is_set():
                return
            progress, now_s = self._instance.tracker.progress(), lease_clock()
            if (wait_s := self._schedule.due_s(progress, now_s) - now_s) > 0:
                wait_for(self._progressed, min(wait_s, _IDLE_S))
                continue
            self._schedule.sending(progress, now_s)
            call = instance_calls.report(Report(self._ticket, next(self._numbers), progress))
            if (response := self._post(call, "a report")) is not None:
                failures = 0
                self._note_count(response)
            else:
                failures += 1
                self._schedule.is_requested = True
                wait_for(self._ended, _backoff_s(failures))

    def report_stop(self) -> None:
        """Tell the node that writes need not wait for this instance to reconnect."""
        if self._ticket and not self._ended.is_set():
            last = Report(self._ticket, next(self._numbers), Progress(), is_last=True)
            self._post(instance_calls.report(last), "a report", _LAST_REPORT_TIMEOUT_S)

    # --- Questions ---------------------------------------------------------------------------

    def _take_question(self, question: Question) -> None:
        if len(self._questions) >= _QUESTIONS_MAX:
            raise UnexpectedAnswer(f"{_QUESTIONS_MAX} questions wait for its validator")
        self._questions.append((question, lease_clock() + question.timeout_s))
        self._asked.set()
        if self._answering is None:
            self._answering = Background()
            self._answering.start(self._answer_all, f"kvorum: the checks of {self._instance.name}")

    def _answer_all(self) -> None:
        answers = Answers(self._instance.validator)
        while True:
            self._asked.clear()
            if self._ended.is_set():
                return
            if self._questions:
                self._answer(answers, *self._questions.popleft())
            else:
                self._asked.wait()

    def _answer(self, answers: Answers, question: Question, deadline_s: float) -> None:
        """Answer a question. If that is lost, the node recovers with a question without steps."""
        instance = self._instance
        answers.take_stored(question)

        def is_awaited() -> bool:
            return bool(question.steps) and lease_clock() < deadline_s and not self._ended.is_set()

        if is_awaited() and answers.is_slow(question):
            self._send_answer(question, None)
            if instance.tracker.is_behind:  # A check blocks an process, and gevent.
                wait_for(self._ended, _TURN_OF_CHANGES_S)
        if not is_awaited():
            self._send_answer(question, [])
            return
        try:
            with contained():
                results, failure = answers.results(question), answers.failure
        except Exception as error:  # noqa: BLE001 - every question needs an answer
            results, failure = [StepResult(CheckState.UNCHECKED)], _reason(error)
        if failure:
            instance.log_failure("check", "cannot check a change", failure, logging.WARNING)
        else:
            instance.succeeded("check")
        self._send_answer(question, results)

    def _send_answer(self, question: Question, results: list[StepResult] | None) -> None:
        answer = Answer(self._ticket, question.number, results, self._instance.validator.check_s)
        self._post(instance_calls.answer(answer), "an answer")


# --- Forks -----------------------------------------------------------------------------------

_open_streams: WeakSet[OpenStream] = WeakSet()


def _close_inherited_streams() -> None:
    """Close a child's copies, which would keep its parent listed after the parent has exited."""
    streams = tuple(_open_streams)
    _open_streams.clear()
    for stream in streams:
        stream.close_copy()


if hasattr(os, "register_at_fork"):  # not on Windows
    os.register_at_fork(after_in_child=_close_inherited_streams)
