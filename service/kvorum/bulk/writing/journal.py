"""The record of what a command that writes more than once has written so far.

Every such command sends each write inside :meth:`Journal.sending`. A write counts as unconfirmed
from before it is sent until the cluster has applied or rejected it, so the record errs only
towards "may have been applied", wherever a signal or an error stops the command::

    changeset = journal.begin(client)
    for batch in batches:
        journal.announce()
        with journal.sending(changes=len(batch)):
            journal.record(len(batch), client.batch(batch, changeset=changeset).revision)
    journal.mark_complete()

:mod:`kvorum.cli.multi_write` turns the record into the command's report and exit code.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Lock
from typing import Protocol

from kvorum.client.errors import (
    ClientError,
    InvalidRequest,
    OutcomeUnknown,
    PermissionDenied,
    Unavailable,
)
from kvorum.client.request import Call, Response
from kvorum.client.sync.changesets import Changeset
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import delete
from kvorum.client.wire import calls, history_calls
from kvorum.util.reporting import ToolError

HISTORY_CHECK_S = 5.0


class Recorded(Protocol):
    """The changeset of either client."""

    @property
    def number(self) -> int: ...

    @property
    def is_whole(self) -> bool: ...

    @property
    def is_recorded(self) -> bool: ...


class StepRejected(ToolError):
    """A step was rejected before it wrote. ``summary`` stays true after earlier writes."""

    def __init__(self, summary: str, *, hint: str = "") -> None:
        super().__init__(f"{summary}; nothing was changed", hint=hint)
        self.summary = summary


class Journal:
    """The writes of one run. Several threads may send them.

    ``message`` is that of the run's changeset. ``on_announce`` shows its undo.
    """

    def __init__(self, message: str = "", on_announce: Callable[[], None] = lambda: None) -> None:
        self.message = message
        self.changeset: Recorded | None = None  # None if the run writes no keys of kvorum
        self.cluster_uid: Callable[[], str] = str
        self.is_compacted = False  # The history lacks the start of the finished changeset.
        self.is_announced = False
        self.is_started = False  # A write has been sent.
        self.unconfirmed = 0  # writes that may or may not have been applied
        self.unconfirmed_changes = 0  # the most that those can have made
        self.writes = 0  # that were applied
        self.changes = 0  # in those writes, such as keys
        self.first_revision = 0
        self.last_revision = 0
        self._is_complete = False
        self._client: ToolClient | None = None
        self._on_announce = on_announce
        self._lock = Lock()

    @property
    def is_complete(self) -> bool:
        """Whether all writes were applied."""
        return self._is_complete

    @property
    def may_have_changed(self) -> bool:
        return bool(self.writes or self.unconfirmed)

    def begin(self, client: ToolClient, number: int = 0) -> Changeset:
        """Return the changeset for the run's writes, which continues ``number`` if that is set."""
        changeset = client.changeset(self.message, number=number)
        self.changeset = changeset
        self._client = client
        self.cluster_uid = lambda: client.executor.router.cluster.uid
        return changeset

    def mark_complete(self) -> None:
        """Note that all writes were applied, and check whether the history still has them."""
        self._is_complete = True
        if self._client is not None and (call := self.history_check()):
            with suppress(ClientError):  # The undo is then shown, and reports its own errors.
                self._client.executor.run(call, HISTORY_CHECK_S)

    def history_check(self) -> Call[None] | None:
        """Return a read that sets ``is_compacted``, unless the run is too small for that."""
        if self.changeset is None or not self.changeset.is_recorded or self.changes < 2:
            return None
        query = (("changeset", str(self.changeset.number)),)
        call = history_calls.changes(query, "", 1, values=False)

        def read(response: Response) -> None:
            self.is_compacted = call.read(response).complete is False

        return calls.read_call(call.operation, call.path, read, call.query)

    def rule_out_unconfirmed(self) -> None:
        """Note that no unconfirmed write can still be applied."""
        with self._lock:
            self.unconfirmed = 0
            self.unconfirmed_changes = 0

    def announce(self) -> None:
        """Show the undo once, as soon as it is known, because more transactions follow."""
        changeset = self.changeset
        if changeset and changeset.is_recorded and changeset.is_whole and not self.is_announced:
            self.is_announced = True
            self._on_announce()

    @contextmanager
    def sending(self, *rejections: type[Exception], changes: int = 1) -> Iterator[None]:
        """Send one write of up to ``changes``, and :meth:`record` it in the block if it applied.

        ``rejections`` are errors other than the client's which show that it was not applied.
        """
        self.is_started = True
        self._add_unconfirmed(1, changes)
        try:
            yield
        except Exception as error:
            if _shows_no_effect(error, rejections):
                self._add_unconfirmed(-1, -changes)
            raise
        self._add_unconfirmed(-1, -changes)

    def record(self, changes: int = 1, revision: int = 0) -> None:
        """Count an applied write. ``revision`` is 0 if it changed no key."""
        with self._lock:
            self.writes += 1
            self.changes += changes
            if revision:
                self.first_revision = min(self.first_revision or revision, revision)
                self.last_revision = max(self.last_revision, revision)

    def _add_unconfirmed(self, writes: int, changes: int) -> None:
        with self._lock:
            self.unconfirmed += writes
            self.unconfirmed_changes += changes


def _shows_no_effect(error: Exception, rejections: tuple[type[Exception], ...] = ()) -> bool:
    """Return whether an error, or the client's error that it translates, rules out the write."""
    cause = error if isinstance(error, ClientError) else error.__cause__
    if isinstance(cause, ClientError):
        return not isinstance(cause, OutcomeUnknown)
    return isinstance(error, rejections)


def current_revision(client: ToolClient, key: str) -> int:
    """Return the store's revision, as a user who may read or write ``key``.

    If the key is invalid or not permitted, return the responding node's revision, which may lag.
    """
    with suppress(InvalidRequest, PermissionDenied):
        items = client.range(start=key, end=f"{key}\0", limit=1, keys_only=True)
        list(items)  # Its revision is known after it was read.
        return int(items.revision)
    with suppress(InvalidRequest, PermissionDenied), changing_nothing():
        # This branch never runs.
        return client.txn(otherwise=delete(key), skip_check=True).revision
    return int(client.executor.run(calls.node_status()).store["revision"])


@contextmanager
def changing_nothing() -> Iterator[None]:
    """Send transactions that write nothing, and whose outcome is therefore never in doubt."""
    try:
        yield
    except OutcomeUnknown as error:
        raise Unavailable("the cluster did not respond in time") from error
