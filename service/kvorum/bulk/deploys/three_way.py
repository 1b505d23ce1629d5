"""The three-way merge of a file, the stored keys, and their base: the last deployed file.

=========== ===================== ========
the file    the store             result
=========== ===================== ========
any         equal to the file     nothing
changed     as the base           written
as the base changed               kept
changed     changed otherwise     conflict
=========== ===================== ========

A missing key is a value like any other, unless it has expired. An expiry is no client's change, so
such a key counts as being as the base. Files are compared by digests, so a base has neither names
nor values.
"""

from collections.abc import Container, Iterable, Mapping
from functools import partial
from hashlib import sha256
from typing import NamedTuple

import msgspec

from kvorum.bulk.key_changes import NUMBER_OR_BOOLEAN, KeyChange, Value, without_layout
from kvorum.bulk.planning.lookups import parents
from kvorum.client.model import JSON_TYPE

DIGEST_BYTES = 8

type Digests = Mapping[bytes, bytes]
"""The digest of each key's value, by the digest of its name."""

UNKNOWN = bytes(DIGEST_BYTES)
"""The base of a key that equals no value, so that any difference is a conflict."""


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
    if has_only_strings and NUMBER_OR_BOOLEAN.fullmatch(content):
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
    base: Digests | None,
    *,
    expired: Container[str],
    has_only_strings: bool,
) -> Merged:
    """Decide on each difference. Those in ``leased`` have a lease, and are never written.

    Without a base, only a missing key is known to have no change of its own. A key with a lease
    never counts as equal to the file, because it would lose the file's value with that lease.
    """
    merged = Merged([], [], [])
    has_digest = partial(_has_digest, has_only_strings=has_only_strings)
    for change in differences:
        earlier = _base_of(change, base)
        if change.key in expired or has_digest(change.old, earlier):
            merged.written.append(change)
        elif has_digest(change.new, earlier):
            merged.kept.append(change)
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


def _base_of(change: KeyChange, base: Digests | None) -> bytes | None:
    if base is None:
        return None if change.old is None else UNKNOWN
    return base.get(name_digest(change.key))


def overlaps(of_store: Iterable[str], of_file: Iterable[str], prefix: str) -> dict[str, str]:
    """Return the keys of the store that are a folder of a key of the file, or lie below one.

    Each has one such key of the file. A key that ends in "/" marks a folder, and never counts.
    """
    names = {key for key in of_file if not key.endswith("/")}
    children = {parent: key for key in sorted(names) for parent in parents(key, prefix)}
    found = {}
    for key in of_store:
        above = (parent for parent in parents(key, prefix) if parent in names)
        if not key.endswith("/") and (other := children.get(key) or next(above, None)):
            found[key] = other
    return found


def after_interruption(
    base: Digests, file: Digests, stored: Digests, touched: Iterable[bytes]
) -> dict[bytes, bytes]:
    """Return the base that a deploy of ``file`` has left, which may have stopped at any point.

    ``touched`` are the stored keys that were written since it started. If such a key lacks the
    file's value, it was changed by hand, but it is unknown whether that was before or after the
    deploy wrote it.
    """
    settled = dict(base)
    unsure = set(touched)
    for name in base.keys() | file.keys():
        wanted = file.get(name)
        if stored.get(name) == wanted:
            with_digest(settled, name, wanted)
        elif name in unsure and base.get(name) != wanted:
            settled[name] = UNKNOWN
    return settled
