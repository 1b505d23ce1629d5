"""Word the problems and warnings of a validation, and name the key of each. No I/O.

The texts become verdicts and log lines, so they have no control characters. They show only public
names: those of keys, and those of the type's fields. Any other name is part of a stored value, and
is replaced with its position, as in ``quotas.<member 2>``.
"""

from collections.abc import Collection, Iterator
from difflib import get_close_matches
from functools import cached_property, lru_cache
from typing import NamedTuple

from kvorum.client.rejections import FieldPath, Rejection, dotted, without_quotations
from kvorum.client.typed_settings.exact_json import Number
from kvorum.client.typed_settings.matching import Matched, Node, Place
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import printable


class _Paths(NamedTuple):
    """The ways to name a value."""

    stored: FieldPath = ()
    public_stored: FieldPath = ()
    public_field: FieldPath = ()
    mask: str = ""
    """What stands for its last stored name, if that is private."""


class Wording:
    """Describes the keys below ``prefix``, which are ``matched`` to a type."""

    def __init__(self, prefix: str, keys: Collection[tuple[str, ...]], matched: Matched) -> None:
        self._prefix = prefix
        self._keys = keys
        self._matched = matched

    def problems(self, rejections: list[Rejection], type_name: str) -> Iterator[tuple[str, Remark]]:
        """Yield the public path of each invalid field, and a remark about it."""
        if any(rejection.message for rejection in rejections):
            rejections = without_quotations(rejections, [*self._private(self._matched.root)])
        for rejection in rejections:
            node, rest = _descend(self._matched.root, rejection.path)
            paths = self._paths(node.place)
            field = dotted(paths.public_field + rest)
            text = f"{field or type_name} {rejection.text}"
            yield field, self._remark(paths.stored + rest, text)

    def conflicts(self) -> Iterator[Remark]:
        """Yield a remark for each name whose value another name overrides."""
        for places in self._matched.conflicts:
            used, ignored = map(self._paths, places)
            reason = f"{_joined(used.public_stored)} names the same field"
            text = f"{_joined(ignored.public_stored)} is ignored, because {reason}"
            yield self._remark(ignored.stored, text)

    def unknown(self) -> Iterator[tuple[FieldPath, Remark]]:
        """Yield a path and a remark for each unknown name, or for each key in such a folder."""
        for place, form in self._matched.unknown:
            paths = self._paths(place)
            name = str(place.field).lower().removeprefix(self._matched.env_prefix).split("__")[0]
            hint = ""
            if nearest := _nearest(name, tuple(form.fields)):
                hint = f" (did you mean {_joined((*paths.public_field[:-1], nearest))}?)"
            for key in self._keys_at.get(paths.stored, [None]):
                shown = key or paths.public_stored
                text = f"{_joined(shown)} matches no field{hint}"
                yield shown, self._remark(key or paths.stored, text)

    @cached_property
    def _keys_at(self) -> dict[FieldPath, list[FieldPath]]:
        """The keys at or below each key and folder."""
        found: dict[FieldPath, list[FieldPath]] = {}
        for key in sorted(self._keys):
            for depth in range(1, len(key) + 1):
                found.setdefault(key[:depth], []).append(key)
        return found

    def _paths(self, place: Place) -> _Paths:
        if place.parent is None:
            return _Paths()
        stored, public_stored, public_field, mask = self._paths(place.parent)
        if place.stored is not None:
            stored += (place.stored,)
            is_private = place.position and stored not in self._keys_at
            mask = f"<member {place.position}>" if is_private else ""
            public_stored += (mask or place.stored,)
        return _Paths(stored, public_stored, (*public_field, mask or place.field), mask)

    def _private(self, node: Node) -> Iterator[object]:
        """Yield the values and names that no text may contain."""
        if node.place.position and self._paths(node.place).mask:
            yield node.place.field
        if node.members is not None:
            members = node.members.values() if isinstance(node.members, dict) else node.members
            for member in members:
                yield from self._private(member)
        elif isinstance(node.value, Number):
            yield from (node.value.text, node.value.value)
        else:
            yield node.value

    def _remark(self, stored: FieldPath, text: str) -> Remark:
        """Return a remark about the key that holds a nested value, or that would hold it."""
        starts = (stored[:depth] for depth in range(len(stored), 0, -1))
        key = next((start for start in starts if start in self._keys), stored)
        return Remark(self._prefix + _joined(key), printable(text))


def _descend(node: Node, path: FieldPath) -> tuple[Node, FieldPath]:
    """Follow a path as far as there are values. Return the last one, and the rest of the path."""
    for depth, step in enumerate(path):
        if (member := node.member(step)) is None:
            return node, path[depth:]
        node = member
    return node, ()


@lru_cache(maxsize=256)  # The entries of a collection often have the same unknown name.
def _nearest(name: str, fields: tuple[str, ...]) -> str | None:
    by_lower = {field.lower(): field for field in fields}
    return next((by_lower[each] for each in get_close_matches(name, by_lower, n=1)), None)


def _joined(path: FieldPath) -> str:
    return "/".join(map(str, path))
