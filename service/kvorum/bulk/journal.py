"""The record of what a command that writes more than once has written so far.

Every such command sends each write inside :meth:`Journal.sending`. A write counts as unconfirmed
from before it is sent until the cluster has applied or rejected it, so the record errs only
towards "may have been applied", wherever a signal or an error stops the command::

    journal.begin(Undo(revision, prefixes=["app/"]))
    journal.announce()
    for batch in batches:
        with journal.sending():
            journal.record(len(batch), client.batch(batch).revision)
    journal.is_complete = True

:mod:`kvorum.cli.multi_write` turns the record into the command's report and exit code.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from threading import Lock
from typing import NamedTuple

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


class Undo(NamedTuple):
    """A rollback to ``revision`` of ``prefixes``, or else of ``keys``, that undoes the writes.

    It has neither if they went to another store. ``fits`` promises that one transaction is enough.
    """

    revision: int
    prefixes: Sequence[str] = ()
    keys: Sequence[str] = ()
    fits: bool = False


class Journal:
    """The writes of one run. Several threads may send them.

    ``on_announce`` shows the undo, before the first of several transactions.
    """

    def __init__(self, on_announce: Callable[[], None] = lambda: None) -> None:
        self.undo: Undo | None = None
        self.is_announced = False
        self.is_started = False  # A write has been sent.
        self.is_complete = False  # No write remains.
        self.unconfirmed = 0  # writes that may or may not have been applied
        self.writes = 0  # that were applied
        self.changes = 0  # in those writes, such as keys
        self.first_revision = 0
        self.last_revision = 0
        self._on_announce = on_announce
        self._lock = Lock()

    @property
    def may_have_changed(self) -> bool:
        return bool(self.writes or self.unconfirmed)

    def begin(self, undo: Undo) -> None:
        """Set the undo before a write, unless it must also cover earlier writes."""
        if self.undo is None or not (self.may_have_changed or self.is_announced):
            self.undo = undo

    def announce(self) -> None:
        """Show the undo, because several transactions follow. Further calls do nothing."""
        if not self.is_announced:
            self.is_announced = True
            self._on_announce()

    @contextmanager
    def sending(self, *rejections: type[Exception]) -> Iterator[None]:
        """Send one write, and :meth:`record` it in the block if it was applied.

        ``rejections`` are errors other than the client's which show that it was not applied.
        """
        self.is_started = True
        self._add_unconfirmed(1)
        try:
            yield
        except Exception as error:
            if _shows_no_effect(error, rejections):
                self._add_unconfirmed(-1)
            raise
        self._add_unconfirmed(-1)

    def record(self, changes: int = 1, revision: int = 0) -> None:
        """Count an applied write. ``revision`` is 0 if it changed no key."""
        with self._lock:
            self.writes += 1
            self.changes += changes
            if revision:
                self.first_revision = min(self.first_revision or revision, revision)
                self.last_revision = max(self.last_revision, revision)

    def _add_unconfirmed(self, count: int) -> None:
        with self._lock:
            self.unconfirmed += count


def _shows_no_effect(error: Exception, rejections: tuple[type[Exception], ...]) -> bool:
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
        return client.txn(otherwise=delete(key)).revision  # This branch never runs.
    return int(client.executor.run(calls.node_status()).store["revision"])


@contextmanager
def changing_nothing() -> Iterator[None]:
    """Send transactions that write nothing, and whose outcome is therefore never in doubt."""
    try:
        yield
    except OutcomeUnknown as error:
        raise Unavailable("the cluster did not respond in time. Nothing was applied") from error
