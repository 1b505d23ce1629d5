"""Reading a snapshot file that etcd 3.4 to 3.7 wrote into a state machine.

The file is a bbolt database followed by its SHA-256. A copy of ``member/snap/db`` has no hash.

bbolt stores B+trees, called *buckets*, in pages of a fixed size. Pages 0 and 1 are meta pages. The
newer one points to the root bucket, whose values point to the other buckets. Only reachable pages
are read, because free pages still hold deleted data. Pages have no checksums, so every number is
checked before it is used, and no page is read twice.

etcd's bucket ``key`` is the history, ordered by revision. It is read backwards, so that only the
newest value of each key is ever kept in memory.

The CLI imports this module, so it must not import the node.
"""

import hashlib
import re
from collections.abc import Callable, Iterator
from struct import Struct as Layout
from typing import BinaryIO, Final, NamedTuple

from google.protobuf.message import DecodeError
from msgspec.structs import replace

from kvorum.errors import SnapshotDamaged
from kvorum.etcd.auth import BCRYPT_HASH
from kvorum.etcd.convert import content_type_of, key_range, lease_id
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.mvcc.commands import Access, Mode, Permission
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.leases.lease_table import LEASES
from kvorum.mvcc.leases.live_leases import TTL_MS_MAX, Leases
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Record
from kvorum.mvcc.users.auth import RESERVED_PREFIX, ROOT, AuthState, Counters, Role, User
from kvorum.mvcc.users.user_table import USERS
from kvorum.restore.etcd_head import INDEX

# --- bbolt ----------------------------------------------------------------------------------------

META_BYTES: Final = 80
_MAGIC: Final = bytes.fromhex("edda0ced")
_META: Final = Layout("<16x4sII4xQ16xQQQ")
_PAGE: Final = Layout("<QHHI")  # ID, type, number of elements, number of overflow pages
_BRANCH_ELEMENT: Final = Layout("<8xQ")  # child page
_LEAF_ELEMENT: Final = Layout("<4xIII")  # offset from this element, key length, value length
_ELEMENT_BYTES: Final = 16
_BUCKET_BYTES: Final = 16  # root page and sequence
_BRANCH, _LEAF = 1, 2
_PAGE_SIZES: Final = frozenset(1 << bits for bits in range(9, 17))
_NODE_BYTES_MAX: Final = 256 << 20
"""The limit of a page with its overflow, which holds a few values of normally at most 1.5 MiB."""


class _Meta(NamedTuple):
    magic: bytes
    version: int
    page_bytes: int
    root: int
    pages: int
    transaction: int
    checksum: int


def is_etcd_snapshot(start: bytes) -> bool:
    """Return whether a file that starts with these ``META_BYTES`` is a bbolt database."""
    return len(start) >= META_BYTES and start[16:20] == _MAGIC


def database_bytes(start: bytes) -> int:
    """Return the size of the database according to its first meta page, without checking it."""
    meta = _Meta(*_META.unpack_from(start))
    return meta.pages * meta.page_bytes


def _valid_meta(page: bytes) -> _Meta | None:
    if not is_etcd_snapshot(page):
        return None
    meta = _Meta(*_META.unpack_from(page))
    checksum = 0xCBF29CE484222325  # 64-bit FNV-1a
    for byte in page[16:72]:
        checksum = (checksum ^ byte) * 0x100000001B3 % (1 << 64)
    is_valid = meta.checksum == checksum and meta.version == 2 and meta.page_bytes in _PAGE_SIZES
    return meta if is_valid else None


