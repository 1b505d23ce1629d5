"""A checksum of all keys at one revision: the same on every member that has the same data."""

import asyncio
from typing import NamedTuple
from zlib import crc32

from kvorum.errors import FutureRevision
from kvorum.mvcc.types import KeyRange, Record
from kvorum.node.service import KvService

PAGE_KEYS = 1000
"""What is read at once: others want the event loop, too."""


class Hashed(NamedTuple):
    checksum: int
    revision: int


async def hash_keys(node: KvService, revision: int) -> Hashed:
    """Of this node's own state; ``revision`` 0: now. Raises ``Compacted``, ``FutureRevision``."""
    if revision > node.revision:  # a read would wait for it
        raise FutureRevision(f"revision {revision} is still to come on this node")
    revision = revision or node.revision
    checksum, start = 0, b""
    while True:
        keys = KeyRange(start, None)
        request_id = node.new_request_id()
        read = await node.range(request_id, keys, revision=revision, limit=PAGE_KEYS, stale=True)
        for key, record in read.page.items:
            checksum = crc32(_digest(key, record), checksum)
        if not read.page.more or read.page.last is None:
            return Hashed(checksum or 1, revision)  # clients do not see a 0
        start = read.page.last + b"\0"
        await asyncio.sleep(0)  # reading from memory leaves no turn to others


def _digest(key: bytes, record: Record) -> bytes:
    """Lengths keep a key and its value apart."""
    numbers = record.create_revision, record.mod_revision, record.version, len(key)
    return b"%d %d %d %d %b%b%b" % (*numbers, key, record.value, record.lease.encode())
