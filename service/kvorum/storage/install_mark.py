"""The mark that says why a log ends before the snapshot: the leader's snapshot is replacing it.

A follower stores the leader's snapshot first, and then records it in the log. If it restarts in
between, its log ends before its snapshot. So does an old copy of a log, such as one below a missing
mount, and then acknowledged writes may be lost. Recovery warns unless it finds the mark.

The mark is an empty file next to the segments, so an older copy of the log lacks it. Its name is
that of a temporary file, so a later start of any release removes it. It is not synced, because
losing it only causes a needless warning.
"""

import logging
from pathlib import Path

from kvorum.raft.types import EntryId
from kvorum.storage.fs import TEMPORARY_SUFFIX, FileSystem, describe_error

_log = logging.getLogger("kvorum.node")

_PREFIX = "installing-"


def install_mark_name(last: EntryId) -> str:
    return f"{_PREFIX}{last.index:016x}-{last.term:016x}{TEMPORARY_SUFFIX}"


def mark_install(fs: FileSystem, wal: Path, last: EntryId) -> None:
    """Mark the log in ``wal`` as being replaced by the snapshot that ends with ``last``.

    A failure is only logged, because a full log disk must not keep a follower from catching up.
    """
    try:
        for name in fs.names(wal):
            if name.startswith(_PREFIX):
                fs.remove(wal / name)
        fs.create(wal / install_mark_name(last)).close()
    except OSError as error:
        _log.warning("cannot mark a snapshot as being installed: %s", describe_error(error, wal))
