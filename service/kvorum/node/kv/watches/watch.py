"""A single watch: the changes of a key range, delivered to one reader in order and exactly once.

An unsynced watch reads the history on demand and buffers at most one slice. A synced watch holds a
position in a shared feed. :mod:`kvorum.node.kv.watches.hub` explains how the two fit together.
"""

from asyncio import AbstractEventLoop, Future, TimerHandle
from typing import Literal, Protocol

from kvorum.errors import WatchEnded
from kvorum.net.shared_limits import Holder
from kvorum.node.access import Permissions
from kvorum.node.kv.watches.feed import Batch, Change, Changes, Feed, Link, Selector

type EndReason = Literal["compacted", "lagging", "stopping", "forbidden", "closed"]
"""Why a watch ended. ``closed`` means that its reader closed it."""


_END_MESSAGES: dict[EndReason, str] = {
    "compacted": (
        "changes that this watch had not delivered were compacted; read the keys again, and watch "
        "from the revision after that read"
    ),
    "lagging": (
        "the client read too slowly; resume from the returned revision, and read faster or watch "
        "fewer keys"
    ),
    "stopping": "this node stopped serving watches; resume from the returned revision on "
    "another node",
    "forbidden": "the user may no longer read the watched keys, or must log in again",
    "closed": "this watch was closed",
}


class Hub(Protocol):
    """The methods that a watch calls, documented on ``WatchHub``, whose module imports this one."""

    @property
    def delivered_revision(self) -> int: ...

    def park(self, watch: Watch, /, *, has_more: bool) -> None: ...

    def batch(self, first: Link, /) -> Batch: ...

    def count_sent(self, events: int, /) -> None: ...

    def leave(self, watch: Watch, reason: EndReason, /) -> None: ...


