# Generated from ../aio/cluster.py by tools/generate_client.py.
"""Cluster status, membership, compaction and backups."""

from kvorum.client.errors import ClientError
from kvorum.client.model import Duration, Members, NodeStatus
from kvorum.client.request import to_seconds
from kvorum.client.sync.backup import Backup
from kvorum.client.sync.executor import Namespace
from kvorum.client.wire import calls


class Cluster(Namespace):
    """Cluster administration, available as ``client.cluster``.

    A ``member`` argument is a member's ID, peer address or name. Membership and leadership changes
    have no request ID, so they are not retried if their outcome is unknown. After
    ``OutcomeUnknown``, check the result with :meth:`members`.
    """

    def members(self, *, timeout_s: Duration | None = None) -> Members:
        """Return the membership. Replication progress is included only if the leader responds."""
        return self._run(calls.members(), timeout_s)

    def status(self, *, timeout_s: Duration = 3.0) -> tuple[NodeStatus, ...]:
        """Query all endpoints concurrently, and return the status of each.

        An endpoint that fails does not cause an exception; its status has ``error`` set.
        """

        def query(endpoint: str) -> NodeStatus:
            try:
                router = self._executor.status_router(endpoint)
                return self._run(calls.node_status(), timeout_s, router=router)
            except ClientError as error:
                return NodeStatus(endpoint, error=error.detail)

        return self._executor.query_each(query, self._executor.router.endpoints)

    def add(self, address: str, *, timeout_s: Duration | None = None) -> Members:
        """Add the node with this peer address as a learner. Call this before starting the node."""
        return self._run(calls.add_member(address), timeout_s)

    def promote(self, member: str, *, timeout_s: Duration | None = None) -> Members:
        """Promote a learner to a voter. Raise ``Conflict`` if it has not caught up."""
        return self._run(calls.promote_member(member), timeout_s)

    def remove(self, member: str, *, timeout_s: Duration | None = None) -> Members:
        """Remove a member permanently. Its ID can never rejoin the cluster."""
        return self._run(calls.remove_member(member), timeout_s)

    def drain(
        self, member: str, seconds: Duration, *, timeout_s: Duration | None = None
    ) -> Members:
        """Make a node report not ready for ``seconds``, so that load balancers avoid it.

        0 ends the drain. The request must reach that node, so use a client that has only its
        endpoint.
        """
        return self._run(calls.drain_member(member, to_seconds(seconds)), timeout_s)

    def transfer(self, member: str | None = None, *, timeout_s: Duration | None = None) -> str:
        """Transfer leadership, and return the name of the new leader.

        Without ``member``, the voter with the most up-to-date log is chosen.
        """
        return self._run(calls.transfer_leadership(member), timeout_s)

    def compact(
        self,
        revision: int | None = None,
        *,
        keep_revisions: int | None = None,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> int:
        """Discard history, and return the oldest revision that remains.

        Pass either ``revision``, to discard the history before it, or ``keep_revisions``, to keep
        that many recent revisions. Current values and retained histories are never discarded.
        """
        call = calls.compact(revision, keep_revisions=keep_revisions, request_id=request_id)
        return self._run(call, timeout_s)

    def snapshot(self, *, timeout_s: Duration | None = None, stale: bool = False) -> Backup:
        """Return a download of a backup of the whole store. Open it with ``with``.

        Args:
            timeout_s: The time limit until the download starts. By default, a node that was reached
                has ten minutes to prepare the snapshot.
            stale: Back up one node's local state, which also works without a leader.
        """
        return Backup(self._executor, to_seconds(timeout_s), stale=stale)
