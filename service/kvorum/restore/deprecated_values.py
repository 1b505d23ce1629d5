"""The rules of the chart's deprecated ``restore`` values. They are frozen, and do no I/O.

These values *configure* a request in a file on each node. Values come back, by a rollback, a revert
or a retry, so the request is tied to an *operation*: the install or upgrade that introduces it. The
chart gives each a name, and names all later upgrades ``kept``. Without cluster access, it cannot
distinguish any of them.

A configured request is open from when a node sees it. Besides the cases that apply to every request
(:mod:`.participant`), the node closes it in these:

- No attempt has claimed it, and the node has had a leader for ``CLAIM_WITHIN_S``. Time without a
  leader does not count, because no write is acknowledged then, and a new release may start slowly.
- It is withdrawn, or another operation delivers it again.
- The node has seen it with ``restore.replaces``, and that value was dropped.
- A command is claimed.

Helm applies the same objects in a rollback as in the original operation, and only its hooks differ.
So only a hook of an install or upgrade replaces data that is being served. But `helm --wait` and
Argo CD run that hook only when the pods are ready, so an ordinary Job restores a cluster that has
no leader (:class:`.steps.Role`).
"""

from collections.abc import Mapping

from msgspec import Struct
from msgspec.structs import replace

from kvorum.restore import consent
from kvorum.restore.advice import restore_command
from kvorum.restore.lineage import Opening, RestoreHistory
from kvorum.restore.request import RestoreRequest
from kvorum.restore.steps import (
    Abort,
    Attempt,
    Finished,
    Progress,
    Role,
    Step,
    Wait,
    wait_for_absent,
)
from kvorum.restore.survey import Survey
from kvorum.schemas.replace_token import UNKNOWN_UID, ReplaceToken

CLAIM_WITHIN_S = 600.0
"""Long enough for `helm upgrade --wait` to replace the pods before it runs its hook."""

_KEPT = "kept"
"""The operation of an upgrade that found the request in the release already."""

DEPRECATION = (
    "the restore values are deprecated, because Helm can run them later than intended. Remove "
    "them afterwards, and next time use `kvorum rollout restore-job`, or the bootstrap values"
)


# --- On a node -------------------------------------------------------------------------------


class Configured(Struct, frozen=True):
    """The request in a node's file, if there is one, and the operation that delivered it."""

    request: RestoreRequest | None = None
    operation: str = ""

    def recorded_in(self, history: RestoreHistory) -> RestoreHistory:
        """Return the history with this request opened, and all earlier configured ones closed."""
        closed = set()
        current = None
        if (request := self.request) is not None:
            opening = Opening(request.digest, self.operation)
            history |= RestoreHistory(openings=frozenset({opening}))
            # A later upgrade that only keeps the values must not run them.
            current = None if self.operation == _KEPT else opening
            if request.replaces:
                closed.add(request.digest_without_replaces)
        for opening in history.openings:
            if opening.command is None and replace(opening, attempt="") != current:
                closed.add(opening.digest)
        return history | RestoreHistory(closed=frozenset(closed))

    def mismatch(self, request: RestoreRequest, operation: str) -> str:
        """Say why the node cannot serve a Job with this request and operation, or return ""."""
        if request.is_command:
            return ""
        if request != self.request:
            return "it has another restore request"
        if operation and self.operation and operation != self.operation:
            return "it has the request of another install or upgrade"
        return ""


class ClaimTimer:
    """Measures how long each request has stayed unclaimed while the node had a leader."""

    def __init__(self) -> None:
        self._since_s: dict[RestoreRequest, float] = {}

    def why_expired(self, request: RestoreRequest, now_s: float, *, has_leader: bool) -> str:
        """Note that the request is still unclaimed. Say why it must be closed, or return ""."""
        if request not in self._since_s or not has_leader:
            self._since_s[request] = now_s
        if now_s - self._since_s[request] > CLAIM_WITHIN_S:
            return f"no Job has started it within {CLAIM_WITHIN_S / 60:g} minutes"
        return ""


# --- Which Job may start the restore ---------------------------------------------------------


def harmless_closure(attempt: Attempt, survey: Survey, why: str) -> Finished | None:
    """Let a Job that is not the hook succeed on a serving cluster whose request is closed."""
    is_standing_by = attempt.role not in (Role.START, Role.WAIT)
    if is_standing_by and attempt.name not in survey.holders and survey.has_leader:
        return Finished(f"{why}. The cluster keeps its data")
    return None


def reason_not_to_start(attempt: Attempt, survey: Survey, progress: Progress) -> Step | None:
    """Return the step of a Job whose role keeps it from running an open request, or None."""
    if attempt.role is Role.START:
        return None
    if attempt.name not in survey.holders:
        return _reason_to_stand_by(attempt, survey, progress)
    if survey.has_leader:
        return Abort("the cluster has a leader again, so the restore would discard new writes")
    return None


def _reason_to_stand_by(attempt: Attempt, survey: Survey, progress: Progress) -> Step | None:
    """Return the step of a Job that is not the hook, or None if it must start the restore."""
    only_hooks = "an install or upgrade starts a restore with its hooks, and a rollback never does"
    if survey.has_leader:
        if progress.is_settled:
            fact = f"restore {attempt.request.name} has not run on this cluster"
            return Finished(f"{fact}: {only_hooks}{_unready_note(survey)}")
        return Wait("the cluster has a leader, so only a hook can start the restore")
    if absence := wait_for_absent(survey, survey.voters):
        return absence
    if attempt.role is not Role.START_WITHOUT_LEADER:
        command = restore_command(next(iter(survey.current)), "--from BACKUP")
        return Wait(
            f"the cluster has no leader, but {only_hooks}. If none is running, restore with "
            f"`{command}`"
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


# --- Which data may be replaced --------------------------------------------------------------


def objection(request: RestoreRequest, survey: Survey, now_s: float) -> str:
    """Say why a configured request must not replace the nodes' data, or return ""."""
    replaces = request.replaces
    token = request.token
    clusters = survey.clusters
    if request.is_bootstrap:
        return consent.objection(request, survey, now_s)
    if token is not None:
        expiry = consent.expiry_problem("restore.replaces", token, now_s)
        return expiry or _other_cluster(token, clusters)
    if replaces and clusters.keys() - {replaces}:
        found = " and ".join(sorted(clusters))
        return f"restore.replaces is {replaces}, but this is cluster {found}"
    return ""


def _other_cluster(token: ReplaceToken, clusters: Mapping[str, str]) -> str:
    """Say how the cluster differs from what ``restore.replaces`` names, or return ""."""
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


def warning(request: RestoreRequest, survey: Survey) -> str:
    """Return the warning about a request that is about to be loaded, or ""."""
    if request.is_command:
        return ""
    if request.token is not None or not survey.clusters:
        return DEPRECATION
    return f"{DEPRECATION}. These can also replace the data of another cluster, and do not expire"
