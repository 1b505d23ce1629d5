"""Keeping the stored fields that a type lacks, when ``update`` rewrites a value. No I/O.

During a rolling deploy, old code updates values that new code has written. Three JSON documents
show what to keep: the *stored* one, the *known* one, which is the stored one after a round trip
through the old type, and the *new* one. A field that is stored but not known is copied to the same
place in the new document.
"""

from collections import defaultdict, deque
from collections.abc import Iterator
from decimal import Decimal
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.client.request import json_text
from kvorum.client.values import decode, difference

_parse = msgspec.json.Decoder(float_hook=Decimal).decode  # Numbers keep all their digits.
_encode = msgspec.json.Encoder(decimal_format="number").encode


class _Unknown(NamedTuple):
    """A stored field that the type lacks, and the object of the new document that gets it."""

    target: dict[str, Any]
    name: str
    value: object


def with_unknown_fields(item: KeyValue, kind: Any, value: object) -> msgspec.Raw:
    """Encode ``value``, and add the fields of ``item`` that are lost by reading it as ``kind``.

    Raises ``TypeMismatch`` if it is unclear which element of a list they belong to.
    """
    text, known = json_text(value), json_text(decode(item, kind))
    if known == item.raw:
        return msgspec.Raw(text)
    new = _parse(text)
    unknown = list(_find(item.key, _parse(item.raw), _parse(known), new))
    if not unknown:
        return msgspec.Raw(text)
    expected = decode(replace(item, raw=text), kind)

    def add(fields: list[_Unknown]) -> bool:
        """Add fields unless the type reads one of them after all, as under another alias."""
        for field in fields:
            field.target[field.name] = field.value
        try:
            if difference(expected, decode(replace(item, raw=_encode(new)), kind)) is None:
                return True
        except TypeMismatch:
            pass
        for field in fields:
            del field.target[field.name]
        return False

    if not add(unknown):
        for field in unknown:
            add([field])
    return msgspec.Raw(_encode(new))


def _find(key: str, stored: Any, known: Any, new: Any) -> Iterator[_Unknown]:
    are_lists = all(isinstance(value, list) for value in (stored, known, new))
    if all(isinstance(value, dict) for value in (stored, known, new)):
        for name, value in stored.items():
            if name in known and name in new:
                yield from _find(key, value, known[name], new[name])
            elif name not in known and name not in new:
                yield _Unknown(new, name, value)
    elif are_lists and len(stored) == len(known):
        yield from _find_in_list(key, stored, known, new)


def _find_in_list(
    key: str, stored: list[Any], known: list[Any], new: list[Any]
) -> Iterator[_Unknown]:
    """Pair the elements that are unchanged, wherever they moved, and those changed in place."""
    pairs = {at: at for at in range(min(len(known), len(new))) if known[at] == new[at]}
    unpaired: dict[bytes, deque[int]] = defaultdict(deque)
    for at, element in enumerate(known):
        if at not in pairs:
            unpaired[_encode(element)].append(at)
    changed = []
    for at in [at for at in range(len(new)) if at not in pairs]:
        if equal := unpaired.get(_encode(new[at])):
            pairs[at] = equal.popleft()
        else:
            changed.append(at)
    gone = sorted(at for positions in unpaired.values() for at in positions)
    if gone == changed:
        pairs |= {at: at for at in changed}
    elif changed and any(any(_find(key, stored[at], known[at], known[at])) for at in gone):
        raise TypeMismatch(
            f"key {key!r} was not updated: the elements of a list have fields that the type lacks, "
            "and they cannot be kept if elements both change and move. Add the fields to the type, "
            "or make the two changes in separate updates",
            key=key,
        )
    for at, old in pairs.items():
        yield from _find(key, stored[old], known[old], new[at])
