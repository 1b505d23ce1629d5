"""What a node reports to the Job that restores its cluster."""

from collections.abc import Mapping
from typing import Self

import msgspec
from msgspec import Struct
from msgspec.structs import asdict, replace

from kvorum.raft.types import EntryId
from kvorum.restore.lineage import Replacement, RestoreHistory, parse_history
from kvorum.restore.replace_token import UNKNOWN_UID
from kvorum.restore.request import EMPTY


class NodeState(Struct, frozen=True, kw_only=True):
    """What a node reports about itself."""

    cluster_id: str = ""
    cluster_uid: str = ""  # "" if it is unknown
    directory_uid: str = ""  # "" if it is unknown
    history: RestoreHistory = RestoreHistory()
    staged: str = ""  # the cluster ID of the staged data
    is_empty: bool = False
    has_leader: bool = False
    revision: int = 0
    keys: int | None = None  # None if the node cannot read its data
    last_index: int = 0
    voters: tuple[str, ...] = ()  # the peer addresses in its membership
    failure: str = ""  # why the caller's request has failed, until the node restarts
    holder: str = ""  # the attempt that holds that request, or ""

    @classmethod
    def from_fields(cls, fields: Mapping[str, object]) -> Self:
        """Convert a node's JSON response. Raises ``msgspec.ValidationError``."""
        others = dict(fields)
        records = msgspec.convert(others.pop("history", ()), frozenset[str])
        return replace(msgspec.convert(others, cls), history=parse_history(records))

    def to_fields(self) -> dict[str, object]:
        """Return the JSON response, in which every release expects the history as text records."""
        return asdict(self) | {"history": sorted(self.history.records())}

    @property
    def unfinished(self) -> Replacement | None:
        """The restore that created this node's data, if it has had no leader since.

        The first leader appends an entry at once.
        """
        record = self.history.replacement_of(self.cluster_id)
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
