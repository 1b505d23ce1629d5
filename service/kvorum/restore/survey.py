"""What the nodes of a cluster have reported to a restore Job."""

from collections.abc import Mapping
from functools import reduce
from operator import or_

from msgspec import Struct

from kvorum.restore.lineage import RestoreHistory
from kvorum.restore.node_state import NodeState
from kvorum.restore.request import RestoreRequest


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
