"""A request to restore a running cluster, and what a node reports to the Job that carries it out.

A *command* is a request that its Job brings to the nodes. It exists only as long as that Job, so
no change of the release can start it. It names the data that it replaces, and expires
(:mod:`.consent`). Nodes close it unless the Job keeps renewing it (:mod:`.participant`), and a
closed request stays closed (:mod:`.lineage`).

The chart's :mod:`.deprecated_values` *configure* a request in a file on each node instead.
"""

import hashlib
import secrets
from functools import lru_cache
from typing import Self

from msgspec import Struct
from msgspec.structs import replace

from kvorum.raft.types import EntryId
from kvorum.restore.lineage import Opening, Replacement, RestoreHistory, parse_history
from kvorum.schemas.replace_token import UNKNOWN_UID, ReplaceToken

EMPTY = "empty"
"""Stands for a cluster ID where a node has no data."""
_COMMAND = "/command"


class RestoreRequest(Struct, frozen=True):
    """``NAME/SOURCE`` or ``NAME@REPLACES/SOURCE``.

    The source is ``command``, or a hash of the values that select what is restored. The ID of the
    restored cluster starts with hashes of the request. Every member therefore knows that it was
    carried out, even one that joins later with an empty disk.
    """

    text: str

    @classmethod
    def command(cls, name: str, replaces: ReplaceToken) -> Self:
        return cls(f"{name}@{replaces}{_COMMAND}")

    @classmethod
    def bootstrap(cls, attempt: str) -> Self:
        """Return a command that only fills empty nodes. Each Job has its own, and so can retry."""
        return cls(f"bootstrap-{_hash(attempt)[:8]}@{EMPTY}{_COMMAND}")

    @property
    def id(self) -> str:
        return self.text.partition("/")[0]

    @property
    def name(self) -> str:
        return self.id.partition("@")[0]

    @property
    def replaces(self) -> str:
        """The data that may be replaced: a token, a bare cluster ID, ``EMPTY``, or "" for any."""
        return self.id.partition("@")[2]

    @property
    def token(self) -> ReplaceToken | None:
        return ReplaceToken.parse(self.replaces)

    @property
    def is_command(self) -> bool:
        return self.text.endswith(_COMMAND)

    @property
    def is_bootstrap(self) -> bool:
        return self.replaces == EMPTY

    @property
    def without_replaces(self) -> "RestoreRequest":
        """The request that remains if only ``restore.replaces`` is removed from the values."""
        return RestoreRequest(self.name + self.text.removeprefix(self.id))

    @property
    def digest(self) -> str:
        """The hash by which a history refers to this request."""
        return _hash(self.text)[:16]

    def cancellation(self, why: str) -> str:
        """Return the reason for closing this request that nodes recognize as a cancellation."""
        return f"restore {self.name} was cancelled: {why}"

    def new_cluster_id(self) -> str:
        return self._prefix + secrets.token_hex(3)

    def created(self, cluster_id: str) -> bool:
        return cluster_id.startswith(self._prefix)

    def has_id_of(self, cluster_id: str) -> bool:
        """Return whether a request with the same ID, and any source, created the cluster."""
        return cluster_id.startswith(self._prefix[:6])

    @property
    def _prefix(self) -> str:
        return _hash(self.id)[:6] + _hash(self.text)[:4]


INQUIRY = RestoreRequest(f"inquiry{_COMMAND}")
"""The request of `kvorum rollout restore-job` itself. It names no data, so it cannot run."""


@lru_cache
def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()


def command_of(opening: Opening) -> RestoreRequest | None:
    """Return the command that a node has recorded, or None if the request was configured."""
    request = RestoreRequest(opening.operation)
    return request if request.is_command else None


def directory_uid(cluster_id: str, address: str) -> str:
    """Return the UID of the data directory that is staged on a voter."""
    return _hash(f"{cluster_id} {address}")[:16]


def first_history(
    request: RestoreRequest, earlier: RestoreHistory, replacement: Replacement
) -> RestoreHistory:
    """Return the history of the cluster that ``request`` creates.

    The request without ``replaces`` is closed, so removing an expired value restores nothing.
    """
    return replace(
        earlier.shared,
        closed=(earlier.closed | {request.without_replaces.digest}) - {request.digest},
        replacements=earlier.replacements | {replacement},
    )


class NodeState(Struct, frozen=True, kw_only=True):
    """What a node reports about itself."""

    cluster_id: str = ""
    cluster_uid: str = ""  # "" if it is unknown
    directory_uid: str = ""  # "" if it is unknown
    history: frozenset[str] = frozenset()  # the records; see ``past``
    staged: str = ""  # the cluster ID of the staged data
    is_empty: bool = False
    has_leader: bool = False
    revision: int = 0
    keys: int | None = None  # None if the node cannot read its data
    last_index: int = 0
    voters: tuple[str, ...] = ()  # the peer addresses in its membership
    failure: str = ""  # why the caller's request has failed, until the node restarts
    holder: str = ""  # the attempt that holds that request, or ""

    @property
    def past(self) -> RestoreHistory:
        return parse_history(self.history)

    @property
    def unfinished(self) -> Replacement | None:
        """The restore that created this node's data, if it has had no leader since.

        The first leader appends an entry at once.
        """
        record = self.past.replacement_of(self.cluster_id)
        is_readable = self.keys is not None and not self.is_empty
        return record if record and is_readable and self.last_index <= record.index else None

    @property
    def data_names(self) -> list[tuple[str, str]]:
        """The pairs of a UID and a cluster ID that name this node's data, the best one first.

        A node that does not know its cluster's UID is recognized by that of its directory.
        """
        if self.is_empty:
            return [(self.directory_uid or UNKNOWN_UID, EMPTY)]
        uids = [uid for uid in (self.cluster_uid, self.directory_uid) if uid] or [UNKNOWN_UID]
        return [(uid, self.cluster_id or UNKNOWN_UID) for uid in uids]


class Copy(Struct, frozen=True):
    """A node's copy of the data of a cluster that a restore has replaced."""

    directory: str  # such as before-restore-1, or "" for the node's current data
    last: EntryId | None  # None if it cannot be read
    warnings: tuple[str, ...] = ()
    is_trusted: bool = True  # no quarantine has found it to be wrong, forked or outdated
