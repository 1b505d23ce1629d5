"""The decisions of a restore of a whole cluster, as a function of what its nodes report.

One coordinator reads the backup, so only it needs the key and the backups, and all nodes get the
same point. Each node has an agent (:mod:`kvorum.restore.agent`) that follows its calls:

1. Wait until every voter has the request. If any node has carried it out, continue at step 5.
   Reject it if it is closed, or was made for another cluster (:mod:`kvorum.restore.request`).
2. Load the backup, and turn it into the first snapshot of a new cluster.
3. Stage that snapshot on every voter. The old cluster still serves, and nothing is changed yet.
4. Switch the first voter. This is the commit point: from now on, nodes reject new staged data.
5. Switch the other voters. The old cluster loses its majority when the new one gains it.
6. Empty the nodes that have other data, such as read replicas, so that they join the new cluster.
   A node that is down does that by itself, when the handshake says that its cluster was replaced.

The coordinator keeps no state but the snapshot, so it can be restarted at any time. A restore needs
all voters: one that is absent could be the only one that knows that it was done before. If it
fails, the coordinator closes the request. Nodes then discard their staged data, so what
:func:`consequences` says about them stays true.
"""

from collections.abc import Collection, Mapping

from msgspec import Struct

from kvorum.restore.request import NodeState, RestoreRequest


class Survey(Struct, frozen=True):
    """The responses of all nodes, by peer address. ``absent`` has the reasons of the others."""

    voters: tuple[str, ...]
    states: Mapping[str, NodeState]
    absent: Mapping[str, str] = {}

    @property
    def history(self) -> set[str]:
        return {record for state in self.states.values() for record in state.history}

    @property
    def failure(self) -> str:
        """The reason for which the request was closed, if a node still has it."""
        return next((state.failure for state in self.states.values() if state.failure), "")

    @property
    def clusters(self) -> set[str]:
        """The IDs of the clusters that have a leader or, if none has, of all that have data."""
        holders = [one for one in self.states.values() if one.cluster_id and not one.is_empty]
        return {one.cluster_id for one in [one for one in holders if one.has_leader] or holders}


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


def next_step(request: RestoreRequest, survey: Survey, *, loaded: str, survivor: str) -> Step:
    """Return the next step. ``loaded`` is the cluster ID of the coordinator's snapshot, or "".

    ``survivor`` is the node whose data is restored in place of a backup, or "".
    """
    states = survey.states
    if restored := _restored(request, survey):
        return _after_commit(request, survey, restored.values())
    if survey.failure:
        return Abort(survey.failure)
    for node in (*survey.voters, survivor):
        if node in survey.absent:
            return Wait(f"{node}: {survey.absent[node]}")
    if why := _objection(request, survey) or (survivor and _survivor_problem(survivor, states)):
        return Abort(why)
    if not loaded:
        return Load()
    missing = [voter for voter in survey.voters if states[voter].staged != loaded]
    return Stage(missing[0]) if missing else Switch(survey.voters[0], loaded)


def _restored(request: RestoreRequest, survey: Survey) -> dict[str, NodeState]:
    """Return the nodes whose data comes from this request, or from a restore after it."""
    return {
        node: state
        for node, state in survey.states.items()
        if not state.is_empty and any(map(request.created, state.history))
    }


def _objection(request: RestoreRequest, survey: Survey) -> str:
    """Say why the request does not apply to this cluster, or return ""."""
    if any(map(request.has_id_of, survey.history)):
        return f"a restore with the ID {request.id} was already done"
    if request.closed in survey.history:
        return f"restore {request.id} failed or was cancelled earlier, and does not run again"
    if request.replaces and (others := survey.clusters - {request.replaces}):
        found = " and ".join(sorted(others))
        return f"restore.replaces is {request.replaces}, but this is cluster {found}"
    return ""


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


def _after_commit(request: RestoreRequest, survey: Survey, restored: Collection[NodeState]) -> Step:
    if not all(request.created(state.cluster_id) for state in restored):
        return Finished(f"restore {request.id} ran earlier, and a later one has replaced it")
    newest = max(restored, key=lambda state: state.has_leader)
    cluster_id = newest.cluster_id
    others = {node: one for node, one in survey.states.items() if one.cluster_id != cluster_id}
    for node, state in others.items():
        if state.staged == cluster_id:
            return Switch(node, cluster_id)
    if not newest.has_leader:
        is_old_serving = any(others[node].has_leader for node in others.keys() & survey.voters)
        if is_old_serving and request.closed in survey.history:
            return Abort(survey.failure or f"restore {request.id} was stopped midway")
        return Wait(f"the restored cluster {cluster_id} has no leader")
    for node, state in others.items():
        if not state.is_empty:
            return Switch(node, "")
    message = f"restore {request.id} is complete: the cluster is {cluster_id}"
    if survey.absent:
        pending = ", ".join(survey.absent)
        message += f". These nodes have not confirmed it, and join it automatically: {pending}"
    return Finished(message)


def consequences(request: RestoreRequest, survey: Survey, switched: Collection[str]) -> str:
    """Say what a failed request has done to the data, and what to do next.

    ``survey`` is from after the request was closed. ``switched`` are the nodes that have confirmed
    their switch, and may not respond because they are restarting.
    """
    changed = {*switched, *_restored(request, survey)}
    unknown = [node for node in survey.voters if node in survey.absent and node not in changed]
    if 2 * len(changed & {*survey.voters}) > len(survey.voters):
        return (
            "The data was replaced, and is served whenever a majority of the voters runs. Another "
            "restore would discard the writes since then."
        )
    facts = []
    if changed:
        facts.append(f"The data was replaced on a minority: {', '.join(sorted(changed))}.")
    if unknown:
        facts.append(f"It is unknown whether the data of {', '.join(unknown)} was replaced.")
    done = " ".join(facts) or "No data was changed."
    clusters = survey.clusters
    replaces = f" and restore.replaces={min(clusters)}" if len(clusters) == 1 else ""
    return (
        f"{done} To restore, set a new restore.id{replaces}; otherwise remove the restore values."
    )
