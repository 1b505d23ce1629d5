"""What each node reports to the Job that restores its cluster, and the survey of all nodes."""

from collections.abc import Mapping
from functools import reduce
from operator import or_
from typing import Self

import msgspec
from msgspec import Struct
from msgspec.structs import asdict, replace

from kvorum.raft.types import EntryId
from kvorum.restore.in_place.lineage import Replacement, RestoreHistory, parse_history
from kvorum.restore.in_place.request import EMPTY, UNKNOWN_UID, RestoreRequest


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


class Survey(Struct, frozen=True):
    """The responses of all nodes, by peer address. ``absent`` has the reasons of the others."""

    voters: tuple[str, ...]
    states: Mapping[str, NodeState]
    absent: Mapping[str, str] = {}

    @property
    def history(self) -> RestoreHistory:
        return reduce(or_, (state.history for state in self.states.values()), RestoreHistory())

    @property
    def highest_revision(self) -> int:
        """The highest known revision. The history speaks for nodes that cannot read their data."""
        reported = (state.revision for state in self.states.values())
        return max((self.history.highest_revision, *reported))

    @property
    def failure(self) -> str:
        """The reason for which the request was closed, if a node still has it."""
        return next((state.failure for state in self.states.values() if state.failure), "")

    @property
    def holders(self) -> set[str]:
        return {state.holder for state in self.states.values() if state.holder}

    @property
    def has_leader(self) -> bool:
        return any(state.has_leader for state in self.states.values())

    @property
    def has_all_voters(self) -> bool:
        return all(voter in self.states for voter in self.voters)

    @property
    def has_most_voters(self) -> bool:
        return 2 * len(self.states.keys() & self.voters) > len(self.voters)

    @property
    def has_data(self) -> bool:
        """Whether any node has data, even if it cannot read it."""
        return not all(state.is_empty for state in self.states.values())

    @property
    def current(self) -> dict[str, NodeState]:
        """The nodes that speak for the cluster: those with a leader, else with data, else all."""
        nodes = self.states.items()
        not_empty = {node: state for node, state in nodes if not state.is_empty}
        with_data = {node: state for node, state in not_empty.items() if state.cluster_id}
        with_leader = {node: state for node, state in with_data.items() if state.has_leader}
        return with_leader or with_data or not_empty or dict(nodes)

    @property
    def clusters(self) -> dict[str, str]:
        """The UIDs by ID of the clusters that have a leader or, if none has, of all with data."""
        found: dict[str, str] = {}
        for state in self.current.values():
            if state.cluster_id and not state.is_empty:
                found[state.cluster_id] = found.get(state.cluster_id) or state.cluster_uid
        return found

    def restored(self, request: RestoreRequest) -> dict[str, NodeState]:
        """Return the nodes whose data comes from this request, or from a restore after it."""
        return {
            node: state
            for node, state in self.states.items()
            if not state.is_empty and any(map(request.created, state.history.clusters))
        }
