"""The queue of logins that wait for a password check, and the backoff after failed ones.

One check runs at a time. A login waits until its turn, or until its client gives up. To keep
guesses from delaying valid users, each client network has a lane of its own, the lanes take turns,
and they are served in three classes:

1. Trusted passwords, which have succeeded from that address before.
2. Networks without recent failures.
3. Networks with recent failures. After many failures, a network's lane is also kept short.

A check that has started is completed even if its client leaves. A guess is thus always counted, and
a client that timed out finds its result cached when it retries.
"""

import asyncio
import logging
from asyncio import Future, Task
from collections.abc import Awaitable, Callable
from ipaddress import IPv6Address, ip_network
from typing import Final

from msgspec import Struct

from kvorum.errors import Overloaded, PasswordsWait
from kvorum.node.ports import Clock
from kvorum.util.addresses import parse_ip
from kvorum.util.logs import Throttle

_log = logging.getLogger("kvorum.node")

LOGINS_WAITING_MAX: Final = 5000
"""When the queue is full, the newest login of the longest lane in the last class is rejected."""
GUESSING_FAILURES: Final = 32
GUESSING_WAITING_MAX: Final = 32
"""The length of the lane of a network that has had ``GUESSING_FAILURES`` recent failures."""
FAILURE_RETENTION_S: Final = 900.0
"""Failures are reset after this long without another one."""
NETWORKS_MAX: Final = 10_000
"""The number of networks whose failures are tracked. The one that failed longest ago is evicted."""
_WARNING_WAITING: Final = 1000
_WARNING_INTERVAL_S: Final = 60.0

type _Lane[_T] = dict[Future[_T], Callable[[], Awaitable[_T]]]
"""The checks of one network, oldest first, by the future that gets their result."""


