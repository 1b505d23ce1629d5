"""The replicated log, decoded, page by page."""

from msgspec import Struct

from kvorum.mvcc.commands import Command, decode_batch
from kvorum.raft.log import RaftLog
from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.types import Entry, EntryKind, Index


class LogEntry(Struct, frozen=True):
    """One entry of the replicated log, decoded.

    A no-op has no commands; the entry of a membership none but that.
    """

    index: int
    term: int
    committed: bool
    commands: tuple[Command, ...]
    membership: Membership | None = None


class LogPage(Struct, frozen=True):
    """Entries in order; ``next_index`` is None on the last page.

    The log begins at ``first_index``: what a snapshot covers may be gone.
    """

    entries: tuple[LogEntry, ...]
    last_index: int
    next_index: int | None
    first_index: int = 1


PAGE_BYTES_MAX = 4 << 20
PAGE_COMMANDS_MAX = 2000
"""A page of the log ends early at either, after one entry at least."""


def log_page(log: RaftLog, first_index: int, limit: int, last_index: int | None = None) -> LogPage:
    """At most ``limit`` entries from ``first_index`` on, fewer if they are large.

    It begins with the first entry that is there, and ends as if ``last_index`` were the last one.
    """
    first_index = max(log.first_index, first_index)
    last_index = log.last_index if last_index is None else last_index
    shown: list[LogEntry] = []
    size_bytes = commands = 0
    for entry in log.page(Index(first_index), limit):
        if entry.index > last_index:
            break
        size_bytes += len(entry.data)
        if shown and (size_bytes > PAGE_BYTES_MAX or commands > PAGE_COMMANDS_MAX):
            break
        shown.append(_decoded(entry, committed=entry.index <= log.commit))
        commands += len(shown[-1].commands)
    after = shown[-1].index + 1 if shown else first_index
    next_index = after if after <= last_index else None
    return LogPage(tuple(shown), last_index, next_index, log.first_index)


def _decoded(entry: Entry, *, committed: bool) -> LogEntry:
    commands = decode_batch(entry.data)[1] if entry.kind is EntryKind.COMMANDS else []
    is_membership = entry.kind is EntryKind.MEMBERSHIP
    membership = decode_membership(entry.data) if is_membership else None
    return LogEntry(entry.index, entry.term, committed, tuple(commands), membership)
