"""Keeping leases alive, and waiting for locks: when to do what. No I/O.

The lease's own time runs in the cluster. Here it counts from when a request for it was *sent*,
so that this side always gives a lease up before the cluster does.
"""

import logging
import math
import os
import time
from collections.abc import Callable, Generator, Hashable, Iterator
from dataclasses import replace
from threading import RLock
from typing import Any, Protocol, TypeVar
from uuid import uuid4
from weakref import WeakValueDictionary

from msgspec import Struct

from kvorum.client import calls
from kvorum.client.calls import Kind
from kvorum.client.errors import (
    ClientClosed,
    ClientError,
    DeadlineExceeded,
    InvalidRequest,
    LeaseNotFound,
    NotSignedIn,
    Refused,
    Taken,
    Unavailable,
)
from kvorum.client.model import Claim, Json, LeaseInfo
from kvorum.client.request import Call
from kvorum.client.retry import Pause

# --- lease_keeping

T = TypeVar("T")

_WAIT_S = 10.0
"""That a node is asked to wait at a time: one that dies meanwhile is waited for as long."""

_CALL_S_MIN = 1.0
"""For a keepalive or a claim, on top of what the node may wait by agreement."""

_OVERTIME_S = 5.0
"""For all of it, on top of what the caller wants to wait, with taking the claim back."""

_SPARE_S = 1.0
"""What each step leaves of that for the next one. The first still has longer than an election."""

_WITHDRAW_S = 5.0
"""For taking a claim back that was not granted in time; else its lease's end does it."""

_TOO_SOON_S = 0.2
"""Before asking again when a node (one that stops, say) did not wait as it was asked to."""


class CallStep(Struct, frozen=True):
    """A call to make, for a lease's or a claim's sake; how long it may take, None: as any.

    ``timeout_cap_s`` bounds that, whatever it is.
    """

    call: Call[Any]
    timeout_s: float | None = None
    timeout_cap_s: float = math.inf


Flow = Generator[CallStep | Pause, LeaseInfo | Claim | None, T]
"""Several calls that belong together. The shell sends in results, and throws in errors."""


class Keeper:
    """One lease's time, as far as this side may rely on it."""

    def __init__(self, lease: str, ttl_s: float, sent_s: float) -> None:
        self.lease = lease
        self.ttl_s = ttl_s
        self.ends_s = sent_s + ttl_s

    def renewed(self, sent_s: float, ttl_s: float) -> None:
        """The cluster answered a keepalive that was sent at ``sent_s``."""
        self.ttl_s = ttl_s
        self.ends_s = max(self.ends_s, sent_s + ttl_s)

    def remaining_s(self, now_s: float) -> float:
        return max(0.0, self.ends_s - now_s)

    def pause_s(self, now_s: float) -> float:
        """Until the next keepalive: at a third of the time, sooner when that was missed."""
        since_s = self.ttl_s - self.remaining_s(now_s)
        return max(self.ttl_s / 3 - since_s, min(self.ttl_s / 20, self.remaining_s(now_s)))

    def is_due(self, now_s: float) -> bool:
        """Whether its next keepalive should have been sent by now."""
        return self.pause_s(now_s) <= self.ttl_s / 20

    def keepalive_s(self, now_s: float, endpoints: int) -> float:
        """For a keepalive. One that gets no answer leaves time for another connection.

        Where there are several endpoints, the call itself sees to that.
        """
        remaining_s = self.remaining_s(now_s)
        return remaining_s if endpoints > 1 else min(remaining_s, max(self.ttl_s / 3, _CALL_S_MIN))

    def has_ended(self, now_s: float) -> bool:
        return now_s >= self.ends_s


def is_transient(error: BaseException) -> bool:
    """Whether the same request may succeed soon: also after a refused token, if it is renewed."""
    return isinstance(error, NotSignedIn) or not isinstance(error, Refused)


def new_lease_id() -> str:
    """Chosen here, so that granting can be repeated and undone whatever becomes of the answer."""
    return uuid4().hex


