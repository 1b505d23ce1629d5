"""An adapter from kvorum's client to the ``Store`` interface of a migration."""

import re
from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import Final

from kvorum.bulk.formats.entries import Entry as FileEntry
from kvorum.bulk.key_changes import KeyChange
from kvorum.client import AsyncClient, errors
from kvorum.client.aio.changesets import Changeset
from kvorum.client.model import JSON_TYPE, Event, KeyValue
from kvorum.client.txn import Write, delete, key, put
from kvorum.etcd.convert import content_type_of
from kvorum.migration.etcd_store import (
    Change,
    Entry,
    LeaseExpired,
    Mark,
    Page,
    RevisionCompacted,
    StoreFailed,
    Unreachable,
    WriteRejected,
)
from kvorum.migration.migrator import is_text
from kvorum.util.text import prefix_end

PAGE_KEYS: Final = 1000
TTL_S_MAX: Final = 365 * 24 * 3600.0
_SHOWN_BYTE: Final = re.compile(rb"\\x([89a-f][0-9a-f])")
"""The escape that nodes use to display a byte of a key that is not valid UTF-8."""


class KvorumStore:
    """The keys with a given prefix in a kvorum cluster, as one side of a migration."""

    name = "kvorum"
    operations_max = 500
    takes_any_key = False

    def __init__(
        self, client: AsyncClient, prefix: str, changeset: Changeset | None = None
    ) -> None:
        self._client = client
        self._changeset = changeset
        self._prefix = prefix
        self._end = prefix_end(prefix)
        self._listing = client.range(start=prefix, end=self._end)

    async def cluster_id(self) -> str:
        with _translated():
            return (await self._client.cluster.members()).cluster_id

    async def count(self) -> int:
        with _translated():
            return await self._client.count(prefix=self._prefix)

    async def revision(self) -> int:
        """Return the cluster's current revision.

        It is read within the prefix, because the user may lack permission for other keys.
        """
        items = self._client.range(start=self._prefix, end=self._end, limit=1, keys_only=True)
        with _translated():
            async for _ in items:
                pass
        return items.revision or 0

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        """Return one page of the keys that follow ``after``, at ``revision`` (0 for the latest).

        A non-UTF-8 key cannot start a range, so after one the previous listing is continued.
        """
        if after is None or is_text(after):
            self._listing = self._client.range(
                start=self._prefix if after is None else after.decode() + "\0",
                end=self._end,
                revision=revision,
                keys_only=keys_only,
                page_size=PAGE_KEYS,
            )
        entries: list[Entry] = []
        with _translated():
            async for item in self._listing:
                entries.append(_entry(item))
                if len(entries) == PAGE_KEYS:
                    break
        return Page(revision or self._listing.revision or 0, entries, len(entries) == PAGE_KEYS)

    async def get(self, key: bytes) -> Entry | None:
        with _translated():
            if not is_text(key):
                return await self._find(key)
            try:
                return _entry(await self._client.get(key.decode()))
            except errors.NotFound:
                return None

    async def _find(self, key: bytes) -> Entry | None:
        """Read a key that is not UTF-8, by listing the keys that share its valid beginning."""
        stem = re.split("[\udc80-\udcff]", key.decode(errors="surrogateescape"))[0]
        async for item in self._client.range(prefix=stem, page_size=PAGE_KEYS):
            if (entry := _entry(item)).key >= key:
                return entry if entry.key == key else None
        return None

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        try:
            operations = [_operation(Entry(mark.key, mark.value)), *map(_operation, entries)]
        except UnicodeDecodeError as error:
            raise WriteRejected("the key is not UTF-8") from error
        unchanged = key(mark.key.decode()).mod_revision == mark.revision
        with _translated():
            # An application must not stop a migration halfway, or make it leave out a key.
            result = await self._client.txn(
                when=unchanged, then=operations, changeset=self._changeset, skip_check=True
            )
        return result.revision if result.succeeded else None

    async def changes(self, revision: int) -> AsyncGenerator[Sequence[Change]]:
        """Yield the changes from a revision on. The client reconnects automatically."""
        watch = self._client.watch(start=self._prefix, end=self._end, from_revision=revision)
        with _translated():
            async with watch:
                async for change in watch:
                    entries = await self._changed(change.events, change.revision)
                    yield [Change(change.revision, entries)]

    async def _changed(self, events: Sequence[Event], revision: int) -> Sequence[Entry]:
        """Convert the events of one revision to the puts and deletes for the migration target.

        Watches report a non-UTF-8 key in escaped form, which may also be the name of a real key.
        The event of such a real key is recognized by reading it.
        """
        entries: list[Entry] = []
        escaped: dict[bytes, list[Entry]] = {}
        for event in events:
            name = event.key.encode()
            entry = Entry(name, None, "", revision) if event.item is None else _entry(event.item)
            (escaped.setdefault(name, []) if _SHOWN_BYTE.search(name) else entries).append(entry)
        for name, alike in escaped.items():
            deletes = [entry for entry in alike if entry.value is None]
            if (named := await self._at(name.decode(), revision)) is None:
                if deletes and await self._at(name.decode(), revision - 1):
                    entries.append(deletes[0])
                    alike.remove(deletes[0])
            elif named.mod_revision == revision:
                entries.append(_entry(named))
                alike.remove(min(alike, key=partial(_mismatches, _entry(named))))
            entries += [entry._replace(key=_shown_bytes(name)) for entry in alike]
        return entries

    async def _at(self, name: str, revision: int) -> KeyValue | None:
        """Read a key at a revision, retrying timeouts indefinitely, as the watch does."""
        while True:
            with suppress(errors.DeadlineExceeded):
                try:
                    return await self._client.get(name, revision=revision)
                except errors.NotFound, errors.TooLarge:  # Escapes make a name longer.
                    return None

    async def ttl_s(self, lease: str) -> float:
        with _translated():
            try:
                return (await self._client.leases.show(lease)).ttl_s
            except errors.LeaseNotFound:
                return 0

    async def hold(self, lease: str, ttl_s: float) -> bool:
        with _translated():
            try:
                await self._client.leases.keep_alive(lease)
            except errors.LeaseNotFound:
                with suppress(errors.Conflict):  # granted concurrently by another task
                    await self._client.leases.grant(min(ttl_s, TTL_S_MAX), lease_id=lease)
                return True
        return False


