"""Running a mirror of a file, once or until it is interrupted."""

import logging
import math
import os
import sys
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress
from functools import partial
from http import HTTPStatus
from itertools import filterfalse
from queue import Empty, SimpleQueue
from time import monotonic

from kvorum.bulk.settings_types.documents import is_registration
from kvorum.client.errors import ClientError, UnexpectedAnswer
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.model import Change, KeyValue
from kvorum.client.tool_client import ToolClient, is_mistake
from kvorum.client.typed_settings.fields import Checked
from kvorum.client.wire.retry import Cause, causes_of
from kvorum.file_mirror.definition import Definition
from kvorum.file_mirror.following import FileMirror, Listener, Progress, Valid, is_unchecked
from kvorum.file_mirror.reloading import POLL_S, Installer, reload, retry_delay_s
from kvorum.file_mirror.schedule import Schedule
from kvorum.file_mirror.validation import GaveWay
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable

_log = logging.getLogger("kvorum.mirror")


def _has_same_registrations(valid: Valid, newest: SavedKeys) -> bool:
    old, new = (set(filter(is_registration, keys.items)) for keys in (valid.keys, newest))
    return old == new


def _with_registrations(valid: Valid, newest: SavedKeys) -> list[KeyValue]:
    """Return the valid settings, and the newest registrations."""
    settings = filterfalse(is_registration, valid.keys.items)
    return [*settings, *filter(is_registration, newest.items)]


# --- Once ------------------------------------------------------------------------------------


def run_once(client: ToolClient, definition: Definition) -> None:
    """Update the file and reload. During an outage, an earlier file counts as updated."""
    target = definition.target
    try:
        content = _read_content(client, definition)
    except ClientError as error:
        if not (_is_outage(error) and _has_settings(definition)):
            raise
        _log.warning("keeping %s as it is: %s", target.name, printable(str(error)))
    else:
        try:
            if not target.has(content):
                target.replace(content, needs_reload=definition.reload is not None)
                _log.info("wrote %s", target.name)
        except OSError as error:
            raise ToolError(f"cannot write {target.name}: {error.strerror}") from error
    if definition.reload is not None and target.is_reload_owed:
        if problem := reload(definition.reload, target, lambda: False).problem:
            raise ToolError(f"the reload {problem}", hint="The next run will repeat it.")
        target.reloaded()


def _is_outage(error: ClientError) -> bool:
    """Return False if the endpoints are wrong, which would keep an old file forever."""
    if isinstance(error, UnexpectedAnswer):
        return error.status is not None and error.status >= HTTPStatus.INTERNAL_SERVER_ERROR
    causes = set(causes_of(error).values())
    are_all_wrong = causes and causes <= {Cause.OTHER_PROTOCOL, Cause.UNKNOWN_CA}
    return not (are_all_wrong or is_mistake(error))


def _has_settings(definition: Definition) -> bool:
    target = definition.target
    return target.path.exists() and (definition.allows_empty or not target.is_blank)


def _read_content(client: ToolClient, definition: Definition) -> bytes:
    validate = partial(definition.validator.validate, is_final=True)
    mirror = FileMirror(client, definition.prefix, validate, definition.type_name, Listener())
    newest, valid = mirror.read_once()
    if valid is None:
        raise ToolError(f"{definition.target.name} was not written: {mirror.error}")
    if _has_same_registrations(valid, newest):
        return valid.content
    checked = validate(_with_registrations(valid, newest))
    return valid.content if checked.error else bytes(checked.value)


# --- Continuously ----------------------------------------------------------------------------