class ClaimPlan:
    """How to come to hold a lock or to lead, and under which lease.

    ``lease`` "" makes one of ``ttl_s``, kept alive while it waits; otherwise the caller keeps it.
    """

    def __init__(
        self, kind: Kind, name: str, *, ttl_s: float, lease: str, clock: Callable[[], float]
    ) -> None:
        self.kind = kind
        self.name = name
        self.ttl_s = ttl_s
        self.owns_lease = not lease
        self.lease = lease or new_lease_id()
        self.release = calls.release(kind, name, self.lease)
        """Of a lease that the caller keeps; again under the same id, as the first may come late."""
        self.keeper: Keeper | None = None
        self._clock = clock
        self._over_s = math.inf
        self._failing_s = -math.inf  # since when, but for outages; inf: the last claim was answered
        self._unsettled: list[str] = []  # request ids of claims that may yet be carried out

    def acquire(self, value: Json, wait_s: float | None) -> Flow[Claim]:
        """Until the claim is held; ``wait_s`` None: for as long as it takes, 0: only if it is free.

        Raises :class:`Taken` after ``wait_s``, with the claim withdrawn. A lease that ended
        meanwhile (its cluster was out of reach for longer than its time) is replaced, which
        costs its place in the queue. While waiting without an end, outages are sat out. Refused
        tokens and faults are, too, for as long as a lease lasts, if it went well before.
        """
        give_up_s = None if wait_s is None else self._clock() + wait_s
        self._over_s = math.inf if give_up_s is None else give_up_s + _OVERTIME_S
        while True:
            try:
                yield from self._ready_lease()
                claim = yield from self._claim(value, give_up_s, queue=wait_s != 0)
            except (LeaseNotFound, Taken) as error:
                if not (self.owns_lease and (isinstance(error, LeaseNotFound) or self._is_late())):
                    raise
                self.keeper = None
            except ClientError as error:
                yield from self._wait_out(error, math.inf if give_up_s is None else give_up_s)
            else:
                if claim.held:
                    return claim
                if give_up_s is not None and self._clock() >= give_up_s:
                    raise self._taken(claim)

    def withdrawal(self) -> Flow[None]:
        """Leaves nothing behind, whatever came of it; a refusal means that there is nothing."""
        over_s = min(self._left_s(), _WITHDRAW_S) + self._clock()
        for call in self.undo_calls():
            yield CallStep(call, max(over_s - self._clock(), _SPARE_S))

    def undo_calls(self) -> Iterator[Call[Any]]:
        """The calls that withdraw it, in turn; they may be repeated."""
        if self.owns_lease:
            yield calls.revoke_lease(self.lease)
            return
        for request_id in self._unsettled:  # a claim that comes later is taken for a repetition
            yield replace(self.release, request_id=request_id)
        yield self.release

    def left_no_trace(self, error: BaseException) -> bool:
        """Whether acquiring ended in ``error`` before anything was made that could stay behind."""
        return self.owns_lease and self.keeper is None and isinstance(error, Unavailable)

    def _wait_out(self, error: ClientError, give_up_s: float) -> Flow[None]:
        """Raises it if there is no use, or no time, to ask again."""
        is_outage = isinstance(error, DeadlineExceeded)  # and has taken its time
        if not is_outage:
            self._failing_s = min(self._failing_s, self._clock())
            give_up_s = min(give_up_s, self._failing_s + self.ttl_s)
        left_s = give_up_s - self._clock()
        if left_s <= 0 or isinstance(error, ClientClosed) or not is_transient(error):
            raise error
        if not is_outage:
            yield Pause(min(self.ttl_s / 20, left_s))

    def _left_s(self) -> float:
        """Of the time that the caller allows for all of it."""
        return self._over_s - self._clock()

    def _ready_lease(self) -> Flow[None]:
        if not self.owns_lease:
            return
        sent_s, timeout_cap_s = self._clock(), self._left_s() - 2 * _SPARE_S
        if self.keeper is None:
            self.lease = new_lease_id()  # a grant that was not answered may have taken the last one
            info = yield CallStep(
                calls.grant_lease(self.ttl_s, self.lease), timeout_cap_s=timeout_cap_s
            )
        elif not self.keeper.is_due(sent_s):
            return
        else:
            info = yield CallStep(calls.keep_alive(self.lease), timeout_cap_s=timeout_cap_s)
        assert isinstance(info, LeaseInfo), "the answer to a call about a lease"
        self.keeper = Keeper(self.lease, info.ttl_s, sent_s)

    def _claim(self, value: Json, give_up_s: float | None, *, queue: bool) -> Flow[Claim]:
        wait_s, timeout_s = _WAIT_S, None
        if self.keeper is not None:  # leave time for the next keepalive, whatever becomes of this
            wait_s = min(wait_s, self.keeper.pause_s(self._clock()))
            timeout_s = max(self.ttl_s / 3, _CALL_S_MIN)
        if give_up_s is not None:
            wait_s = min(wait_s, max(0.0, give_up_s - self._clock()))
        asked_s, timeout_cap_s = self._clock(), self._left_s() - wait_s - _SPARE_S
        call = calls.acquire(
            self.kind, self.name, self.lease, value=value, wait_s=wait_s, queue=queue
        )
        self._unsettled.append(call.request_id)
        try:
            claim = yield CallStep(call, timeout_s, timeout_cap_s)
        except (Refused, Unavailable) as error:
            self._unsettled.pop()
            if queue and self.owns_lease and isinstance(error, Taken):
                # The claim went with its lease, which this raises, or somebody released it. The
                # clock cannot tell: that of a virtual machine stands still while it is suspended.
                yield CallStep(
                    calls.keep_alive(self.lease), timeout_cap_s=self._left_s() - _SPARE_S
                )
            raise
        self._unsettled.pop()
        assert isinstance(claim, Claim), "the answer to a claim"
        self._failing_s = math.inf
        if claim.held and self._is_late():
            yield CallStep(calls.revoke_lease(self.lease), timeout_cap_s=self._left_s() - _SPARE_S)
            raise LeaseNotFound(f"the lease {self.lease} has ended")
        if not claim.held and self._clock() - asked_s < wait_s / 2:
            yield Pause(min(_TOO_SOON_S, wait_s / 2))
        return claim

    def _is_late(self) -> bool:
        """Whether its own lease may have ended, and with it the place in the queue."""
        return self.keeper is not None and self.keeper.has_ended(self._clock())

    def _taken(self, claim: Claim) -> ClientError:
        return Taken(
            f"the {self.kind.noun} {self.name!r} is still held by another lease; "
            f"{claim.position} stood before this one"
        )


