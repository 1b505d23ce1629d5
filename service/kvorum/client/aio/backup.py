"""Downloading a backup."""

from collections.abc import AsyncIterator
from typing import TYPE_CHECKING, Self

from kvorum.client import calls
from kvorum.client.aio.session import Shell
from kvorum.client.feeds import (
    BEGINNING_S,
    BackupHead,
    Cut,
    cut_short,
    head_of_backup,
)

if TYPE_CHECKING:
    from kvorum.client.aio.httpx_adapter import Opened


class Backup(AsyncIterator[bytes]):
    """Parts of a backup file, to be written in this order; use it with ``async with``.

    Raises :class:`ClientError` if it breaks off: what was written until then is of no use.
    """

    def __init__(self, shell: Shell, timeout_s: float | None, *, stale: bool = False) -> None:
        self._shell = shell
        self._call = calls.snapshot(timeout_s or BEGINNING_S, stale=stale)
        self._timeout_s = timeout_s
        self._opened: Opened | None = None
        self._size_bytes = 0

    @property
    def head(self) -> BackupHead:
        """Name, revision and size, once it is open."""
        if self._opened is None:
            raise RuntimeError("open the backup by `async with` first")
        return head_of_backup(self._opened.head)

    async def __aenter__(self) -> Self:
        self._opened = await self._shell.open(self._call, self._timeout_s)
        return self

    async def __anext__(self) -> bytes:
        head = self.head
        assert self._opened is not None, "it has a head"
        try:
            part = await self._opened.next_part()
        except Cut as error:
            raise cut_short(head, self._size_bytes, str(error)) from error
        if not part:
            if head.size_bytes not in (None, self._size_bytes):
                raise cut_short(head, self._size_bytes, "the connection ended")
            raise StopAsyncIteration
        self._size_bytes += len(part)
        return part

    async def __aexit__(self, _kind: object, _error: object, _trace: object) -> None:
        if self._opened is not None:
            await self._shell.finish(self._opened.response.aclose)
