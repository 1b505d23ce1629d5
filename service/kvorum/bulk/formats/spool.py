"""A temporary file for the values of an input or a plan, which may exceed the memory."""

import os
import weakref
from tempfile import SpooledTemporaryFile

from kvorum.bulk.formats.entries import Entry
from kvorum.client.model import KeyValue
from kvorum.util.reporting import ToolError

_IN_MEMORY_BYTES_MAX = 8 << 20


class Spool:
    """Keeps values in memory up to a limit, and beyond it in a file that has no name."""

    def __init__(self) -> None:
        self._file = SpooledTemporaryFile(_IN_MEMORY_BYTES_MAX)  # noqa: SIM115
        weakref.finalize(self, self._file.close)

    def keep(self, item: Entry | KeyValue) -> Spooled:
        try:
            offset = self._file.seek(0, os.SEEK_END)
            self._file.write(item.raw)
            self._file.flush()
        except OSError as error:
            text = f"a temporary file cannot be written ({error.strerror}); set TMPDIR"
            raise ToolError(text) from error
        return Spooled(item, self, offset)

    def read(self, offset: int, size_bytes: int) -> bytes:
        self._file.seek(offset)
        return self._file.read(size_bytes)


class Spooled:
    """A file's entry or a stored key, whose value is read from a spool at each access."""

    __slots__ = (
        "_offset",
        "_spool",
        "content_type",
        "key",
        "key_bytes",
        "lease",
        "line",
        "size_bytes",
    )

    def __init__(self, item: Entry | KeyValue, spool: Spool, offset: int) -> None:
        self.key = item.key
        self.content_type = item.content_type
        self.size_bytes = len(item.raw)
        self.key_bytes = item.key_bytes if isinstance(item, KeyValue) else None
        self.lease = item.lease if isinstance(item, KeyValue) else ""
        self.line = item.line if isinstance(item, Entry) else 0
        self._spool = spool
        self._offset = offset

    @property
    def raw(self) -> bytes:
        return self._spool.read(self._offset, self.size_bytes)
