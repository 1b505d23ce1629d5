"""What the ID of a lease says about its keys. Nodes and the command line share these rules."""

import re
from hashlib import sha256
from typing import Final

IMPLICIT_PREFIX: Final = "ttl-"
"""The start of the ID of a lease that the store has created for a key with a TTL."""

_ETCD_LEASE_ID: Final = re.compile(r"[0-9a-f]{16}")


def lease_number(lease: str) -> int:
    """Return the signed 64-bit number by which etcd's API knows a lease, or 0 for "" (no lease).

    Transactions compare these numbers, so changing them would make replicas diverge.
    """
    if not lease:
        return 0
    if _ETCD_LEASE_ID.fullmatch(lease):
        return int.from_bytes(bytes.fromhex(lease), signed=True)
    return int.from_bytes(sha256(lease.encode()).digest()[:8]) >> 1 or 1


def has_own_ttl(key: bytes, lease: str) -> bool:
    """Return whether a key was written with a TTL, unlike a lock or a key of a granted lease."""
    return lease.startswith(IMPLICIT_PREFIX) and not is_lock_entry(key, lease)


def is_lock_entry(key: bytes, lease: str) -> bool:
    """Return whether a key with this lease holds or waits for a lock or an election.

    Such a key is named after its lease. etcd's clients write its number in hexadecimal without
    leading zeros, so their ``jobs/694d7a`` has the lease ``0000000000694d7a``.
    """
    return bool(lease) and key.endswith((b"/" + lease.encode(), b"/%x" % lease_number(lease)))
