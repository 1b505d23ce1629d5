"""Records what a member's data directory knows in the log: its id, its name and its origin."""

from kvorum.mvcc.cluster.members import restore_record_id
from kvorum.mvcc.commands import Advertise, Introduce
from kvorum.mvcc.format_level import CLIENT_ADDRESSES_LEVEL
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.proposals import Proposals
from kvorum.node.restrictions import Cause


class SelfIntroduction:
    """Records this member's id, data directory and name in the log, retrying until it succeeds.

    This binds the member id to the data directory. If the directory is lost, its replacement is not
    mistaken for this member, whose votes and acknowledgements it does not have (§3.8).

    The member also records its client address, so that every node can list that address while the
    member is down.
    """

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._options = context.options
        self._raft = context.raft
        self._machine = context.machine
        self._writes = InternalWrites("introduce", context.options, proposals)
        self._leadership = context.leadership
        self._restrictions = context.restrictions
        self._clock = context.clock
        self._next_attempt_s = 0.0
        self._was_introduced = False

    def tick(self) -> None:
        """Propose this member's name, data directory id and address if the log lacks them.

        Stop serving if its id belongs to another data directory.
        """
        options = self._options
        known = self._machine.members.get(options.member)
        if known is not None and known.uid != options.uid:
            self._restrictions.add(
                Cause.FOREIGN_ID,
                f"its id {options.member} belongs to another data directory. Restore its original "
                "directory. If that is lost, keep a copy of this one, and then start it with an "
                "empty one",
            )
        is_introduced = known is not None and known.name == options.node_id
        if is_introduced != self._was_introduced:
            self._was_introduced = is_introduced
            self._next_attempt_s = 0.0  # The next step is due now.
        if is_introduced and not self._must_advertise():
            return
        now_s = self._clock.monotonic_s()
        is_member = self._raft.node in self._raft.membership.members
        if not is_member or self._leadership.leader is None or now_s < self._next_attempt_s:
            return
        self._next_attempt_s = now_s + options.request_timeout_s
        if is_introduced:
            self._writes.write(Advertise, options.member, options.etcd_address)
        else:
            self._writes.write(Introduce, options.member, options.uid, options.node_id)

    def _must_advertise(self) -> bool:
        return (
            self._machine.level >= CLIENT_ADDRESSES_LEVEL
            and self._machine.etcd_address_of(self._options.member) != self._options.etcd_address
            and self._restrictions.reason is None
        )


class OriginRecord:
    """Keeps the record in the replicated state, so that later members and backups have it too."""

    def __init__(self, context: NodeContext, *, proposals: Proposals) -> None:
        self._context = context
        self._record = context.options.restore_origin
        self._writes = InternalWrites("origin", context.options, proposals)
        self._next_attempt_s = 0.0

    def tick(self) -> None:
        context = self._context
        if not self._record or self._record in context.machine.restore_history:
            self._next_attempt_s = 0.0
            return
        now_s = context.clock.monotonic_s()
        if context.leadership.leader is not None and now_s >= self._next_attempt_s:
            self._next_attempt_s = now_s + context.options.request_timeout_s
            self._writes.write(Introduce, restore_record_id(self._record), "", "")
