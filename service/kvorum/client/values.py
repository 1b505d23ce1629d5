"""Conversion between stored JSON and an application's own types. No I/O.

msgspec encodes dataclasses, attrs classes, Structs and the standard library's value types.
pydantic models encode themselves; they are recognised by attribute, so pydantic is never imported.
Values are read by ``typed_settings``, which also reads the settings of a mirror.

An object with fields is stored only if it can be read back equal. That is checked on every write,
because aliases, serializers and annotations allow too many ways to lose a field to rule them out.
"""

import dataclasses
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from pathlib import PurePath
from typing import TYPE_CHECKING, Any

import msgspec

from kvorum.client.errors import TypeMismatch
from kvorum.client.fork_locks import import_lock
from kvorum.client.interruptions import raise_interruption
from kvorum.client.model import KeyValue
from kvorum.util.text import printable

if TYPE_CHECKING:
    from kvorum.client.typed_settings.single_values import Problem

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


dumps = json.JSONEncoder(
    ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=to_builtins
).encode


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
    read, problem = _from_json(text, kind)
    if problem is not None:
        if problem.is_undefined:
            return
        field = f"{name}.{problem.shown_field}".rstrip(".")
        raise TypeError(f"{field} could not be read back: it {problem.reason}")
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
    value, problem = _from_json(item.raw, kind)
    if problem is None:
        return value
    name = kind.__name__ if isinstance(kind, type) else kind
    subject = problem.shown_field or "its value"
    detail = f"key {item.key!r} does not match {name}: {subject} {problem.reason}"
    mismatch = TypeMismatch(printable(detail), key=item.key, field=problem.field)
    vars(mismatch)["field"] = problem.shown_field
    raise mismatch


def _from_json(text: bytes, kind: Any) -> tuple[Any, Problem | None]:
    try:
        if (decoder := _plain_decoder(kind)) is not None:
            return decoder.decode(text), None
    except Exception as error:  # noqa: BLE001 - the full conversion below reports it, if it remains
        raise_interruption(error)
    with import_lock:
        from kvorum.client.typed_settings.single_values import from_json  # noqa: PLC0415  # slow import
    return from_json(text, kind)


@lru_cache(maxsize=256)
def _plain_decoder(kind: Any) -> msgspec.json.Decoder[Any] | None:
    with import_lock:  # It also keeps two threads from preparing one type, which msgspec forbids.
        from kvorum.client.typed_settings.plain_types import decoder_for  # noqa: PLC0415  # slow import

        return decoder_for(kind)