class _Database:
    """A bbolt database, each bucket of which can be read once. Raises ValueError if corrupt."""

    def __init__(self, file: BinaryIO, size_bytes: int, on_read: Callable[[int], None]) -> None:
        """Check the meta pages and the size. ``on_read`` receives the size of each page read."""
        self._file = file
        self._on_read = on_read
        first = self._read(0, META_BYTES)
        page_bytes = _Meta(*_META.unpack(first)).page_bytes
        metas = filter(None, map(_valid_meta, (first, self._read(page_bytes, META_BYTES))))
        meta = max(metas, key=lambda meta: meta.transaction, default=None)
        if meta is None:
            raise ValueError("neither of its meta pages is valid")
        if size_bytes < (whole_bytes := meta.pages * meta.page_bytes):
            raise ValueError(f"it is truncated to {size_bytes} of {whole_bytes} bytes")
        self._meta = meta
        self._is_visited = bytearray(meta.pages)

    def buckets(self) -> dict[bytes, bytes]:
        """Return the header of each bucket by name, to be passed to :meth:`entries`."""
        return dict(self._walk(self._meta.root))

    def entries(self, bucket: bytes | None) -> Iterator[tuple[bytes, bytes]]:
        """Iterate over a bucket's keys and values in descending order. None is an empty bucket."""
        if bucket is None:
            return iter(())
        root = int.from_bytes(bucket[:8], "little")
        return self._walk(root or bucket[_BUCKET_BYTES:])  # A small bucket has its page inline.

    def _walk(self, root: int | bytes) -> Iterator[tuple[bytes, bytes]]:
        pending = [root]
        previous: bytes | None = None
        while pending:
            item = pending.pop()
            page = item if isinstance(item, bytes) else self._page(item)
            name = "an inline page" if isinstance(item, bytes) else f"page {item}"
            _, kind, count, _ = _PAGE.unpack_from(page.ljust(_PAGE.size, b"\0"))
            data_start = _PAGE.size + count * _ELEMENT_BYTES
            if kind not in (_BRANCH, _LEAF) or data_start > len(page):
                raise ValueError(f"{name} has an invalid header")
            if kind == _BRANCH:
                elements = _BRANCH_ELEMENT.iter_unpack(page[_PAGE.size : data_start])
                pending += [child for (child,) in elements]
                continue
            limit = len(page)
            for element in range(data_start - _ELEMENT_BYTES, 0, -_ELEMENT_BYTES):
                offset, key_bytes, value_bytes = _LEAF_ELEMENT.unpack_from(page, element)
                start = element + offset
                middle = start + key_bytes
                if start < data_start or middle + value_bytes > limit:
                    raise ValueError(f"an entry of {name} is out of bounds")
                key = page[start:middle]
                if previous is not None and key >= previous:
                    raise ValueError(f"the keys of {name} are out of order")
                previous, limit = key, start
                yield key, page[middle : middle + value_bytes]

    def _page(self, number: int) -> bytes:
        page_bytes, pages = self._meta.page_bytes, self._meta.pages
        if not 2 <= number < pages:
            raise ValueError(f"it refers to page {number}, but has {pages} pages")
        page = self._read(number * page_bytes, page_bytes)
        own_number, _, _, overflow = _PAGE.unpack_from(page)
        end = number + 1 + overflow
        if own_number != number or end > pages or overflow * page_bytes > _NODE_BYTES_MAX:
            raise ValueError(f"page {number} has an invalid header")
        if any(self._is_visited[number:end]):
            raise ValueError(f"page {number} is part of a cycle, or is used twice")
        self._is_visited[number:end] = b"\1" * (1 + overflow)
        if overflow:
            page += self._file.read(overflow * page_bytes)
        self._on_read(len(page))
        return page

    def _read(self, offset: int, size_bytes: int) -> bytes:
        self._file.seek(offset)
        return self._file.read(size_bytes)


# --- The file -------------------------------------------------------------------------------------

_HASH_BYTES: Final = 32
_SECTOR_BYTES: Final = 512
_CHUNK_BYTES: Final = 1 << 20


class EtcdSnapshot(NamedTuple):
    """A loaded snapshot. ``warnings`` describes what could not be carried over."""

    machine: StateMachine
    digest: str  # hexadecimal SHA-256 of the database
    warnings: tuple[str, ...]


