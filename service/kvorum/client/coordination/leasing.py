"""The logic of keeping leases alive and of acquiring locks and leaderships. No I/O.

The cluster decides when a lease expires. The client measures the TTL from the moment it *sent* the
grant or keep-alive, on a clock that keeps running during suspend. It therefore always considers a
lease lost before the cluster expires it.

Locks and elections are queues with one entry (a claim) per lease. :class:`ClaimPlan` acquires one
by repeated long polls, renewing its lease between them. Like ``retry.attempts``, it is a generator:
it yields steps, and the executor performs them.

The cluster cannot distinguish two holders that share a lease, so ``entry_owners`` makes them
exclude each other within one client.
"""

import logging
import math
import os
import socket
from collections.abc import Callable, Generator, Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple, Protocol

from msgspec import Struct
from msgspec.structs import replace

from kvorum.client import errors
from kvorum.client.coordination.clock import BRIEF_S, CLOCK_POLL_S, lease_clock
from kvorum.client.errors import ClientError, LeaseNotFound, Refused, Taken, Unavailable
from kvorum.client.log import log
from kvorum.client.model import Claim, Json, KeyValue, LeaseInfo
from kvorum.client.request import Call
from kvorum.client.wire import calls
from kvorum.client.wire.calls import QueueKind
from kvorum.client.wire.feeds import WatchFeed
from kvorum.client.wire.retry import Pause, seconds_text
from kvorum.schemas.conventions import lease_id_for

# --- Keep-alives and acquisition -------------------------------------------------------------


_WAIT_S = 10.0
"""The longest single long poll. It bounds the time lost if the node dies during the poll."""

_CALL_S_MIN = 1.0
"""The minimum time for an acquisition, and for one of its polls in addition to the wait."""

RESPONSE_S = 0.5
"""The time for a request that is due at the caller's deadline, by which it can overrun that."""

_TRY_S = 3.0
"""The time for an acquisition that does not wait for the holder. It outlasts a leader election."""

_WITHDRAW_S = 5.0
"""The timeout for leaving the queue. If that fails, the entry goes when its lease expires."""

TOO_SOON_S = 0.2
"""The delay before the next poll if a node returned early, for example because it is stopping."""


class CallStep(Struct, frozen=True):
    """A step of a flow: make ``call`` and reply with its result.

    ``timeout_s`` applies if it is shorter than the client's.
    With ``feed``, the call opens a watch unless that feed's is still open. The reply is then a
    tuple with its next change, an empty one at a heartbeat, or None if the watch has ended.
    """

    call: Call[Any]
    timeout_s: float = math.inf
    feed: WatchFeed | None = None


type Flow[T] = Generator[CallStep | Pause, Any, T]
"""A sequence of calls as a generator. The executor sends in results and throws in errors."""


class Keeper:
    """The client's conservative estimate of a lease's expiry, and its keep-alive schedule."""

    def __init__(self, lease: str, ttl_s: float, sent_s: float) -> None:
        self.lease = lease
        self.ttl_s = ttl_s
        self.ends_s = sent_s + ttl_s

    def renewed(self, sent_s: float, ttl_s: float) -> None:
        """Record a successful keep-alive that was sent at ``sent_s``."""
        self.ttl_s = ttl_s
        self.ends_s = max(self.ends_s, sent_s + ttl_s)

    def remaining_s(self, now_s: float) -> float:
        return max(0.0, self.ends_s - now_s)

    def pause_s(self, now_s: float) -> float:
        """Return the delay until the next keep-alive.

        It is due a third of the TTL after the last success. After that it is retried every
        twentieth of the TTL.
        """
        return max(self.due_in_s(now_s), min(self.ttl_s / 20, self.remaining_s(now_s)))

    def due_in_s(self, now_s: float) -> float:
        """Return the time until a third of the TTL has passed, which is negative afterwards."""
        since_s = self.ttl_s - self.remaining_s(now_s)
        return self.ttl_s / 3 - since_s

    def is_due(self, now_s: float) -> bool:
        """Return whether it is time to send a keep-alive."""
        return self.pause_s(now_s) <= self.ttl_s / 20

    def has_ended(self, now_s: float) -> bool:
        return now_s >= self.ends_s


def is_transient(error: BaseException) -> bool:
    """Return whether a retry may succeed. That includes a 401, since the token may be renewed."""
    return isinstance(error, errors.NotSignedIn) or not isinstance(error, Refused)


