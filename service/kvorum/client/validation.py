"""Validate settings with the application's type, and find every invalid field. No I/O.

The stored values are validated first. Where the type rejects one, its text is tried: ``kvorum put``
stores ``2028`` as a number even for a ``str`` field, and a pipe adds a line break to ``false``.

pydantic reports all invalid fields at once. msgspec stops at the first, so each part of a rejected
value is validated with its own annotation.

The exceptions of both quote their input, which may be a secret. They never leave this module, and a
message from the application's own validator is passed on only if it quotes no value.
"""

import re
from collections.abc import Callable, Iterator
from copy import deepcopy
from functools import partial
from itertools import takewhile
from typing import Any, NamedTuple

import msgspec

from kvorum.client import exact_json
from kvorum.client.exact_json import Number
from kvorum.client.field_matching import ExpectedNumber, FieldPath, members_of, model_of
from kvorum.client.model import MISSING
from kvorum.client.values import convert, load_model

_Build = Callable[[Any], object]

_IS_MISSING = "is missing"
_IS_REJECTED = "is rejected by a validator"
_TYPE_NAMES = {"int": "integer", "float": "number", "bool": "boolean", "str": "string"}
_QUOTE_CHARACTERS = 6
"""A message that shares this many consecutive characters with a value counts as quoting it."""


class Failure(NamedTuple):
    """An invalid field. ``reason`` continues a sentence that starts with the field's name."""

    path: FieldPath
    reason: str
    message: str = ""
    """What a validator said."""


def validate(values: dict[str, Any], kind: Any) -> tuple[Any, list[Failure]]:
    """Return matched values as a ``kind``, or else ``MISSING`` and the invalid fields."""
    build = partial(convert, kind=kind)
    value, error = _attempt(build, values)
    if error is None:
        return value, []
    stored, values = values, deepcopy(values)
    failures = _check_model(values, build) if model_of(kind) else _check(values, kind)[1]
    if not failures:
        if values != stored:  # Otherwise a validator failed only once, which still counts.
            value, error = _attempt(build, values)
        if error is None:
            return value, []
        failures = [_raised((), error, values)]
    texts = [text for text in _texts(values) if len(text) > 3]  # Shorter ones match by chance.
    return MISSING, [
        failure._replace(message=_unless_quoting(failure.message, texts)) for failure in failures
    ]


def as_arguments(values: dict[str, Any], settings: Any) -> Any:
    """Return matched values for a ``BaseSettings`` class, whose other sources may add to them."""

    def build(plain: Any) -> None:  # Without an instance, pydantic would read the sources again.
        instance = object.__new__(settings)
        settings.__pydantic_validator__.validate_python(plain, self_instance=instance)

    values = deepcopy(values)
    _check_model(values, build)
    return exact_json.plain(values)


def _attempt(build: _Build, value: object) -> tuple[Any, Exception | None]:
    try:
        return build(exact_json.plain(value)), None
    except Exception as error:  # noqa: BLE001 - an application's validator can raise anything
        return MISSING, error


def _as_text(value: object) -> object:
    """Return the second reading of a stored value, which equals it if there is none."""
    if isinstance(value, Number):
        return value.text
    if isinstance(value, bool):
        return str(value).lower()
    return value.rstrip("\r\n") if isinstance(value, str) else value


# --- msgspec ---------------------------------------------------------------------------------


def _check(value: Any, annotation: Any) -> tuple[Any, list[Failure]]:
    """Return a value with its rejected parts as text, and the failures that remain."""
    build = partial(convert, kind=annotation, is_nested=True)
    if _attempt(build, value)[1] is None:
        return value, []
    if not isinstance(value, dict | list):
        value = _as_text(value)
    elif model := model_of(annotation):
        return value, _check_model(value, partial(load_model, model))
    elif failures := list(_check_members(value, annotation)):
        return value, failures
    error = _attempt(build, value)[1]
    return value, [] if error is None else [_msgspec_failure(error, value)]


def _check_members(value: Any, annotation: Any) -> Iterator[Failure]:
    for name, member_annotation in members_of(value, annotation):
        if _has(value, name):
            value[name], failures = _check(value[name], member_annotation)
            yield from (failure._replace(path=(name, *failure.path)) for failure in failures)
        else:
            yield Failure((name,), _IS_MISSING)


def _msgspec_failure(error: Exception, value: object) -> Failure:
    if not isinstance(error, msgspec.ValidationError):
        return _raised((), error, value)
    message = str(error)
    if error.__cause__ is None and " - at `$" not in message:  # msgspec's own, about this value.
        if expected := re.fullmatch(r"Expected `(\w+)(?: \| null)?`, got `\w+`", message):
            return Failure((), f"is not a valid {_TYPE_NAMES.get(expected[1], expected[1])}")
        if message.startswith("Expected "):
            return Failure((), f"should be {message.removeprefix('Expected ')}")
        if message.startswith("Invalid enum value"):
            return Failure((), "is not one of the allowed values")
    return Failure((), _IS_REJECTED, _unless_quoting(message, _texts(value)))


