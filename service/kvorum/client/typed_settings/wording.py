"""Word the problems and warnings of a validation, and name the key of each. No I/O.

The texts become verdicts and log lines, so they have no control characters. They show only public
names: those of keys, and those of the type's fields. Any other name is part of a stored value, and
is replaced with its position, as in ``quotas.<member 2>``.
"""

from collections.abc import Collection, Iterator
from functools import cached_property

from kvorum.client.typed_settings.field_matching import FieldPath, Matcher
from kvorum.client.typed_settings.validation import Failure
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import printable


class Wording:
    """Describes the keys below ``prefix``, which ``matcher`` has matched to a type.

    A path is either that of a field in the type, or that of a value in the stored keys.
    """

    def __init__(self, prefix: str, keys: Collection[tuple[str, ...]], matcher: Matcher) -> None:
        self._prefix = prefix
        self._keys = keys
        self._matcher = matcher

    def problem(self, failure: Failure, type_name: str) -> Remark:
        text = f"{self.field_of(failure) or type_name} {failure.reason}"
        if failure.message:
            text += f" ({failure.message})"
        return self._remark(self._source_of(failure.path), text)

    def field_of(self, failure: Failure) -> str:
        """Return the path of an invalid field, without the names of a mapping's members."""
        return dotted(self._public_field(failure.path, ends_in_field=failure.is_missing))

    def conflicts(self) -> Iterator[Remark]:
        """Yield a remark for each name whose value another name overrides."""
        for used, ignored in self._matcher.conflicts:
            reason = f"{self._shown(used)} names the same field"
            yield self._remark(ignored, f"{self._shown(ignored)} is ignored, because {reason}")

    def unknown(self) -> Iterator[tuple[FieldPath, Remark]]:
        """Yield a path and a remark for each unknown name, or for each key in such a folder."""
        for stored, nearest in self._matcher.unknown:
            suggestion = _joined(self._public_field(nearest, ends_in_field=True))
            hint = f" (did you mean {suggestion}?)" if nearest else ""
            for path in self._keys_at.get(stored, [stored]):
                text = f"{self._shown(path)} matches no field{hint}"
                yield self._public_path(path), self._remark(path, text)

    def private_names(self, value: object, field: FieldPath = ()) -> Iterator[str]:
        """Yield the names in matched values that no text may contain."""
        if isinstance(value, dict):
            for name, member in value.items():
                if not self._is_public(self._source_of((*field, name))):
                    yield name
                yield from self.private_names(member, (*field, name))
        elif isinstance(value, list):
            for index, item in enumerate(value):
                yield from self.private_names(item, (*field, index))

    @cached_property
    def _keys_at(self) -> dict[FieldPath, list[FieldPath]]:
        """The keys at or below each key and folder."""
        found: dict[FieldPath, list[FieldPath]] = {}
        for key in sorted(self._keys):
            for depth in range(1, len(key) + 1):
                found.setdefault(key[:depth], []).append(key)
        return found

    def _is_public(self, stored: FieldPath) -> bool:
        """Return whether the last step of a stored path may be shown."""
        if len(stored) == 1 or isinstance(stored[-1], int):
            return True
        return stored in self._matcher.declared or stored in self._keys_at

    def _public_step(self, step: str | int, stored: FieldPath) -> str | int:
        if isinstance(step, int) or self._is_public(stored):
            return step
        position = self._matcher.positions.get(stored)
        return "<member>" if position is None else f"<member {position}>"

    def _public_field(self, field: FieldPath, *, ends_in_field: bool) -> FieldPath:
        """Replace the private names. With ``ends_in_field``, the last name is from the type."""
        checked = field[:-1] if ends_in_field else field
        steps = [
            self._public_step(step, self._source_of(field[:depth]))
            for depth, step in enumerate(checked, start=1)
        ]
        return *steps, *field[len(checked) :]

    def _public_path(self, stored: FieldPath) -> FieldPath:
        depths = enumerate(stored, start=1)
        return tuple(self._public_step(step, stored[:depth]) for depth, step in depths)

    def _shown(self, stored: FieldPath) -> str:
        return _joined(self._public_path(stored))

    def _source_of(self, field: FieldPath) -> FieldPath:
        """Return where a field is stored. A missing one belongs into its parent."""
        if not field or field in self._matcher.sources:
            return self._matcher.sources.get(field, ())
        return *self._source_of(field[:-1]), field[-1]

    def _remark(self, stored: FieldPath, text: str) -> Remark:
        """Return a remark about the key that holds a nested value, or that would hold it."""
        starts = (stored[:depth] for depth in range(len(stored), 0, -1))
        key = next((start for start in starts if start in self._keys), stored)
        return Remark(self._prefix + _joined(key), printable(text))


def dotted(path: FieldPath) -> str:
    """Format the path of a field, as in ``db.hosts[0]``."""
    steps = (f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)
    return printable("".join(steps).removeprefix("."))


def _joined(path: FieldPath) -> str:
    return "/".join(map(str, path))