# --- lease_reliance:
# For how long, and in which process, a lease may be relied on. No I/O.


def lease_clock() -> float:
    """Seconds that go on while the machine is suspended, as they do in the cluster."""
    return _CLOCK()


def _clock() -> Callable[[], float]:
    """Linux has a clock of its own for that; the monotonic one of macOS does it, by its manual."""
    if not hasattr(time, "clock_gettime"):
        return time.monotonic
    number = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
    return lambda: time.clock_gettime(number)


_CLOCK = _clock()


_CLOCK_POLL_S = 1.0
"""Between looks at the clock: what waits for an event stands still while the machine does."""


def sleep_intervals(seconds: float) -> Iterator[float]:
    """How long to sleep, again and again, until that time is over by the clock of leases.

    At most about ten times, as thousands of leases may be kept alive.
    """
    over_s, interval_s = lease_clock() + seconds, max(_CLOCK_POLL_S, seconds / 10)
    while (left_s := over_s - lease_clock()) > 0:
        yield min(left_s, interval_s)


def _forever() -> float:
    return math.inf


class LeaseValidity:
    """What the event ``lost`` knows by itself, before anybody has asked the cluster.

    A fork copies it to a process that does not keep the lease alive: there it is over at once.
    """

    def __init__(self) -> None:
        self._pid: int | None = None
        self._remaining_s = _forever
        self.is_released = False
        """Its user ended it: that is no loss to be told."""

    def begin(self, remaining_s: Callable[[], float] = _forever) -> None:
        """From now on, by this process, for so long."""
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
        """After which whoever waits for the loss looks again."""
        return _CLOCK_POLL_S if self.is_released else min(self._remaining_s(), _CLOCK_POLL_S)


# --- held_claim:
# What a lock or a leadership knows of itself, whichever shell acquires it.

