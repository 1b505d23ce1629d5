# Generated from ../aio/backup.py by tools/generate_client.py.
"""Streaming download of a backup."""

from collections.abc import Iterator
from typing import Self

from kvorum.client.coordination.exclusive import Exclusive
from kvorum.client.errors import UnexpectedAnswer
from kvorum.client.sync.executor import Executor
from kvorum.client.sync.open_stream import OpenStream
from kvorum.client.wire import calls
from kvorum.client.wire.backup_check import BackupCheck, BackupDamaged
from kvorum.client.wire.feeds import (
    BACKUP_START_TIMEOUT_S,
    BackupHead,
    StreamInterrupted,
    parse_backup_head,
    truncated_backup_error,
)


class Backup(Iterator[bytes]):
    """An iterator over the chunks of a backup file. Open it with ``with``.

    Iteration raises ``ClientError`` if the download is interrupted, or if a checksum in the file is
    wrong. Discard the data then. The file is intact once the iteration has ended.
    """

    def __init__(self, executor: Executor, timeout_s: float | None, *, stale: bool = False) -> None:
        self._executor = executor
        self._call = calls.snapshot(timeout_s or BACKUP_START_TIMEOUT_S, stale=stale)
        self._timeout_s = timeout_s
        self._opened: OpenStream | None = None
        self._size_bytes = 0
        self._check = BackupCheck()
        self._block = Exclusive("this backup is already open: create one for each download")

    @property
    def head(self) -> BackupHead:
        """The suggested file name, revision and size. Raises ``RuntimeError`` until it is open."""
        if self._opened is None:
            raise RuntimeError("open the backup with `with` first")
        return parse_backup_head(self._opened.head)

    def __enter__(self) -> Self:
        self._block.enter()
        try:
            self._opened = self._executor.open(self._call, self._timeout_s)
        except BaseException:
            self._block.leave()
            raise
        self._size_bytes, self._check = 0, BackupCheck()
        return self

    def __next__(self) -> bytes:
        head = self.head
        assert self._opened is not None, "head raises unless it is open"
        try:
            part = self._opened.next_part()
        except StreamInterrupted as error:
            raise truncated_backup_error(head, self._size_bytes, str(error)) from error
        if not part and head.size_bytes not in (None, self._size_bytes):
            raise truncated_backup_error(head, self._size_bytes, "the connection closed")
        self._size_bytes += len(part)
        try:
            if not part:
                self._check.end()
                raise StopIteration
            self._check.take(part)
        except BackupDamaged as damage:
            raise UnexpectedAnswer(
                f"the backup from {head.endpoint} is damaged: {damage}. Discard it and try again"
            ) from None
        return part

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        self._block.leave()
        if self._opened is not None:
            self._executor.finish(self._opened.close)
