"""Endless streams and long listings as iterators."""

import asyncio
from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar

from kvorum.client.aio.shell import Shell
from kvorum.client.errors import ClientClosed
from kvorum.client.feeds import Feed, Pager, StreamInterrupted, WatchFeed
from kvorum.client.model import Change, KeyValue

if TYPE_CHECKING:
    from kvorum.client.aio.httpx_adapter import OpenStream

I = TypeVar("I")  # noqa: E741  # an item
T = TypeVar("T")


class Items(AsyncIterator[T]):
    """A listing, fetched page by page as it is read."""

    def __init__(self, shell: Shell, pager: Pager[T], timeout_s: float | None) -> None:
        self._shell = shell
        self._pager = pager
        self._timeout_s = timeout_s

    async def __anext__(self) -> T:
        while not self._pager.items:
            call = self._pager.wanted()
            if call is None:
                raise StopAsyncIteration
            self._pager.accept(await self._shell.run(call, self._timeout_s))
        return self._pager.items.popleft()


class RangeItems(Items[KeyValue]):
    """Keys of a range, all as they were at one revision."""

    @property
    def revision(self) -> int | Any:
        """Of all items; None until the first page has come.

        Typed as Any beside int, so that it can be used after the loop without a check for None.
        """
        return self._pager.revision


class Stream(Generic[I]):
    """An iterator that survives its connections, and goes on at another endpoint.

    ``async with`` opens it at once, and closes it; otherwise the first item opens it.
    :meth:`close` may be called by any task: a waiting ``anext`` then ends the iteration.
    Another event loop that goes on with it gets a connection of its own, where it stood.
    """

    def __init__(
        self, shell: Shell, feed: Feed[I], *, timeout_s: float | None, outage_s: float | None
    ) -> None:
        self._shell = shell
        self._feed = feed
        self._timeout_s = timeout_s
        self._outage_s = float("inf") if outage_s is None else outage_s
        self._closing = asyncio.Event()
        self._was_open = False
        self._opened: OpenStream | None = None

    async def open(self) -> Self:
        """Connect now; raises what a call raises. Does nothing if it is open.

        If it is closed meanwhile, it has no items.
        """
        self._leave_inherited()
        if self._opened is None:
            self._shell.adopt(self)
            limit_s = self._outage_s if self._was_open else self._timeout_s
            try:
                opened = await self._shell.open(self._feed.call(), limit_s, self._closing)
            except ClientClosed:
                if self._closing.is_set():
                    return self
                raise
            if self._closing.is_set():  # there was nothing that could be interrupted
                await self._shell.finish(opened.close)
                return self
            self._feed.begin(opened.head)
            self._opened, self._was_open = opened, True
        return self

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> I:
        while not self._closing.is_set():
            try:
                item = await self._next_of_connection()
            except StreamInterrupted:
                item = None
            except BaseException as error:
                await self._drop(is_failure=False)
                self._shell.disown(self)
                if isinstance(error, ClientClosed) and self._closing.is_set():
                    break
                raise
            if item is not None:
                return item
            await self._drop(is_failure=not self._closing.is_set())
        raise StopAsyncIteration

    async def _next_of_connection(self) -> I | None:
        """None at the end of the connection."""
        await self.open()
        opened = self._opened
        while opened is not None and (event := await opened.next_event()) is not None:
            item = self._feed.accept(event.event, event.data)
            if item is not None:
                return item
        return None

    def _leave_inherited(self) -> None:
        if self._opened is not None and self._opened.is_inherited:
            self._opened.leave()
            self._opened = None
            self._closing = asyncio.Event()

    async def _drop(self, *, is_failure: bool) -> None:
        self._leave_inherited()
        opened, self._opened = self._opened, None
        if opened is not None:
            if is_failure:
                self._shell.router.failed(opened.head.endpoint, self._shell.clock())
            await self._shell.finish(opened.close)

    async def close(self) -> None:
        """End it, from any task."""
        self._leave_inherited()
        self._closing.set()
        self._shell.disown(self)
        opened = self._opened
        if opened is not None:
            await self._shell.finish(opened.interrupt)

    async def __aenter__(self) -> Self:
        return await self.open()

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        try:
            await self.close()
        finally:
            await self._drop(is_failure=False)


class Watch(Stream[Change]):
    """Changes of keys, each revision once and in order."""

    _feed: WatchFeed

    @property
    def revision(self) -> int | None:
        """All changes up to it were handed out: watch on from the next one. None: not open yet."""
        return self._feed.progress
