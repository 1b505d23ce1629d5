"""The keys below a prefix as settings, for ``mirror`` and ``KvorumSettingsSource``. No I/O."""

import logging
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from kvorum.client import exact_json
from kvorum.client.errors import TypeMismatch
from kvorum.client.field_matching import FieldPath, Matcher
from kvorum.client.model import MISSING, KeyValue
from kvorum.client.request import to_text
from kvorum.client.validation import as_arguments, validate
from kvorum.schemas.verdicts import Remark

_log = logging.getLogger("kvorum.client")


class _Stored(NamedTuple):
    """The value of a key. The numbers in ``exact`` have their text, for a field's type to use."""

    plain: object
    exact: object


def _parse(item: KeyValue) -> _Stored:
    if item.content_type.startswith("text/"):
        text = item.raw.decode(errors="replace")
        return _Stored(text, text)
    if item.is_json:
        with suppress(ValueError, RecursionError):  # It exceeds a limit of Python's JSON parser.
            return _Stored(item.value, exact_json.loads(item.raw))
    return _Stored(item.raw, item.raw)


class Checked(NamedTuple):
    """The result of a validation. With ``problems``, there is an ``error`` instead of a value."""

    value: Any
    error: TypeMismatch | None
    problems: list[Remark]
    warnings: list[Remark]


class Fields:
    """The keys below a prefix as nested fields. A prefix that ends in a word gets a "/" added."""

    def __init__(self, prefix: str, items: Iterable[KeyValue] = ()) -> None:
        prefix = to_text(prefix, "prefix")
        self.prefix = f"{prefix}/" if prefix[-1:].isalnum() else prefix
        self._values: dict[tuple[str, ...], _Stored] = {}
        for item in items:
            self.set(item.key, item)

    def set(self, key: str, item: KeyValue | None) -> None:
        """Record a key's value or deletion. Keys that end in "/" (Consul's folders) are skipped."""
        path = tuple(key[len(self.prefix) :].split("/"))
        if item is None or not path[-1]:
            self._values.pop(path, None)
        else:
            self._values[path] = _parse(item)

    def check(self, kind: Any) -> Checked:
        """Build a ``kind``, or nested dictionaries if that is None, and report what is wrong."""
        try:
            if kind is None:
                return Checked(self._nested(is_exact=False), None, [], [])
            return self._validate(kind)
        except TypeMismatch as mismatch:
            error = mismatch
        except Exception as other:  # noqa: BLE001 - no type or value may stop a mirror
            is_of_type = isinstance(other, TypeError | NameError)  # Others may quote a value.
            reason = repr(other) if is_of_type else type(other).__name__
            detail = f"the keys below {self.prefix!r} cannot be validated: {reason}"
            error = TypeMismatch(detail, key=self.prefix)
        return Checked(MISSING, error, [Remark(error.key, error.detail)], [])

    def arguments(self, kind: type) -> dict[str, Any]:
        """Return the arguments for a ``BaseSettings`` class. Raises ``TypeMismatch``."""
        matcher = Matcher(kind)
        found: dict[str, Any] = as_arguments(matcher.match(self._nested(is_exact=True)), kind)
        for conflict in self._conflicts(matcher):
            _log.warning("below %r, %s", self.prefix, conflict.text)
        return found

    def _validate(self, kind: Any) -> Checked:
        matcher = Matcher(kind)
        value, failures = validate(matcher.match(self._nested(is_exact=True)), kind)
        warnings = [*self._conflicts(matcher), *self._unknown(matcher)]
        if not failures:
            return Checked(value, None, [], warnings)
        name = kind.__name__ if isinstance(kind, type) else str(kind)
        problems = []
        for path, reason, message in failures:
            text = f"{_dotted(path) or name} {reason}" + (f" ({message})" if message else "")
            problems.append(Remark(self._key_of(_source_of(path, matcher)), text))
        key, reasons = problems[0].key, "; ".join(problem.text for problem in problems)
        detail = f"key {key!r} does not match {name}: {reasons}"
        error = TypeMismatch(detail, key=key, field=_dotted(failures[0].path))
        return Checked(MISSING, error, problems, warnings)

    def _conflicts(self, matcher: Matcher) -> Iterator[Remark]:
        for used, ignored in matcher.conflicts:
            text = f"{_joined(ignored)} is ignored, because {_joined(used)} names the same field"
            yield Remark(self._key_of(ignored), text)

    def _unknown(self, matcher: Matcher) -> Iterator[Remark]:
        """Yield a remark for each unknown name, or for each key in it if it is a folder."""
        keys: dict[FieldPath, list[FieldPath]] = {stored: [] for stored, _ in matcher.unknown}
        for key in sorted(self._values) if keys else ():
            for depth in range(1, len(key) + 1):
                if key[:depth] in keys:
                    keys[key[:depth]].append(key)
        for stored, nearest in matcher.unknown:
            hint = f" (did you mean {_joined(nearest)}?)" if nearest else ""
            for path in keys[stored] or [stored]:
                yield Remark(self._key_of(path), f"{_joined(path)} matches no field{hint}")

    def _nested(self, *, is_exact: bool) -> dict[str, Any]:
        """Build new nested dictionaries. A key overrides that field of its parent's JSON object.

        A parent that is null is an empty section. Any other value raises ``TypeMismatch``.
        """
        folders: dict[tuple[str, ...], dict[str, Any]] = {(): {}}
        for path in sorted(sorted(self._values), key=len):  # Parents come first.
            if path[:-1] not in folders:
                self._add_folders(folders, path)
            stored = self._values[path]
            folders[path[:-1]][path[-1]] = stored.exact if is_exact else stored.plain
        return folders[()]

    def _add_folders(
        self, folders: dict[tuple[str, ...], dict[str, Any]], path: tuple[str, ...]
    ) -> None:
        for depth in range(1, len(path)):
            if (folder := path[:depth]) not in folders:
                parent = folders[folder[:-1]]
                if not isinstance(found := parent.get(folder[-1]), dict | None):
                    key, field = self.prefix + "/".join(path), ".".join(folder)
                    detail = f"key {key!r} is below the field {field!r}, which is not an object"
                    raise TypeMismatch(detail, key=key, field=field)
                folders[folder] = parent[folder[-1]] = dict(found or {})

    def _key_of(self, stored: FieldPath) -> str:
        """Return the key that holds a nested value, or that would hold it."""
        starts = (stored[:depth] for depth in range(len(stored), 0, -1))
        return self.prefix + _joined(next((key for key in starts if key in self._values), stored))


def _source_of(field: FieldPath, matcher: Matcher) -> FieldPath:
    """Return where a field is stored. A missing one belongs into its parent."""
    if not field or field in matcher.sources:
        return matcher.sources.get(field, ())
    return *_source_of(field[:-1], matcher), field[-1]


def _joined(path: FieldPath) -> str:
    return "/".join(map(str, path))


def _dotted(path: FieldPath) -> str:
    return "".join(f"[{at}]" if isinstance(at, int) else f".{at}" for at in path).removeprefix(".")
