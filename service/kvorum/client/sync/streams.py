# Generated from ../aio/streams.py by tools/generate_client.py.
"""Iterators over paged listings and resumable streams."""

import threading
from collections.abc import Iterator
from datetime import datetime
from typing import Any, Self

from kvorum.client.coordination.exclusive import Exclusive
from kvorum.client.errors import ClientClosed
from kvorum.client.model import Change, Duration, KeyValue, PastChange
from kvorum.client.request import to_seconds
from kvorum.client.sync.executor import Executor
from kvorum.client.sync.open_stream import OpenStream
from kvorum.client.wire.feeds import Feed, Pager, StreamInterrupted, WatchFeed
from kvorum.client.wire.history_calls import HistoryPager, utc

_IN_USE = "another thread is reading from this iterator: create one for each reader"


class Items[T](Iterator[T]):
    """An iterator over a listing, which fetches pages on demand."""

    def __init__(self, executor: Executor, pager: Pager[T], timeout_s: Duration | None) -> None:
        self._executor = executor
        self._pager = pager
        self._timeout_s = timeout_s
        self._reading = Exclusive(_IN_USE)

    def __next__(self) -> T:
        while not self._pager.items:
            with self._reading:
                call = self._pager.next_call()
                if call is None:
                    raise StopIteration
                self._pager.accept(self._executor.run(call, self._timeout_s))
        return self._pager.items.popleft()


class RangeItems(Items[KeyValue]):
    """An iterator over the keys of a range, all read at the same revision."""

    @property
    def revision(self) -> int | Any:
        """The revision at which the keys are read, or None until the first page is fetched.

        The type includes Any, so that it can be used after a loop without a check for None.
        """
        return self._pager.revision


class PastChanges(Items[PastChange]):
    """An iterator over the changes in the history, newest first."""

    _pager: HistoryPager

    @property
    def oldest_revision(self) -> int | Any:
        """The revision after which the history is complete, or None before the first page.

        Compaction can raise it between pages, so read it after the loop.
        """
        return self._pager.last and self._pager.last.oldest_revision

    @property
    def oldest_time(self) -> datetime | None:
        """The time from which the history is complete, or None if it is unknown."""
        time_ms = None if self._pager.last is None else self._pager.last.oldest_time_ms
        return None if time_ms is None else utc(time_ms)

    @property
    def complete(self) -> bool | None:
        """Whether the history has all of the selected changeset, as of the last page read."""
        return None if self._pager.last is None else self._pager.last.complete


class Stream[I]:
    """An iterator over events that reconnects, to any endpoint, when its connection is lost.

    ``with`` connects on entry and closes on exit. Otherwise the first iteration connects.
    A forked process that continues the iteration resumes on a new connection.
    """

    def __init__(
        self,
        executor: Executor,
        feed: Feed[I],
        *,
        timeout_s: Duration | None,
        outage_s: Duration | None,
    ) -> None:
        self._executor = executor
        self._feed = feed
        self._timeout_s = timeout_s
        self._outage_s = float("inf") if outage_s is None else to_seconds(outage_s)
        self._closing = threading.Event()
        self._was_open = False
        self._opened: OpenStream | None = None
        self._reading = Exclusive(_IN_USE)

    def open(self) -> Self:
        """Connect now, unless already connected. Raise ``ClientError`` on failure.

        If the stream is closed while it connects, it yields no items.
        """
        if self._opened is None or self._opened.is_inherited:
            with self._reading:
                self._open()
        return self

    def _open(self) -> None:
        self._leave_inherited()
        if self._opened is None:
            self._executor.adopt(self)
            limit_s = self._outage_s if self._was_open else self._timeout_s
            try:
                opened = self._executor.open(self._feed.call(), limit_s, self._closing)
            except ClientClosed:
                if self._closing.is_set():
                    return
                raise
            if self._closing.is_set():  # close() ran before there was a connection to interrupt.
                self._executor.finish(opened.close)
                return
            self._feed.opened(opened.head)
            self._opened, self._was_open = opened, True

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> I:
        with self._reading:
            return self._next()

    def _next(self) -> I:
        while not self._closing.is_set():
            try:
                item = self._next_of_connection()
            except StreamInterrupted:
                item = None
            except BaseException as error:
                self._drop(is_failure=False)
                self._executor.disown(self)
                if isinstance(error, ClientClosed) and self._closing.is_set():
                    break
                raise
            if item is not None:
                return item
            self._drop(is_failure=not self._closing.is_set())
        raise StopIteration

    def _next_of_connection(self) -> I | None:
        """Return the next item, or None when the current connection ends."""
        self._open()
        opened = self._opened
        while opened is not None and (event := opened.next_event()) is not None:
            item = self._feed.accept(event.event, event.data)
            if item is not None:
                return item
        return None

    def _leave_inherited(self) -> None:
        if self._opened is not None and self._opened.is_inherited:
            self._opened.leave()
            self._opened = None
            self._closing = threading.Event()

    def _drop(self, *, is_failure: bool) -> None:
        self._leave_inherited()
        opened, self._opened = self._opened, None
        if opened is not None:
            if is_failure:
                self._executor.router.failed(opened.head.endpoint, self._executor.clock())
            self._executor.finish(opened.close)

    def close(self) -> None:
        """Close the stream. Any thread can call this; a blocked iteration then stops."""
        self._leave_inherited()
        self._closing.set()
        self._executor.disown(self)
        opened = self._opened
        if opened is not None:
            self._executor.finish(opened.interrupt)

    def __enter__(self) -> Self:
        return self.open()

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        try:
            self.close()
        finally:
            self._drop(is_failure=False)


class Watch(Stream[Change]):
    """An iterator over changes to keys, which delivers each revision once and in order."""

    _feed: WatchFeed

    @property
    def revision(self) -> int | None:
        """The revision up to which all changes were delivered; None until that is known.

        To resume later, start a new watch at ``revision + 1``.
        """
        return self._feed.progress