QUEUE_POLL_S = 0.05
"""Between looks at whether another holder of the same lease has left a queue."""

_POLLS_BEFORE_WARNING = 100
"""After which the log says that somebody waits: it may be for itself."""

_log = logging.getLogger("kvorum.client")


class Flag(Protocol):
    """An event of threads or of asyncio."""

    validity: LeaseValidity

    def is_set(self) -> bool: ...


class Holding:
    """A claim that is held, or not yet, or not any more."""

    lost: Flag

    def __init__(
        self,
        kind: Kind,
        name: str,
        *,
        ttl_s: float,
        lease_id: str,
        value: Json = None,
        wait_s: float | None = None,
    ) -> None:
        calls.claim_path(kind, name)  # refuses an impossible name at once
        if wait_s is not None and wait_s < 0:
            raise InvalidRequest("wait_s must not be negative; None waits for as long as it takes")
        self.name = name
        self.wait_s = wait_s
        self.value = value
        self._kind = kind
        self._ttl_s = ttl_s
        self._given_lease_id = lease_id
        self._claim: Claim | None = None
        self._lease_id = lease_id

    @property
    def token(self) -> int:
        """The fencing token; RuntimeError unless it was acquired."""
        return self._held().token

    @property
    def lease_id(self) -> str:
        """The lease under which it is held, for keys that are to go with it."""
        self._held()
        return self._lease_id

    @property
    def is_held(self) -> bool:
        """As far as this side knows, by its own clock too; False in a forked process."""
        return self._claim is not None and not self.lost.is_set()

    @property
    def has_lost_lease(self) -> bool:
        """A forked process may acquire it anew, under the lease of its parent."""
        return self.lost.is_set() and not self.lost.validity.is_inherited

    @property
    def is_over(self) -> bool:
        """It was held until the lease was lost or revoked, and is not being given back."""
        is_revoked = self.lost.validity.is_released
        return self._claim is not None and (is_revoked or self.has_lost_lease)

    def _place(self, lease_id: str) -> tuple[Kind, str, str]:
        """In the queue: a lease has one."""
        return self._kind, self.name, lease_id

    def waits(self, glances: int) -> None:
        """For another holder of the same lease, since so many looks."""
        if glances == _POLLS_BEFORE_WARNING:
            _log.warning(
                "waiting for the %s %r, which this client holds under the same lease: "
                "it has to be released first",
                self._kind.noun,
                self.name,
            )

    def _held(self) -> Claim:
        if self._claim is None:
            raise RuntimeError(f"the {self._kind.noun} {self.name!r} is not held: acquire it first")
        return self._claim

    def _plan(self) -> ClaimPlan:
        """For acquiring it; RuntimeError if it is held."""
        if self._claim is not None and not self.lost.validity.is_inherited:
            raise RuntimeError(f"the {self._kind.noun} {self.name!r} is held: release it first")
        return ClaimPlan(
            self._kind, self.name, ttl_s=self._ttl_s, lease=self._given_lease_id, clock=lease_clock
        )


class Places:
    """Who has the place of a lease in a queue: the cluster tells no two holders of a lease apart.

    Threads may share it. An object that nobody refers to any more has left.
    """

    def __init__(self) -> None:
        self._holders: WeakValueDictionary[Hashable, Holding] = WeakValueDictionary()
        self._lock = RLock()  # a signal handler may give something back

    def take(self, place: Hashable, holder: Holding) -> bool:
        """Whether it may go on: who lost the lease need not wait."""
        with self._lock:
            there = self._holders.setdefault(place, holder)
            if there.is_over:  # this lease has the same id
                there = self._holders[place] = holder
        return there is holder or holder.has_lost_lease

    def is_displaced(self, place: Hashable, holder: Holding) -> bool:
        """Whether the place is another one's by now, who would lose it if this one gave it back."""
        with self._lock:
            return self._holders.get(place, holder) is not holder

    def leave(self, place: Hashable, holder: Holding, heir: Holding | None = None) -> None:
        """The next one may have it, if there is no ``heir``."""
        with self._lock:
            if self._holders.get(place, holder) is holder:
                self._holders.pop(place, None)
                if heir is not None:
                    self._holders[place] = heir
