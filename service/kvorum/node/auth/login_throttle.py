"""The backoff after failed logins, per user and client network."""

from ipaddress import IPv6Address, ip_network
from typing import Final

from msgspec import Struct

from kvorum.errors import Overloaded
from kvorum.node.auth.login_queue import FAILURE_RETENTION_S
from kvorum.node.ports import Clock
from kvorum.util.addresses import parse_ip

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
