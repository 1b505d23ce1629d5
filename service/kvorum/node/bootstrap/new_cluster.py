"""What the first clients of a new cluster wait for: its UID, its first revision and its users."""

from collections.abc import Callable
from hashlib import sha256
from typing import Final

from kvorum.mvcc.cluster.members import CLUSTER
from kvorum.mvcc.commands import Begin, Introduce, Mode
from kvorum.mvcc.format_level import BEGIN_LEVEL, CLUSTER_UID_LEVEL
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.restrictions import Cause

NO_TAG: Final = b"none"
"""The tag of a node without data. It may yet join a cluster with any ID."""

_RETRY_S: Final = 0.5


class ClusterUid:
    """Proposes the cluster's UID on the leader, and reports it on every node.

    The cluster ID is derived from the initial members, so a cluster that is created again has the
    ID of its predecessor. The UID is random. The leader proposes it as soon as the format level
    allows, and the first one in the log is permanent. A cluster that continues another, after a
    restore or ``kvorum recover``, proposes the UID that it inherited instead.

    Clients see both in the cluster *tag*, ``ID:UID``. :mod:`kvorum.client.wire.cluster_tag`
    describes what they do with it.
    """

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


class FirstRevision:
    """Moves an empty store to revision 1, because etcd clients treat revision 0 as an error.

    A node that serves the etcd API proposes this as early as possible, and is not ready until then.
    The first write thus creates revision 2, as in etcd.
    """

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._machine = context.machine
        self._writes = InternalWrites("begin", context.options, proposals)
        self._leadership = context.leadership
        self._clock = context.clock
        self._begins_at_one = context.options.begins_at_one
        self._next_attempt_s = 0.0

    @property
    def is_awaited(self) -> bool:
        return self._begins_at_one and not self._machine.revision

    def tick(self) -> None:
        if not self.is_awaited or self._machine.level < BEGIN_LEVEL:
            return
        now_s = self._clock.monotonic_s()
        if self._leadership.leader is not None and now_s >= self._next_attempt_s:
            self._next_attempt_s = now_s + _RETRY_S
            self._writes.write(Begin)


class FirstUsers:
    """Blocks clients from the node's start until the users of AUTH_SETUP_DIR protect the store."""

    def __init__(self, context: NodeContext) -> None:
        self._machine = context.machine
        self._restrictions = context.restrictions
        self._least = Mode.OPTIONAL if context.options.allows_anonymous else Mode.ON
        self.is_done = not context.options.begins_with_users
        """Set when the set-up has finished. An operator's later change of the mode then applies."""

    @property
    def are_in_effect(self) -> bool:
        """Whether authentication is required, or is optional on a node with ALLOW_ANONYMOUS."""
        return self._machine.users.mode >= self._least

    @property
    def are_awaited(self) -> bool:
        """Whether clients must be rejected because authentication is not enabled yet.

        A node whose log is damaged only looks new: it runs on empty storage, and rejects clients.
        """
        return not (self.is_done or self.are_in_effect or self._restrictions.has(Cause.LOG_DAMAGED))

    def reason(self) -> str:
        """Return the error message for clients while the initial users are missing, or ""."""
        if not self.are_awaited:
            return ""
        return "the cluster is creating its initial users (AUTH_SETUP_DIR)"