def read_snapshot(
    file: BinaryIO, progress: Callable[[int, int], None], *, check_hash: bool = True
) -> EtcdSnapshot:
    """Verify and load a seekable file for which :func:`is_etcd_snapshot` holds.

    ``progress`` receives the work done and the total. Raises SnapshotDamaged or OSError.
    """
    size_bytes, done_bytes = file.seek(0, 2), 0

    def on_read(read_bytes: int) -> None:
        nonlocal done_bytes
        done_bytes += read_bytes
        progress(done_bytes, 2 * size_bytes)  # one pass for the hash, and one for the pages

    try:
        database = _Database(file, size_bytes, on_read)
        digest = _digest(file, size_bytes, on_read, check_hash=check_hash)
        warnings: list[str] = []
        return EtcdSnapshot(_state(database, warnings), digest, tuple(warnings))
    except (ValueError, DecodeError) as error:
        raise SnapshotDamaged(f"this etcd snapshot cannot be used: {error}") from error


def _digest(
    file: BinaryIO, size_bytes: int, on_read: Callable[[int], None], *, check_hash: bool
) -> str:
    hash_bytes = _HASH_BYTES if size_bytes % _SECTOR_BYTES == _HASH_BYTES else 0
    if check_hash and not hash_bytes:
        raise ValueError(
            "it does not end with a SHA-256, so it may be incomplete. If it is a copy of "
            "member/snap/db, use --skip-hash-check"
        )
    file.seek(0)
    digest = hashlib.sha256()
    for left_bytes in range(size_bytes - hash_bytes, 0, -_CHUNK_BYTES):
        chunk = file.read(min(left_bytes, _CHUNK_BYTES))
        digest.update(chunk)
        on_read(len(chunk))
    if check_hash and file.read() != digest.digest():
        raise ValueError("it is damaged: its SHA-256 does not match its content")
    return digest.hexdigest()


# --- Keys and leases ------------------------------------------------------------------------------

_REVISION: Final = re.compile(rb"([\0-\x7f].{7})_.{8}(t?)", re.DOTALL)
"""A revision and a sub-revision, followed by ``t`` for a tombstone."""
_LOAD_KEYS: Final = 4096


def _state(database: _Database, warnings: list[str]) -> StateMachine:
    buckets = database.buckets()
    if b"key" not in buckets or b"meta" not in buckets:
        raise ValueError("it is a bbolt database, but has none of etcd's buckets")

    def entries(name: bytes) -> dict[bytes, bytes]:
        return dict(database.entries(buckets.get(name)))

    records, revision = _live_records(database.entries(buckets[b"key"]))
    meta = entries(b"meta")
    for name in (b"finishedCompactRev", b"scheduledCompactRev"):
        if name in meta:  # Compaction may have removed the newest revision, if it was a delete.
            revision = max(revision, _parse_revision(meta[name])[0])
    leases = Leases()
    for lease in map(pb.StoredLease.FromString, entries(b"lease").values()):
        if not lease.ID or lease.TTL <= 0:
            raise ValueError(f"lease {lease.ID:x} is invalid")
        ttl_ms = min(lease.TTL * 1000, TTL_MS_MAX)
        left_ms = lease.remaining_ttl * 1000 if lease.remaining_ttl > 0 else ttl_ms
        leases.load((lease_id(lease.ID), ttl_ms, min(left_ms, ttl_ms), ""))
    store = _store(records, revision, leases, warnings)
    users = _users(entries(b"auth"), entries(b"authUsers"), entries(b"authRoles"), warnings)
    return StateMachine(
        {STORE: store, LEASES: leases, USERS: users}, applied_index=INDEX, level=users.least_level
    )


def _parse_revision(encoded: bytes) -> tuple[int, bool]:
    """Return the revision in a key of the history, and whether it marks a deletion."""
    found = _REVISION.fullmatch(encoded)
    if found is None:
        raise ValueError(f"{encoded[:20].hex()} is not a revision")
    return int.from_bytes(found[1]), bool(found[2])


