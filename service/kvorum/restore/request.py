"""A request to restore a running cluster, and how the cluster remembers it.

Values come back, by a rollback, a revert or a retry, so a request is valid only briefly, for one
cluster, and during the operation that delivers it:

1. A rollback never starts a restore, because it runs no Job that may (:class:`.plan.Role`).
2. Nodes close a request unless its coordinator keeps renewing it (:mod:`.participant`).
3. A request names the data that it replaces, and expires (:mod:`kvorum.schemas.replace_token`).

A closed request stays closed. For that, each node has a *history*, a set of records that only
grows:

====================  ===========================================================================
a cluster ID          a cluster that this one continues; the ID shows which request created it
``open-H.O``          this node has seen the request with the hash H in the operation O
``open-H.O+ATTEMPT``  that attempt holds the request on this node
``closed-H``          the request has ended
====================  ===========================================================================

Each node keeps its history in a file, which needs no quorum, and copies it to and from the
replicated state, which reaches new volumes and backups. A restore carries over all of them.
``open`` records stay on their node, because nodes notice a new request at different times.
"""

import hashlib
import secrets
from collections.abc import Iterable
from functools import lru_cache

from msgspec import Struct

from kvorum.schemas.replace_token import ReplaceToken

OPEN, CLOSED = "open-", "closed-"


class RestoreRequest(Struct, frozen=True):
    """``ID/DIGEST`` or ``ID@REPLACES/DIGEST``, where the digest covers what is to be restored.

    The ID of the restored cluster starts with hashes of both parts. Every member therefore knows
    that the request was carried out, even one that joins later with an empty disk.
    """

    text: str

    @property
    def id(self) -> str:
        return self.text.partition("/")[0]

    @property
    def name(self) -> str:
        """The chart's ``restore.id``."""
        return self.id.partition("@")[0]

    @property
    def replaces(self) -> str:
        """The data that may be replaced: a token, a bare cluster ID, or "" for any."""
        return self.id.partition("@")[2]

    @property
    def token(self) -> ReplaceToken | None:
        return ReplaceToken.parse(self.replaces)

    @property
    def without_replaces(self) -> "RestoreRequest":
        """The request that remains if only ``restore.replaces`` is removed from the values."""
        return RestoreRequest(self.name + self.text.removeprefix(self.id))

    @property
    def opened(self) -> str:
        """The start of this request's ``open`` records."""
        return OPEN + _hash(self.text)[:16]

    @property
    def closed(self) -> str:
        """The record which says that this request must not run any more."""
        return CLOSED + _hash(self.text)[:16]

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


@lru_cache
def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def directory_uid(cluster_id: str, address: str) -> str:
    """Return the UID of the data directory that is staged on a voter."""
    return _hash(f"{cluster_id} {address}")[:16]


def shared(history: Iterable[str]) -> set[str]:
    """Return the records that hold for the whole cluster."""
    return {record for record in history if not record.startswith(OPEN)}


def first_history(request: RestoreRequest, earlier: Iterable[str]) -> set[str]:
    """Return the history of the cluster that ``request`` creates.

    The request without ``replaces`` is closed, so removing an expired value restores nothing.
    """
    return (shared(earlier) | {request.without_replaces.closed}) - {request.closed}


class NodeState(Struct, frozen=True, kw_only=True):
    """What a node reports about itself."""

    cluster_id: str = ""
    cluster_uid: str = ""  # "" if it is unknown
    history: frozenset[str] = frozenset()
    staged: str = ""  # the cluster ID of the staged data
    is_empty: bool = False
    has_leader: bool = False
    revision: int = 0
    failure: str = ""  # why the current request has failed, until the node restarts
    holder: str | None = None  # the attempt that holds the request, or ""; None up to 0.7.0
