"""The decisions of a restore of a whole cluster, as a function of what its nodes report.

One coordinator reads the backup, so only it needs the key and the backups, and all nodes get the
same point. Each node has a :mod:`.participant` that follows its calls:

1. Claim the request on every voter. If any node has carried it out, continue at step 5. Reject it
   if it is closed, has expired or names other data (:func:`objection`).
2. Load the backup, and turn it into the first snapshot of a new cluster.
3. Stage that snapshot on every voter. The old cluster still serves, and nothing is changed yet.
   Then seal its users: until the request ends, no node acknowledges a change of them. If they have
   changed since step 2, go back there.
4. Switch the first voter. This is the commit point: a Job that must stop cancels the restore before
   it, and finishes the restore after it.
5. Switch the other voters. The old cluster loses its majority when the new one gains it.
6. Empty the nodes that have other data, such as read replicas, so that they join the new cluster.
   A node that is down does that by itself, when the handshake says that its cluster was replaced.

A restore needs all voters: one that is absent could be the only one that knows that it was done
before. If it fails, the coordinator closes the request. Nodes then discard their staged data, so
what :func:`.advice.consequences` says about them stays true. That also holds after the commit
point, because an old majority keeps acknowledging writes, which a late switch would discard.

Every node keeps the data that it sets aside. An :mod:`.undo` restores the newest such copy.
"""

from collections.abc import Collection, Mapping

from msgspec import Struct

from kvorum.restore.in_place.lineage import minute_text
from kvorum.restore.in_place.node_state import NodeState, Survey
from kvorum.restore.in_place.request import (
    EMPTY,
    UNKNOWN_UID,
    VALID_S,
    ReplaceToken,
    RestoreRequest,
    directory_uid,
)
from kvorum.util.addresses import short_name

_CLOCK_SKEW_S = 900
"""How far ahead the clock of the machine that issued a token may be."""


class Attempt(Struct, frozen=True, kw_only=True):
    """One Job's attempt at a request. ``name`` identifies the Job, in all its pods, to nodes."""

    request: RestoreRequest
    name: str
    started_s: float  # since 1970
    only_waits: bool = False  # it changes nothing, and succeeds when the restore is complete
    survivor: str = ""  # the node whose data is restored in place of a backup
    undoes: str = ""  # the replaced cluster whose data is restored in place of a backup


class Progress(Struct, frozen=True, kw_only=True):
    """What a coordinator remembers between steps."""

    loaded: str = ""  # the cluster ID of its snapshot
    saw_unfinished: bool = False  # it has seen the cluster before the restore was complete
    is_settled: bool = False  # the nodes have been in the same situation for a while
    is_untouched: bool = False  # it knows that no node has switched, not even an absent one
    is_stopping: bool = False  # its Job was deleted, or its pod evicted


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
    """Close the request, and fail."""

    why: str


class Repeated(Struct, frozen=True):
    """Fail, because another Job has carried out this command."""

    why: str


class Finished(Struct, frozen=True):
    """Succeed. ``replaced`` is the cluster that an undo would bring back, if there is one."""

    message: str
    replaced: str = ""


type Step = Claim | Load | Stage | Switch | Wait | Abort | Repeated | Finished


def wait_for_absent(survey: Survey, nodes: Collection[str]) -> Wait | None:
    """Return a step that waits for the first of ``nodes`` that has not responded, or None."""
    absent = [node for node in nodes if node in survey.absent]
    return Wait(f"{absent[0]}: {survey.absent[absent[0]]}") if absent else None


_IN_PROGRESS = Wait("another Job is running the restore")


def next_step(attempt: Attempt, survey: Survey, progress: Progress) -> Step:
    request = attempt.request
    if survey.restored(request):
        step = _repetition(attempt, survey) or _after_commit(attempt, survey, progress)
        return _IN_PROGRESS if attempt.only_waits and isinstance(step, Switch) else step
    if request.is_bootstrap and survey.has_data and attempt.name not in survey.holders:
        return Finished("a node has data, so the cluster is not filled from the backup")
    if progress.is_stopping:
        return _cancellation(request, survey, progress)
    return _reason_not_to_start(attempt, survey) or _before_commit(attempt, survey, progress.loaded)


# --- Before the commit point -----------------------------------------------------------------


def _cancellation(request: RestoreRequest, survey: Survey, progress: Progress) -> Wait | Abort:
    """Cancel the request, unless the first voter may be restarting with the restored data."""
    if not progress.is_untouched and (absence := wait_for_absent(survey, survey.voters[:1])):
        return absence
    return Abort(request.cancellation("its Job was deleted, or its pod evicted"))


