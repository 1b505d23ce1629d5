"""Running a mirror of a file until it is interrupted.

The main thread does all work on the file, the validations included, in this order of priority:

1. It validates stored changes, and installs the state that the schedule chooses.
2. It answers a node's question about a change that is not stored.
3. It repeats a check that has failed. Any other work cancels that.

After each step, and during a check, it reports the revision that is in force.
"""

import logging
import math
import os
import sys
from contextlib import closing, suppress
from functools import partial
from time import monotonic
from typing import override

from kvorum.client.errors import ClientError
from kvorum.client.mirrors.mirror_report import changed_keys
from kvorum.client.mirrors.mirror_state import Accepted, Validated
from kvorum.client.mirrors.validator import Invalid, Result, Unchecked, Valid
from kvorum.client.model import Change, KeyValue
from kvorum.client.recipes import Retries
from kvorum.client.tool_client import ToolClient, is_mistake
from kvorum.client.tool_mirror import Listener, ToolMirror
from kvorum.file_mirror.definition import Definition
from kvorum.file_mirror.following import have_same_registrations, mirror_for, with_registrations
from kvorum.file_mirror.reloading import POLL_S, Installer, retry_delay_s
from kvorum.file_mirror.schedule import Schedule
from kvorum.file_mirror.validation import GaveWay
from kvorum.file_mirror.work_queue import WorkQueue
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import printable

_QUESTION_ATTEMPTS = 3
"""A question stays unchecked once it has given way to stored changes this often."""

_log = logging.getLogger("kvorum.mirror")


class _Backoff:
    """When to repeat something that has failed. ``due_s`` is infinite while nothing has."""

    def __init__(self) -> None:
        self.due_s = math.inf
        self._failures = 0

    def note(self, *, has_failed: bool) -> None:
        self._failures = self._failures + 1 if has_failed else 0
        self.due_s = monotonic() + retry_delay_s(self._failures) if has_failed else math.inf


