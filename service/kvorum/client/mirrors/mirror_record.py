"""The keys of the record that the mirrors of one release and type share. No I/O.

A record has a verdict on the newest settings, and a copy of the last valid ones.
:mod:`kvorum.schemas.verdicts` shows the keys, and :mod:`.recorder_plan` decides who writes them.

A copy can exceed the limits of a value and of a transaction, so it is stored in parts, named
``REVISION/DIGEST/PARTS/NUMBER/``. Readers take the newest complete copy, and the write of its last
part deletes the older ones. So an interrupted or late writer does no harm.

A copy has all keys below the prefix, so a worker can start from that of any type of its release. It
writes and deletes only those of its own type.

A store can also hold a record for all types of a release, without the ``@TYPE/`` in its keys. Such
a copy is read, but never written or deleted.
"""

import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from hashlib import blake2b
from operator import attrgetter
from pathlib import Path
from types import UnionType
from typing import Annotated, NamedTuple, get_args, get_origin
from urllib.parse import quote

import msgspec
from msgspec.structs import replace

from kvorum.client import txn
from kvorum.client.errors import InvalidRequest
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.model import KeyValue
from kvorum.client.wire.calls import Range
from kvorum.client.wire.feeds import WatchFeed, WatchOptions
from kvorum.schemas.verdicts import COPY, VERDICT, VERDICT_KEY_HEADER, StoredVerdict, record_folder
from kvorum.util.text import printable

VERDICT_TTL_S = 300
"""How long writers still wait for the verdict of a release whose workers have stopped."""
COPY_TTL_S = 30 * 86_400
_PARTS_PER_WRITE = 2
_TYPE_CHARACTERS_MAX = 120
_PART = re.compile(r"(@[^/]*/|)(\d+)/(\d+)/(\d+)/\d+/")


class Version(NamedTuple):
    """One state of the settings. Workers read it at different revisions, with the same digest."""

    revision: int
    digest: int

    @classmethod
    def of(cls, keys: SavedKeys) -> Version:
        items = sorted(map(attrgetter("key", "mod_revision", "raw"), keys.items))
        return cls(keys.revision, _digest(msgspec.msgpack.encode(items)))


def covers(stored: Version | None, own: Version | None) -> bool:
    """Return whether ``stored`` is the state ``own`` or a later one, or there is no ``own``."""
    if own is None:
        return True
    if stored is None:
        return False
    return stored.digest == own.digest or stored.revision >= own.revision


def _digest(data: bytes) -> int:
    """Return a hash that every JSON parser reads exactly."""
    return int.from_bytes(blake2b(data, digest_size=6).digest())


class StoredCopy(NamedTuple):
    """A complete stored copy. The revision of ``version`` is 0 if the cluster has lost it."""

    version: Version
    parts: list[KeyValue]

    def decode(self) -> SavedKeys:
        """Return its keys.

        An edited part raises ``msgspec.DecodeError``, or ``UnicodeDecodeError`` with msgspec 0.21.
        """
        saved = msgspec.msgpack.decode(b"".join(part.raw for part in self.parts), type=SavedKeys)
        return replace(saved, revision=self.version.revision)


class Batch(NamedTuple):
    """A transaction that writes to a record."""

    when: list[txn.Comparison]
    then: list[txn.Write]


def decode_verdict(item: KeyValue | None) -> StoredVerdict | None:
    """Return a stored verdict, or None if it is missing or must be replaced."""
    if item is not None:
        with suppress(ValueError, RecursionError, msgspec.DecodeError):
            verdict = msgspec.json.decode(item.raw, type=StoredVerdict)
            return verdict if _is_plausible(verdict.revision, item) else None
    return None


def _is_plausible(revision: int, item: KeyValue) -> bool:
    """Return False for a revision that the cluster has lost, which would block later writes.

    A restore never reuses a revision, but resetting all disks to a snapshot does. If the cluster
    has then reached the lost revision again, only the next change of the settings replaces it.
    """
    return revision < item.mod_revision


