"""The queue of a semaphore, which the clients run themselves with ordinary keys. No I/O.

Each caller writes an entry, a key with its own lease. An entry holds a permit once fewer than
``limit`` older entries exist, and their number can only fall. A node cannot sort keys by age, so
the rules below keep each waiter from reading the whole queue:

- The waiters at the *front* know how many entries are ahead of them, and watch for deletions.
- Any other waiter watches only its predecessor, which it finds in the history. A waiter that has
  arrived at the back writes its count into its entry as it enters the front, and its successor
  continues from that count.
- To find its place, a waiter reads entries until enough older ones prove that it is further back.
  Keys are random, so position ``p`` of ``n`` reads about ``n * limit / p``. It does so on arrival,
  after a change that brings no count, and now and then, in case its predecessor is paused.

For example, with one permit and a front of two waiters::

    event         a        b             c             d            e
    all arrive    holds    reads 1       reads 2       watches c    watches d
    a releases             holds         writes 1      knows of 2   watches d
    b releases                           holds         writes 1     knows of 2
"""

from collections.abc import Callable
from typing import Any

import msgspec
from msgspec import Struct
from msgspec.structs import asdict, replace

from kvorum.client.coordination.leasing import TOO_SOON_S, CallStep, ClaimPlan, Flow
from kvorum.client.errors import ClientError, Compacted, Full, FutureRevision, Taken
from kvorum.client.model import Change, Claim, Json, KeyValue, Page
from kvorum.client.request import HEARTBEAT_S, Call
from kvorum.client.txn import Put, key, put
from kvorum.client.wire import calls, history_calls
from kvorum.client.wire.calls import QueueKind
from kvorum.client.wire.feeds import PAGE_SIZE, WatchFeed, WatchOptions
from kvorum.client.wire.retry import Pause

_FRONT = 64
"""How many waiters behind the first one count deletions. Each release sends an event to each."""

_SPARE_KEYS = 16
"""How many keys the first page has beyond the front. A shorter queue takes one request."""

_HISTORY_PAGES = (2, 8, 32)
"""The sizes of the pages of changes to search for a predecessor, before the whole queue is read."""

_REREAD_S = 30.0
"""How often a waiter behind the front finds its place again."""

_HEARTBEAT_S_MAX = 5


class _Ahead(Struct, frozen=True):
    """The number of older entries at a revision, as a waiter writes it into its entry."""

    ahead: int
    revision: int


class _Place(Struct, frozen=True):
    """What a waiter knows of the queue at a revision.

    Attributes:
        ahead: The number of older entries, or None behind the front.
        predecessor: The key of the next older entry, if ``ahead`` is None.
    """

    revision: int
    ahead: int | None = None
    predecessor: str = ""


