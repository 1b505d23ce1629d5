"""The types whose matching values msgspec decodes exactly as ``single_values`` does. No I/O.

This is only a shortcut for the usual case, which msgspec decodes up to a hundred times faster. A
value that it rejects gets the full conversion, which has the other readings and words the errors.
"""

from collections.abc import Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from types import NoneType
from typing import Any, Literal, TypeAliasType, get_args
from uuid import UUID

from msgspec.json import Decoder

from kvorum.client.typed_settings.libraries import strict_decoder
from kvorum.client.typed_settings.type_hints import Variant, fields_of, is_model, variants_of

_SCALARS = (Any, Literal, NoneType, None, bool, int, float, str, bytes, Decimal, UUID)
_TIMES = (date, datetime, time, timedelta)
_COLLECTIONS = (list, tuple, set, frozenset, dict)


def decoder_for(kind: Any) -> Decoder[Any] | None:
    """Return a decoder for the values that match a plain type, or None for any other type."""
    try:
        return strict_decoder(kind) if _is_plain(kind) else None
    except TypeError, NameError:  # msgspec does not support it, or cannot resolve an annotation.
        return None


def _is_plain(kind: Any) -> bool:
    """Return whether msgspec can decode every part of a type without help.

    The parts must be standard scalars and collections, or classes whose fields are such types.
    A pydantic model, an attrs converter or an unbound type variable needs the full conversion.
    """
    pending, seen = [kind], []
    while pending:
        annotation = pending.pop()
        if annotation is ... or annotation in seen:  # A type can be recursive.
            continue
        seen.append(annotation)
        if _has_unbound_variables(annotation):
            return False
        for variant in variants_of(annotation):
            if variant.origin in _COLLECTIONS:
                pending += variant.arguments
            elif _is_plain_class(variant):
                pending += [field.annotation for field in fields_of(variant)]
            elif variant.origin not in _SCALARS + _TIMES and not variant.is_a(Enum | PurePath):
                return False
    return True


def _has_unbound_variables(annotation: Any) -> bool:
    """Return whether a type variable lacks an argument, since msgspec ignores its default."""
    if getattr(annotation, "__parameters__", ()):
        return True
    parts: Sequence[Any] = get_args(annotation)
    if isinstance(annotation, TypeAliasType):
        parts = [variant.annotation for variant in variants_of(annotation) if variant.has_fields]
    return any(map(_has_unbound_variables, parts))


def _is_plain_class(variant: Variant) -> bool:
    """Return whether this is a class for which neither pydantic nor a converter needs to run."""
    if not variant.has_fields or is_model(variant.origin):
        return False
    return all(field.definition is None for field in fields_of(variant))
