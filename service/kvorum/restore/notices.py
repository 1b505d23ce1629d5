"""What a pod's status says about restores: the one that is waiting, or how the last one ended."""

from collections.abc import Sequence

from msgspec import Struct

from kvorum.restore.advice import GUIDE, NOTICE_S, finishing_command, kubectl_for, restore_command
from kvorum.restore.lineage import Failure, Replacement, minute_text
from kvorum.restore.node_state import NodeState
from kvorum.restore.request import RestoreRequest
from kvorum.util.addresses import short_name
from kvorum.util.shell import option_text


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