def process_name() -> str:
    """Return ``HOST:PID``, by which operators recognise a holder that gave no value."""
    return f"{socket.gethostname()}:{os.getpid()}"


def new_lease_id() -> str:
    """Generate a lease ID locally, so that a grant with no response can still be revoked."""
    return os.urandom(16).hex()


def _ignore_rejection(error: ClientError) -> int:
    """Accept that a revocation found no lease, or that another request had used its ID."""
    if is_transient(error):
        raise error
    return 0


class QueueEntry(NamedTuple):
    """The identity of a lease's entry in the queue of a lock, semaphore or election."""

    kind: QueueKind
    name: str
    lease: str


class ClaimPlan:
    """The steps for acquiring a lock or leadership, and for withdrawing from its queue.

    If ``lease`` is empty, the plan grants a lease of ``ttl_s`` and renews it while waiting.
    Otherwise the caller keeps the lease alive. The plan gives up once ``is_abandoned()`` is true,
    which means that another thread or task is revoking the lease. With ``on_queued``, the first
    poll does not wait, and that is called once the cluster has accepted it.

    One request grants the lease and joins the queue, unless ``grants_first`` is set. A revocation
    can overtake that request, so only :meth:`undo_calls` is certain to remove its entry.
    """

    def __init__(
        self,
        kind: QueueKind,
        name: str,
        *,
        ttl_s: float,
        lease: str,
        clock: Callable[[], float],
        grants_first: bool = False,
        is_abandoned: Callable[[], bool] = lambda: False,
        on_queued: Callable[[], None] | None = None,
    ) -> None:
        self.kind = kind
        self.name = name
        self.ttl_s = ttl_s
        self.owns_lease = not lease
        self.lease = lease or new_lease_id()
        self.release = calls.release(kind, name, self.lease)
        """The release for a caller's lease. Retries share its ID, as one may arrive late."""
        self.keeper: Keeper | None = None
        self.is_granting = False
        """Whether the last grant has had no response, so that its lease may exist."""
        self.started_s = clock()
        self._grants_first = grants_first
        self._is_abandoned = is_abandoned
        self._on_queued = on_queued
        self._pid = os.getpid()
        self._clock = clock
        self._write_s = 0.0  # how long the last grant or keepalive took
        self._over_s = math.inf
        # Since when errors other than timeouts have occurred; inf after a successful poll.
        self._failing_s = -math.inf
        self._unsettled: list[str] = []  # IDs of acquire requests that may still be applied.
        self._joining = ""  # The ID of a request that may still grant the lease and queue with it.

    @property
    def key(self) -> str:
        """The key of the queue entry."""
        return f"{calls.queue_key(self.kind, self.name)}/{self.lease}"

    @property
    def entry(self) -> QueueEntry:
        return QueueEntry(self.kind, self.name, self.lease)

    @property
    def has_queued(self) -> bool:
        """Whether the cluster has accepted an acquire request."""
        return self._failing_s > -math.inf

    @property
    def waited(self) -> str:
        """The time since the acquisition began, for messages."""
        return seconds_text(self._clock() - self.started_s)

    def __str__(self) -> str:
        return f"the {self.kind.noun} {self.name!r}"

    def acquire(self, value: Json, wait_s: float | None) -> Flow[Claim]:
        """Yield the calls that acquire the lock or leadership, and return the held queue entry.

        If ``wait_s`` is None, this waits indefinitely. If it is 0, it does not join the queue.

        Raises ``Taken`` after ``wait_s``; the caller must then run :meth:`withdrawal`. If the
        plan's own lease expires during an outage, it is replaced and the queue position is lost.
        Outages are waited out until ``wait_s``. After a successful poll, 401s and server errors are
        too, for up to one TTL.
        """
        give_up_s = None if wait_s is None else self._clock() + wait_s
        if wait_s is not None:
            self._over_s = self._clock() + (max(wait_s, _CALL_S_MIN) if wait_s else _TRY_S)
        while True:
            tried_s = self._clock()
            try:
                self._check_wanted()
                claim = yield from self._claim(value, give_up_s, queue=wait_s != 0)
            except (LeaseNotFound, Taken) as error:
                if not (self.owns_lease and (isinstance(error, LeaseNotFound) or self._is_late())):
                    raise
                self.keeper = None
            except ClientError as error:
                until_s = math.inf if give_up_s is None else give_up_s
                yield from self._pause_or_raise(error, tried_s, until_s)
            else:
                if claim.held:
                    return claim
                if give_up_s is not None and self._clock() >= give_up_s:
                    raise self._taken(claim)

    def _check_wanted(self) -> None:
        if self._is_abandoned():
            raise errors.ClientClosed(f"stopped waiting for {self}")

    def withdrawal(self, *, is_brief: bool = False) -> Flow[None]:
        """Yield the calls that undo an acquisition by removing its queue entry or its own lease.

        If the cluster rejects one, nothing is left to remove.
        """
        if self._is_abandoned() or self._pid != os.getpid():  # A greenlet survives a fork.
            return
        for call in self.undo_calls():
            timeout_s = min(max(self._timeout_s(), _CALL_S_MIN), _WITHDRAW_S)
            yield CallStep(call, BRIEF_S if is_brief else timeout_s)

    def undo_calls(self) -> Iterator[Call[Any]]:
        """Yield the calls that remove the queue entry, in order. They are safe to repeat."""
        if self.owns_lease:
            if request_id := self._joining:  # Using up the ID makes a late acquire a no-op.
                revoke = calls.revoke_lease(self.lease)
                yield replace(revoke, request_id=request_id, on_error=_ignore_rejection)
            yield calls.revoke_lease(self.lease)
            return
        for request_id in self._unsettled:  # The same holds for these IDs.
            yield replace(self.release, request_id=request_id)
        yield self.release

    def created_nothing(self, error: BaseException) -> bool:
        """Return whether acquiring the lock failed before any lease or queue entry was created."""
        has_no_lease = self.owns_lease and self.keeper is None and not self._joining
        return has_no_lease and isinstance(error, Unavailable)

    def _pause_or_raise(self, error: ClientError, tried_s: float, give_up_s: float) -> Flow[None]:
        """Pause before a retry, or raise ``error`` if it is permanent or time is up."""
        is_outage = isinstance(error, errors.DeadlineExceeded)
        if not is_outage:
            self._failing_s = min(self._failing_s, self._clock())
            give_up_s = min(give_up_s, self._failing_s + self.ttl_s)
        left_s = give_up_s - self._clock()
        if left_s <= 0 or isinstance(error, errors.ClientClosed) or not is_transient(error):
            raise error
        pause_s = self.ttl_s / 20
        if is_outage:  # The call has waited, unless its timeout was shorter than the backoff.
            pause_s = min(pause_s, _CALL_S_MIN) - (self._clock() - tried_s)
        if pause_s > 0:
            yield Pause(min(pause_s, left_s))

    def _timeout_s(self, poll_s: float = 0.0) -> float:
        """Return the time that is left for a request, in addition to its long poll."""
        return max(self._over_s - self._clock() - poll_s, RESPONSE_S + 2 * self._write_s)

    def _ready_lease(self) -> Flow[None]:
        if not self.owns_lease:
            return
        sent_s = self._clock()
        if self.keeper is None:
            self.lease = new_lease_id()  # A grant with a lost response may have used the last ID.
            call, self.is_granting = calls.grant_lease(self.ttl_s, self.lease), True
        elif self.keeper.is_due(sent_s):
            call = calls.keep_alive(self.lease)
        else:
            return
        info: LeaseInfo = yield CallStep(call, self._timeout_s())
        self.keeper = Keeper(self.lease, info.ttl_s, sent_s)
        self._write_s = self._clock() - sent_s
        is_new, self.is_granting = self.is_granting, False
        if is_new and self._is_abandoned():  # The other revocation may have overtaken the grant.
            yield CallStep(calls.revoke_lease(self.lease), _WITHDRAW_S)

    def _claim(self, value: Json, give_up_s: float | None, *, queue: bool) -> Flow[Claim]:
        try:
            if self.owns_lease and self.keeper is None and not self._grants_first:
                claim = yield from self._join(value, queue)
            else:
                yield from self._ready_lease()
                self._check_wanted()
                claim = yield from self._poll(value, *self._poll_times(give_up_s), queue)
        except Taken:
            if queue and self.owns_lease:
                # Either the lease expired, and the keep-alive raises, or the entry was released.
                # The local clock cannot decide this: it stops while a virtual machine is paused.
                yield CallStep(calls.keep_alive(self.lease), self._timeout_s())
            raise
        self._failing_s = math.inf
        if self._on_queued is not None:
            self._on_queued()
            self._on_queued = None
        if claim.held and self._is_late():
            yield CallStep(calls.revoke_lease(self.lease), self._timeout_s())
            raise LeaseNotFound(f"the lease {self.lease} has expired")
        return claim

    def _join(self, value: Json, queue: bool) -> Flow[Claim]:
        """Get a new lease and its queue entry with one request."""
        if self._joining:  # Otherwise this client could wait behind its own lost entry.
            with suppress(LeaseNotFound):
                for undo in self.undo_calls():
                    yield CallStep(undo, self._timeout_s())
        call = calls.acquire_with_new_lease(
            self.kind, self.name, self.ttl_s, value=value, queue=queue
        )
        self.lease, self._joining = lease_id_for(call.request_id), call.request_id
        sent_s = self._clock()
        try:
            claim: Claim = yield CallStep(call, self._timeout_s())
        except ClientError as error:
            if isinstance(error, Unavailable) or not is_transient(error):
                self._joining = ""
            if isinstance(error, Taken):  # The reason may be that this lease has expired.
                self.keeper = Keeper(self.lease, self.ttl_s, sent_s)
            raise
        self.keeper, self._joining = Keeper(self.lease, self.ttl_s, sent_s), ""
        self._write_s = self._clock() - sent_s
        return claim

    def _poll_times(self, give_up_s: float | None) -> tuple[float, float]:
        """Return how long the next poll waits for the holder, and its timeout beyond that."""
        wait_s, timeout_s = 0.0 if self._on_queued else _WAIT_S, math.inf
        if self.keeper is not None:  # Leave time for the next keep-alive even if this call fails.
            wait_s = min(wait_s, self.keeper.pause_s(self._clock()))
            timeout_s = max(self.ttl_s / 3, _CALL_S_MIN, min(2 * self._write_s, self.ttl_s / 2))
        if give_up_s is not None:
            wait_s = min(wait_s, max(0.0, give_up_s - self._clock()))
        return wait_s, timeout_s

    def _poll(self, value: Json, wait_s: float, timeout_s: float, queue: bool, /) -> Flow[Claim]:
        """Join the queue, wait up to ``wait_s`` to be the holder, and return the entry."""
        call = calls.acquire(
            self.kind, self.name, self.lease, value=value, wait_s=wait_s, queue=queue
        )
        self._unsettled.append(call.request_id)
        asked_s = self._clock()
        try:
            claim: Claim = yield CallStep(call, min(timeout_s, self._timeout_s(wait_s)))
        except Refused, Unavailable:
            self._unsettled.pop()
            raise
        self._unsettled.pop()
        if not claim.held and self._clock() - asked_s < wait_s / 2:
            yield Pause(min(TOO_SOON_S, wait_s / 2))
        return claim

    def _is_late(self) -> bool:
        """Return whether the lease granted for this acquisition may have expired."""
        return self.keeper is not None and self.keeper.has_ended(self._clock())

    def _taken(self, claim: Claim) -> ClientError:
        return Taken(
            f"{self} is still held by another lease after {self.waited}; "
            f"this client was at position {claim.position} in the queue"
        )


