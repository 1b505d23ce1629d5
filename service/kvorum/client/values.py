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
from decimal import Decimal
from functools import cache, lru_cache
from pathlib import PurePath
from typing import Any

import msgspec

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import KeyValue
from kvorum.util.text import printable

_NOT_JSON = (bytes, bytearray, memoryview, set, frozenset)
"""Types that would be read back as something else, unless they are in a typed field."""

_LOCATION = re.compile(r"(.*?) - at `\$([^`]*)`(?: - at `\$([^`]*)`)?", re.DOTALL)
"""A msgspec error. If it came from a nested pydantic model, the inner path is first."""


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
    try:
        read = _decode_json(json.dumps(dumped, allow_nan=False).encode(), kind)
    except NameError:
        return  # Its annotations name a type that only a type checker imports.
    except (TypeError, ValueError, msgspec.DecodeError) as error:
        reason, field = _explain(error)
        where = f"{name}.{field}" if field else name
        raise TypeError(f"{where} could not be read back ({reason})") from error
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
    try:
        if kind is str and not item.is_json:
            return item.raw.decode()
        return _decode_json(item.raw, kind)
    except (ValueError, msgspec.DecodeError) as error:
        reason, field = _explain(error)
        raise _mismatch(item.key, kind, field, reason) from error


def _decode_json(text: bytes, kind: Any) -> Any:
    if not hasattr(kind, "__pydantic_validator__"):
        return msgspec.json.decode(text, type=kind, dec_hook=_load_other)
    if _has_output_aliases(kind):
        text = _without_output_aliases(text, kind)
    return kind.__pydantic_validator__.validate_json(text, **by_name())


def _without_output_aliases(text: bytes, model: Any) -> bytes:
    """Rename the top-level fields that release 0.5 stored under their serialization alias."""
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


def validate_model(kind: Any, values: object) -> Any:
    """Convert plain values to a pydantic model, as :func:`convert` does for other types."""
    return kind.__pydantic_validator__.validate_python(values, strict=False, **by_name())


def load_model(kind: Any, value: object) -> object:
    """Build a pydantic model that is nested in another type."""
    return _decode_json(json.dumps(value, default=_decimal_text).encode(), kind)


def _load_other(kind: Any, value: Any) -> object:
    """Build a path, or a pydantic model that is nested in another type such as ``list[Model]``."""
    if type(value) is kind:
        return value
    if isinstance(kind, type) and issubclass(kind, PurePath):
        return kind(value)
    if not hasattr(kind, "__pydantic_validator__"):
        raise TypeError(f"{kind.__name__} is not a supported type")
    try:
        return load_model(kind, value)
    except ValueError as error:
        reason, field = _explain(error)
        raise ValueError(f"{reason} - at `$.{field}`") from error


def _decimal_text(value: object) -> str:
    if not isinstance(value, Decimal):
        raise TypeError(f"{type(value).__name__} is not a JSON type")
    return str(value)


def _explain(error: Exception) -> tuple[str, str]:
    """Return the reason for a validation error, and the path of the field, such as ``db.port``."""
    if hasattr(error, "errors"):  # pydantic
        first = error.errors()[0]
        path = "".join(f"[{at}]" if isinstance(at, int) else f".{at}" for at in first["loc"])
        return first["msg"], path.strip(".")
    found = _LOCATION.fullmatch(str(error))
    reason, inner, outer = found.groups("") if found else (str(error), "", "")
    missing = re.fullmatch(r"Object missing required field `(.*)`", reason)
    return reason, (outer + inner + (f".{missing[1]}" if missing else "")).strip(".")


def _mismatch(key: str, kind: Any, field: str, reason: str) -> TypeMismatch:
    name = kind.__name__ if isinstance(kind, type) else kind
    where = f"field {field!r}: " if field else ""
    detail = printable(f"key {key!r} does not match {name}: {where}{reason}")
    return TypeMismatch(detail, key=key, field=field)