class SemaphorePlan(ClaimPlan):
    """The steps for acquiring a permit, with a lease of its own."""

    def __init__(self, name: str, limit: int, *, ttl_s: float, clock: Callable[[], float]) -> None:
        super().__init__(
            QueueKind.SEMAPHORE, name, ttl_s=ttl_s, lease="", clock=clock, grants_first=True
        )
        self._limit = limit
        self._front = limit + _FRONT  # The most older entries that a waiter counts itself.
        self._prefix = self.key.removesuffix(self.lease)
        self._queued_lease = ""
        self._token = 0
        self._searched_to = 0  # The entries from this revision up to its own are gone.
        self._owes_count = True  # Whether its successor may be behind the front.
        self._place: _Place | None = None
        self._reread_s = 0.0
        self._feed: WatchFeed | None = None  # The open watch, if it outlasts a poll.
        # A watch ends after two missed heartbeats, which leaves time for the next keep-alive.
        self._heartbeat_s = int(min(ttl_s / 5, _HEARTBEAT_S_MAX))
        self._call_s = 0.0  # The timeout of the current poll's requests.

    def _poll(self, value: Json, wait_s: float, timeout_s: float, _queue: bool, /) -> Flow[Claim]:
        until_s, self._call_s = self._clock() + wait_s, timeout_s
        try:
            if self._queued_lease != self.lease:
                yield from self._enqueue(value)
            ahead = yield from self._advance(value, until_s)
        except Compacted, FutureRevision:  # The next poll reads the entries again.
            self._move(None)
            ahead = None
        position = self._front + 1 if ahead is None else ahead
        if position < self._limit:
            yield Pause(0.0)  # Closes the watch now, so that the lease is checked after that wait.
        return Claim(self.lease, self._token, position=position, held=position < self._limit)

    def _enqueue(self, holder: Json) -> Flow[None]:
        result = yield self._step(calls.txn(key(self.key).is_missing, self._entry(holder), ()))
        token = result.revision
        if not result.succeeded:  # An earlier request was applied, but its response was lost.
            token = yield from self._token_at(self.key, 0)
        if token is None:
            raise self._removed()
        self._token = self._searched_to = token
        self._queued_lease, self._owes_count = self.lease, True
        self._move(None)
        place = self._place = yield from self._locate(token)  # It was never further back than then.
        self._owes_count = place.ahead is None or place.ahead == self._front

    def _advance(self, holder: Json, until_s: float) -> Flow[int | None]:
        """Follow the queue until there is a permit or time is up. Return the count, if known."""
        if self._place and self._place.ahead is None and self._clock() >= self._reread_s:
            self._move((yield from self._locate()))
        while True:
            place = self._place = self._place or (yield from self._locate())
            if place.ahead is not None and place.ahead < self._front:
                if self._owes_count:
                    yield from self._write(holder, _Ahead(place.ahead, place.revision))
                if place.ahead < self._limit:
                    return place.ahead
            if (change := (yield from self._next_change(place, until_s))) is None:
                return place.ahead
            self._move(self._after(place, change))

    def _move(self, place: _Place | None) -> None:
        """Take a new place. The watch goes on only if the same keys matter there."""
        if not (place and self._place and place.predecessor == self._place.predecessor):
            self._feed = None
        self._place = place

    def _step(self, call: Call[Any], feed: WatchFeed | None = None) -> CallStep:
        return CallStep(call, min(self._call_s, self._timeout_s()), feed)

    def _entry(self, holder: Json, **fields: Any) -> Put:
        return put(self.key, {"holder": holder, "limit": self._limit, **fields}, lease=self.lease)

    def _write(self, holder: Json, known: _Ahead) -> Flow[None]:
        """Pass the count on to the successor. This also confirms that the entry still exists."""
        exists, entry = key(self.key).exists, self._entry(holder, **asdict(known))
        try:
            result = yield self._step(calls.txn(exists, entry, ()))
        except Full:  # A full store takes no longer value. The successor then reads the queue.
            result = yield self._step(calls.txn(exists, self._entry(holder), ()))
        if not result.succeeded:
            raise self._removed()
        self._owes_count = False

    def _locate(self, revision: int = 0) -> Flow[_Place]:
        """Read as little of the queue as shows the place at ``revision`` (0: now)."""
        entries = calls.Range(prefix=self._prefix, keys_only=True, revision=revision)
        size = min(self._front + _SPARE_KEYS, PAGE_SIZE)
        page: Page[KeyValue] = yield self._step(entries.page("", size))
        revision = revision or page.revision
        self._reread_s = self._clock() + _REREAD_S
        tokens = {item.key: item.create_revision for item in page.items if item.lease}
        token, may_stop = self._token, True
        while page.cursor:
            if may_stop and sum(other < token for other in tokens.values()) > self._front:
                if predecessor := (yield from self._predecessor(revision)):
                    return _Place(revision, predecessor=predecessor)
                may_stop = False
            size = min(2 * size, PAGE_SIZE)
            page = yield self._step(entries.page(page.cursor, size))
            tokens |= {item.key: item.create_revision for item in page.items if item.lease}
        if tokens.get(self.key) != token:
            raise self._removed()
        older = sorted((name for name in tokens if tokens[name] < token), key=tokens.__getitem__)
        if len(older) > self._front:
            self._searched_to = tokens[older[-1]] + 1
            return _Place(revision, predecessor=older[-1])
        return _Place(revision, len(older))

    def _predecessor(self, revision: int) -> Flow[str]:
        """Return the key of the next older entry at ``revision``, or "" if it is hard to find."""
        cursor = history_calls.cursor_at(self._searched_to - 1)
        for size in _HISTORY_PAGES:
            call = history_calls.changes((("prefix", self._prefix),), cursor, size, values=False)
            page: history_calls.ChangesPage = yield self._step(call)
            for change in page.items:  # Newest first.
                if change.old is None:
                    if (yield from self._token_at(change.key, revision)) == change.revision:
                        return change.key
                    self._searched_to = change.revision
            if not (cursor := page.cursor):
                break
        return ""

    def _token_at(self, name: str, revision: int) -> Flow[int | None]:
        """Return the token of the entry with this key, if that exists at ``revision`` (0: now)."""
        find = replace(calls.find(name), query=calls.get(name, revision=revision).query)
        item: KeyValue | None = yield self._step(find)
        return item.create_revision if item and item.lease else None

    def _next_change(self, place: _Place, until_s: float) -> Flow[Change | None]:
        """Wait for the next change that concerns this waiter. Return None if none comes in time."""
        while (left_s := until_s - self._clock()) > 0:
            silence_s = 2.0 * self._heartbeat_s
            if silence_s and self._clock() + silence_s < self._over_s:
                feed = self._feed = self._feed or self._new_feed(place, self._heartbeat_s)
            else:  # Heartbeats are too coarse for this TTL, or for the caller's deadline.
                feed, self._feed, silence_s = self._new_feed(place, HEARTBEAT_S), None, left_s
            call = replace(feed.call(), read_timeout_s=silence_s)
            changes: tuple[Change, ...] | None = yield self._step(call, feed)
            if changes:
                return changes[0]
            if changes is None:
                yield Pause(max(0.0, min(TOO_SOON_S, until_s - self._clock())))
        return None

    def _new_feed(self, place: _Place, heartbeat_s: int) -> WatchFeed:
        options = WatchOptions(from_revision=place.revision + 1, heartbeat_s=heartbeat_s)
        if place.ahead is None:
            return WatchFeed(replace(options, key=place.predecessor))
        return WatchFeed(replace(options, prefix=self._prefix, puts=False, previous=True))

    def _after(self, place: _Place, change: Change) -> _Place | None:
        """Return the place after a change, or None if the entries have to be read."""
        if place.ahead is not None:
            gone = [event.previous for event in change.events if event.previous is not None]
            if len(gone) < len(change.events) or any(entry.key == self.key for entry in gone):
                return None
            older = [entry for entry in gone if entry.lease and entry.create_revision < self._token]
            return _Place(change.revision, place.ahead - len(older))
        if (entry := change.events[0].item) is None:
            return None
        try:
            known = msgspec.json.decode(entry.raw, type=_Ahead)
        except msgspec.DecodeError:  # It was rewritten without a count.
            return None
        # Before the place's revision, there may have been other entries between the two.
        return _Place(known.revision, known.ahead + 1) if known.revision >= place.revision else None

    def _removed(self) -> ClientError:
        return Taken(f"this client was removed from the queue of {self}")

    def _taken(self, _claim: Claim) -> ClientError:
        return Taken(f"all {self._limit} permits of {self} are held after {self.waited}")
