"""A fake watch that delivers one change and tracks whether its values are still referenced."""

import asyncio
from typing import cast

from kvorum.mvcc.types import Event, Record
from kvorum.node.kv.watches.feed import Change, Changes
from kvorum.node.kv.watches.watch import Watch


class Value(bytes):
    """Bytes whose live instances are counted in ``kept``."""

    kept = 0

    def __init__(self, _size_bytes: int) -> None:
        Value.kept += 1

    def __del__(self) -> None:
        Value.kept -= 1


class QuietWatch:
    """A watch that delivers one change, whose new and previous values are :class:`Value`."""

    revision, progress = 1, 2

    def __init__(self, size_bytes: int) -> None:
        former, record = (Record(Value(size_bytes), 1, at, at) for at in (1, 2))
        self._changes: Changes = (Change(2, (Event(2, b"k", record, former),)),)
        self.is_quiet = asyncio.Event()
        """Set when the reader has received the change and is waiting for the next."""

    async def next(self, _timeout_s: float) -> Changes:
        changes, self._changes = self._changes, ()
        if not changes:
            self.is_quiet.set()
            await asyncio.Event().wait()
        return changes

    def close(self) -> None:
        pass

    def as_watch(self) -> Watch:
        return cast("Watch", self)
