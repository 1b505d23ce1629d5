"""Write bbolt databases with etcd's buckets, for files that etcd itself would never write."""

import struct
from collections.abc import Iterable, Mapping
from hashlib import sha256
from io import BytesIO
from itertools import chain
from typing import BinaryIO

from kvorum.etcd.pb import etcd_pb2 as pb

PAGE_BYTES = 4096
type Entry = tuple[bytes, bytes]


def put(revision: int, key: bytes, value: bytes = b"v", **fields: int) -> Entry:
    """Return the history entry that creates a key, unless ``fields`` say otherwise."""
    fields = {"create_revision": revision, "mod_revision": revision, "version": 1} | fields
    pair = pb.KeyValue(key=key, value=value, **fields)
    return revision_key(revision), pair.SerializeToString()


def tombstone(revision: int, key: bytes) -> Entry:
    return revision_key(revision) + b"t", pb.KeyValue(key=key).SerializeToString()


def revision_key(revision: int) -> bytes:
    return revision.to_bytes(8) + b"_" + bytes(8)


def meta_page(root: int, pages: int, transaction: int, page_bytes: int = PAGE_BYTES) -> bytes:
    fields = struct.pack("<IIII5Q", 0xED0CDAED, 2, page_bytes, 0, root, 0, 0, pages, transaction)
    checksum = 0xCBF29CE484222325
    for byte in fields:
        checksum = (checksum ^ byte) * 0x100000001B3 % 2**64
    header = struct.pack("<QHHI", transaction % 2, 4, 0, 0)
    return (header + fields + struct.pack("<Q", checksum)).ljust(page_bytes, b"\0")


class _Writer:
    def __init__(self, file: BinaryIO, page_bytes: int) -> None:
        self.pages = 2
        self._file, self._page_bytes = file, page_bytes
        file.seek(2 * page_bytes)

    def tree(self, entries: Iterable[Entry]) -> int:
        """Write sorted entries, and return the root page."""
        level, leaf, size_bytes = [], list[Entry](), 16
        for key, value in entries:
            if leaf and size_bytes + 16 + len(key) + len(value) > self._page_bytes:
                level.append(self._leaf(leaf))
                leaf, size_bytes = [], 16
            leaf.append((key, value))
            size_bytes += 16 + len(key) + len(value)
        level.append(self._leaf(leaf))
        while len(level) > 1:
            level = [self._branch(level[at : at + 100]) for at in range(0, len(level), 100)]
        return level[0]

    def _leaf(self, entries: list[Entry]) -> int:
        elements, offset = [], 16 * len(entries)
        for key, value in entries:
            elements.append(struct.pack("<IIII", 0, offset, len(key), len(value)))
            offset += len(key) + len(value) - 16
        return self._page(2, len(entries), b"".join(chain(elements, *entries)))

    def _branch(self, children: list[int]) -> int:
        """Write a branch page without its separator keys, which only lookups need."""
        return self._page(1, len(children), b"".join(struct.pack("<8xQ", one) for one in children))

    def _page(self, kind: int, count: int, body: bytes) -> int:
        number, overflow = self.pages, (15 + len(body)) // self._page_bytes
        page = struct.pack("<QHHI", number, kind, count, overflow) + body
        self._file.write(page.ljust((1 + overflow) * self._page_bytes, b"\0"))
        self.pages += 1 + overflow
        return number


def write_database(
    file: BinaryIO, buckets: Mapping[str, Iterable[Entry]], page_bytes: int = PAGE_BYTES
) -> None:
    """Write buckets of sorted entries, without a hash. The root bucket is the last page."""
    writer = _Writer(file, page_bytes)
    roots = [(name.encode(), struct.pack("<Q8x", writer.tree(buckets[name]))) for name in buckets]
    root = writer.tree(sorted(roots))
    file.seek(0)
    file.writelines(meta_page(root, writer.pages, number, page_bytes) for number in (0, 1))


def database(
    history: Iterable[Entry] = (), *, page_bytes: int = PAGE_BYTES, **buckets: Iterable[Entry]
) -> bytes:
    """Return an etcd database, without a hash."""
    file = BytesIO()
    write_database(file, {"key": history, "meta": (), **buckets}, page_bytes)
    return file.getvalue()


def hashed(content: bytes) -> bytes:
    return content + sha256(content).digest()
