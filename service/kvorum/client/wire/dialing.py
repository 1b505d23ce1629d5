"""Which of a host's IP addresses an attempt connects to, and in what order. No I/O.

While DNS fails, the resolver offers the addresses that it remembers. Another server may have taken
such an address since. That includes a restored copy of the cluster, which has the same UID and
often the same certificate. The server must therefore report the very cluster that the client knows
before it gets a request, and a restore is followed only at an address that DNS has just returned.

That probe may take as long as the request, whose timeout starts again once the probe has passed.

These cases remain exposed to a DNS outage:

- Without TLS, a cluster that has no UID yet cannot be verified. Only leases survive then, because
  their connections are already open.
- ``timeout_s`` does not cover the lookups of a ``transport`` that is passed to ``Client``, or those
  in uWSGI's master process.
- Under gevent, a watch cannot connect while the application's own lookups occupy all of gevent's
  resolver threads.
"""

import os
from collections.abc import Iterator, Sequence

from kvorum.client.wire.cluster_tag import KnownCluster
from kvorum.client.wire.http import parse_origin
from kvorum.client.wire.retry import Send
from kvorum.util.dns import Addresses, AddrInfo, alternating_families


def random_share() -> float:
    """Return a number in [0, 1) that differs between forks. ``random`` is slow to import."""
    return int.from_bytes(os.urandom(4)) / (1 << 32)


def order_addresses(found: Sequence[AddrInfo], last: int | None) -> list[AddrInfo]:
    """Alternate between address families, starting with ``last`` or else the system's choice.

    Addresses of one family are shuffled, so that a node that accepts connections but cannot serve
    does not hide the others.
    """
    families = [address[0] for address in found]
    by_family = sorted(
        found, key=lambda address: (address[0] != last, families.index(address[0]), random_share())
    )
    return alternating_families(by_family)


class DialPlan:
    """The decisions of one attempt to connect. ``last_family`` is the one that last worked."""

    def __init__(self, step: Send, cluster: KnownCluster, last_family: int | None) -> None:
        self._step = step
        self._cluster = cluster
        self._last_family = last_family
        self._is_tls = parse_origin(step.endpoint).is_tls
        self._has_met_restore = False

    @property
    def can_verify(self) -> bool:
        """Whether a certificate or the cluster's UID can identify the server at an address."""
        return self._is_tls or bool(self._cluster.uid)

    def candidates(self, batch: Addresses) -> Iterator[tuple[AddrInfo, float]]:
        """Yield each address with its connect timeout in seconds.

        However short the attempt is, the first address leaves half of it to the other family.
        """
        is_dual_stack = len({address[0] for address in batch.found}) > 1
        connect_s = self._step.connect_s
        first_s = min(connect_s, self._step.read_timeout_s / 2) if is_dual_stack else connect_s
        for number, address in enumerate(order_addresses(batch.found, self._last_family)):
            yield address, connect_s if number else first_s

    def needs_probe(self, batch: Addresses) -> bool:
        """Return whether these addresses must pass :meth:`accepts` before they get a request."""
        return batch.is_remembered and bool(self._cluster.tag or self._cluster.uid)

    def accepts(self, tag: str) -> bool:
        """Return whether to use a remembered address whose server has reported ``tag``."""
        if self._cluster.is_unchanged(tag):
            return True
        if self._cluster.defer_restore(self._step.endpoint, tag):
            self._has_met_restore = True
        return False

    def needs_lookup(self) -> bool:
        """Return whether a slow lookup is worth waiting for, because it may confirm a restore."""
        return self._has_met_restore
