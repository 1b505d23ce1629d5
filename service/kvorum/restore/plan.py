"""The decisions of a restore of a whole cluster, as a function of what its nodes report.

One coordinator reads the backup, so only it needs the key and the backups, and all nodes get the
same point. Each node has a :mod:`~kvorum.restore.participant` that follows its calls:

1. Claim the request on every voter. If any node has carried it out, continue at step 5. Reject it
   if it is closed, has expired or names other data (:mod:`kvorum.restore.request`).
2. Load the backup, and turn it into the first snapshot of a new cluster.
3. Stage that snapshot on every voter. The old cluster still serves, and nothing is changed yet.
4. Switch the first voter. This is the commit point: from now on, any Job may finish the restore.
5. Switch the other voters. The old cluster loses its majority when the new one gains it.
6. Empty the nodes that have other data, such as read replicas, so that they join the new cluster.
   A node that is down does that by itself, when the handshake says that its cluster was replaced.

A restore needs all voters: one that is absent could be the only one that knows that it was done
before. If it fails, the coordinator closes the request. Nodes then discard their staged data, so
what :func:`consequences` says about them stays true. That also holds after the commit point,
because an old majority keeps acknowledging writes, which a late switch would discard.
"""

from collections.abc import Collection, Mapping
from enum import Enum, auto

from msgspec import Struct

from kvorum.restore.request import NodeState, RestoreRequest, directory_uid
from kvorum.schemas.replace_token import LIFETIME_S, UNKNOWN_UID, ReplaceToken

_CLOCK_SKEW_S = 900
"""How far ahead the clock of the machine that ran `kvorum status` may be."""
_NEW_VALUES = "a new restore.id, and restore.replaces from `kvorum status`"


class Role(Enum):
    """What a Job may do.

    Helm applies the same objects in a rollback as in the original operation, and only its hooks
    differ. It also deletes a hook when it stops waiting for it. So only a hook of an install or
    upgrade replaces data that is being served. But `helm --wait` and Argo CD run that hook only
    when the pods are ready, so an ordinary Job restores a cluster that has no leader.
    """

    START = auto()
    """Restore the cluster. This is the hook."""
    START_WITHOUT_LEADER = auto()
    """As ``FINISH``, but restore a cluster that stays without a leader. This is the ordinary Job,
    if the hooks have shown that an install or upgrade created it."""
    FINISH = auto()
    """As ``FOLLOW``, but complete a restore that is past its commit point."""
    FOLLOW = auto()
    """As ``WAIT``, but succeed if the cluster has a leader and no restore is running."""
    WAIT = auto()
    """Change nothing, and succeed only when the restore is complete."""


class Attempt(Struct, frozen=True, kw_only=True):
    """One Job's attempt at a request. ``name`` identifies the Job to the nodes."""

    request: RestoreRequest
    role: Role
    name: str
    started_s: float  # since 1970
    survivor: str = ""  # the node whose data is restored in place of a backup


class Progress(Struct, frozen=True, kw_only=True):
    """What a coordinator remembers between steps."""

    loaded: str = ""  # the cluster ID of its snapshot
    is_witness: bool = False  # it has seen the cluster before the restore was complete
    is_settled: bool = False  # the nodes have been in the same situation for a while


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
    def holders(self) -> set[str]:
        return {state.holder for state in self.states.values() if state.holder}

    @property
    def has_leader(self) -> bool:
        return any(state.has_leader for state in self.states.values())

    @property
    def has_all_voters(self) -> bool:
        return all(voter in self.states for voter in self.voters)

    @property
    def clusters(self) -> dict[str, str]:
        """The UIDs by ID of the clusters that have a leader or, if none has, of all with data."""
        with_data = [node for node in self.states.values() if node.cluster_id and not node.is_empty]
        found: dict[str, str] = {}
        for state in [node for node in with_data if node.has_leader] or with_data:
            found[state.cluster_id] = found.get(state.cluster_id) or state.cluster_uid
        return found

    def restored(self, request: RestoreRequest) -> dict[str, NodeState]:
        """Return the nodes whose data comes from this request, or from a restore after it."""
        return {
            node: state
            for node, state in self.states.items()
            if not state.is_empty and any(map(request.created, state.history))
        }


class Claim(Struct, frozen=True):
    node: str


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


Step = Claim | Load | Stage | Switch | Wait | Abort | Finished

_IN_PROGRESS = Wait("another Job is running the restore")


def next_step(attempt: Attempt, survey: Survey, progress: Progress) -> Step:
    if survey.restored(attempt.request):
        step = _after_commit(attempt.request, survey, progress)
        is_passive = attempt.role in (Role.FOLLOW, Role.WAIT)
        return _IN_PROGRESS if is_passive and isinstance(step, Switch) else step
    return _reason_not_to_start(attempt, survey, progress) or _before_commit(
        attempt, survey, progress.loaded
    )


