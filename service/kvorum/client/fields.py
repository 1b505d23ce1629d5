"""The keys below a prefix as settings, for ``mirror`` and ``KvorumSettingsSource``. No I/O."""

import logging
import re
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from kvorum.client import exact_json
from kvorum.client.errors import TypeMismatch
from kvorum.client.field_matching import Matcher
from kvorum.client.model import KeyValue
from kvorum.client.request import to_text
from kvorum.client.values import convert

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


class Fields:
    """The keys below a prefix as nested fields. A prefix that ends in a word gets a "/" added."""

    def __init__(self, prefix: str) -> None:
        prefix = to_text(prefix, "prefix")
        self.prefix = f"{prefix}/" if prefix[-1:].isalnum() else prefix
        self._values: dict[tuple[str, ...], _Stored] = {}
        self._conflicts: list[tuple[str, str]] = []

    def set(self, key: str, item: KeyValue | None) -> None:
        """Record a key's value or deletion. Keys that end in "/" (Consul's folders) are skipped."""
        path = tuple(key[len(self.prefix) :].split("/"))
        if item is None or not path[-1]:
            self._values.pop(path, None)
        else:
            self._values[path] = _parse(item)

    def value(self, kind: Any) -> Any:
        """Build a ``kind``, or nested dictionaries if that is None. Raises ``TypeMismatch``."""
        if kind is None:
            return self._nested(is_exact=False)
        matcher = Matcher(kind, self._warn_of_conflict)
        key_of = partial(self._key_of, normalized=matcher.normalized)
        return convert(matcher.match(self._nested(is_exact=True)), kind, key_of)

    def arguments(self, kind: type) -> dict[str, Any]:
        """Return what :meth:`value` would validate. Raises ``TypeMismatch``."""
        matcher = Matcher(kind, self._warn_of_conflict)
        found: dict[str, Any] = matcher.match(self._nested(is_exact=True))
        return found

    def _warn_of_conflict(self, used: str, ignored: str) -> None:
        if (used, ignored) not in self._conflicts:
            self._conflicts.append((used, ignored))
            _log.warning("below %r, %r overrides %r, which differs", self.prefix, used, ignored)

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

    def _key_of(self, field: str, normalized: Callable[[str], str]) -> str:
        """Return the key that holds a field such as ``db.hosts[0]``, or that would hold it."""
        starts = {field[: found.start()] for found in re.finditer(r"[.\[]|$", field)}
        spellings = set(map(normalized, starts))
        holders = [
            (len(normalized(name)), name in starts, "/".join(path))
            for path in self._values
            if normalized(name := ".".join(path)) in spellings
        ]
        usual = field.split("[", maxsplit=1)[0].replace(".", "/")
        return self.prefix + (max(holders)[-1] if holders else usual)
