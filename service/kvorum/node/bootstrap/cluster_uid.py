"""The cluster's UID, which distinguishes it from another cluster with the same addresses.

The cluster ID is derived from the initial members, so a cluster that is created again has the ID of
its predecessor. The UID is random. The leader proposes it as soon as the format level allows, and
the first one in the log is permanent. A cluster that continues another, after a restore or
``kvorum recover``, proposes the UID that it inherited instead.

Clients see both in the cluster *tag*, ``ID:UID``. :mod:`kvorum.client.wire.cluster_tag` describes
what they do with it.
"""

from collections.abc import Callable
from hashlib import sha256
from typing import Final

from kvorum.mvcc.commands import Introduce
from kvorum.mvcc.format_level import CLUSTER_UID_LEVEL
from kvorum.mvcc.member_records import CLUSTER
from kvorum.node.consensus.context import NodeContext

NO_TAG: Final = b"none"
"""The tag of a node without data. It may yet join a cluster with any ID."""

_RETRY_S: Final = 0.5


class ClusterUid:
    """Proposes the cluster's UID on the leader, and reports it on every node."""

    def __init__(self, context: NodeContext, *, propose: Callable[..., None]) -> None:
        self._context = context
        self._machine = context.machine
        self._propose = propose
        self._next_attempt_s = 0.0
        self._tagged_uid: str | None = None
        self._tag = NO_TAG

    @property
    def value(self) -> str:
        """The UID, or "" if the cluster has none or this node has not applied it yet."""
        return self._machine.cluster_uid or self._context.options.initial_cluster_uid

    def tag(self) -> bytes:
        """Return ``ID:UID``, only the ID while there is no UID, or ``NO_TAG``."""
        machine = self._machine
        if machine.cluster_uid != self._tagged_uid and machine.applied_index:
            self._tagged_uid = machine.cluster_uid
            self._tag = f"{self._context.options.cluster_id}:{self.value}".rstrip(":").encode()
        return self._tag

    @property
    def is_awaited(self) -> bool:
        """Whether a new cluster is about to get its UID, which its first clients should learn."""
        machine = self._machine
        is_new = machine.revision <= 1 and not len(machine.store)  # Revision 1 needs no write.
        return not machine.cluster_uid and is_new

    def tick(self) -> None:
        context = self._context
        if self._machine.cluster_uid or self._machine.level < CLUSTER_UID_LEVEL:
            return
        now_s = context.clock.monotonic_s()
        if context.leadership.is_leader and now_s >= self._next_attempt_s:
            self._next_attempt_s = now_s + _RETRY_S
            # The incarnation is random, but request ids must not be guessable from the tag.
            random_uid = sha256(b"%d" % context.options.incarnation).hexdigest()[:16]
            self._propose(Introduce, CLUSTER, self.value or random_uid, "")
