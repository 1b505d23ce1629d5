"""The mirror of kvorum's own commands, whose value takes effect only when the command says so.

It differs from the mirror of an application in four ways:

- It starts with the cluster's copy, so that its validator has seen valid keys before any others.
- It waits for valid keys instead of failing to start.
- Its owner chooses the keys of the copy, and reports the revision that is in force.
- It is an instance even without a record.
"""

from threading import Lock
from typing import Any, override

from msgspec.structs import replace

from kvorum.client.errors import ClientError
from kvorum.client.mirrors.instance_calls import Identity
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import MirrorRecord, Version
from kvorum.client.mirrors.mirror_report import ValidationReport
from kvorum.client.mirrors.mirror_state import Callback, MirrorState, Validated
from kvorum.client.mirrors.validator import Validator
from kvorum.client.model import Change
from kvorum.client.sync.executor import Executor
from kvorum.client.sync.mirror import Mirror, MirrorWorker
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.instances import Stuck

_HEARTBEAT_S = 5


class Listener[T]:
    """Receives a mirror's events from its threads, and by default ignores them."""

    def arrived(self, change: Change) -> None:
        """Note a change that has not been validated yet."""

    def interrupted(self) -> None:
        """Note that the mirror reads all keys, and may have missed changes."""

    def validated(self, validated: Validated[T]) -> None:
        """Note the result of a validation of the stored keys."""

    def failed(self, error: ClientError) -> None:
        """Note that a read of all keys has failed. The mirror tries again until it is closed."""


class _Worker(MirrorWorker):
    read_ahead = 1024  # The listener needs the time at which each change arrives.

    def __init__(
        self, executor: Executor, state: MirrorState[Any], listener: Listener[Any], user: str
    ) -> None:
        super().__init__(executor, state)
        self._listener = listener
        self._user = user
        self._lock = Lock()  # The owner's thread and the mirror's both submit reports.
        self._kept: tuple[SavedKeys | None, Version | None] = (None, None)
        self._submitted: ValidationReport | None = None
        self._announced: Validated[Any] | None = None

    @override
    def read(self, timeout_s: float | None = None) -> list[Callback]:
        self._listener.interrupted()
        try:
            if self._recorder is not None and not self._state.has_accepted:
                self._state.take_newest(self._recorder.read_copies(timeout_s))
            return super().read(timeout_s)
        except ClientError as error:
            self._listener.failed(error)
            raise

    @override
    def on_arrival(self, change: Change) -> None:
        self._listener.arrived(change)

    @override
    def on_publication(self) -> None:
        validated = self._state.validated
        if validated is not None and validated is not self._announced:
            self._announced = validated
            self._listener.validated(validated)

    @override
    def report(self) -> ValidationReport | None:
        if (report := self._state.report) is None:
            return None
        report = ValidationReport(replace(report.verdict, user=self._user), *self._kept)
        if report != self._submitted:  # The recorder recognizes a report by its identity.
            self._submitted = report
        return self._submitted

    @override
    def submit_report(self) -> None:
        with self._lock:
            super().submit_report()

    def keep(self, keys: SavedKeys) -> None:
        if self._recorder is not None:
            self._kept = (keys, Version.of(keys))
            self.submit_report()

    def record_copy(self, keys: SavedKeys) -> None:
        """Store a copy without a verdict, before this returns."""
        if self._recorder is not None and (report := self._state.report) is not None:
            copy = ValidationReport(report.verdict, keys, Version.of(keys), gives_verdict=False)
            self._recorder.record_once(copy)


class ToolMirror[T](Mirror[T]):
    """Follows a prefix for a command. Without a ``record``, it is a plain instance.

    ``file`` and ``user`` identify it in listings and in its verdict.
    """

    def __init__(
        self,
        client: ToolClient,
        prefix: str,
        validator: Validator[T],
        listener: Listener[T],
        *,
        file: str = "",
        record: MirrorRecord | None = None,
        user: str = "",
    ) -> None:
        identity = Identity(prefix, "" if record is None else record.verdict_key, file)
        state = MirrorState(
            prefix, validator, _HEARTBEAT_S, record=record, identity=identity, is_deferred=True
        )
        super().__init__(client.executor, state)
        self._listener = listener
        self._user = user

    def launch(self) -> None:
        """Start in the background, and return at once."""
        self._runner.start_unattended()

    def keep(self, keys: SavedKeys) -> None:
        """Make these keys the copy from which new instances can start."""
        if isinstance(worker := self._runner.own_worker(), _Worker):
            worker.keep(keys)

    def read_again(self) -> None:
        """Have all keys read and validated again, and return at once."""
        if (worker := self._runner.own_worker()) is not None:
            worker.read_again()

    def report(self, revision: int, stuck: Stuck | None = None) -> None:
        """Report the revision whose keys are in force, and why later valid keys are not.

        Any thread can call this. It does not block, and ignores a repetition.
        """
        if (worker := self._runner.own_worker()) is not None:
            worker.tracker.applied(revision, stuck)

    def read_once(self) -> Validated[T]:
        """Validate the keys in this thread. Leave a copy, but no verdict and no instance."""
        worker = self._new_worker(None)
        worker.read()
        validated = self._state.validated
        assert validated is not None, "a worker that is not stopped publishes what it reads"
        if validated.accepted is not None:
            worker.record_copy(validated.accepted.keys)
        return validated

    @override
    def _new_worker(self, parent: MirrorWorker | None) -> _Worker:
        return _Worker(self._executor, self._state, self._listener, self._user)
