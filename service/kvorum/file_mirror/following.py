"""The Python client's mirror, with a validator for files in place of a type.

It differs from a mirror with a type in four ways:

- It reports a broken check as "cannot check".
- It starts with the cluster's copy, so that it has valid content on which to test the check.
- It waits for valid keys instead of failing to start.
- Its copy has the keys that were chosen for the file, and so never a part of an import.
"""

import re
from collections.abc import Callable, Iterable
from threading import RLock, Timer
from typing import Any, NamedTuple, override

from msgspec.structs import replace

from kvorum.client.errors import ClientError
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord, Version
from kvorum.client.mirrors.mirror_report import ValidationReport, report_of
from kvorum.client.mirrors.mirror_state import Callback, MirrorState
from kvorum.client.model import Change, KeyValue
from kvorum.client.sync.mirror import Mirror, MirrorWorker
from kvorum.client.sync.recorder import Recorder
from kvorum.client.tool_client import ToolClient, is_mistake
from kvorum.client.typed_settings.fields import Checked, KeysByPrefix
from kvorum.file_mirror.reloading import retry_delay_s
from kvorum.schemas.verdicts import StoredVerdict, is_record

RELEASE = "mirror"
ANONYMOUS = "kvorum"
"""The application's name if the client has no user."""
_HEARTBEAT_S = 5

type Validate = Callable[[list[KeyValue]], Checked]


class Valid(NamedTuple):
    """Valid keys, and the file's content for them."""

    keys: SavedKeys
    content: bytes
    is_complete: bool
    """Whether no registration was left out."""


class Progress(NamedTuple):
    """The keys that were validated last, and the last valid ones."""

    newest: SavedKeys
    valid: Valid | None


class Listener:
    """Receives the mirror's events from its threads, and by default ignores them."""

    def arrived(self, change: Change) -> None:
        """Note a change that has not been validated yet."""

    def interrupted(self) -> None:
        """Note that the mirror reads all keys, and may have missed changes."""

    def validated(self, progress: Progress) -> None:
        """Note the result of a validation."""

    def can_check(self) -> bool:
        """Return whether the newest keys, which could not be checked, now can be."""
        return True

    def failed(self, error: ClientError) -> None:
        """Note that the first read has failed, and that no retry will help."""


class _Items:
    """The keys as they are stored, for a validation that needs their leases."""

    def __init__(self, items: Iterable[KeyValue]) -> None:
        self._items = {item.key: item for item in items}

    def set(self, key: str, item: KeyValue | None) -> None:
        if item is None:
            self._items.pop(key, None)
        else:
            self._items[key] = item

    def copy(self, kind: Any) -> _Items:  # noqa: ARG002  # the protocol's signature
        return _Items(self._items.values())

    def check(self, kind: Validate, cached: KeysByPrefix | None = None) -> Checked:  # noqa: ARG002
        return kind(list(self._items.values()))


class _State(MirrorState[bytes]):
    def __init__(self, client: ToolClient, prefix: str, validate: Validate) -> None:
        super().__init__(prefix, validate, _HEARTBEAT_S, None, client.executor)
        self.progress: Progress | None = None
        self.is_unchecked = False
        self._accepted: Valid | None = None

    def start_from(self, copies: list[SavedKeys]) -> None:
        self._take_newest(copies)

    @override
    def publish(
        self, checked: Checked, copies: Iterable[SavedKeys] = (), *, is_first: bool = False
    ) -> list[Callback]:
        callbacks = super().publish(checked, copies, is_first=is_first)
        newest = SavedKeys(self.prefix, self._read_revision, list(self._items.values()))
        self.progress = Progress(newest, self._accepted)
        self.is_unchecked = is_unchecked(checked)
        return callbacks

    @override
    def _accept(self, checked: Checked, keys: SavedKeys) -> None:
        super()._accept(checked, keys)
        self._accepted = Valid(keys, checked.value, is_complete=not checked.warnings)

    @override
    def _consequence_of_error(self) -> str:
        # ``revision`` can be within an import, which the file never gets.
        return "Keeping the last valid ones" if self.has_accepted else "There are no earlier ones"

    @override
    def _new_keys(self, items: Iterable[KeyValue]) -> _Items:
        return _Items(items)

    @override
    def _keeps_items(self) -> bool:
        return True

    @override
    def _report(self, keys: SavedKeys, checked: Checked) -> ValidationReport:
        if not is_unchecked(checked):  # The validator has tested the last valid keys itself.
            return report_of(keys, checked, None, self._valid_revision)
        last = StoredVerdict(0, 0, 0, [], []) if self.report is None else self.report.verdict
        return ValidationReport(replace(last, unchecked_revision=keys.revision), None, None)


def is_unchecked(checked: Checked) -> bool:
    """Return whether a validation could neither accept nor reject the keys."""
    return checked.error is not None and not checked.problems