class Service(Listener[bytes]):
    """Keeps a file up to date in the thread that calls :meth:`run`."""

    def __init__(self, client: ToolClient, definition: Definition) -> None:
        self._client = client
        self._definition = definition
        self._judge = definition.judge
        self._work = WorkQueue()
        self._schedule = Schedule[Accepted[bytes]]()
        self._installer = Installer(definition.target, definition.reload, self._work.wake)
        self._mirror: ToolMirror[bytes]
        self._validated: Validated[bytes] | None = None
        self._chosen: Accepted[bytes] | None = None  # The settings that the file should have.
        self._settings_retry = _Backoff()  # The newest keys are unchecked, or none were valid.
        self._registrations_retry = _Backoff()  # The newest ones fail with the chosen settings.
        self._logged: set[Remark] = set()

    def run(self) -> None:
        """Run until an exception, such as ``KeyboardInterrupt``, ends it."""
        with closing(self._installer), closing(self._create_mirror()) as self._mirror:
            self._mirror.launch()
            while True:
                self._wait()
                self._work.do_changes()
                self._step_installer()
                if monotonic() >= self._schedule.due_s:
                    self._update(self._schedule.take(monotonic()))
                elif self._work.has_question and not self._work.has_changes:
                    self._work.answer_question()
                elif not self._has_other_work():
                    with suppress(GaveWay), self._judge.giving_way(self._has_other_work):
                        self._retry()
                self._step_installer()
                if not self._installer.is_reloading:
                    _reap_orphans()

    def _create_mirror(self) -> ToolMirror[bytes]:
        """Outlast an outage at the start, and meanwhile run a reload that is owed."""
        retries = Retries(f"the mirror of {self._definition.prefix!r} is disconnected")
        while True:
            self._installer.step()
            try:
                return mirror_for(self._client, self._definition, self._validate_in_main, self)
            except ClientError as error:
                if is_mistake(error):
                    raise
                self._work.wait(retries.delay_s(error))

    def _wait(self) -> None:
        retries = self._settings_retry.due_s, self._registrations_retry.due_s, self._judge.retry_s
        due_s = min(self._schedule.due_s, self._installer.due_s, *retries)
        # A signal that arrives just before a wait is handled only after it.
        self._work.wait(min(max(due_s - monotonic(), 0), POLL_S))

    def _step_installer(self) -> None:
        self._installer.step()
        self._mirror.report(self._installer.revision_in_force, self._installer.stuck)

    def _has_stored_work(self) -> bool:
        """Keep the file and its reload going during a check, and return whether changes wait."""
        self._step_installer()
        return self._work.has_changes or monotonic() >= self._schedule.due_s

    def _has_other_work(self) -> bool:
        return self._has_stored_work() or self._work.has_question

    # --- Stored changes ----------------------------------------------------------------------

    def _note_validation(self, validated: Validated[bytes]) -> None:
        previous = None if self._validated is None else self._validated.accepted
        self._validated = validated
        newest, result, accepted = validated
        is_new = accepted is not None and accepted is not previous
        state = (accepted.keys.revision, accepted) if accepted and is_new else None
        self._schedule.validated(newest.revision, state, monotonic())
        self._settings_retry.note(has_failed=accepted is None or isinstance(result, Unchecked))

    def _update(self, new: Accepted[bytes] | None) -> None:
        """Install the chosen settings with the newest registrations."""
        chosen = self._chosen = new or self._chosen
        if chosen is None or self._validated is None:
            self._registrations_retry.note(has_failed=False)
            return
        newest = self._validated.newest
        result: Result[bytes] = chosen.result
        may_have_left_out = self._judge.has_check and chosen.result.warnings  # A retry can add it.
        if may_have_left_out or not have_same_registrations(chosen.keys, newest):
            result = self._judge.validate(with_registrations(chosen.keys, newest))
            self._log_once(result, self._validated.result)
        if isinstance(result, Valid):
            self._installer.install(result.value, chosen.keys.revision)
        elif new is not None:
            self._installer.install(new.result.value, new.keys.revision)
        # A check can pass later, for example once the host name of a registration resolves.
        has_failed = self._judge.has_check and not isinstance(result, Valid)
        self._registrations_retry.note(has_failed=has_failed)
        if new is not None:
            self._mirror.keep(new.keys)

    def _log_once(self, result: Result[bytes], of_stored: Result[bytes]) -> None:
        """Log the remarks of a result, except those that the mirror has logged."""
        remarks = _remarks_of(result)
        for remark in remarks - self._logged - _remarks_of(of_stored):
            _log.warning("with the last valid settings, %s", printable(remark.text))
        self._logged = remarks

    def _fail_start(self, error: ClientError) -> None:
        if self._validated is None and is_mistake(error):
            raise error

    # --- Questions and retries ---------------------------------------------------------------

    def _answer(self, items: list[KeyValue]) -> Result[bytes] | None:
        """Validate the keys of a question. Return None if that has given way to a stored change."""
        last = self._validated
        if last and not (isinstance(last.result, Valid) or changed_keys(last.newest.items, items)):
            return last.result  # Finding that again would take several checks, or a timeout.
        with suppress(GaveWay), self._judge.giving_way(self._has_stored_work):
            return self._judge.answer(items)
        return None

    def _retry(self) -> None:
        """Repeat a check that has failed, if one is due."""
        if self._validated is None:
            return
        if monotonic() >= self._settings_retry.due_s:
            self._retry_settings(self._validated)
        elif monotonic() >= self._registrations_retry.due_s:
            self._update(None)
        elif monotonic() >= self._judge.retry_s and self._judge.retry(self._validated.newest.items):
            self._registrations_retry.due_s = monotonic()

    def _retry_settings(self, validated: Validated[bytes]) -> None:
        """Read the keys again, but only once the check works, as no change can cancel a read."""
        if validated.accepted is not None:
            self._settings_retry.note(has_failed=True)  # This holds if the check gives way, too.
            if isinstance(self._judge.validate(validated.newest.items), Unchecked):
                return
        self._settings_retry.due_s = math.inf  # The read leads to a validation.
        self._mirror.read_again()

    # --- Called by the mirror's threads ------------------------------------------------------

    def _validate_in_main(self, items: list[KeyValue], *, is_question: bool) -> Result[bytes]:
        if not is_question:
            return self._work.call(partial(self._judge.validate, items), is_question=False)
        for _ in range(_QUESTION_ATTEMPTS):
            if result := self._work.call(partial(self._answer, items), is_question=True):
                return result
        return Unchecked("the check is slow, and stored changes go first")

    @override
    def arrived(self, change: Change) -> None:
        facts = change.revision, change.changeset, len(change.events), monotonic()
        self._work.put(partial(self._schedule.arrived, *facts))

    @override
    def interrupted(self) -> None:
        self._work.put(partial(self._schedule.interrupted, monotonic()))

    @override
    def validated(self, validated: Validated[bytes]) -> None:
        self._work.put(partial(self._note_validation, validated))

    @override
    def failed(self, error: ClientError) -> None:
        # This waits, so that the mirror announces no retry of a fatal error.
        self._work.call(partial(self._fail_start, error), is_question=False)


def _remarks_of(result: Result[bytes]) -> set[Remark]:
    if isinstance(result, Unchecked):
        return set()
    return {*result.warnings, *(result.problems if isinstance(result, Invalid) else ())}


def _reap_orphans() -> None:
    """Reap what the commands have left behind, as the first process of a container must."""
    if sys.platform != "win32" and os.getpid() == 1:
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