@contextmanager
def _translated() -> Iterator[None]:
    """Convert client errors to ``Store`` errors. Authentication errors pass through."""
    try:
        yield
    except errors.NotSignedIn:
        raise
    except errors.Compacted as error:
        raise RevisionCompacted from error
    except errors.LeaseNotFound as error:
        raise LeaseExpired from error
    except errors.Full as error:
        raise StoreFailed(f"kvorum: {error}") from error
    except errors.Refused as error:
        raise WriteRejected(str(error)) from error
    except errors.DeadlineExceeded as error:
        raise Unreachable(f"kvorum: {error.summary}") from error
    except errors.ClientError as error:
        raise StoreFailed(f"kvorum: {error}") from error


def _entry(item: KeyValue) -> Entry:
    return Entry(item.key_bytes or item.key.encode(), item.raw, item.lease, item.mod_revision)


def _mismatches(read: Entry, watched: Entry) -> tuple[bool, bool, bool]:
    """Rank how unlike a watch event is to a key that was read. Watches reformat JSON."""
    return watched.value is None, watched.lease != read.lease, watched.value != read.value


def _shown_bytes(name: bytes) -> bytes:
    """Convert the escaped display form of a non-UTF-8 key back to the key's bytes."""

    def byte(shown: re.Match[bytes]) -> bytes:
        return bytes.fromhex(shown[1].decode())

    key = _SHOWN_BYTE.sub(byte, name)
    return _SHOWN_BYTE.sub(byte, name, count=1) if is_text(key) else key


def change_of(entry: Entry) -> KeyChange:
    """Return the change that an entry makes. Its key must be UTF-8."""
    name = entry.key.decode()
    if entry.value is None:
        return KeyChange(name, None, None)
    return KeyChange(name, None, FileEntry(0, name, entry.value, _content_type(entry.value)))


def _content_type(value: bytes) -> str:
    return content_type_of(value) or JSON_TYPE


def _operation(entry: Entry) -> Write:
    name = entry.key.decode()
    if entry.value is None:
        return delete(name)
    return put(name, entry.value, content_type=_content_type(entry.value), lease=entry.lease)
