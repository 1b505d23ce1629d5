"""The decisions of a restore of a whole cluster, as a function of what its nodes report.

One coordinator reads the backup, so only it needs the key and the backups, and all nodes get the
same point. Each node has an agent (:mod:`kvorum.restore.agent`) that follows its calls:

1. Wait until every voter has the request. If any node has carried it out, continue at step 5.
2. Load the backup, and turn it into the first snapshot of a new cluster.
3. Stage that snapshot on every voter. The old cluster still serves, and nothing is changed yet.
4. Switch the first voter. This is the commit point: from now on, nodes reject new staged data.
5. Switch the other voters. The old cluster loses its majority when the new one gains it.
6. Empty the nodes that have other data, such as read replicas, so that they join the new cluster.

The coordinator keeps no state but the snapshot, so it can be restarted at any time. A restore needs
all voters: one that is absent could be the only one that knows that it was done before.
"""

from collections.abc import Mapping

from msgspec import Struct

from kvorum.restore.agent import NodeState, RestoreRequest


class Survey(Struct, frozen=True):
    """The responses of all nodes, by peer address. ``absent`` has the reasons of the others."""

    voters: tuple[str, ...]
    states: Mapping[str, NodeState]
    absent: Mapping[str, str] = {}


class Load(Struct, frozen=True):
    pass


class Stage(Struct, frozen=True):
    node: str


class Switch(Struct, frozen=True):
    """Restart a node with the staged data of ``cluster_id``, or empty if that is ""."""

    node: str
    cluster_id: str


class Wait(Struct, frozen=True):
    why: str


class Abort(Struct, frozen=True):
    why: str


class Finished(Struct, frozen=True):
    message: str


Step = Load | Stage | Switch | Wait | Abort | Finished


def is_committed(request: RestoreRequest, survey: Survey) -> bool:
    """Return whether any node that responded has switched to a cluster of this request."""
    return any(request.created(one) for state in survey.states.values() for one in state.history)


def next_step(request: RestoreRequest, survey: Survey, *, loaded: str, survivor: str) -> Step:
    """Return the next step. ``loaded`` is the cluster ID of the coordinator's snapshot, or "".

    ``survivor`` is the node whose data is restored in place of a backup, or "".
    """
    states = survey.states
    if is_committed(request, survey):
        return _after_commit(request, survey)
    if any(request.has_id_of(one) for state in states.values() for one in state.history):
        return Abort(
            f"restore {request.id} was already done, from another source or point. To restore "
            "again, set a new restore.id; otherwise remove the restore values"
        )
    for node in (*survey.voters, survivor):
        if node in survey.absent:
            return Wait(f"{node}: {survey.absent[node]}")
    if survivor and (problem := _survivor_problem(survivor, states)):
        return Abort(problem)
    if not loaded:
        return Load()
    missing = [voter for voter in survey.voters if states[voter].staged != loaded]
    return Stage(missing[0]) if missing else Switch(survey.voters[0], loaded)


def _survivor_problem(survivor: str, states: Mapping[str, NodeState]) -> str:
    own = states[survivor]
    if own.is_empty:
        return f"{survivor} has no data to recover from"
    if any(state.has_leader and state.cluster_id == own.cluster_id for state in states.values()):
        return (
            f"the cluster of {survivor} has a leader, so a recovery would lose its latest writes. "
            "Replace the lost volumes instead"
        )
    return ""


def _after_commit(request: RestoreRequest, survey: Survey) -> Step:
    states = survey.states
    restored = [state for state in states.values() if any(map(request.created, state.history))]
    cluster_id = restored[0].cluster_id
    if not request.created(cluster_id) or any(one.cluster_id != cluster_id for one in restored):
        return Finished(f"restore {request.id} was done earlier, and a later one has replaced it")
    others = {node: state for node, state in states.items() if state.cluster_id != cluster_id}
    for node, state in others.items():
        if state.staged == cluster_id:
            return Switch(node, cluster_id)
    if not any(state.has_leader for state in restored):
        return Wait(f"the restored cluster {cluster_id} has no leader")
    for node, state in others.items():
        if not state.is_empty:
            return Switch(node, "")
    for node, why in survey.absent.items():
        return Wait(f"{node}: {why}")
    return Finished(f"restore {request.id} is complete: the cluster is {cluster_id}")
