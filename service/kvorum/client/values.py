"""Conversion between stored JSON and an application's own types. No I/O.

msgspec converts dataclasses, attrs classes, Structs and the standard library's value types.
pydantic models convert themselves; they are recognised by attribute, so pydantic is never imported.
"""

import json
import re
from collections.abc import Callable
from typing import Any

import msgspec

from kvorum.client.errors import TypeMismatch
from kvorum.client.model import KeyValue

_NOT_JSON = (bytes, bytearray, memoryview, set, frozenset)
"""Types that would be read back as something else, unless they are in a typed field."""

_LOCATION = re.compile(r"(.*?) - at `\$([^`]*)`(?: - at `\$([^`]*)`)?", re.DOTALL)
"""A msgspec error. If it came from a nested pydantic model, the inner path is first."""


def to_builtins(value: object) -> object:
    """Convert an object that the ``json`` module cannot encode, or raise ``TypeError``."""
    if isinstance(value, _NOT_JSON):
        raise TypeError(f"{type(value).__name__} is not a JSON type")
    return msgspec.to_builtins(value, str_keys=True, enc_hook=_dump_model)


def _dump_model(value: Any) -> object:
    if not hasattr(value, "model_dump"):
        raise TypeError(f"{type(value).__name__} is not a supported type")
    dumped = value.model_dump(mode="json", by_alias=True, round_trip=True)
    if "'**********'" in repr(dumped) and re.search(r"Secret\w*\(", repr(value)):
        raise TypeError(
            f"pydantic would replace a secret in {type(value).__name__} with asterisks "
            "(add a field_serializer that returns its value)"
        )
    return dumped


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
        if hasattr(kind, "__pydantic_validator__"):
            return kind.__pydantic_validator__.validate_json(item.raw)
        return msgspec.json.decode(item.raw, type=kind, dec_hook=_load_model)
    except (ValueError, msgspec.DecodeError) as error:
        reason, field = _explain(error)
        raise _mismatch(item.key, kind, field, reason) from error


def convert(fields: dict[str, Any], kind: Any, key_of: Callable[[str], str]) -> Any:
    """Return nested fields as ``kind``. Text converts to numbers and booleans where needed.

    Raises ``TypeMismatch``, naming the key that ``key_of`` returns for the invalid field.
    """
    try:
        if hasattr(kind, "__pydantic_validator__"):
            return kind.__pydantic_validator__.validate_python(fields, strict=False)
        return msgspec.convert(fields, kind, strict=False, str_keys=True, dec_hook=_load_model)
    except (ValueError, msgspec.DecodeError) as error:
        reason, field = _explain(error)
        if field.startswith("[...]"):  # msgspec does not name the entry of a dictionary.
            if len(fields) > 1:
                for name, value in fields.items():
                    convert({name: value}, kind, key_of)
            field = field.replace("[...]", next(iter(fields)), 1)
        raise _mismatch(key_of(field), kind, field, reason) from error


def _load_model(kind: Any, value: object) -> object:
    """Validate a pydantic model that is nested in another type, such as ``list[Model]``."""
    if not hasattr(kind, "__pydantic_validator__"):
        raise TypeError(f"{kind.__name__} is not a supported type")
    try:
        return kind.__pydantic_validator__.validate_json(json.dumps(value))
    except ValueError as error:
        reason, field = _explain(error)
        raise ValueError(f"{reason} - at `$.{field}`") from error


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
    return TypeMismatch(f"key {key!r} does not match {name}: {where}{reason}", key=key, field=field)
