"""Give an attrs converter the stored string, before its field is rejected. No I/O.

Matching parses strings for the field's type, so a converter that looks ``"on"`` up in a table gets
``True`` first. If the field is invalid then, the converter gets the string itself, with and without
its line break. That of a collection also gets the collection with the strings of its members.

The result must have the field's type, and a string must not get a value past the converter's check:

- A result that still contains the string shows that the converter has not parsed it.
- A converter that takes numbers has judged the number, and cannot return it for its string.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from copy import deepcopy
from functools import partial
from typing import Any

from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.construction import (
    WithFallback,
    converter_of,
    is_left_unbuilt,
    needs_instance,
    run_converter,
)
from kvorum.client.typed_settings.field_matching import FieldPath
from kvorum.client.typed_settings.type_hints import members_of, model_of
from kvorum.client.typed_settings.validation import (
    check_value,
    is_at,
    strings_in,
    takes_only_strings,
    value_at,
)
from kvorum.client.values import convert

_Converter = Callable[[Any], object]


class StoredStrings:
    """The strings that were parsed for converters, by their paths in the matched values."""

    def __init__(self, strings: Mapping[FieldPath, str]) -> None:
        self._strings = strings
        self._prefixes = {path[:depth] for path in strings for depth in range(len(path) + 1)}

    def offer(self, values: dict[str, Any], annotation: Any, path: FieldPath = ()) -> bool:
        """Put back the strings that converters need below a path. Return whether there were any."""
        parent = value_at(values, path)
        if path not in self._prefixes or not isinstance(parent, dict | list):
            return False
        if model_of(annotation):  # pydantic runs no attrs converter.
            return False
        offered = [
            self._offer_to_member(values, member_annotation, (*path, name))
            for name, member_annotation in members_of(parent, annotation)
            if (*path, name) in self._prefixes
        ]
        return any(offered)

    def _offer_to_member(self, values: dict[str, Any], annotation: Any, path: FieldPath) -> bool:
        converted = converter_of(annotation)
        if converted is None or not is_at(values, path):
            return self.offer(values, annotation, path)
        parent = value_at(values, path[:-1])
        name = path[-1]
        parsed = exact_json.plain(parent[name])

        def choose(converter: _Converter) -> object:
            return self._accepted_form(parsed, annotation, path, converter)

        if needs_instance(converted):
            self.offer(values, annotation, path)
            checked, failures = check_value(parent[name], annotation)
            if not failures:  # Its converter has not run yet.
                parent[name] = WithFallback(exact_json.plain(checked), choose)
            return True
        if _is_valid(parent[name], annotation):
            return False
        is_changed = self.offer(values, annotation, path)
        if is_changed and _is_valid(parent[name], annotation):
            return True
        form = choose(partial(run_converter, converted, instance=None))
        if form is None:
            return is_changed
        parent[name] = form
        return True

    def _accepted_form(
        self, parsed: Any, annotation: Any, path: FieldPath, converter: _Converter
    ) -> object:
        """Return the first stored form of a value that a converter accepts, or None."""
        for form in self._forms(parsed, path):
            with suppress(Exception):  # The first error describes the field better.
                result = converter(deepcopy(form))
                convert(result, annotation)
                is_unbuilt = is_left_unbuilt(parsed, result, annotation)
                if not (is_unbuilt or _evades(converter, parsed, form, result)):
                    return form
        return None

    def _forms(self, parsed: Any, path: FieldPath) -> Iterator[object]:
        if (string := self._strings.get(path)) is not None:
            yield from dict.fromkeys((string, string.rstrip("\r\n")))
        if (members := self._with_member_strings(parsed, path)) != parsed:
            yield members

    def _with_member_strings(self, parsed: Any, path: FieldPath) -> object:
        def stored(name: str | int, member: Any) -> object:
            string = self._strings.get((*path, name))
            if string is None:
                return self._with_member_strings(member, (*path, name))
            return string.rstrip("\r\n")

        if isinstance(parsed, dict):
            return {name: stored(name, member) for name, member in parsed.items()}
        if isinstance(parsed, list):
            return [stored(index, member) for index, member in enumerate(parsed)]
        return parsed


def _is_valid(value: object, annotation: Any) -> bool:
    _, failures = check_value(value, annotation)
    return not failures


def _evades(converter: _Converter, parsed: object, form: object, result: object) -> bool:
    """Return whether the strings in a form only get a value past the check that rejected it."""
    own = set(strings_in(parsed))
    starts = tuple(map(_start_of, set(strings_in(form)) - own))
    if any(string.strip().startswith(starts) for string in set(strings_in(result)) - own):
        return True
    is_same_number = type(parsed) in (int, float) and result == parsed
    return is_same_number and not takes_only_strings(converter)


def _start_of(string: str) -> str:
    """Return what remains of a string that is not parsed. A converter may split a JSON string."""
    string = string.strip()
    return string[0] if string.startswith(("[", "{")) else string