# --- pydantic --------------------------------------------------------------------------------


def _check_model(values: Any, build: _Build) -> list[Failure]:
    """Replace the rejected values with their text, and return the failures that remain."""
    while True:
        failures, is_changed = _model_failures(values, build), False
        for failure in failures:
            if failure.path and _has(parent := _at(values, failure.path[:-1]), failure.path[-1]):
                stored = parent[failure.path[-1]]
                if isinstance(stored, ExpectedNumber) and failure.reason == _IS_REJECTED:
                    continue
                parent[failure.path[-1]] = text = _as_text(stored)
                is_changed |= text is not stored and text != stored
        if not is_changed:
            return failures


def _model_failures(values: Any, build: _Build) -> list[Failure]:
    """Return one failure for each invalid field.

    pydantic lets an exception such as ``KeyError`` through, without a location. The field that
    raises it is then searched for, and left out so that the others can be validated.
    """
    failures: dict[FieldPath, Failure] = {}
    error: Any
    while (error := _attempt(build, values)[1]) is not None:
        if type(error).__module__.startswith("pydantic_core") and hasattr(error, "errors"):
            for details in error.errors():
                failure = _pydantic_failure(details, values)
                failures.setdefault(failure.path, failure)
            break
        path = _path_raising(error, values, build)
        if not path:
            return list(failures.values()) or [_raised((), error, values)]
        field = tuple(takewhile(lambda name: isinstance(name, str), path))  # Items keep positions.
        failures[field] = _raised(path, error, _at(values, path))
        if not field:
            break
        values = deepcopy(values)
        del _at(values, field[:-1])[field[-1]]
    return list(failures.values())


def _path_raising(error: Exception, values: Any, build: _Build) -> FieldPath:
    """Return the innermost field that raises ``error`` on its own, or () if there is none."""

    def raises(part: object) -> bool:
        return repr(_attempt(build, part)[1]) == repr(error)

    def alone(name: str | int, member: object) -> object:
        return {name: member} if isinstance(values, dict) else [member]

    if not isinstance(values, dict | list) or raises(type(values)()):
        return ()
    members: dict[Any, Any] = values if isinstance(values, dict) else dict(enumerate(values))
    name = next((name for name in members if raises(alone(name, members[name]))), None)
    if name is None:
        return ()
    return name, *_path_raising(error, members[name], lambda part: build(alone(name, part)))


def _pydantic_failure(details: dict[str, Any], values: Any) -> Failure:
    kind, message, location = details["type"], details["msg"], details["loc"]
    path: FieldPath = ()
    for name in location[:-1] if kind == "missing" else location:
        if _has(values, name):  # A location also names the alternatives of unions.
            path, values = (*path, name), values[name]
    if kind == "missing":
        return Failure((*path, *location[-1:]), _IS_MISSING)
    path = path or location[:1]  # The value is a default, or comes from another source.
    rule = re.fullmatch(r"[\w ]+? (should .*)", message)
    if rule is None or "url" not in details:  # Only pydantic's own errors have a URL.
        message = message.removeprefix("Value error, ")
        return Failure(path, _IS_REJECTED, _unless_quoting(message, _texts(details["input"])))
    if expected := re.match(r"should be (a valid [^,:]*)", rule[1]):
        return Failure(path, f"is not {expected[1]}")
    return Failure(path, rule[1].split(":")[0] if "error" in details.get("ctx", ()) else rule[1])


def _has(values: object, name: str | int) -> bool:
    if isinstance(values, list):
        return isinstance(name, int) and name < len(values)
    return isinstance(values, dict) and name in values


def _at(values: Any, path: FieldPath) -> Any:
    for name in path:
        values = values[name] if _has(values, name) else None
    return values


# --- Secrets ---------------------------------------------------------------------------------


def _raised(path: FieldPath, error: Exception, value: object) -> Failure:
    reason = f"{_IS_REJECTED} with {type(error).__name__}"
    return Failure(path, reason, _unless_quoting(str(error), _texts(value)))


def _texts(value: object) -> list[str]:
    """Return the text of each scalar in nested values, in lower case."""
    if isinstance(value, dict | list):
        members = value.values() if isinstance(value, dict) else value
        return [text for member in members for text in _texts(member)]
    if isinstance(value, Number):
        return [value.text.lower(), str(value.value)]
    text = repr(value)[2:-1] if isinstance(value, bytes) else str(value)
    return [text.strip().lower()] if text.strip() else []


def _unless_quoting(message: str, texts: list[str]) -> str:
    """Return a message, or "" if it contains one of these values or a part of one."""
    if not message:
        return ""
    message = message[:200]
    folded = message.lower()
    starts = range(len(folded) - _QUOTE_CHARACTERS + 1)
    everything = "\0".join(texts)
    has_part = any(folded[at : at + _QUOTE_CHARACTERS] in everything for at in starts)
    has_whole = any(
        text in folded and re.search(rf"(?<![a-z0-9]){re.escape(text)}(?![0-9])", folded)
        for text in texts
    )
    return "" if has_part or has_whole else message
