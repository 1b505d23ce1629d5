"""A request to restore a running cluster, and how the cluster remembers it.

Values come back, by a rollback, a revert or a retry, so a request must not be run merely because
it is there. It is *open* from when a node first sees it until it fails or is withdrawn, and is then
*closed* permanently. A request can also name the cluster that it replaces, which protects even a
cluster that has never seen it.

A node's *history* is a set of records that only grows:

=============  ==================================================================================
a cluster ID   a cluster that this one continues; the ID shows which request created it
``open-H``     this node has seen the request with the hash H
``closed-H``   that request has failed, or a node has seen it go away
=============  ==================================================================================

Each node keeps its history in a file, which needs no quorum, and copies it to and from the
replicated state, which reaches new volumes and backups. A restore carries over all of them.
``open`` records stay on their node, because nodes notice a new request at different times.
"""

import hashlib
import secrets
from collections.abc import Collection, Iterable

from msgspec import Struct

_OPEN, _CLOSED = "open-", "closed-"


class RestoreRequest(Struct, frozen=True):
    """``ID/DIGEST`` or ``ID@CLUSTER/DIGEST``, where the digest covers what is to be restored.

    The ID of the restored cluster starts with hashes of both parts. Every member therefore knows
    that the request was carried out, even one that joins later with an empty disk.
    """

    text: str

    @property
    def id(self) -> str:
        return self.text.partition("/")[0]

    @property
    def replaces(self) -> str:
        """The ID of the only cluster whose data may be replaced, or "" for any."""
        return self.id.partition("@")[2]

    @property
    def closed(self) -> str:
        """The record which says that this request must not run any more."""
        return _CLOSED + _hash(self.text)[:16]

    def new_cluster_id(self) -> str:
        return self._prefix + secrets.token_hex(3)

    def created(self, cluster_id: str) -> bool:
        return cluster_id.startswith(self._prefix)

    def has_id_of(self, cluster_id: str) -> bool:
        """Return whether a request with the same ID, and any digest, created the cluster."""
        return cluster_id.startswith(self._prefix[:6])

    @property
    def _prefix(self) -> str:
        return _hash(self.id)[:6] + _hash(self.text)[:4]


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def records_on_seeing(request: RestoreRequest | None, history: Collection[str]) -> set[str]:
    """Return what a node adds to its history: this request is open, and its others are closed."""
    current = {request.closed.replace(_CLOSED, _OPEN)} if request else set()
    withdrawn = {one for one in history if one.startswith(_OPEN)} - current
    return current | {one.replace(_OPEN, _CLOSED) for one in withdrawn}


def shared(history: Iterable[str]) -> set[str]:
    """Return the records that hold for the whole cluster."""
    return {one for one in history if not one.startswith(_OPEN)}


class NodeState(Struct, frozen=True, kw_only=True):
    """What a node reports about itself."""

    cluster_id: str = ""
    history: frozenset[str] = frozenset()
    staged: str = ""  # the cluster ID of the staged data
    is_empty: bool = False
    has_leader: bool = False
    revision: int = 0
    failure: str = ""  # why the current request has failed, until the node restarts
