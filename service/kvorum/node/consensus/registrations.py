"""Finds what the log records about a member, also in entries that are not applied yet."""

from collections.abc import Sequence
from contextlib import suppress

from kvorum.mvcc.commands import Command, Introduce, decode_batch
from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.membership import added_at_index
from kvorum.raft.types import APPLIED, Entry, EntryKind, Index, NodeId
from kvorum.raft.view import LogView


def registration_index(member: NodeId, machine: StateMachine, log: LogView) -> Index | None:
    """Return the index of the entry that registers a member's data directory, or ``APPLIED``.

    The initial members of a restored cluster count as registered. They start with the restored
    data, and the handshake rejects an empty node in their place.
    """
    if member in machine.members or (machine.restore_history and not added_at_index(member)):
        return APPLIED
    for entry in log.page(Index(machine.applied_index + 1), log.last_index):
        commands = commands_about(member, entry)
        if any(isinstance(each, Introduce) and each.member == member for each in commands):
            return entry.index
    return None


def commands_about(member: NodeId, entry: Entry) -> Sequence[Command]:
    """Return the commands of an entry if it mentions ``member``. Other entries are not decoded."""
    if entry.kind is EntryKind.COMMANDS and member.encode() in entry.data:
        with suppress(ValueError):  # The applier handles an unreadable committed entry.
            return decode_batch(entry.data)[1]
    return ()