def _reason_not_to_start(attempt: Attempt, survey: Survey, progress: Progress) -> Step | None:
    """Return the step of a Job that must leave the request alone, or None if it may run it."""
    is_holder = attempt.name in survey.holders
    is_standing_by = attempt.role not in (Role.START, Role.WAIT) and not is_holder
    if why := _why_closed(attempt.request, survey):
        is_harmless = is_standing_by and survey.has_leader
        return Finished(f"{why}. The cluster keeps its data") if is_harmless else Abort(why)
    if survey.holders - {attempt.name}:
        return Abort("two Jobs have started the restore at once") if is_holder else _IN_PROGRESS
    if attempt.role is Role.WAIT:
        return _absence(survey, survey.voters) or Wait("no Job has started the restore yet")
    if is_standing_by:
        return _reason_to_stand_by(attempt, survey, progress)
    if attempt.role is not Role.START and survey.has_leader:
        return Abort("the cluster has a leader again, so the restore would discard new writes")
    return None


def _absence(survey: Survey, nodes: Collection[str]) -> Wait | None:
    absent = [node for node in nodes if node in survey.absent]
    return Wait(f"{absent[0]}: {survey.absent[absent[0]]}") if absent else None


def _why_closed(request: RestoreRequest, survey: Survey) -> str:
    """Say why the request does not run any more, or return ""."""
    if survey.failure:
        return survey.failure
    if not (survey.has_leader or survey.has_all_voters):
        return ""  # An absent voter may know that it was carried out.
    if any(map(request.has_id_of, survey.history)):
        return f"a restore with the ID {request.name} was already done"
    if request.closed in survey.history:
        return f"restore {request.name} ended with an earlier operation, and does not run again"
    return ""


def _reason_to_stand_by(attempt: Attempt, survey: Survey, progress: Progress) -> Step | None:
    """Return the step of a Job that is not the hook, or None if it must start the restore."""
    only_hooks = "an install or upgrade starts a restore with its hooks, and a rollback never does"
    if survey.has_leader:
        if progress.is_settled:
            return Finished(f"this Job changed no data: {only_hooks}{_unready_note(survey)}")
        return Wait("the cluster has a leader, so only a hook can start the restore")
    if absence := _absence(survey, survey.voters):
        return absence
    if attempt.role is not Role.START_WITHOUT_LEADER:
        return Wait(
            f"the cluster has no leader, but {only_hooks}. If none is running, upgrade with "
            f"{_NEW_VALUES}"
        )
    return None if progress.is_settled else Wait("checking that the cluster elects no leader")


def _unready_note(survey: Survey) -> str:
    unready = [node for node, state in survey.states.items() if not state.has_leader]
    if not unready:
        return ""
    return (
        f". `helm --wait` and Argo CD run that hook only when all pods are ready, so check "
        f"{', '.join(unready)}"
    )


def _before_commit(attempt: Attempt, survey: Survey, loaded: str) -> Step:
    states, survivor = survey.states, attempt.survivor
    needed = (*survey.voters, survivor) if survivor else survey.voters
    for node in needed:
        if node in states and states[node].holder == "":
            return Claim(node)
    if absence := _absence(survey, needed):
        return absence
    if why := _objection(attempt, survey) or (survivor and _survivor_problem(survivor, states)):
        return Abort(why)
    if not loaded:
        return Load()
    missing = [voter for voter in survey.voters if states[voter].staged != loaded]
    return Stage(missing[0]) if missing else Switch(survey.voters[0], loaded)


def _objection(attempt: Attempt, survey: Survey) -> str:
    """Say why ``restore.replaces`` does not permit the restore, or return ""."""
    replaces, clusters = attempt.request.replaces, survey.clusters
    if (token := attempt.request.token) is not None:
        return _expiry_problem(token, attempt.started_s) or _identity_problem(token, clusters)
    if replaces and clusters.keys() - {replaces}:
        found = " and ".join(sorted(clusters))
        return f"restore.replaces is {replaces}, but this is cluster {found}"
    return ""


def _expiry_problem(token: ReplaceToken, now_s: float) -> str:
    expiry = f"{token.expiry:%Y-%m-%d %H:%M} UTC"
    if now_s > token.expires_s:
        return f"restore.replaces expired at {expiry}"
    if token.expires_s - now_s > LIFETIME_S + _CLOCK_SKEW_S:
        return f"restore.replaces expires at {expiry}, more than two hours from now"
    return ""


def _identity_problem(token: ReplaceToken, clusters: Mapping[str, str]) -> str:
    if not clusters:
        return ""
    if token.cluster_id not in clusters:
        found = " and ".join(sorted(clusters))
        return f"restore.replaces is for cluster {token.cluster_id}, but this is cluster {found}"
    uid = clusters[token.cluster_id]
    if token.cluster_uid == (uid or UNKNOWN_UID):
        return ""
    if not uid:
        return "restore.replaces cannot be checked, because no node reports the cluster's UID"
    return (
        f"restore.replaces is for another cluster, with the UID {token.cluster_uid}, but this one "
        f"has the UID {uid}. Check the Kubernetes context and the values file"
    )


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


