"""The ID of a lease that a node grants for a request that names none."""

from hashlib import sha256


def lease_id_for(request_id: str) -> str:
    """Derive a lease ID from a request ID, so that a retry refers to the same lease.

    A client that gets no response revokes the lease by this ID, so the rule must never change.
    """
    return sha256(request_id.encode()).hexdigest()[:16]