def _live_records(history: Iterator[tuple[bytes, bytes]]) -> tuple[dict[bytes, Record], int]:
    """Return the current records and the newest revision, given the history newest first."""
    records: dict[bytes, Record] = {}
    deleted: set[bytes] = set()
    newest = 1
    for encoded, content in history:
        revision, is_tombstone = _parse_revision(encoded)
        newest = max(newest, revision)
        if not content:  # `etcdutl snapshot restore --bump-revision` adds such an entry.
            continue
        pair = pb.KeyValue.FromString(content)
        key = pair.key
        if key in records or key in deleted:
            continue
        if is_tombstone:
            deleted.add(key)
            continue
        value, created, version = pair.value, pair.create_revision, pair.version
        if not (key and version > 0 and 0 < created <= pair.mod_revision == revision):
            raise ValueError(f"the key at revision {revision} is invalid")
        lease = lease_id(pair.lease)
        records[key] = Record(value, created, revision, version, lease, content_type_of(value))
    return records, newest


def _store(
    records: dict[bytes, Record], revision: int, leases: Leases, warnings: list[str]
) -> Store:
    """Move the records into a store without history, and attach them to their leases."""
    store, keys, orphans = Store(compacted_revision=revision), sorted(records), 0
    for first in range(0, len(keys), _LOAD_KEYS):
        batch = keys[first : first + _LOAD_KEYS]
        loaded = list(map(records.pop, batch))
        for position, record in enumerate(loaded):
            if not record.lease:
                continue
            if leases.find(record.lease) is None:  # etcd keeps such a key, too.
                loaded[position] = replace(record, lease="")
                orphans += 1
            else:
                leases.attach(record.lease, batch[position])
        store.load(batch, loaded)
    if orphans:
        warnings.append(f"keys whose lease is missing are kept and will not expire: {orphans}")
    return store


# --- Users and roles ------------------------------------------------------------------------------


def _users(
    auth: dict[bytes, bytes],
    users: dict[bytes, bytes],
    roles: dict[bytes, bytes],
    warnings: list[str],
) -> AuthState:
    enabled = auth.get(b"authEnabled", b"\0")
    if enabled not in (b"\0", b"\1"):
        raise ValueError("it does not say whether authentication is enabled")
    mode, table = Mode.ON if enabled == b"\1" else Mode.OFF, AuthState()
    if mode is Mode.OFF and not users and not roles:
        return table
    for encoded, content in sorted(roles.items()):
        name = encoded.decode(errors="backslashreplace")
        if name.startswith(RESERVED_PREFIX):
            warnings.append(f"role {name!r} is omitted, because its name is reserved in kvorum")
        else:
            table.put_role(Role(name, _permissions(pb.StoredRole.FromString(content))))
    for number, (encoded, content) in enumerate(sorted(users.items()), 1):
        name, user = encoded.decode(errors="backslashreplace"), pb.StoredUser.FromString(content)
        password_hash = b"" if user.options.no_password else user.password
        if password_hash and not BCRYPT_HASH.fullmatch(password_hash):
            password_hash = b""
            warnings.append(
                f"user {name!r} needs a new password, because its hash is not bcrypt with a cost "
                "of 4 to 16"
            )
        granted = {role.decode(errors="backslashreplace") for role in user.roles}
        known = tuple(sorted(role for role in granted if role == ROOT or role in table.roles))
        table.load([User(name, number, INDEX, password_hash.decode(), known)], (), ())
    revision = max(1, int.from_bytes(auth.get(b"authRevision", b"")[:8]) % (1 << 63))
    table.counters = Counters(mode, revision, changed_index=INDEX, last_number=len(users))
    return table


def _permissions(role: pb.StoredRole) -> tuple[Permission, ...]:
    """Convert a role's permissions, so that they allow exactly what they allow in etcd.

    etcd can store two permissions for one range, which add up. An empty start key grants nothing
    there, but would mean "from the first key" here.
    """
    found: dict[KeyRange, Access] = {}
    for permission in role.permissions:
        keys = key_range(permission.key, permission.range_end)
        if (
            permission.key
            and permission.key in keys
            and permission.permType in pb.Permission.Type.values()
        ):
            access = Access(permission.permType)
            found[keys] = access if found.get(keys, access) is access else Access.BOTH
    return tuple(Permission(found[keys], keys) for keys in sorted(found, key=lambda k: k.start))