def semaphore_queue(items: Iterable[KeyValue]) -> list[Claim]:
    """Return the entries of a semaphore in order, from its keys.

    An entry that records no limit counts as held.
    """
    claims = []
    entries = sorted((item for item in items if item.lease), key=lambda item: item.create_revision)
    for position, item in enumerate(entries):
        fields = item.value if isinstance(item.value, dict) else {}
        limit = fields.get("limit")
        is_held = not isinstance(limit, int) or position < limit
        claims.append(
            Claim(item.lease, item.create_revision, fields.get("holder"), position, is_held)
        )
    return claims


# --- Local validity of a lease ---------------------------------------------------------------


class LeaseValidity:
    """The local knowledge of whether a lease is still valid, without asking the cluster.

    In a forked child the lease is invalid at once, because only the parent keeps it alive.
    A lease shares this object with the locks that use it.
    """

    def __init__(self) -> None:
        self._pid: int | None = None
        self._remaining_s: Callable[[], float] = lambda: math.inf
        self.is_released = False
        """Whether the owner revoked the lease, which does not count as losing it."""
        self.entries: dict[str, HeldEntry] = {}
        """The locks that are held with this lease, by the key of their queue entry."""
        self.pending_releases: list[Callable[[float], Any]] = []
        """Failed releases of such locks.

        Each is called with a deadline after every keep-alive, until it returns True. Those of the
        async client are coroutine functions.
        """

    def start(self, remaining_s: Callable[[], float] = lambda: math.inf) -> None:
        """Mark the lease as valid in this process while ``remaining_s()`` is positive."""
        self._pid, self._remaining_s = os.getpid(), remaining_s
        self.is_released = False

    @property
    def is_inherited(self) -> bool:
        return self._pid not in (None, os.getpid())

    @property
    def is_over(self) -> bool:
        return self.is_inherited or self._remaining_s() <= 0

    @property
    def is_lost(self) -> bool:
        return self.is_over and not self.is_released

    @property
    def poll_s(self) -> float:
        """The seconds to sleep before checking again whether the lease is lost."""
        return CLOCK_POLL_S if self.is_released else min(self._remaining_s(), CLOCK_POLL_S)