class LoginQueue[T]:
    """Runs password checks one at a time, in an order that is fair to each client network."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._trusted: dict[str, _Lane[T]] = {}  # by network, in the order of their next turn
        self._clean: dict[str, _Lane[T]] = {}
        self._failing: dict[str, _Lane[T]] = {}
        self._failures: dict[str, tuple[int, float]] = {}  # their number, and the time of the last
        self._worker: Task[None] | None = None
        self._warnings = Throttle(_WARNING_INTERVAL_S, clock.monotonic_s)
        self.waiting = 0

    async def run(self, network: str, check: Callable[[], Awaitable[T]], *, is_trusted: bool) -> T:
        """Wait for a turn, and return the result of ``check``.

        Raises ``PasswordsWait`` if the login gets no place in the queue, or loses it.
        """
        result: Future[T] = asyncio.get_running_loop().create_future()
        lanes = self._trusted if is_trusted else self._class_of(network)
        lanes.setdefault(network, {})[result] = check
        self.waiting += 1
        self._enforce_limits(network)
        if self._worker is None or self._worker.done():
            self._worker = asyncio.create_task(self._work(), name="password checks")
        try:
            return await result
        finally:
            self._remove(network, result)

    def failed(self, network: str) -> None:
        """Count a wrong password, which moves the network to the last class."""
        count = self._recent_failures(network) + 1
        self._failures.pop(network, None)
        if len(self._failures) >= NETWORKS_MAX:
            del self._failures[next(iter(self._failures))]
        self._failures[network] = count, self._clock.monotonic_s()
        if network in self._clean:
            self._failing[network] = self._clean.pop(network)
        self._enforce_limits(network)

    def _recent_failures(self, network: str) -> int:
        count, last_s = self._failures.get(network, (0, 0.0))
        return count if self._clock.monotonic_s() - last_s <= FAILURE_RETENTION_S else 0

    def _class_of(self, network: str) -> dict[str, _Lane[T]]:
        is_failing = network in self._failing or self._recent_failures(network)
        return self._failing if is_failing else self._clean

    def _enforce_limits(self, network: str) -> None:
        if self._recent_failures(network) >= GUESSING_FAILURES:
            while len(self._failing.get(network, ())) > GUESSING_WAITING_MAX:
                why = "many logins from this address have failed, and more are waiting; retry"
                self._reject_newest(self._failing, network, why)
        if self.waiting > LOGINS_WAITING_MAX:
            lanes = self._failing or self._clean or self._trusted
            longest = max(reversed(lanes), key=lambda candidate: len(lanes[candidate]))
            why = f"{LOGINS_WAITING_MAX} passwords are waiting to be checked; retry"
            self._reject_newest(lanes, longest, why)
        if self.waiting >= _WARNING_WAITING and self._warnings.is_due():
            self._warnings.restart()
            _log.warning(
                "%d logins from %d addresses are waiting for their passwords to be checked. Give "
                "applications tokens, which do not wait",
                self.waiting,
                len(self._trusted.keys() | self._clean.keys() | self._failing.keys()),
            )

    def _reject_newest(self, lanes: dict[str, _Lane[T]], network: str, why: str) -> None:
        result = next(reversed(lanes[network]))
        self._remove(network, result)
        if not result.done():
            result.set_exception(PasswordsWait(why))

    def _remove(self, network: str, result: Future[T]) -> None:
        for lanes in (self._trusted, self._clean, self._failing):
            if lanes.get(network, {}).pop(result, None) is not None:
                self.waiting -= 1
                if not lanes[network]:
                    del lanes[network]

    async def _work(self) -> None:
        while lanes := self._trusted or self._clean or self._failing:
            network = next(iter(lanes))
            lane = lanes[network] = lanes.pop(network)  # Its next turn comes after all others.
            result, check = next(iter(lane.items()))
            self._remove(network, result)
            await _complete(result, check)
            await asyncio.sleep(0)  # Cached results need no thread, and must not hog the loop.


async def _complete[T](result: Future[T], check: Callable[[], Awaitable[T]]) -> None:
    """Run a check, and pass its result or error on to its caller, if that still waits."""
    try:
        value = await check()
    except Exception as error:  # noqa: BLE001 - the caller raises it
        if not result.done():
            result.set_exception(error)
    else:
        if not result.done():
            result.set_result(value)


FREE_FAILURES: Final = 5
"""The number of failed logins before throttling starts."""
FREE_FAILURES_TRUSTED: Final = 1000
"""The number of failed logins before throttling also applies to a trusted password."""
BACKOFF_S_MAX: Final = 60.0
THROTTLED_MAX: Final = 10_000
"""The number of tracked (user, network) pairs. The oldest is evicted first."""


class _Failures(Struct, gc=False):
    count: int = 0
    rejected: int = 0  # attempts rejected unchecked during the backoff
    last_s: float = 0.0


class LoginThrottle:
    """Exponential backoff (1 s, 2 s, 4 s, ...) after failed logins on this node.

    Failures are counted per user and client network, so an attacker cannot lock out a user who
    connects from elsewhere.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._failures: dict[tuple[str, str], _Failures] = {}  # by user name and network

    def check(self, user: str, address: str, *, is_trusted: bool = False) -> None:
        """Raise ``Overloaded`` with the remaining delay if this login attempt must wait."""
        key = (user, network_of(address))
        failures = self._failures.get(key)
        if failures is None:
            return
        if is_trusted and failures.count + failures.rejected <= FREE_FAILURES_TRUSTED:
            return
        since_s = self._clock.monotonic_s() - failures.last_s
        if since_s > FAILURE_RETENTION_S:
            del self._failures[key]
            return
        excess = failures.count - FREE_FAILURES
        backoff_s = min(2.0 ** min(excess - 1, 10), BACKOFF_S_MAX) if excess > 0 else 0.0
        left_s = backoff_s - since_s
        if left_s > 0:
            failures.rejected += 1
            raise Overloaded(
                f"{failures.count} wrong passwords for this user from this address; retry in "
                f"{left_s:.0f} s",
                retry_after_s=left_s,
            )

    def failed(self, user: str, address: str) -> None:
        key = (user, network_of(address))
        if key not in self._failures and len(self._failures) >= THROTTLED_MAX:
            del self._failures[next(iter(self._failures))]
        failures = self._failures.setdefault(key, _Failures())
        failures.count += 1
        failures.last_s = self._clock.monotonic_s()

    def succeeded(self, user: str, address: str) -> None:
        self._failures.pop((user, network_of(address)), None)


def network_of(address: str) -> str:
    """Return the throttling key of an address: its /64 for IPv6, otherwise the address itself."""
    if isinstance(parsed := parse_ip(address), IPv6Address):
        return str(parsed.ipv4_mapped or ip_network((parsed, 64), strict=False))
    return address
