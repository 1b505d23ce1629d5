"""The three-way merge of a file, the stored keys, and their base: the last deployed file.

=========== ====================== ========
the file    the store              result
=========== ====================== ========
any         equal to the file      nothing
changed     as the base            written
as the base changed                kept
changed     at the replaced value  written
changed     changed otherwise      conflict
=========== ====================== ========

A key's *replaced value* is the one that it had before the deploy that last wrote it. A revert of
that deploy restores it, and the commit that corrects the file then takes effect.

A missing key is a value like any other, unless it has expired. An expiry is no client's change, so
such a key counts as being as the base. Files are compared by digests, so a base has neither names
nor values.
"""

from collections.abc import Container, Iterable, Mapping
from functools import partial
from hashlib import sha256
from typing import NamedTuple

import msgspec

from kvorum.bulk.key_changes import KeyChange, Value, reads_back, without_layout
from kvorum.bulk.planning.lookups import parents
from kvorum.client.model import JSON_TYPE

DIGEST_BYTES = 8

type Digests = Mapping[bytes, bytes]
"""The digest of each key's value, by the digest of its name."""

UNKNOWN = bytes(DIGEST_BYTES)
"""The base of a key that equals no value, so that any difference is a conflict."""
MISSING = b"\xff" * DIGEST_BYTES
"""The replaced value of a key that a deploy has added."""


class Base(NamedTuple):
    """A deployed file, and the replaced values of its keys, starting with the newest."""

    file: Digests
    replaced: Digests

    def followed_by(self, deploy: Base) -> Base:
        """Return the base after another deploy. It updates only the replaced values that it has."""
        return Base(deploy.file, {**deploy.replaced, **self.replaced, **deploy.replaced})


NO_BASE = Base({}, {})


def name_digest(key: str) -> bytes:
    return sha256(key.encode()).digest()[:DIGEST_BYTES]


def value_digest(value: Value | None) -> bytes | None:
    """Return the digest of a value, or None for a missing one.

    A JSON string has the digest of its plain text, because an import can store it as either.
    """
    return None if value is None else _digest(*_content_of(value))


def _has_digest(value: Value | None, digest: bytes | None, *, has_only_strings: bool) -> bool:
    """Compare a value with a digest. If a file has only strings, "50" is the same as 50."""
    if value is None:
        return digest is None
    kind, content = _content_of(value)
    if has_only_strings and reads_back(content):
        return digest in (_digest(b"text", content), _digest(b"json", content))
    return digest == _digest(kind, content)


def _digest(kind: bytes, content: bytes) -> bytes:
    return sha256(kind + content).digest()[:DIGEST_BYTES]


def _content_of(value: Value) -> tuple[bytes, bytes]:
    raw = value.raw
    text = _text_of(raw) if value.content_type == JSON_TYPE else raw
    return (b"json", without_layout(raw)) if text is None else (b"text", text)


def _text_of(raw: bytes) -> bytes | None:
    """Decode JSON that is a valid string, or else return None."""
    try:
        return msgspec.json.decode(raw, type=str).encode()
    except ValueError:
        return None


def digests_of(values: Mapping[str, Value]) -> dict[bytes, bytes]:
    pairs = ((name_digest(key), value_digest(value)) for key, value in values.items())
    return {name: digest for name, digest in pairs if digest}


def replaced_by(changes: Iterable[KeyChange]) -> dict[bytes, bytes]:
    """Return the values that a deploy's changes replace. If a key is repeated, the first counts."""
    replaced: dict[bytes, bytes] = {}
    for change in changes:
        replaced.setdefault(name_digest(change.key), value_digest(change.old) or MISSING)
    return replaced


def with_digest(digests: dict[bytes, bytes], name: bytes, digest: bytes | None) -> None:
    """Set the digest of a key, or remove the key if that is None."""
    if digest is None:
        digests.pop(name, None)
    else:
        digests[name] = digest


class Merged(NamedTuple):
    """The differences between the store and a file, each from the stored value to the file's."""

    written: list[KeyChange]
    kept: list[KeyChange]
    conflicts: list[KeyChange]


def merge(
    differences: Iterable[KeyChange],
    leased: Iterable[KeyChange],
    base: Base | None,
    *,
    expired: Container[str],
    has_only_strings: bool,
) -> Merged:
    """Decide on each difference. Those in ``leased`` have a lease, and are never written.

    Without a base, a key that only one side has counts as added by that side. A key with a lease
    never counts as equal to the file, because it would lose the file's value with that lease.
    """
    merged = Merged([], [], [])
    has_digest = partial(_has_digest, has_only_strings=has_only_strings)
    for change in differences:
        earlier = _base_of(change, base)
        replaced = (base or NO_BASE).replaced.get(name_digest(change.key), UNKNOWN)
        if change.key in expired or has_digest(change.old, earlier):
            merged.written.append(change)
        elif has_digest(change.new, earlier):
            merged.kept.append(change)
        elif has_digest(change.old, None if replaced == MISSING else replaced):
            merged.written.append(change)
        else:
            merged.conflicts.append(change)
    for change in leased:
        if change.new is None:
            continue
        if not has_digest(change.new, _base_of(change, base)):
            merged.conflicts.append(change)
        elif not has_digest(change.old, value_digest(change.new)):
            merged.kept.append(change)
    return merged


def _base_of(change: KeyChange, base: Base | None) -> bytes | None:
    if base is None:
        return UNKNOWN if change.kind == "changed" else None
    return base.file.get(name_digest(change.key))


def new_overlaps(
    extra: Iterable[str], added: Iterable[str], stored: Iterable[str], prefix: str
) -> dict[str, str]:
    """Return the keys with which a deploy would make a name both a key and a folder.

    ``extra`` are the keys that stay only in the store, and each result has one key that the deploy
    has ``added``. A name that is both among the ``stored`` keys already does not count. Neither
    does a key that ends in "/", which marks a folder.
    """
    names = set(_without_markers(added))
    children = {parent: key for key in sorted(names) for parent in parents(key, prefix)}
    for key in _without_markers(stored):
        for parent in parents(key, prefix):
            children.pop(parent, None)
    found = {}
    for key in _without_markers(extra):
        above = (parent for parent in parents(key, prefix) if parent in names)
        if other := children.get(key) or next(above, None):
            found[key] = other
    return found


def _without_markers(keys: Iterable[str]) -> Iterable[str]:
    return (key for key in keys if not key.endswith("/"))


def after_interruption(
    base: Base, deploy: Base, stored: Digests, touched: Container[bytes], *, next_file: Digests
) -> Base:
    """Return the base that ``deploy`` has left, which may have stopped at any point.

    ``touched`` are the stored keys that were written since it started. If such a key lacks the
    file's value, it was changed by hand, but it is unknown whether that was before or after the
    deploy wrote it. The order does not matter if the key has its value from before the deploy, and
    ``next_file`` changes it again: it then follows that file.
    """
    file, earlier = dict(base.file), dict(base.replaced)
    written = set()
    for name in base.file.keys() | deploy.file.keys() | deploy.replaced.keys():
        wanted = deploy.file.get(name)
        is_edited = name in touched and base.file.get(name) != wanted
        is_reverted = is_edited and stored.get(name) == deploy.replaced.get(name, UNKNOWN)
        if stored.get(name) == wanted or (is_reverted and next_file.get(name) != wanted):
            with_digest(file, name, wanted)
            written.add(name)
        elif is_edited:
            file[name] = UNKNOWN
            earlier.pop(name, None)
    replaced = {name: digest for name, digest in deploy.replaced.items() if name in written}
    return Base(file, earlier).followed_by(Base(file, replaced))