class _Worker(MirrorWorker):
    read_ahead = 1024  # The schedule needs the time at which each change arrives.

    def __init__(self, mirror: FileMirror) -> None:
        super().__init__(mirror.client.executor, mirror.state)
        self._mirror = mirror
        self._listener = mirror.listener
        self._lock = RLock()  # for the parts of the report, which several threads set
        self._user = ""
        self._chosen: SavedKeys | None = None
        self._chosen_version: Version | None = None
        self._report: ValidationReport | None = None
        self._submitted: ValidationReport | None = None
        self._retry: Timer | None = None
        self._failures = 0

    @override
    def read(self, timeout_s: float | None = None) -> list[Callback]:
        state = self._mirror.state
        self._listener.interrupted()
        try:
            if self._mirror.type_name and self._recorder is None:
                self._create_recorder()
            if self._recorder is not None and not state.has_accepted:
                state.start_from(self._recorder.read_copies(timeout_s))
            return super().read(timeout_s)
        except ClientError as error:
            if state.progress is None and is_mistake(error):
                self.interrupt()
                self._listener.failed(error)
            raise

    def _create_recorder(self) -> None:
        """Name the record after the user, who has a permission for no other."""
        mirror = self._mirror
        self._user = mirror.client.users.me().user
        application = re.sub(r"[^\w.-]", "_", self._user) or ANONYMOUS
        record = MirrorRecord(mirror.state.prefix, (application, RELEASE), mirror.type_name)
        mirror.state.record = record
        self._recorder = Recorder(self._executor, record, lambda: self.is_stopped)

    @override
    def _fail_start(self, error: Exception) -> None:
        """Do nothing, because nobody waits for the start."""

    @override
    def note_arrival(self, change: Change) -> None:
        if not all(is_record(event.key) for event in change.events):
            self._listener.arrived(change)

    @override
    def _submit_report(self) -> None:
        state = self._mirror.state
        if self.is_stopped or state.progress is None:
            return
        with self._lock:
            self._report = state.report
            self._listener.validated(state.progress)
            self._record()
        if state.has_accepted and not state.is_unchecked:
            self._failures = 0
        elif self._retry is None:
            self._retry_later()

    def _retry_later(self) -> None:
        self._failures += 1
        retry = self._retry = Timer(retry_delay_s(self._failures), self._read_again)
        retry.daemon = True
        retry.start()

    def _read_again(self) -> None:
        """Read only once the check works, because no change can interrupt a read."""
        state = self._mirror.state
        if self.is_stopped:
            return
        if state.has_accepted and state.is_unchecked and not self._listener.can_check():
            self._retry_later()
            return
        self._retry = None
        if state.is_unchecked or not state.has_accepted:
            self.catch_up(self._executor.limits.timeout_s)

    def keep(self, keys: SavedKeys) -> None:
        """Make these keys the cluster's copy."""
        if self._recorder is not None:
            with self._lock:
                self._chosen = keys
                self._chosen_version = Version.of(keys)
                self._record()

    def _record(self) -> None:
        with self._lock:
            if self._recorder is None or self._report is None or self.is_stopped:
                return
            verdict = replace(self._report.verdict, user=self._user)
            report = ValidationReport(verdict, self._chosen, self._chosen_version)
            if report != self._submitted:
                self._submitted = report
                self._recorder.submit(report)

    def record_copy(self, keys: SavedKeys) -> None:
        """Store a copy without a verdict."""
        report = self._mirror.state.report
        if self._recorder is not None and report is not None:
            copy = ValidationReport(report.verdict, keys, Version.of(keys), gives_verdict=False)
            self._recorder.record_once(copy)

    @override
    def finish(self, _since_s: float) -> None:
        self.close()
        if self._recorder and self._submitted and not self._executor.is_closed:
            self._recorder.flush(self._submitted)


class FileMirror(Mirror[bytes]):
    """A mirror whose value is a file's content. Without a ``type_name``, it keeps no record."""

    def __init__(
        self,
        client: ToolClient,
        prefix: str,
        validate: Validate,
        type_name: str,
        listener: Listener,
    ) -> None:
        self.client = client
        self.state = _State(client, prefix, validate)
        self.type_name = type_name
        self.listener = listener
        super().__init__(client.executor, self.state)

    @override
    def _new_worker(self, parent: MirrorWorker | None) -> MirrorWorker:
        return _Worker(self)

    def keep(self, keys: SavedKeys) -> None:
        """Make these keys the copy from which new instances can start."""
        if isinstance(worker := self._runner.own_worker(), _Worker):
            worker.keep(keys)

    def read_once(self) -> Progress:
        """Validate the keys in this thread, and leave a copy but no verdict."""
        worker = _Worker(self)
        worker.read()
        progress = self.state.progress
        assert progress is not None, "a worker that is not stopped publishes what it reads"
        if progress.valid is not None:
            worker.record_copy(progress.valid.keys)
        return progress
