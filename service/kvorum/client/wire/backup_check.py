"""Verification of a backup's checksums while it is downloaded. No I/O.

:mod:`kvorum.storage` specifies the format, and is no part of the client's package. No block is kept
in memory.
"""

from collections.abc import Generator
from struct import Struct as Layout

_MAGIC = b"KVORUMS1"
_HEAD = Layout("<8sQQII")
_CRC = Layout("<I")
_PAIR = Layout("<II")
_TOTALS_BYTES = 16


def _crc(crc: int, content: bytes) -> int:
    # Without its C extension, the import warns, which should concern only a program that backs up.
    from google_crc32c import extend  # noqa: PLC0415

    return int(extend(crc, content))


class BackupDamaged(Exception):
    """The bytes are not those of an intact backup. The message says why."""


class BackupCheck:
    """Takes the chunks of a backup in order. Its methods raise :class:`BackupDamaged`."""

    def __init__(self) -> None:
        self._chunk = b""
        self._offset = 0
        self._is_complete = False
        self._steps = self._file()

    def take(self, chunk: bytes) -> None:
        self._chunk, self._offset = chunk, 0
        next(self._steps, None)
        if self._offset < len(chunk):
            raise BackupDamaged("data follows its trailer")

    def end(self) -> None:
        if not self._is_complete:
            raise BackupDamaged("it ends before its trailer")

    def _file(self) -> Generator[None]:
        """Verify the file, and yield whenever the next chunk is needed."""
        head = yield from self._read(_HEAD.size)
        magic, _, _, cluster_bytes, members_bytes = _HEAD.unpack(head)
        if magic != _MAGIC:
            raise BackupDamaged("it is not a snapshot of a version that this client knows")
        chain = yield from self._extend(_crc(0, head), cluster_bytes + members_bytes)
        if (yield from self._read(_CRC.size)) != _CRC.pack(chain):
            raise BackupDamaged("the checksum of its header is wrong")
        while not self._is_complete:  # Each block's CRC covers that of the one before it.
            length, stored = _PAIR.unpack((yield from self._read(_PAIR.size)))
            link = _crc(0, _PAIR.pack(chain, length))
            chain = yield from self._extend(link, length or _TOTALS_BYTES)
            if chain != stored:
                raise BackupDamaged("the checksum of a block is wrong")
            self._is_complete = not length

    def _read(self, size_bytes: int) -> Generator[None, None, bytes]:
        content = b""
        while len(content) < size_bytes:
            content += yield from self._piece(size_bytes - len(content))
        return content

    def _extend(self, crc: int, size_bytes: int) -> Generator[None, None, int]:
        """Return ``crc`` extended by the next bytes."""
        while size_bytes:
            piece = yield from self._piece(size_bytes)
            crc, size_bytes = _crc(crc, piece), size_bytes - len(piece)
        return crc

    def _piece(self, size_bytes_max: int) -> Generator[None, None, bytes]:
        while self._offset == len(self._chunk):
            yield
        piece = self._chunk[self._offset : self._offset + size_bytes_max]
        self._offset += len(piece)
        return piece