# --- Held locks and leaderships --------------------------------------------------------------

QUEUE_POLL_S = 0.05
"""How often the next waiter checks for a local holder that has ended without a release."""

_POLLS_BEFORE_WARNING = 100
"""A warning is logged after this many polls, since the caller may be waiting for itself."""


class Flag(Protocol):
    """The part of the ``lost`` event that the sync and async clients share."""

    validity: LeaseValidity
    refusal: Refused | None

    def set(self) -> None: ...

    def is_set(self) -> bool: ...


class Holder[F: Flag]:
    """The part of one acquisition that decides whether it still owns its queue entry locally.

    Attributes:
        lost: The event of the holder's lease.
        claim: The queue entry while the lock is held, and otherwise None.
    """

    def __init__(self, lost: F) -> None:
        self.lost = lost
        self.claim: Claim | None = None

    @property
    def is_held(self) -> bool:
        lost = self.lost
        return self.claim is not None and not (lost.is_set() or lost.validity.is_released)

    @property
    def has_lost_lease(self) -> bool:
        """Whether the holder's lease has or may have expired.

        False in a forked child, which may reuse the parent's lease.
        """
        return self.lost.is_set() and not self.lost.validity.is_inherited

    @property
    def is_over(self) -> bool:
        """Whether the lease expired or was revoked while the lock was still held."""
        return self.claim is not None and (self.lost.validity.is_released or self.has_lost_lease)