def _reason_not_to_start(attempt: Attempt, survey: Survey) -> Step | None:
    """Return the step of a Job that must leave the request alone, or None if it may run it."""
    is_holder = attempt.name in survey.holders
    if why := _why_closed(attempt.request, survey):
        return Abort(why)
    if survey.holders - {attempt.name}:
        return Abort("two Jobs have started the restore at once") if is_holder else _IN_PROGRESS
    if attempt.only_waits:
        return wait_for_absent(survey, survey.voters) or Wait("no Job has restored the cluster yet")
    return None


def _why_closed(request: RestoreRequest, survey: Survey) -> str:
    """Say why the request does not run any more, or return ""."""
    if survey.failure:
        return survey.failure
    if not (survey.has_leader or survey.has_all_voters):
        return ""  # An absent voter may know that it was carried out.
    history = survey.history
    if any(map(request.created, history.clusters)):
        return f"restore {request.name} was already done"
    if request.digest in history.closed:
        return f"restore {request.name} has ended earlier, and does not run again"
    return ""


def _before_commit(attempt: Attempt, survey: Survey, loaded: str) -> Step:
    request = attempt.request
    states = survey.states
    needed = _needed_nodes(attempt, survey)
    absence = wait_for_absent(survey, needed)
    # A Job that is on the wrong cluster claims nothing there, and does not wait for a voter.
    # After the claim, an absent voter may be restarting with the restored data.
    is_evident = not absence or (survey.has_leader and not survey.holders)
    if is_evident and (why := objection(request, survey, attempt.started_s)):
        return Abort(why)
    for node in needed:
        if node in states and not states[node].holder:
            return Claim(node)
    if absence:
        return absence
    if why := _source_problem(attempt, states):
        return Abort(why)
    if not loaded:
        return Load()
    missing = [voter for voter in survey.voters if states[voter].staged != loaded]
    return Stage(missing[0]) if missing else Switch(survey.voters[0], loaded)


def _needed_nodes(attempt: Attempt, survey: Survey) -> tuple[str, ...]:
    """Return the nodes that must take part. A read replica may have the only copy of the data."""
    others: Collection[str] = ()
    if attempt.survivor:
        others = (attempt.survivor,)
    elif attempt.undoes:
        others = survey.states
    elif attempt.request.is_bootstrap:
        others = survey.absent
    return tuple(dict.fromkeys((*survey.voters, *others)))


def _source_problem(attempt: Attempt, states: Mapping[str, NodeState]) -> str:
    serving = {state.cluster_id for state in states.values() if state.has_leader}
    if attempt.undoes in serving:
        return f"cluster {attempt.undoes} has a leader, so there is nothing to undo"
    if not (survivor := attempt.survivor):
        return ""
    if states[survivor].is_empty:
        return f"{survivor} has no data to recover from"
    if states[survivor].cluster_id in serving:
        return (
            f"the cluster of {survivor} has a leader, so a recovery would lose its latest writes. "
            "Replace the lost volumes instead"
        )
    return ""


def replaced_cluster(request: RestoreRequest, survey: Survey) -> str:
    """Return the ID of the cluster that the request replaces, or "" if no node has data."""
    named = "" if request.token is None else request.token.cluster_id
    for state in survey.states.values():
        # An unfinished restore has never served, so an undo needs the cluster before it.
        if state.cluster_id == named and state.unfinished:
            named = state.unfinished.former_cluster_id
    return named if named in survey.clusters else min(survey.clusters, default="")


def staged_directories(survey: Survey, cluster_id: str) -> dict[str, str]:
    """Return the UIDs of the voters' new data directories, for the first snapshot to register.

    A voter that never starts with its staged data then counts as one that has lost its disk, and
    the leader replaces it.
    """
    return {voter: directory_uid(cluster_id, voter) for voter in survey.voters}


# --- After the commit point ------------------------------------------------------------------


