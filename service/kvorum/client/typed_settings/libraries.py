"""The calls to msgspec and pydantic that convert plain values. pydantic is never imported."""

import sys
from functools import cache
from pathlib import PurePath
from typing import Any

import msgspec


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


def strict_decoder(kind: Any) -> msgspec.json.Decoder[Any]:
    """Return a decoder that accepts only JSON which has the type as it is stored."""
    return msgspec.json.Decoder(kind, dec_hook=_load_other)


def _load_other(kind: Any, value: Any) -> object:
    """Build a path, or a pydantic model that is nested in a type which msgspec builds."""
    if isinstance(kind, type) and isinstance(value, kind):
        return value
    if isinstance(kind, type) and issubclass(kind, PurePath):
        return kind(value)
    if not hasattr(kind, "__pydantic_validator__"):
        raise TypeError(f"{kind.__name__} is not a supported type")
    return kind.__pydantic_validator__.validate_python(value, strict=False, **by_name())