class EntryRemoved(errors.Conflict):
    """The reason for the loss of a lock whose lease is still alive. It is never raised."""


class HeldEntry:
    """The queue entry of a holder, which has to learn of the entry's removal or its lease's end."""

    def __init__(self, plan: ClaimPlan, lost: Flag, on_lost: Callable[[], object] | None) -> None:
        self.key = plan.key
        self.lost = lost
        self.since_s = lease_clock()
        self.has_callback = on_lost is not None
        self._name = str(plan)
        self._callbacks = [] if on_lost is None else [on_lost]

    def lose(self, reason: Refused | None) -> list[Callable[[], object]]:
        """Set ``lost``, and return the callbacks to run. Only the first caller gets them."""
        self.lost.refusal = self.lost.refusal or reason
        self.lost.set()
        with suppress(IndexError):
            return [self._callbacks.pop()]
        return []

    def stop_watching(self) -> None:
        """Leave the lease's table, so that a release is not reported as a loss."""
        entries = self.lost.validity.entries
        if entries.get(self.key) is self:
            entries.pop(self.key, None)

    def mark_removed(self) -> None:
        """Report that the entry is gone. The callbacks are left to the lease's keep-alives."""
        reason = EntryRemoved("another client has released it or revoked its lease")
        level = logging.INFO if self.has_callback else logging.WARNING
        log.log(level, "lost %s: %s", self._name, reason)
        self.lost.refusal = self.lost.refusal or reason
        self.lost.set()

    def removed(self) -> list[Callable[[], object]]:
        """Report that the entry is gone, and return the callbacks to run."""
        self.mark_removed()
        return self.lose(None)


def warn_of_wait(entry: QueueEntry, polls: int) -> None:
    """Warn that this client is waiting for a lock that it already holds with the same lease.

    ``polls`` is the number of polls so far. The warning is logged once, after a fixed number.
    """
    if polls == _POLLS_BEFORE_WARNING:
        log.warning(
            "waiting for the %s %r, which this client holds under the same lease: "
            "it has to be released first",
            entry.kind.noun,
            entry.name,
        )
