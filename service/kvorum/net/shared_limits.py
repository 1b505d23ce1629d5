"""Reserves that keep one client from using up a limit that all clients of a node share.

A client is a user at an address. Many programs can look like one client, for example on one host or
behind a proxy, so its holdings are also counted by gRPC connection and by key prefix. Each of these
groups is kept out of the end of the limit once it holds more than is still free:

=====================  =======================
group                  cannot use the last
=====================  =======================
one gRPC connection    10 %
one prefix of a client 7.5 %
one client             5 %
=====================  =======================

A leak thus stops at the reserve, and a second one gets at most half of what is left. A caller that
holds nothing is always admitted. The owner of a limit still enforces the limit itself.
"""

from asyncio import BaseTransport
from collections import Counter
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final, NamedTuple

from kvorum.errors import Overloaded

PEER: Final[ContextVar[str]] = ContextVar("kvorum.peer", default="")
"""The sender of the current request: ``host:port`` on the etcd port, and otherwise ``host``.

It is empty for the admin socket and the node's own work, which may use the reserves.
"""

_CONNECTION_RESERVE: Final = 0.1
_PREFIX_RESERVE: Final = 0.075
_CLIENT_RESERVE: Final = 0.05


class Holder(NamedTuple):
    """A client, or the part of it that uses one connection or one key prefix."""

    user: str
    address: str
    connection: str = ""
    prefix: bytes | None = None

    def groups(self) -> list[tuple[Holder, float]]:
        """Return the groups that this holder counts in, each with the share reserved from it."""
        user, address = self.user, self.address
        found = [(Holder(user, address), _CLIENT_RESERVE)]
        if self.prefix is not None:
            found.append((Holder(user, address, prefix=self.prefix), _PREFIX_RESERVE))
        if self.connection:
            found.append((Holder(user, address, self.connection), _CONNECTION_RESERVE))
        return found

    def describe(self) -> str:
        where = self.connection or self.address
        return f"user {self.user!r} at {where}" if self.user else f"the client at {where}"


def current_holder(user: str = "", key: bytes | None = None) -> Holder | None:
    """Identify the sender of the current request, or return None if no reserve applies to it."""
    peer = PEER.get()
    if not peer:
        return None
    prefix = None if key is None else top_prefix(key)
    if peer.startswith("[") or peer.count(":") == 1:
        return Holder(user, peer.rpartition(":")[0].strip("[]"), peer, prefix)
    return Holder(user, peer, "", prefix)


def top_prefix(key: bytes) -> bytes:
    """Return a key's first folder, such as ``app/`` or ``/registry/``, or b"" if it has none."""
    return key[: key.find(b"/", 1) + 1]


class SharedLimit:
    """The holders of one limited resource.

    ``name`` labels its metrics, and ``unit`` follows an amount in messages. ``usage`` returns the
    amount used and the limit. Holdings may go uncounted while less than half is used.
    """

    def __init__(self, name: str, unit: str, usage: Callable[[], tuple[int, int]]) -> None:
        self.name = name
        self.unit = unit
        self.usage = usage
        self.rejections = 0
        self.last_rejected: tuple[Holder, int] | None = None
        """The holder that was last kept out of the reserve, and what it held."""
        self._held: Counter[Holder] = Counter()

    def check(self, holder: Holder, amount: int = 1) -> None:
        """Raise ``Overloaded`` if ``amount`` would come from a reserve closed to ``holder``."""
        used, limit = self.usage()
        left = limit - used - amount
        for group, share in holder.groups():
            held = self._held[group]
            if left < int(limit * share) and held > max(left, 0):
                self.rejections += 1
                self.last_rejected = group._replace(prefix=holder.prefix), held
                raise Overloaded(
                    f"this client holds {held} of this node's {limit} {self.unit}, and the rest "
                    "is reserved for others; release some or retry later"
                )

    def add(self, holder: Holder, amount: int = 1) -> None:
        for group, _ in holder.groups():
            self._held[group] += amount

    def remove(self, holder: Holder, amount: int = 1) -> None:
        for group, _ in holder.groups():
            self._held[group] -= amount
            if not self._held[group]:
                del self._held[group]

    def largest(self) -> tuple[Holder, int] | None:
        """Return the client that holds the most, and how much, or None if nothing is counted.

        Its connection and its prefix are named if they account for more than half of that.
        """
        if not self._held:
            return None
        (user, address, *_), most = self._held.most_common(1)[0]
        found, amount = Holder(user, address), most
        for group, held in self._held.items():
            if 2 * held > most and (group.user, group.address) == (user, address):
                if group.connection:
                    found, amount = found._replace(connection=group.connection), held
                elif group.prefix is not None:
                    found = found._replace(prefix=group.prefix)
        return found, amount


class ConnectionShares:
    """The connections of one port by client address, which is all that is known of a new one."""

    def __init__(self, port: str, connections_max: int) -> None:
        self._holders: dict[object, Holder] = {}
        self.limit = SharedLimit(
            f"{port}_connections",
            f"connections to the {port} port",
            lambda: (len(self._holders), connections_max),
        )

    def enter(self, transport: BaseTransport) -> bool:
        """Count a new connection, or return False if the rest is reserved for other addresses."""
        peer = transport.get_extra_info("peername")
        if not isinstance(peer, tuple):  # a Unix socket, or already closed
            return True
        holder = Holder("", peer[0])
        try:
            self.limit.check(holder)
        except Overloaded:
            return False
        self._holders[transport] = holder
        self.limit.add(holder)
        return True

    def leave(self, transport: BaseTransport) -> None:
        if (holder := self._holders.pop(transport, None)) is not None:
            self.limit.remove(holder)