def _after_commit(attempt: Attempt, survey: Survey, progress: Progress) -> Step:
    """Bring the remaining nodes into the restored cluster.

    Suppose that voter A has switched, B has the data staged, and C has discarded it. B is switched
    first. C is emptied only once A and B have a leader that can fill it. If B had discarded its
    data too, no leader could be elected, so the restore fails, and B and C keep the old cluster.
    """
    request = attempt.request
    restored = survey.restored(request).values()
    if not all(request.created(state.cluster_id) for state in restored):
        return _superseded(request, survey, progress)
    newest = max(restored, key=lambda state: state.has_leader)
    cluster_id = newest.cluster_id
    others = {node: seen for node, seen in survey.states.items() if seen.cluster_id != cluster_id}
    for node, state in others.items():
        if state.staged == cluster_id:
            return Switch(node, cluster_id)
    if not newest.has_leader:
        if progress.is_settled and 2 * len(others.keys() & survey.voters) >= len(survey.voters):
            return Abort(f"no majority of the voters has the data of restore {request.name}")
        return Wait(f"the restored cluster {cluster_id} has no leader")
    for node, state in others.items():
        if not (state.is_empty or request.is_bootstrap):
            return Switch(node, "")
    return _completion(attempt, cluster_id, survey, progress)


def _repetition(attempt: Attempt, survey: Survey) -> Repeated | None:
    """Reject a Job that was created from the saved manifest of a command that has run."""
    request = attempt.request
    for record in survey.history.replacements:
        if request.created(record.cluster_id) and record.attempt != attempt.name:
            when = minute_text(survey.history.switched_s(record))
            return Repeated(f"restore {request.name} ran at {when}, and does not run again")
    return None


def _superseded(request: RestoreRequest, survey: Survey, progress: Progress) -> Step:
    done = f"restore {request.name} was done, and a later one has replaced its data"
    if survey.has_leader:
        return Finished(done)
    why = f"{done}. The cluster has no leader"
    return Abort(why) if progress.is_settled and survey.has_all_voters else Wait(why)


def _completion(
    attempt: Attempt, cluster_id: str, survey: Survey, progress: Progress
) -> Wait | Finished:
    name = attempt.request.name
    record = survey.history.replacement_of(cluster_id)
    is_own = record is not None and record.attempt == attempt.name
    if not (is_own or progress.saw_unfinished):
        when = "earlier" if record is None else f"at {record.time_text}"
        return Finished(
            f"restore {name} was done {when}, and does not run again: the cluster is {cluster_id}"
        )
    for voter in survey.voters:
        if voter in survey.states and survey.states[voter].is_empty:
            return Wait(f"{voter} is empty, and has not joined the restored cluster yet")
    message = f"restore {name} is complete: the cluster is {cluster_id}"
    if survey.absent:
        pending = ", ".join(survey.absent)
        message += f". These nodes have not confirmed it, and join it automatically: {pending}"
    return Finished(message, "" if record is None else record.former_cluster_id)


def objection(request: RestoreRequest, survey: Survey, now_s: float) -> str:
    """Say why the request must not replace the nodes' data, or return ""."""
    if request.is_bootstrap:
        return "a node has data" if survey.has_data else ""
    if (token := request.token) is None:
        return "the manifest names no data to replace"
    return _expiry_problem(token, now_s) or _other_data(token, survey) or _other_voters(survey)


def _expiry_problem(token: ReplaceToken, now_s: float) -> str:
    expiry = f"{token.expiry:%Y-%m-%d %H:%M} UTC"
    if now_s > token.expires_s:
        return f"the manifest expired at {expiry}"
    if token.expires_s - now_s > VALID_S + _CLOCK_SKEW_S:
        return f"the manifest expires at {expiry}, more than {VALID_S // 60} minutes from now"
    return ""


def _other_data(token: ReplaceToken, survey: Survey) -> str:
    """Say how the nodes' data differs from what a command names, or return "".

    A node that an unfinished restore has switched also stands for the cluster that it has left.
    """
    named = (token.cluster_uid, token.cluster_id)
    current = survey.current
    switched = [
        state
        for state in survey.states.values()
        if state.unfinished and state.unfinished.former_cluster_id in survey.clusters
    ]
    if any(named in state.data_names for state in (*current.values(), *switched)):
        return ""
    node, state = next(iter(current.items()))
    found = _data_text(*state.data_names[0])
    return f"the manifest was made for {_data_text(*named)}, but {short_name(node)} has {found}"


def _other_voters(survey: Survey) -> str:
    """Name the voters that were added since the manifest was made. They would keep the old data."""
    voters = {voter for node in survey.states.values() if node.has_leader for voter in node.voters}
    if added := sorted(voters.difference(survey.voters)):
        names = ", ".join(map(short_name, added))
        return f"the manifest is for {len(survey.voters)} voters, but the cluster also has {names}"
    return ""


def _data_text(uid: str, cluster_id: str) -> str:
    if cluster_id == EMPTY:
        return f"the empty volume {uid}"
    if cluster_id == UNKNOWN_UID:
        return "unreadable data"
    return f"the data of cluster {cluster_id} (UID {uid})"
