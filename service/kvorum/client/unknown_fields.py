"""Keeping what the function did not change, when ``update`` rewrites a value. No I/O.

Reading a value loses the fields that its type lacks, and the digits that a float cannot hold.

With a type, three JSON documents show what to keep: the *stored* one, the *known* one, which is the
stored one after a round trip through the type, and the *new* one. A field that is stored but not
known is copied to the same place in the new document. So is a stored number or string whose known
and new forms are equal. Without a type, :class:`Floats` recognizes the floats that it has created.
"""

import json
from collections import defaultdict, deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from decimal import Decimal
from math import isinf
from typing import Any, NamedTuple

import msgspec
from msgspec import Raw
from msgspec.structs import replace

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import MISSING, KeyValue
from kvorum.client.request import json_text
from kvorum.client.values import decode, difference

_parse = msgspec.json.Decoder(float_hook=Raw).decode  # Numbers keep their text.
_encode = msgspec.json.encode


class Floats:
    """The floats of an untyped value, which keep their text wherever a function moves them."""

    def __init__(self) -> None:
        self._texts: dict[int, tuple[float, str]] = {}  # By id(), which the reference keeps unique.
        self._has_overflow = False

    def decode(self, text: bytes) -> Any:
        return json.loads(text, parse_float=self._float)

    def encode(self, value: object) -> Raw:
        text = json_text(self._in_range(value) if self._has_overflow else value)
        return Raw(_encode(self._restored(value, _parse(text))) if self._texts else text)

    def _float(self, text: str) -> float:
        number = float(text)
        self._has_overflow |= isinf(number)
        if repr(number) != text:
            self._texts[id(number)] = number, text
        return number

    def _in_range(self, value: object) -> object:
        """Replace the stored floats, because JSON cannot encode what ``1e400`` is read as."""
        if isinstance(value, dict):
            return {name: self._in_range(member) for name, member in value.items()}
        if isinstance(value, list | tuple):
            return list(map(self._in_range, value))
        return 0.0 if id(value) in self._texts else value

    def _restored(self, value: object, parsed: Any) -> Any:
        """Return ``parsed``, the JSON form of ``value``, with the stored text of its floats."""
        if isinstance(value, dict) and len(value) == len(parsed):  # 1 and "1" are one JSON key.
            restored = map(self._restored, value.values(), parsed.values(), strict=False)
            return dict(zip(parsed, restored, strict=True))
        if isinstance(value, list | tuple):
            return list(map(self._restored, value, parsed, strict=False))
        return Raw(self._texts[id(value)][1]) if id(value) in self._texts else parsed


class _Kept(NamedTuple):
    """A stored field or element, and the object or list of the new document that gets it.

    ``replaced`` is what the new document has there, or ``MISSING`` if the type lacks the field.
    """

    target: Any
    place: str | int
    value: object
    replaced: object

    @property
    def is_data(self) -> bool:
        """Whether more than a spelling, such as that of ``1.50``, would be lost without it."""
        if isinstance(self.value, Raw) and isinstance(self.replaced, Raw):
            return Decimal(bytes(self.value).decode()) != Decimal(bytes(self.replaced).decode())
        return self.replaced is MISSING


def with_unchanged_parts(item: KeyValue, kind: Any, value: object) -> Raw:
    """Encode ``value``, and restore the parts of ``item`` that are lost by reading it as ``kind``.

    Raises ``TypeMismatch`` if it is unclear which element of a list they belong to.
    """
    text, known = json_text(value), json_text(decode(item, kind))
    if known == item.raw:
        return Raw(text)
    root = [_parse(text)]
    kept = list(_find(item.key, _parse(item.raw), _parse(known), root, 0))
    if not kept:
        return Raw(text)
    expected = decode(replace(item, raw=text), kind)

    def restore(parts: list[_Kept]) -> bool:
        """Restore parts unless the type then reads another value, as under a second alias."""
        for part in parts:
            part.target[part.place] = part.value
        with suppress(TypeMismatch):
            if difference(expected, decode(replace(item, raw=_encode(root[0])), kind)) is None:
                return True
        for part in parts:
            if part.replaced is MISSING:
                del part.target[part.place]
            else:
                part.target[part.place] = part.replaced
        return False

    _restore_most(kept, restore)
    return Raw(_encode(root[0]))


def _restore_most(parts: list[_Kept], restore: Callable[[list[_Kept]], bool]) -> None:
    """Restore all parts, or else bisect them to leave out those that change the value."""
    if not restore(parts) and (half := len(parts) // 2):
        _restore_most(parts[:half], restore)
        _restore_most(parts[half:], restore)


def _find(key: str, stored: Any, known: Any, target: Any, place: str | int) -> Iterator[_Kept]:
    """Yield what to keep of ``stored``, whose place in the new document is ``target[place]``."""
    new = target[place]
    if all(isinstance(value, dict) for value in (stored, known, new)):
        for name, value in stored.items():
            if name in known and name in new:
                yield from _find(key, value, known[name], new, name)
            elif name not in known and name not in new:
                yield _Kept(new, name, value, MISSING)
    elif all(isinstance(value, list) for value in (stored, known, new)):
        if len(stored) == len(known):
            yield from _find_in_list(key, _in_known_order(stored, known), known, new)
    elif _encode(stored) != _encode(known) == _encode(new):
        yield _Kept(target, place, stored, new)


def _in_known_order(stored: list[Any], known: list[Any]) -> list[Any]:
    """Return ``known`` if the type has only reordered the elements, as a set does."""
    return known if sorted(map(_encode, stored)) == sorted(map(_encode, known)) else stored


def _find_in_list(key: str, stored: list[Any], known: list[Any], new: list[Any]) -> Iterator[_Kept]:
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
    elif changed and any(_has_hidden_data(key, stored[at], known[at]) for at in gone):
        raise TypeMismatch(
            f"key {key!r} was not updated: the elements of a list have fields or digits that the "
            "type lacks, and they cannot be kept if elements both change and move. Add the fields "
            "to the type, use Decimal for the numbers, or make the two changes in separate updates",
            key=key,
        )
    for at, old in pairs.items():
        yield from _find(key, stored[old], known[old], new, at)


def _has_hidden_data(key: str, stored: Any, known: Any) -> bool:
    """Return whether reading a stored list element as ``known`` has dropped some of its data.

    That is a field which the type lacks, or digits that a number has lost. The function passed to
    ``update`` never saw them, so it cannot have kept them.
    """
    parts = _find(key, stored, known, [known], 0)
    return isinstance(stored, dict | list) and any(part.is_data for part in parts)
