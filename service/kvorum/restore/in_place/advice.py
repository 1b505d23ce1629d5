"""Messages to operators about a restore: in the Job's log, and in a pod's status."""

from collections.abc import Collection, Sequence

from msgspec import Struct

from kvorum.restore.in_place.lineage import Failure, Replacement, minute_text
from kvorum.restore.in_place.node_state import NodeState, Survey
from kvorum.restore.in_place.request import RestoreRequest
from kvorum.util.addresses import pod_of, short_name
from kvorum.util.shell import option_text, shell_line

NOTICE_S = 7 * 24 * 3600
"""How long the status notes a restore."""

GUIDE = "docs/how-to/restore-on-kubernetes.md"


def kubectl_for(node: str) -> str:
    """Return the start of a kubectl command in the namespace of the pod with this peer address."""
    pod = pod_of(node)
    return "kubectl" if pod is None else shell_line(["kubectl", "-n", pod[1]])


def restore_command(node: str, options: str) -> str:
    """Return the pipeline that starts a restore, for the pod with this peer address."""
    pod = shell_line([short_name(node)])
    kubectl = kubectl_for(node)
    return f"{kubectl} exec {pod} -- kvorum rollout restore-job {options} | {kubectl} create -f -"


def undo_advice(voters: Sequence[str], replaced: str) -> str:
    command = restore_command(voters[0], option_text("--undo-to", replaced))
    return f"each node has kept its old data. To undo this restore, run: {command}"


def finishing_command(restored_node: str) -> str:
    """Return the command that gives all voters the data of one that has switched."""
    return restore_command(restored_node, option_text("--from-node", short_name(restored_node)))


def consequences(
    request: RestoreRequest, survey: Survey, switched: Collection[str], *, is_untouched: bool
) -> str:
    """Say what a failed request has done to the data, and what to do next.

    ``survey`` is from after the request was closed. ``switched`` are the nodes that have confirmed
    their switch, and may not respond because they are restarting. ``is_untouched`` means that no
    other node can have switched.
    """
    restored = survey.restored(request).items()
    changed = {node for node, state in restored if request.created(state.cluster_id)}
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
    if unknown and not is_untouched:
        facts.append(f"It is unknown whether the data of {', '.join(unknown)} was replaced.")
    done = " ".join(facts) or "No data was changed."
    return f"{done} {_next_steps(request, survey, changed)}"


def _next_steps(request: RestoreRequest, survey: Survey, changed: Collection[str]) -> str:
    start = "" if survey.has_all_voters else "Start all voters. "
    if changed:
        command = finishing_command(min(changed))
        back = (
            " To keep the old data instead, copy any before-restore directories of that minority, "
            "and replace its volumes."
        )
        return f"{start}To finish the restore, run `{command}`.{back if survey.has_leader else ''}"
    if request.is_bootstrap:
        return (
            f"{start}To try again, delete this Job, and upgrade or sync. To start without data, "
            "remove the bootstrap values."
        )
    pod = next(iter(survey.current), survey.voters[0])
    return f"{start}To restore, run `{restore_command(pod, '…')}`."


def failure_text(failure: Failure) -> str:
    name = failure.request.name
    outcome = "was cancelled" if failure.is_cancelled else "failed"
    return f"the last restore, {name}, {outcome} at {minute_text(failure.time_s)}"


class Notices(Struct, frozen=True):
    """The messages of the node at ``address``. Nodes in the same state give the same status."""

    address: str
    voters: Sequence[str]
    job_prefix: str  # the name of a command's Job, without that of the request

    def status(self, node: NodeState, waiting: Sequence[RestoreRequest], now_s: float) -> str:
        """Return the note for the status, or "". ``waiting`` are the node's open requests."""
        if waiting:
            return "; ".join(map(self._waiting, waiting))
        if unfinished := node.unfinished:
            return self._unfinished(unfinished)
        notes = []
        failure = node.history.last_failure_of(node.cluster_id)
        if failure is not None and now_s - failure.time_s < NOTICE_S:
            notes.append(self._failed(failure, has_leader=node.has_leader))
        record = node.history.replacement_of(node.cluster_id)
        if record is not None and not node.is_empty and now_s - record.time_s < NOTICE_S:
            notes.append(self._replaced(record))
        return ". Before that, ".join(notes)

    def awaiting_bootstrap(self) -> str:
        """Say what an empty node waits for. It cannot know whether its release is new."""
        command = restore_command(self.voters[0], "--from BACKUP")
        return (
            "this node is empty, and waits for the bootstrap Job or to join its cluster. If all "
            f"volumes were lost, restore the newest backup with `{command}` before any upgrade or "
            f"sync, which can fill the cluster from bootstrap.from; see {GUIDE}. If the Job has "
            "failed, read its log. To start without data, remove the bootstrap values"
        )

    def _waiting(self, request: RestoreRequest) -> str:
        if request.is_bootstrap:
            return "the bootstrap Job has started, and fills the cluster once all pods are running"
        job = self.job_prefix + request.name
        cancel = f"{kubectl_for(self.address)} delete job {job} --cascade=foreground"
        return (
            f"restore {request.name} is waiting to REPLACE ALL DATA, and does so once every voter "
            f"is running and has its copy. To cancel it, run `{cancel}`"
        )

    def _failed(self, failure: Failure, *, has_leader: bool) -> str:
        text = failure_text(failure)
        request = failure.request
        if has_leader:  # Otherwise, a majority may have switched without this node.
            text += ", and the cluster kept its data"
        if not (request.is_bootstrap or failure.is_cancelled):
            job = self.job_prefix + request.name
            text += f". For the reason, run `{kubectl_for(self.address)} logs job/{job}`"
        return text

    def _unfinished(self, record: Replacement) -> str:
        return (
            f"{short_name(self.address)} was restored at {record.time_text} with {record.source}, "
            "and has had no leader since. If the restore Job is gone and most voters still have "
            f"the old data, finish the restore with `{finishing_command(self.address)}`. To keep "
            f"the old data instead, see {GUIDE}#if-the-job-was-killed-halfway"
        )

    def _replaced(self, record: Replacement) -> str:
        when = f"at {record.time_text} with {record.source}"
        if not record.former_cluster_id:
            return f"the cluster was filled {when}"
        command = restore_command(
            self.voters[0], option_text("--undo-to", record.former_cluster_id)
        )
        return f"the data was replaced {when}. To undo that, run `{command}`"