def _after_commit(request: RestoreRequest, survey: Survey, progress: Progress) -> Step:
    restored = survey.restored(request).values()
    if not all(request.created(state.cluster_id) for state in restored):
        return _superseded(request, survey, progress)
    newest = max(restored, key=lambda state: state.has_leader)
    cluster_id = newest.cluster_id
    others = {node: one for node, one in survey.states.items() if one.cluster_id != cluster_id}
    for node, state in others.items():
        if state.staged == cluster_id:
            return Switch(node, cluster_id)
    if not newest.has_leader:
        if progress.is_settled and 2 * len(others.keys() & survey.voters) >= len(survey.voters):
            return Abort(f"no majority of the voters has the data of restore {request.name}")
        return Wait(f"the restored cluster {cluster_id} has no leader")
    for node, state in others.items():
        if not state.is_empty:
            return Switch(node, "")
    return _completion(request, cluster_id, survey, progress)


def _superseded(request: RestoreRequest, survey: Survey, progress: Progress) -> Step:
    done = f"restore {request.name} was done before a later one"
    if survey.has_leader:
        return Finished(f"{done}, so this Job changed no data")
    why = f"{done}, and the cluster has no leader"
    return Abort(why) if progress.is_settled and survey.has_all_voters else Wait(why)


def _completion(
    request: RestoreRequest, cluster_id: str, survey: Survey, progress: Progress
) -> Wait | Finished:
    if not progress.is_witness:
        return Finished(
            f"restore {request.name} was done before this Job started, so this Job changed no "
            f"data: the cluster is {cluster_id}"
        )
    for voter in survey.voters:
        if voter in survey.states and survey.states[voter].is_empty:
            return Wait(f"{voter} is empty, and has not joined the restored cluster yet")
    message = f"restore {request.name} is complete: the cluster is {cluster_id}"
    if survey.absent:
        pending = ", ".join(survey.absent)
        message += f". These nodes have not confirmed it, and join it automatically: {pending}"
    return Finished(message)


def staged_directories(survey: Survey, cluster_id: str) -> dict[str, str]:
    """Return the UIDs of the voters' new data directories, for the first snapshot to register.

    A voter that never starts with its staged data then counts as one that has lost its disk, and
    the leader replaces it. Nodes of release 0.7.0 are left out, because they choose a random UID.
    """
    voters = [voter for voter in survey.voters if survey.states[voter].holder is not None]
    return {voter: directory_uid(cluster_id, voter) for voter in voters}


def warning(request: RestoreRequest, survey: Survey) -> str:
    """Return a warning if the request replaces data that it does not name with a token, or ""."""
    if request.token is not None or not survey.clusters:
        return ""
    return (
        "these values can also replace the data of another cluster, and do not expire. Remove them "
        "after the restore, and next time set restore.replaces to the value from `kvorum status`"
    )


def consequences(attempt: Attempt, survey: Survey, switched: Collection[str]) -> str:
    """Say what a failed request has done to the data, and what to do next.

    ``survey`` is from after the request was closed. ``switched`` are the nodes that have confirmed
    their switch, and may not respond because they are restarting.
    """
    restored = survey.restored(attempt.request).items()
    changed = {node for node, state in restored if attempt.request.created(state.cluster_id)}
    changed |= survey.absent.keys() & switched
    unknown = [node for node in survey.voters if node in survey.absent and node not in changed]
    if 2 * len(changed & {*survey.voters}) > len(survey.voters):
        return (
            "The data was replaced, and is served whenever a majority of the voters runs. Another "
            "restore would discard the writes since then."
        )
    facts = []
    if changed:
        facts.append(f"The restored data is on a minority: {', '.join(sorted(changed))}.")
    if unknown:
        facts.append(f"It is unknown whether the data of {', '.join(unknown)} was replaced.")
    done = " ".join(facts) or "No data was changed."
    return f"{done} {_advice(attempt, survey, is_split=bool(changed))}"


def _advice(attempt: Attempt, survey: Survey, *, is_split: bool) -> str:
    clusters, values = survey.clusters, _NEW_VALUES
    if clusters and not any(clusters.values()):  # Such nodes may not respond to `kvorum status`.
        token = ReplaceToken.issue("", min(clusters), attempt.started_s)
        values = f"a new restore.id and restore.replaces={token}"
    if survey.has_leader:
        repair = "Replace the volumes of that minority first. " if is_split else ""
        return f"{repair}To restore, set {values}; otherwise remove the restore values."
    if not survey.has_all_voters:
        return f"Start all voters. To restore, set {values}; otherwise remove the restore values."
    if clusters:
        return f"The cluster has no leader. Set restore.from or restore.fromPod, with {values}."
    return (
        "The cluster is empty, and does not start. To restore, set a new restore.id and no "
        "restore.replaces. To start without data, remove the restore values."
    )