class Service(Listener):
    """Does all work on the file in the thread that calls :meth:`run`, the validations included.

    The mirror's threads only queue work. Their queue is bounded by the mirror's ``read_ahead``.
    """

    def __init__(self, client: ToolClient, definition: Definition) -> None:
        self._validator = definition.validator
        self._mirror = FileMirror(
            client, definition.prefix, self._validate_in_main, definition.type_name, self
        )
        self._work = SimpleQueue[Callable[[], object]]()
        self._schedule = Schedule[Valid]()
        wake = partial(self._work.put, lambda: None)
        self._installer = Installer(definition.target, definition.reload, wake)
        self._progress: Progress | None = None
        self._chosen: Valid | None = None  # The settings that the file should have.
        self._retry_s = math.inf  # When to repeat a failed check of the newest registrations.
        self._failures = 0
        self._logged: set[Remark] = set()

    def run(self) -> None:
        """Run until an exception, such as ``KeyboardInterrupt``, ends it."""
        with closing(self._installer), closing(self._mirror):
            self._mirror.start()
            while True:
                self._do_queued_work()
                if monotonic() >= self._schedule.due_s:
                    self._update(self._schedule.take(monotonic()))
                else:
                    with suppress(GaveWay), self._validator.giving_way(self._has_other_work):
                        self._retry()
                self._installer.step()
                if not self._installer.is_reloading:
                    _reap_orphans()

    def _do_queued_work(self) -> None:
        retry_s = min(self._retry_s, self._validator.retry_s)
        due_s = min(self._schedule.due_s, retry_s, self._installer.due_s)
        try:  # A signal that arrives just before a wait is handled only after it.
            first = self._work.get(timeout=min(max(due_s - monotonic(), 0), POLL_S))
        except Empty:
            return
        first()
        for _ in range(self._work.qsize()):
            self._work.get()()

    def _has_other_work(self) -> bool:
        """Keep the file and its reload going during a retry, and return whether that must end."""
        self._installer.step()
        return not self._work.empty() or monotonic() >= self._schedule.due_s

    def _retry(self) -> None:
        """Repeat a check that has failed, if one is due."""
        if monotonic() >= self._retry_s:
            self._update(None)
        elif monotonic() >= self._validator.retry_s:
            newest = [] if self._progress is None else self._progress.newest.items
            if self._validator.retry(newest):
                self._retry_s = monotonic()

    def _can_check(self) -> bool:
        assert self._progress is not None, "only a validation is repeated"
        with suppress(GaveWay), self._validator.giving_way(self._has_other_work):
            return not is_unchecked(self._validator.validate(self._progress.newest.items))
        return False

    def _update(self, new: Valid | None) -> None:
        """Install the chosen settings with the newest registrations."""
        chosen = self._chosen = new or self._chosen
        if chosen is None or self._progress is None:
            self._retry_s = math.inf
            return
        newest = self._progress.newest
        can_change = self._validator.has_check and not chosen.is_complete  # by a retry
        if _has_same_registrations(chosen, newest) and not can_change:
            self._installer.install(chosen.content, chosen.keys.revision)
            is_final = True
        else:
            checked = self._validator.validate(_with_registrations(chosen, newest))
            self._log_once(checked)
            if checked.error is None:
                self._installer.install(checked.value, newest.revision)
            elif new is not None:
                self._installer.install(chosen.content, chosen.keys.revision)
            is_final = checked.error is None
        # A check can pass later, for example once the host name of a registration resolves.
        self._failures = 0 if is_final or not self._validator.has_check else self._failures + 1
        self._retry_s = monotonic() + retry_delay_s(self._failures) if self._failures else math.inf
        if new is not None:
            self._mirror.keep(new.keys)

    def _log_once(self, checked: Checked) -> None:
        remarks = {*checked.problems, *checked.warnings}
        for remark in remarks - self._logged:
            _log.warning("with the last valid settings, %s", printable(remark.text))
        self._logged = remarks

    def _note_progress(self, progress: Progress) -> None:
        previous = None if self._progress is None else self._progress.valid
        self._progress = progress
        valid = progress.valid
        state = None if valid is None or valid is previous else (valid.keys.revision, valid)
        self._schedule.validated(progress.newest.revision, state, monotonic())

    # --- Called by the mirror's threads ----------------------------------------------------

    def _run_in_main[T](self, work: Callable[[], T]) -> T:
        result = Future[T]()
        self._work.put(lambda: result.set_result(work()))
        return result.result()

    def _validate_in_main(self, items: list[KeyValue]) -> Checked:
        return self._run_in_main(partial(self._validator.validate, items))

    def can_check(self) -> bool:
        return self._run_in_main(self._can_check)

    def arrived(self, change: Change) -> None:
        facts = change.revision, change.changeset, len(change.events), monotonic()
        self._work.put(partial(self._schedule.arrived, *facts))

    def interrupted(self) -> None:
        self._work.put(partial(self._schedule.interrupted, monotonic()))

    def validated(self, progress: Progress) -> None:
        self._work.put(partial(self._note_progress, progress))

    def failed(self, error: ClientError) -> None:
        def fail() -> None:
            raise error

        self._work.put(fail)


def _reap_orphans() -> None:
    """Reap what the commands have left behind, as the first process of a container must."""
    if sys.platform != "win32" and os.getpid() == 1:
        with suppress(ChildProcessError):
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass
