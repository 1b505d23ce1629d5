"""Conversion between stored JSON and an application's own types. No I/O.

msgspec converts dataclasses, attrs classes, Structs and the standard library's value types.
pydantic models convert themselves; they are recognised by attribute, so pydantic is never imported.

An object with fields is stored only if it can be read back equal. That is checked on every write,
because aliases, serializers and annotations allow too many ways to lose a field to rule them out.
"""

import dataclasses
import json
import re
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache, lru_cache
from pathlib import PurePath
from typing import Any

import msgspec

from kvorum.client.errors import TypeMismatch
from kvorum.client.interruptions import raise_interruption
from kvorum.client.model import KeyValue
from kvorum.client.rejections import dotted, rejections_in, without_quotations
from kvorum.util.text import printable

_NOT_JSON = (bytes, bytearray, memoryview, set, frozenset)
"""Types that would be read back as something else, unless they are in a typed field."""


def to_builtins(value: object) -> object:
    """Convert an object that the ``json`` module cannot encode.

    Raises ``TypeError`` if that is impossible, or if its fields would not be read back equal.
    """
    if isinstance(value, _NOT_JSON):
        raise TypeError(f"{type(value).__name__} is not a JSON type")
    dumped = msgspec.to_builtins(value, str_keys=True, enc_hook=_dump_other)
    if _fields(value) is not None:
        _check_round_trip(value, dumped)
    return dumped


def _dump_other(value: Any) -> object:
    """Convert a path or a pydantic model, which msgspec does not support."""
    if isinstance(value, PurePath):
        return str(value)
    if not hasattr(value, "model_dump"):
        raise TypeError(f"{type(value).__name__} is not a supported type")
    by_alias = not _has_output_aliases(type(value))  # type: ignore[arg-type]  # it is hashable
    dumped = value.model_dump(mode="json", by_alias=by_alias, round_trip=True)
    if "'**********'" in repr(dumped) and re.search(r"Secret\w*\(", repr(value)):
        raise TypeError(
            f"pydantic would replace a secret in {type(value).__name__} with asterisks "
            "(add a field_serializer that returns its value)"
        )
    return dumped


@lru_cache(maxsize=256)
def _has_output_aliases(model: Any) -> bool:
    """Return whether a model, or one within it, writes a field under a name that it never reads."""
    pending = [getattr(model, "__pydantic_core_schema__", None)]
    while pending:
        part = pending.pop()
        if isinstance(part, dict):
            alias = part.get("serialization_alias")
            if isinstance(alias, str) and not _is_read_as(alias, part.get("validation_alias")):
                return True
            pending += part.values()
        elif isinstance(part, list | tuple):
            pending += part
    return False


def _is_read_as(name: str, alias: Any) -> bool:
    """Return whether a core schema's alias (a name, a path or several paths) includes ``name``."""
    return alias in (name, [name]) or (isinstance(alias, list) and [name] in alias)


def _check_round_trip(value: object, dumped: object) -> None:
    kind = getattr(value, "__orig_class__", type(value))
    if getattr(kind, "__parameters__", ()):
        return  # Only the reader knows the arguments of this generic class.
    name = type(value).__name__
    text = json.dumps(dumped, allow_nan=False).encode()
    try:
        read, error = _attempt(text, kind)
    except NameError:
        return  # Its annotations name a type that only a type checker imports.
    if error is not None:
        _field, shown, reason = _explain(error, text, kind)
        raise TypeError(f"{name}.{shown}".rstrip(".") + f" could not be read back: it {reason}")
    if (path := difference(value, read)) is not None:
        raise TypeError(
            f"{name}{path} would be read back as another value (check its annotation, alias and "
            "serializer, or store a dict)"
        )


def difference(first: Any, second: Any) -> str | None:
    """Return the path of a part in which two values differ, such as ``.db.port``, or else None.

    Objects are compared by their fields, because their ``==`` may compare less or only identity.
    """
    ours, theirs = _parts(first), _parts(second)
    if ours is None or theirs is None:
        return None if first == second else ""
    is_mapping = isinstance(first, dict) and isinstance(second, dict)
    if (type(first) is not type(second) and not is_mapping) or ours.keys() != theirs.keys():
        return None if first == second else ""
    for name, part in ours.items():
        if (path := difference(part, theirs[name])) is not None:
            return (f"[{name!r}]" if _fields(first) is None else f".{name}") + path
    return None


def _parts(value: object) -> Mapping[Any, object] | None:
    if isinstance(value, dict):
        return value
    return dict(enumerate(value)) if isinstance(value, list | tuple) else _fields(value)


def _fields(value: Any) -> dict[str, object] | None:
    """Return the fields of a dataclass, Struct, attrs class or model; None for any other value."""
    kind = type(value)
    if dataclasses.is_dataclass(kind):
        names = [field.name for field in dataclasses.fields(value)]
    elif hasattr(kind, "__pydantic_validator__"):
        return {name: getattr(value, name, None) for name in kind.model_fields} | (
            value.model_extra or {}
        )
    elif isinstance(value, msgspec.Struct):
        names = list(value.__struct_fields__)
    elif hasattr(kind, "__attrs_attrs__"):
        names = [field.name for field in kind.__attrs_attrs__]
    else:
        return None
    return {name: getattr(value, name, None) for name in names}


def decode(item: KeyValue, kind: Any) -> Any:
    """Return a key's value as ``kind``, or untyped if that is None. Raise ``TypeMismatch``.

    A binary value can be read as ``bytes``, as ``str`` if it is UTF-8, or as any type if it holds
    JSON, which is how etcd clients store it.
    """
    if kind is None or (kind is bytes and not item.is_json):
        return item.value
    if kind is str and not item.is_json:
        with suppress(UnicodeDecodeError):
            return item.raw.decode()
    value, error = _attempt(item.raw, kind)
    if error is None:
        return value
    field, shown, reason = _explain(error, item.raw, kind)
    name = kind.__name__ if isinstance(kind, type) else kind
    detail = f"key {item.key!r} does not match {name}: {shown or 'its value'} {reason}"
    mismatch = TypeMismatch(printable(detail), key=item.key, field=field)
    vars(mismatch)["field"] = shown
    raise mismatch


def _attempt(text: bytes, kind: Any) -> tuple[Any, Exception | None]:
    """Return the result or the error, so that a later exception does not have it as its context."""
    try:
        return _decode_json(text, kind), None
    except Exception as error:  # An application's validator can raise anything.
        raise_interruption(error)
        is_unsupported = type(error) is TypeError and not hasattr(kind, "__pydantic_validator__")
        is_undefined = isinstance(error, NameError) and error.name is not None
        if is_unsupported or is_undefined:  # It is about the type, not the value.
            raise
        return None, error


def _decode_json(text: bytes, kind: Any) -> Any:
    if not hasattr(kind, "__pydantic_validator__"):
        return msgspec.json.decode(text, type=kind, dec_hook=_load_other)
    if _has_output_aliases(kind):
        text = _without_output_aliases(text, kind)
    return kind.__pydantic_validator__.validate_json(text, **by_name())


def _without_output_aliases(text: bytes, model: Any) -> bytes:
    """Rename the top-level fields that are stored under their serialization alias."""
    try:
        stored = msgspec.json.decode(text, type=dict[str, msgspec.Raw])
    except msgspec.DecodeError:
        return text  # The model reports what is wrong, or is not stored as an object.
    fields = getattr(model, "model_fields", {})
    for name, field in fields.items():
        alias = field.serialization_alias
        is_read = alias == field.validation_alias or alias in fields
        if alias in stored and name not in stored and not is_read:
            stored[name] = stored.pop(alias)
    return msgspec.json.encode(stored)


@cache
def by_name() -> dict[str, Any]:
    """Return the option with which pydantic 2.11 and later accept names as well as aliases."""
    version = tuple(map(int, sys.modules["pydantic"].VERSION.split(".")[:2]))
    return {"by_alias": True, "by_name": True} if version >= (2, 11) else {}


def convert(value: object, kind: Any) -> Any:
    """Convert plain values with msgspec. Text converts to numbers and booleans where needed.

    Raises the validator's own exception, which may quote the values.
    """
    return msgspec.convert(value, kind, strict=False, str_keys=True, dec_hook=_load_other)


def _load_other(kind: Any, value: Any) -> object:
    """Build a path, or a pydantic model that is nested in another type such as ``list[Model]``."""
    if isinstance(kind, type) and isinstance(value, kind):
        return value
    if isinstance(kind, type) and issubclass(kind, PurePath):
        return kind(value)
    if not hasattr(kind, "__pydantic_validator__"):
        raise TypeError(f"{kind.__name__} is not a supported type")
    return _decode_json(json.dumps(value).encode(), kind)


def _explain(error: Exception, text: bytes, kind: Any) -> tuple[str, str, str]:
    """Return the path of an invalid field, that path as a message may show it, and the reason."""
    try:
        value = json.loads(text)
    except ValueError, RecursionError:
        return "", "", "is not text" if kind is str else "is not valid JSON"
    private = private_strings(value, kind)
    [rejection] = without_quotations(rejections_in(error, value)[:1], [value, *private])
    shown = tuple("<member>" if step in private else step for step in rejection.path)
    return dotted(rejection.path), dotted(shown), rejection.text


def private_strings(value: object, kind: Any) -> set[str]:
    """Return the names and strings in a value that its type does not declare."""
    return _strings_in(value) - _strings_in(_description_of(kind))


def _description_of(kind: Any) -> object:
    """Return nested data that has the name of each field in a type."""
    if not hasattr(kind, "__pydantic_core_schema__"):
        with suppress(TypeError):  # msgspec does not support it.
            return msgspec.inspect.type_info(kind)
    return kind


def _strings_in(data: object) -> set[str]:
    """Return the names and strings in a JSON value, or in the description of a type."""
    parts = [data]
    seen = set()  # A type can be recursive.
    for part in parts:
        if id(part) in seen:
            continue
        seen.add(id(part))
        if isinstance(part, dict):
            parts += [*part, *part.values()]
        elif isinstance(part, list | tuple):
            parts += part
        elif isinstance(part, msgspec.Struct):
            parts += msgspec.structs.astuple(part)
        elif isinstance(part, type):
            parts.append(getattr(part, "__pydantic_core_schema__", None))
    return {part for part in parts if isinstance(part, str)}
