"""The decisions of a restore of a whole cluster, as a function of what its nodes report.

One coordinator reads the backup, so only it needs the key and the backups, and all nodes get the
same point. Each node has a :mod:`~kvorum.restore.participant` that follows its calls:

1. Claim the request on every voter. If any node has carried it out, continue at step 5. Reject it
   if it is closed, has expired or names other data (:mod:`kvorum.restore.consent`).
2. Load the backup, and turn it into the first snapshot of a new cluster.
3. Stage that snapshot on every voter. The old cluster still serves, and nothing is changed yet.
   If its users have changed since step 2, go back there.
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

from kvorum.restore.consent import objection
from kvorum.restore.lineage import minute_text
from kvorum.restore.node_state import NodeState
from kvorum.restore.request import RestoreRequest, directory_uid
from kvorum.restore.steps import (
    Abort,
    Attempt,
    Claim,
    Finished,
    Load,
    Progress,
    Repeated,
    Stage,
    Step,
    Switch,
    Wait,
    wait_for_absent,
)
from kvorum.restore.survey import Survey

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