class MirrorRecord:
    """The keys of the record of one release and type. ``kind`` is the type, or else its name."""

    def __init__(self, prefix: str, application: object, kind: object) -> None:
        name, release = _name_and_release(application)
        release_folder = f"{quote(release, safe='')}/"
        type_folder = f"@{quote(type_name(kind), safe='')}/"
        self.prefix = prefix
        self.name = printable(f"{name} {release}")
        self.folder = record_folder(prefix, name)
        self.verdict_key = f"{self.folder}{VERDICT}{release_folder}{type_folder}"
        self._release_copies = f"{self.folder}{COPY}{release_folder}"
        self.copies = f"{self._release_copies}{type_folder}"

    @property
    def watch_header(self) -> tuple[str, str]:
        """The header by which a node knows that a watch belongs to a worker of this record."""
        return VERDICT_KEY_HEADER.lower(), quote(self.verdict_key)

    @property
    def copy_ranges(self) -> list[Range]:
        """The copies that a worker can start from, which are all those of its release."""
        return [Range(prefix=self._release_copies)]

    def presence(self) -> WatchFeed:
        """Return the feed of a watch that only shows that a worker is connected."""
        return WatchFeed(WatchOptions(prefix=self.prefix, puts=False, headers=(self.watch_header,)))

    def newest_copies(self, items: Iterable[KeyValue]) -> list[StoredCopy]:
        """Return the newest complete copy of each type, from keys in order."""
        return list(self._newest_by_folder(items).values())

    def newest_copy(self, items: Iterable[KeyValue]) -> StoredCopy | None:
        """Return the newest complete copy of this record's type, from keys in order."""
        return self._newest_by_folder(items).get(self.copies)

    def _newest_by_folder(self, items: Iterable[KeyValue]) -> dict[str, StoredCopy]:
        groups: dict[tuple[str, int, int, int], list[KeyValue]] = {}
        for item in items:
            if name := _PART.fullmatch(item.key.removeprefix(self._release_copies)):
                folder = self._release_copies + name[1]
                identity = (folder, int(name[2]), int(name[3]), int(name[4]))
                groups.setdefault(identity, []).append(item)
        complete: dict[str, list[StoredCopy]] = {}
        for (folder, revision, digest, part_count), parts in groups.items():
            if len(parts) == part_count:
                is_lost = not _is_plausible(revision, parts[0])
                copy = StoredCopy(Version(0 if is_lost else revision, digest), parts)
                complete.setdefault(folder, []).append(copy)
        return {folder: max(copies, key=_recency) for folder, copies in complete.items()}

    def put_verdict(self, verdict: StoredVerdict, replaced_revision: int) -> Batch:
        """Return the compare-and-set of the verdict that was written at ``replaced_revision``."""
        unchanged = txn.key(self.verdict_key).mod_revision == replaced_revision
        return Batch([unchanged], [txn.put(self.verdict_key, verdict, ttl_s=VERDICT_TTL_S)])

    def put_copy(self, keys: SavedKeys, version: Version, part_bytes: int) -> list[Batch]:
        """Return the transactions that store a copy.

        Each requires the part before it, so that the older copies are deleted only if this one is
        complete. Two workers may write the same parts, which then differ only in the time.

        A copy of three parts takes two transactions::

            put parts 0 and 1
            if part 1 exists: put part 2, and delete the copies of earlier revisions
        """
        items = sorted(keys.items, key=lambda item: item.key)
        data = msgspec.msgpack.encode(replace(keys, items=items, origin=None))
        starts = range(0, len(data), part_bytes)
        folder = f"{self.copies}{version.revision:020}/"
        batches = [Batch([], [])]
        previous = ""
        for number, start in enumerate(starts):
            if len(batches[-1].then) == _PARTS_PER_WRITE:
                batches.append(Batch([txn.key(previous).exists], []))
            key = f"{folder}{version.digest}/{len(starts)}/{number:06}/"
            part = data[start : start + part_bytes]
            batches[-1].then.append(txn.put(key, part, ttl_s=COPY_TTL_S))
            previous = key
        batches[-1].then.append(txn.delete_range(start=self.copies, end=folder))
        return batches


def _recency(copy: StoredCopy) -> tuple[int, int]:
    return copy.version.revision, copy.parts[-1].mod_revision


def _name_and_release(application: object) -> tuple[str, str]:
    match application:
        case (str(name), str(release)) if re.fullmatch(r"[\w.-]+", name) and release:
            return name, release
    raise InvalidRequest(
        'application must be a name and a release, such as ("shop", "v42"), not '
        f"{application!r}. A name has letters, digits, dots, underscores and dashes"
    )


# --- The identity of a type ------------------------------------------------------------------


def type_name(kind: object) -> str:
    """Return a type's module and name, such as ``shop.config.Settings``, in every process alike."""
    name = kind if isinstance(kind, str) else _full_name(kind)
    if len(name) <= _TYPE_CHARACTERS_MAX:
        return name
    return f"{name[: _TYPE_CHARACTERS_MAX - 13]}~{_digest(name.encode()):012x}"


def _full_name(kind: object) -> str:
    origin = get_origin(kind)
    arguments = get_args(kind)
    if origin is Annotated:  # The repr of its metadata can contain memory addresses.
        return _full_name(arguments[0])
    if origin is UnionType:
        return "|".join(map(_full_name, arguments))
    if origin is not None:
        return f"{_full_name(origin)}[{','.join(map(_full_name, arguments))}]"
    name = getattr(kind, "__qualname__", None) or getattr(kind, "__name__", None)
    if name is None:  # A value in a Literal, for example.
        return repr(kind)
    module = getattr(kind, "__module__", "builtins")
    return str(name) if module == "builtins" else f"{_import_name(module)}.{name}"


def _import_name(module: str) -> str:
    """Name a script as if it were imported, because every script is called ``__main__``."""
    if module not in ("__main__", "__mp_main__"):
        return module
    main = sys.modules.get(module)
    if spec := getattr(main, "__spec__", None):
        return str(spec.name)
    return Path(getattr(main, "__file__", "__main__")).stem
