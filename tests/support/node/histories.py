"""Logs with a given history, for comparisons between nodes."""

from kvorum.raft.log import RaftLog
from kvorum.raft.types import ORIGIN, Entry, EntryKind, Index, Term


def log_of(history: str = "", *, commit: int | None = None, compacted: int = 0) -> RaftLog:
    """Build a log from entries such as ``1a 1b 2c``: a term, and a letter for the data.

    By default, all are committed. A snapshot has replaced the first ``compacted``.
    """
    entries = [
        Entry(Term(int(word[:-1])), Index(index), EntryKind.COMMANDS, word[-1].encode())
        for index, word in enumerate(history.split(), 1)
    ]
    base = entries[compacted - 1].id if compacted else ORIGIN
    commit = len(entries) if commit is None else commit
    return RaftLog(entries[compacted:], commit=Index(commit), base=base)
