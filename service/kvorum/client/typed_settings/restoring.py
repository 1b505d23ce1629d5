"""Restore a dataclass or an attrs instance from its stored state. No I/O.

``put`` stores the attributes, which the constructor and its converters have produced. Running those
again could change them, so the attributes are set directly. The hooks and validators then run in
the same order as in msgspec, which decodes ``plain_types`` on its own.
"""

import dataclasses
import sys
from functools import lru_cache
from typing import Any

from kvorum.client.typed_settings.type_hints import hints_of, is_data_class


@lru_cache(maxsize=256)
def can_restore(kind: Any) -> bool:
    """Return whether an instance can be built by setting its attributes, without ``__init__``.

    That holds for a dataclass or an attrs class, unless it has an ``InitVar``, which is not stored.
    """
    return is_data_class(kind) and not any(
        hint is dataclasses.InitVar or isinstance(hint, dataclasses.InitVar)
        for hint in hints_of(kind).values()
    )


def restore(kind: Any, state: dict[str, Any]) -> Any:
    """Return an instance with these attributes, and with the defaults of the others."""
    instance = kind.__new__(kind)
    is_attrs = hasattr(kind, "__attrs_attrs__")
    if is_attrs and hasattr(kind, "__attrs_pre_init__"):
        instance.__attrs_pre_init__()
    for name, value in state.items():
        object.__setattr__(instance, name, value)
    if is_attrs:
        _complete_attrs(instance)
    else:
        _complete_dataclass(instance)
    return instance


def _complete_dataclass(instance: Any) -> None:
    for field in dataclasses.fields(instance):
        if hasattr(instance, field.name):  # It is stored, or its default is a class attribute.
            continue
        if field.default_factory is not dataclasses.MISSING:
            object.__setattr__(instance, field.name, field.default_factory())
        elif field.default is not dataclasses.MISSING:
            object.__setattr__(instance, field.name, field.default)
    if hasattr(instance, "__post_init__"):
        instance.__post_init__()


def _complete_attrs(instance: Any) -> None:
    attr = sys.modules["attr"]
    for field in instance.__attrs_attrs__:
        default = field.default
        if hasattr(instance, field.name) or default is attr.NOTHING:
            continue
        if isinstance(default, attr.Factory):
            default = default.factory(instance) if default.takes_self else default.factory()
        object.__setattr__(instance, field.name, converted(field, default, instance))
    attr.validate(instance)
    if hasattr(instance, "__attrs_post_init__"):
        instance.__attrs_post_init__()


def converted(field: Any, argument: Any, instance: Any) -> Any:
    """Return what the constructor of an attrs class would make of an argument for this field."""
    converter = field.converter
    if not hasattr(converter, "takes_self"):
        return argument if converter is None else converter(argument)
    extra = [instance] * converter.takes_self + [field] * converter.takes_field
    return converter.converter(argument, *extra)
