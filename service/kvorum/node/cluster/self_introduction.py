"""A node makes itself known in the log: its member id, its data directory, its name.

From format level 7 on, it also records its client address, so that every node can list that
address while the member is down.

From then on every member knows that this id belongs to this data directory. Should the
directory be lost, whoever comes back in its place is not taken for this node, whose votes
and acknowledgements it cannot remember (§3.8).
"""

from collections.abc import Iterable, Sequence

from kvorum.mvcc.commands import Advertise, Command, Introduce, decode_batch
from kvorum.mvcc.format_level import CLIENT_ADDRESSES_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.cluster.own_writes import OwnWrites
from kvorum.node.health.fence import Fence
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.node.writes.proposals import Proposals
from kvorum.raft.types import Entry, EntryKind, NodeId


class SelfIntroduction:
    """Looked after at every tick: what is missing is proposed, again if need be."""

    def __init__(
        self,
        options: NodeOptions,
        machine: StateMachine,
        *,
        proposals: Proposals,
        leadership: KnownLeader,
        fence: Fence,
        clock: Clock,
    ) -> None:
        self._options = options
        self._machine = machine
        self._writes = OwnWrites("introduce", options, proposals)
        self._leadership = leadership
        self._fence = fence
        self._clock = clock
        self._again_s = 0.0
        self._was_introduced = False

    def look(self, *, is_member: bool) -> None:
        """``is_member``: the membership in force names this node."""
        options = self._options
        known = self._machine.members.get(options.member)
        if known is not None and known.uid != options.uid:
            self._fence.raise_for(
                f"its id {options.member} belongs to another data directory. Give this one back "
                "the directory it had, or start it with an empty one: it is then replaced"
            )
        is_introduced = known is not None and known.name == options.node_id
        if is_introduced != self._was_introduced:
            self._was_introduced, self._again_s = is_introduced, 0.0  # The next step is due now.
        if is_introduced and not self._must_advertise():
            return
        now_s = self._clock.monotonic_s()
        if not is_member or self._leadership.leader is None or now_s < self._again_s:
            return
        self._again_s = now_s + options.request_timeout_s
        self._writes.write(self._advertisement if is_introduced else self._introduction)

    def _must_advertise(self) -> bool:
        return (
            self._machine.level >= CLIENT_ADDRESSES_LEVEL
            and self._machine.etcd_address_of(self._options.member) != self._options.etcd_address
            and self._fence.reason is None
        )

    def _introduction(self, request_id: str) -> Introduce:
        options = self._options
        return Introduce(request_id, options.member, options.uid, options.node_id)

    def _advertisement(self, request_id: str) -> Advertise:
        return Advertise(request_id, self._options.member, self._options.etcd_address)


def uids_in(entries: Iterable[Entry], member: NodeId) -> set[str]:
    """The data directories with which ``member`` introduces itself in these entries."""
    sought = member.encode()  # few entries have it, and only those need to be decoded
    commands = (
        command
        for entry in entries
        if entry.kind is EntryKind.COMMANDS and sought in entry.data
        for command in _commands_of(entry)
    )
    return {each.uid for each in commands if isinstance(each, Introduce) and each.member == member}


def _commands_of(entry: Entry) -> Sequence[Command]:
    try:
        return decode_batch(entry.data)[1]
    except ValueError:
        return ()  # it introduces nobody; should it be decided, the applier deals with it
