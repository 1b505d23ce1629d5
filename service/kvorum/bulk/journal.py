"""The record of what a command that writes more than once has written so far.

Every such command sends each write inside :meth:`Journal.sending`. A write counts as unconfirmed
from before it is sent until the cluster has applied or rejected it, so the record errs only
towards "may have been applied", wherever a signal or an error stops the command::

    journal.begin(Undo(revision, Scope("app/", is_prefix=True), cluster_uid_of(client)))
    journal.announce()
    for batch in batches:
        with journal.sending(changes=len(batch)):
            journal.record(len(batch), client.batch(batch).revision)
    journal.mark_complete()

:mod:`kvorum.cli.multi_write` turns the record into the command's report and exit code.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from threading import Lock
from typing import NamedTuple

from kvorum.bulk.selection import Selection
from kvorum.client.errors import (
    ClientError,
    InvalidRequest,
    OutcomeUnknown,
    PermissionDenied,
    Unavailable,
)
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import delete
from kvorum.client.wire import calls
from kvorum.util.reporting import ToolError


class Undo(NamedTuple):
    """How to return the written keys to their state at ``revision``.

    That is a rollback of ``selection``, or with ``repeats_import`` the same import with --undo.
    It has neither if no command can do it.
    """

    revision: int
    selection: Selection | None = None
    cluster_uid: str = ""
    fits: bool = False  # One transaction is enough.
    leased: int | None = 0  # keys with a lease, which do not come back; None if not counted
    repeats_import: bool = False


class StepRejected(ToolError):
    """A step was rejected before it wrote. ``reason`` stays true if earlier steps have written."""

    def __init__(self, reason: str, *, hint: str = "") -> None:
        super().__init__(f"{reason}; nothing was changed", hint=hint)
        self.reason = reason


class Journal:
    """The writes of one run. Several threads may send them.

    ``on_announce`` shows the undo, before the first of several transactions.
    """

    def __init__(self, on_announce: Callable[[], None] = lambda: None) -> None:
        self.is_announced = False
        self.is_start_saved = False  # A second run will find the revision of the undo.
        self.is_started = False  # A write has been sent.
        self.unconfirmed = 0  # writes that may or may not have been applied
        self.unconfirmed_changes = 0  # the most that those can have made
        self.writes = 0  # that were applied
        self.changes = 0  # in those writes, such as keys
        self.first_revision = 0
        self.last_revision = 0
        self._undo: Undo | None = None
        self._is_complete = False
        self._on_announce = on_announce
        self._lock = Lock()

    @property
    def undo(self) -> Undo | None:
        return self._undo

    @property
    def is_complete(self) -> bool:
        """Whether no write remains."""
        return self._is_complete

    @property
    def may_have_changed(self) -> bool:
        return bool(self.writes or self.unconfirmed)

    def begin(self, undo: Undo) -> None:
        """Set the undo before a write, unless it must also cover earlier writes."""
        if self.undo is None or not (self.may_have_changed or self.is_announced):
            self._undo = undo

    def correct_undo(self, undo: Undo) -> None:
        """Replace the undo, because the results of the writes allow a more exact one."""
        self._undo = undo

    def mark_complete(self) -> None:
        self._is_complete = True

    def rule_out_unconfirmed(self) -> None:
        """Note that no unconfirmed write can still be applied."""
        with self._lock:
            self.unconfirmed = 0
            self.unconfirmed_changes = 0

    def announce(self) -> None:
        """Show the undo, because several transactions follow. Further calls do nothing."""
        if not self.is_announced:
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
            if shows_no_effect(error, rejections):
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


def shows_no_effect(error: Exception, rejections: tuple[type[Exception], ...] = ()) -> bool:
    """Return whether an error, or the client's error that it translates, rules out the write."""
    cause = error if isinstance(error, ClientError) else error.__cause__
    if isinstance(cause, ClientError):
        return not isinstance(cause, OutcomeUnknown)
    return isinstance(error, rejections)


def cluster_uid_of(client: ToolClient) -> str:
    """Return the UID of the cluster that has responded to a client, or "" if it names none."""
    return client.executor.router.cluster.uid


def current_revision(client: ToolClient, key: str) -> int:
    """Return the store's revision, as a user who may read or write ``key``.

    If the key is invalid or not permitted, return the responding node's revision, which may lag.
    """
    with suppress(InvalidRequest, PermissionDenied):
        items = client.range(start=key, end=f"{key}\0", limit=1, keys_only=True)
        list(items)  # Its revision is known after it was read.
        return int(items.revision)
    with suppress(InvalidRequest, PermissionDenied), changing_nothing():
        return client.txn(otherwise=delete(key)).revision  # This branch never runs.
    return int(client.executor.run(calls.node_status()).store["revision"])


@contextmanager
def changing_nothing() -> Iterator[None]:
    """Send transactions that write nothing, and whose outcome is therefore never in doubt."""
    try:
        yield
    except OutcomeUnknown as error:
        raise Unavailable("the cluster did not respond in time") from error
