"""The table of the members' metadata. The snapshot's head has their introductions."""

from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

from kvorum.mvcc.cluster.members import (
    CLUSTER,
    Introductions,
    cluster_entries,
    is_member_id,
    restore_records_in,
)
from kvorum.mvcc.cluster.record_table import CLUSTER_RECORDS
from kvorum.mvcc.commands import Advertise, Introduce, RecordProgress
from kvorum.mvcc.format_level import (
    CLIENT_ADDRESSES_LEVEL,
    PROGRESS_LEVEL,
    RETENTION_LEVEL,
    TEAMS_LEVEL,
)
from kvorum.mvcc.head import Head, declaration_entries
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.table import (
    AdmitBudget,
    EachBlock,
    Frozen,
    Loader,
    State,
    Table,
    require_intact,
)
from kvorum.mvcc.types import (
    MEMBER_TAKEN_MESSAGE,
    CommandRejected,
    Introduction,
    MemberProgress,
    Row,
    Status,
)


class AddressBlock(Row, frozen=True, tag=7):
    """The addresses of etcd's API by member, sorted. It is present only if there are any."""

    etcd_addresses: dict[str, str]


class ProgressBlock(Row, frozen=True, tag=8):
    """The recorded progress by member, sorted. It is present only if there is any."""

    progress: dict[str, tuple[MemberProgress, ...]]


class _Members(Table[Introductions]):
    blocks = frozendict({AddressBlock: CLIENT_ADDRESSES_LEVEL, ProgressBlock: PROGRESS_LEVEL})
    commands = (Introduce, Advertise, RecordProgress)
    hash_position = 5

    def create(self) -> Introductions:
        return Introductions()

    def digests(self, state: State) -> Sequence[int]:
        members, others = state[self], _other_entries(state)
        return [members.compute_digest(others) if others else members.digest]

    def freeze(self, state: State) -> Frozen:
        members = _verified(state[self])
        blocks: list[Row] = []
        if members.etcd_addresses:
            blocks.append(AddressBlock(dict(sorted(members.etcd_addresses.items()))))
        if members.progress:
            blocks.append(ProgressBlock(dict(sorted(members.progress.items()))))
        return Frozen(blocks)

    def load(self, state: State, head: Head) -> Loader:
        entries = head.members.items()
        state[self] = Introductions({name: entry for name, entry in entries if is_member_id(name)})
        return EachBlock(partial(_add, state[self]))

    def forget(self, state: State, key: bytes) -> None:
        """Do nothing: this table stores no values of keys."""

    def for_backup(self, state: State) -> Introductions:
        return Introductions(_verified(state[self]).introductions)

    def for_new_cluster(self, state: State) -> Introductions:
        return Introductions()

    def execute(
        self,
        state: State,
        command: Introduce | Advertise | RecordProgress,
        admit_budget: AdmitBudget,
    ) -> int:
        if isinstance(command, RecordProgress):
            state[self].record_progress(command.progress)
        elif isinstance(command, Advertise):
            state[self].advertise(command.member, command.etcd_address)
        elif not _introduce(state, command):
            raise CommandRejected(Status.CONFLICT, MEMBER_TAKEN_MESSAGE)
        return 0


MEMBERS: Final = _Members()


def head_entries(state: State) -> dict[str, Introduction]:
    """Return the introductions as the head of a snapshot stores them."""
    return state[MEMBERS].sorted_with(_other_entries(state))


def retain_members(state: State, members: Collection[str]) -> None:
    """Apply a membership change, which drops the metadata of removed members."""
    state[MEMBERS].retain(members)
    if state.level < TEAMS_LEVEL:  # They are stored as members. The nodes introduce them again.
        state[CLUSTER_RECORDS].drop_restores()


def _other_entries(state: State) -> dict[str, Introduction]:
    """Return the records that the state's format level stores as members."""
    if state.level >= TEAMS_LEVEL:
        return {}
    entries = cluster_entries(state[CLUSTER_RECORDS])
    if state.level < RETENTION_LEVEL:
        entries |= declaration_entries(state[RETENTION].declarations)
    return entries


def _introduce(state: State, command: Introduce) -> bool:
    """Record an introduction. Return False if its subject already has another UID."""
    if command.member == CLUSTER:
        return state[CLUSTER_RECORDS].set_uid(command.uid)
    if restores := restore_records_in([command.member]):
        state[CLUSTER_RECORDS].add_restores(restores)
        return True
    return state[MEMBERS].introduce(command.member, Introduction(command.uid, command.name))


def _verified(members: Introductions) -> Introductions:
    require_intact(members.compute_digest() == members.digest, "member records")
    return members


def _add(members: Introductions, block: AddressBlock | ProgressBlock) -> None:
    if isinstance(block, AddressBlock):
        members.load(etcd_addresses=block.etcd_addresses)
    else:
        members.load(progress=block.progress)
