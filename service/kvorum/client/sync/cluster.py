# Generated from ../aio/cluster.py by tools/generate_client.py.
"""The cluster itself."""

from kvorum.client import calls
from kvorum.client.errors import ClientError
from kvorum.client.model import Members, NodeStatus
from kvorum.client.retry import single_endpoint_router
from kvorum.client.sync.backup import Backup
from kvorum.client.sync.shell import Shell


class Cluster:
    """State, members, history and backups: ``client.cluster``."""

    def __init__(self, shell: Shell) -> None:
        self._shell = shell

    def members(self, *, timeout_s: float | None = None) -> Members:
        """The membership; what only the leader knows is None if another node answered."""
        return self._shell.run(calls.members(), timeout_s)

    def status(self, *, timeout_s: float = 3.0) -> tuple[NodeStatus, ...]:
        """What each endpoint says of itself, all asked at once; never raises for a silent one."""

        def ask(endpoint: str) -> NodeStatus:
            try:
                router = single_endpoint_router(endpoint)
                return self._shell.run(calls.node_status(), timeout_s, router=router)
            except ClientError as error:
                return NodeStatus(endpoint, error=error.detail)

        return self._shell.each(ask, self._shell.router.endpoints)

    def add(self, address: str, *, timeout_s: float | None = None) -> Members:
        """Add the node at this peer address as a learner, before it is started.

        This and the other changes of members and leadership have no request id, so none is sent
        again when its outcome is unknown: see :meth:`members` after an :class:`OutcomeUnknown`.
        """
        return self._shell.run(calls.add_member(address), timeout_s)

    def promote(self, member: str, *, timeout_s: float | None = None) -> Members:
        """Make a learner a voter; ``member`` is its id, its address or its name.

        :class:`Conflict` if it has not caught up.
        """
        return self._shell.run(calls.promote_member(member), timeout_s)

    def remove(self, member: str, *, timeout_s: float | None = None) -> Members:
        """Remove a member for good: its id never comes back."""
        return self._shell.run(calls.remove_member(member), timeout_s)

    def drain(self, member: str, seconds: float, *, timeout_s: float | None = None) -> Members:
        """Let a node be not ready for so long, so that load balancers pass it by; 0 ends that.

        Only the node itself can do it: make a client for its endpoint alone.
        """
        return self._shell.run(calls.drain_member(member, seconds), timeout_s)

    def transfer(self, member: str | None = None, *, timeout_s: float | None = None) -> str:
        """Let this member lead, or whichever has the most of the log; the new leader's name."""
        return self._shell.run(calls.transfer_leadership(member), timeout_s)

    def compact(
        self,
        revision: int | None = None,
        *,
        keep_revisions: int | None = None,
        request_id: str = "",
        timeout_s: float | None = None,
    ) -> int:
        """Forget what came before ``revision``, or all but so many; the oldest that is left."""
        call = calls.compact(revision, keep_revisions=keep_revisions, request_id=request_id)
        return self._shell.run(call, timeout_s)

    def snapshot(self, *, timeout_s: float | None = None, stale: bool = False) -> Backup:
        """A backup of the whole store as a file's bytes; ``timeout_s`` is for its beginning.

        Without it, a node that was found may take ten minutes to make one. ``stale``: what the node
        has, which is possible also without a leader.
        """
        return Backup(self._shell, timeout_s, stale=stale)