class Watch:
    """A stream of changes, created by ``WatchHub.open``. It has one reader, which must close it."""

    __slots__ = (
        "_deadline_s",
        "_end",
        "_has_more",
        "_hub",
        "_link",
        "_loop",
        "_ready",
        "_timed_out",
        "_timer",
        "_timer_s",
        "_waiter",
        "address",
        "feed",
        "holder",
        "is_queued",
        "needs_leader",
        "notifies_synced",
        "permissions",
        "position",
        "revision",
        "selector",
        "woken_s",
    )

    def __init__(
        self,
        hub: Hub,
        selector: Selector,
        loop: AbstractEventLoop,
        revision: int,
        position: int,
        *,
        permissions: Permissions,
    ) -> None:
        """Create an unsynced watch of the changes after revision ``position``."""
        self.permissions = permissions
        self.address = ""
        """The client's address, if auditing is enabled."""
        self.holder: Holder | None = None
        """The client that the watch is counted for, or None if it is the node's own."""
        self.revision = revision
        """The store's revision when the watch was opened."""
        self.selector = selector
        self.position = position
        self.feed: Feed[Watch] | None = None  # None while unsynced
        self.is_queued = False  # whether the hub has queued it for a history read
        self.woken_s = 0.0  # when the reader was last woken
        self.needs_leader = True
        """Whether the watch ends when the node has no leader, so that its client fails over."""
        self.notifies_synced = False
        """Whether to wake the reader when the watch becomes synced, even without changes."""
        self._hub = hub
        self._loop = loop
        self._link: Link | None = None  # the first unread link of the feed
        self._ready: Changes = ()  # from the history; read before the feed
        self._has_more = False  # whether the last batch was full
        self._timed_out = False
        self._waiter: Future[None] | None = None
        self._deadline_s = 0.0  # of the current read
        self._timer: TimerHandle | None = None  # can be set for an earlier deadline
        self._timer_s = 0.0  # when the timer fires
        self._end: tuple[EndReason, int] | None = None

    # --- For the reader -------------------------------------------------------------------

    @property
    def progress(self) -> int:
        """The revision up to which the reader has every change. Resume from the next one."""
        if self._end is not None:
            return self.position
        if self._ready:
            return self._ready[0].revision - 1
        if self._link is None:
            return self.position
        first = self._skip()
        read = self._hub.delivered_revision if first is None else first.revision - 1
        return max(self.position, read)

    async def next(self, timeout_s: float) -> Changes:
        """Return the next changes in order, or () if there are none within ``timeout_s``.

        A revision is never split. Readers at the same position often get the same tuple. Cancelling
        the call loses nothing. Raises ``WatchEnded`` once the watch has ended.
        """
        changes = () if self._has_more else self._take()
        if not changes and self._end is None:
            changes = await self._wait(timeout_s)
        return changes or self._empty_or_raise()

    def ready(self) -> Future[None]:
        """Return a future that completes when :meth:`take` may have changes.

        This lets one task read many watches.
        """
        waiter = self._waiter = self._loop.create_future()
        if self._end is not None:
            self.wake()
        else:
            has_more = self._has_more or bool(self._ready) or self._skip() is not None
            self._hub.park(self, has_more=has_more)
        return waiter

    def take(self) -> Changes:
        """Return the next changes without waiting. Await :meth:`ready` before each call."""
        self._waiter = None
        return self._take() or self._empty_or_raise()

    def close(self) -> None:
        """End the watch. Calling this again has no effect."""
        self._hub.leave(self, "closed")

    # --- For the hub ----------------------------------------------------------------------

    @property
    def is_waiting(self) -> bool:
        """Whether the reader is blocked, waiting for changes."""
        return self._waiter is not None and not self._waiter.done()

    @property
    def wants_history(self) -> bool:
        """Whether a read is in progress that has nothing to return yet, even if it has timed out.

        Otherwise a reader whose timeouts are shorter than a loop iteration would never catch up.
        """
        return self._waiter is not None and not self._ready and self._end is None

    @property
    def is_ended(self) -> bool:
        return self._end is not None

    @property
    def has_ready(self) -> bool:
        """Whether changes from the history are buffered for the reader."""
        return bool(self._ready)

    @property
    def first_events(self) -> int:
        """An estimate of the minimum number of events that the next read returns."""
        if self._ready:
            return sum(len(change.events) for change in self._ready)
        link = self._link
        return 0 if link is None or link.change is None else len(link.change.events)

    @property
    def waiting(self) -> Link:
        """This watch's position in its shared event list: the first unread change, or the tail."""
        self._skip()
        assert self._link is not None, "the watch is synced"
        return self._link

    def wake(self, *, timed_out: bool = False) -> None:
        """Wake the reader if it is waiting."""
        if timed_out:
            self._timed_out = True
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)
            self.woken_s = self._loop.time()

    def receive(self, changes: Changes, position: int) -> None:
        """Buffer past changes for a watch that is catching up, complete up to ``position``."""
        assert not self._ready, "a waiting reader has taken all buffered changes"
        self._ready = changes
        self.position = position

    def join(self, feed: Feed[Watch]) -> None:
        """Switch a watch that has caught up with the history to the live events of ``feed``."""
        assert self.feed is None, "a watch is in one feed"
        self.feed = feed
        self.selector = feed.selector  # share one object to save memory
        self._link = feed.tail
        feed.watches[self] = None

    def end(self, reason: EndReason, resume_revision: int) -> None:
        """Mark the watch as ended, drop its buffered changes and wake the reader."""
        self.position = self.progress
        self._end = reason, resume_revision
        self._link = None
        self._ready = ()
        if self.feed is not None:
            self.feed.watches.pop(self, None)
            self.feed.parked.pop(self, None)
            self.feed = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        self.wake()

    # --- Helpers --------------------------------------------------------------------------

    async def _wait(self, timeout_s: float) -> Changes:
        assert self._waiter is None, "a watch has one reader"
        self._timed_out = False
        self._set_timer(timeout_s)
        changes: Changes = ()
        try:
            while not changes and self._end is None and not self._timed_out:
                self._waiter = self._loop.create_future()
                self._hub.park(self, has_more=self._has_more)
                await self._waiter
                changes = self._take()
        finally:
            self._waiter = None
            if self.feed is not None:
                self.feed.parked.pop(self, None)
        return changes

    def _set_timer(self, timeout_s: float) -> None:
        """Set the read deadline. An earlier timer is reused, to avoid creating one per read."""
        self._deadline_s = self._loop.time() + timeout_s
        if self._timer is not None:
            if self._timer_s <= self._deadline_s:
                return
            self._timer.cancel()
        self._timer = self._loop.call_later(timeout_s, self._on_timer)
        self._timer_s = self._deadline_s

    def _on_timer(self) -> None:
        """Time out the read, or rearm a timer that fired early or belonged to an earlier read."""
        self._timer = None
        if self._waiter is None:
            return
        left_s = self._deadline_s - self._loop.time()
        if left_s > 0:
            self._timer = self._loop.call_later(left_s, self._on_timer)
            self._timer_s = self._deadline_s
        else:
            self.wake(timed_out=True)

    def _take(self) -> Changes:
        if self._ready:
            changes, self._ready = self._ready, ()
            self._hub.count_sent(sum(len(change.events) for change in changes))
            return changes
        link = self._link if self._skip() is not None else None
        if link is None:
            self._has_more = False
            return ()
        batch = self._hub.batch(link)
        changes = batch.changes
        self._link, self._has_more = batch.end, batch.is_full
        self.position = changes[-1].revision
        self._hub.count_sent(batch.events)
        return changes

    def _empty_or_raise(self) -> Changes:
        if self._end is not None:
            reason, resume_revision = self._end
            raise WatchEnded(_END_MESSAGES[reason], reason=reason, resume_revision=resume_revision)
        return ()

    def _skip(self) -> Change | None:
        """Return the feed's first unread change, skipping revisions up to ``self.position``."""
        link = self._link
        while link is not None and link.change is not None:
            if link.change.revision > self.position:
                break
            link = link.next
        self._link = link
        return None if link is None else link.change
