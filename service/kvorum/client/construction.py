"""Build settings from plain values, as the constructors of their classes do. No I/O.

msgspec sets the fields of a dataclass or an attrs class without calling its constructor, so it
skips converters and demands a value for a computed field. Those classes are therefore built here,
from the inside out. msgspec converts everything else, and leaves finished instances as they are.

These functions raise the exceptions of msgspec, pydantic and the application's own code, which may
quote the values.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import dataclass, is_dataclass
from functools import lru_cache, reduce
from operator import or_
from typing import Annotated, Any, TypeVar, get_args, get_origin, get_type_hints

from msgspec import ValidationError

from kvorum.client.type_hints import (
    Attribute,
    Choice,
    Converted,
    annotation_of,
    attributes_of,
    choices_of,
    fields_of,
    is_model,
    members_of,
)
from kvorum.client.values import convert, load_model, validate_model


def build_settings(values: Any, kind: Any) -> Any:
    """Return plain values as ``kind``. Text converts to numbers and booleans where needed."""
    if not is_model(kind):
        return _build(values, kind)
    if getattr(kind, "__pydantic_custom_init__", False) and not kind.__pydantic_root_model__:
        return kind(**values)  # Its validator would call this, and run "after" validators twice.
    return validate_model(kind, values)


def check_member(value: Any, annotation: Any) -> None:
    """Raise if a field or an item with this annotation would reject a plain value."""
    argument = _build(value, annotation)
    if (converted := _converter_of(annotation)) is not None:
        _apply(converted, argument)


def _build(value: Any, annotation: Any) -> Any:
    if (converted := _converter_of(annotation)) is not None:
        return _converter_input(value, annotation, converted)
    return _build_annotated(value, annotation)


def _build_annotated(value: Any, annotation: Any) -> Any:
    if not _needs_constructor(annotation):
        return convert(value, annotation)
    choices = tuple(choices_of(annotation, keeps_roots=True))
    objects = [choice for choice in choices if fields_of(choice.origin) is not None]
    if isinstance(value, dict) and len(objects) == 1 and _is_constructed(objects[0].origin):
        return _construct(objects[0], value)
    if isinstance(value, dict | list):
        value = value.copy()
        for name, member_annotation in _members(value, annotation):
            if _needs_constructor(member_annotation):
                value[name] = _build(value[name], member_annotation)
    if len(objects) > 1:
        return convert(value, annotation)  # msgspec decides whether such a union is supported.
    return convert(value, reduce(or_, map(_without_classes, choices)))


def _members(value: Any, annotation: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the name and annotation of each member that a value has."""
    if isinstance(value, dict):
        yield from ((name, hint) for name, hint in members_of(value, annotation) if name in value)
        return
    for choice in choices_of(annotation):
        if _is_named_tuple(choice):
            yield from zip(range(len(value)), _member_annotations(choice), strict=False)
            return
    yield from members_of(value, annotation)


# --- Annotations -----------------------------------------------------------------------------


def _is_constructed(kind: Any) -> bool:
    return attributes_of(kind) is not None or (is_model(kind) and is_dataclass(kind))


def _is_named_tuple(choice: Choice) -> bool:
    return choice.is_a(tuple) and hasattr(choice.origin, "_fields")


def _needs_constructor(annotation: Any) -> bool:
    """Return whether a value with this annotation can contain a class that is built here."""
    if isinstance(annotation, type):  # Other annotations may not be hashable.
        return _class_needs_constructor(annotation)
    return _reaches_class(annotation, set())


@lru_cache(maxsize=256)
def _class_needs_constructor(kind: type) -> bool:
    return _reaches_class(kind, set())


def _reaches_class(annotation: Any, seen: set[int]) -> bool:
    if id(annotation) in seen:  # The type is recursive.
        return False
    seen.add(id(annotation))
    for choice in choices_of(annotation, keeps_roots=True):
        if _is_constructed(choice.origin):
            return True
        if choice.is_container and not is_model(choice.origin):
            members = (*choice.arguments, *_member_annotations(choice))
            if any(_reaches_class(member, seen) for member in members):
                return True
    return False


def _member_annotations(choice: Choice) -> list[Any]:
    if _is_named_tuple(choice):
        hints = _resolved_hints(choice.origin)
        return [hints.get(name, Any) for name in choice.origin._fields]
    return [field.choices[0].annotation for field in fields_of(choice.origin) or ()]


@dataclass
class _Object:
    """Stands in for a class, so that msgspec rejects a value that is not an object."""


def _without_classes(choice: Choice) -> Any:
    """Return an annotation for a value whose members are built already.

    msgspec rejects an annotation that mentions a class with, for example, an ``InitVar``.
    """
    if _is_constructed(choice.origin):
        return _Object
    annotation = choice.origin
    if choice.arguments:
        is_plain = choice.is_container and not _member_annotations(choice)
        arguments = tuple(
            Any if is_plain and _needs_constructor(argument) else argument
            for argument in choice.arguments
        )
        annotation = annotation[arguments]
    return Annotated[annotation, *choice.metadata] if choice.metadata else annotation


@lru_cache(maxsize=256)
def _resolved_hints(kind: type) -> dict[str, Any]:
    return get_type_hints(kind, include_extras=True)


@lru_cache(maxsize=256)
def _annotations(kind: type) -> dict[str, Any]:
    """Return the annotation of each attribute, with the type arguments of its generic bases."""
    hints = _resolved_hints(kind)
    arguments = _inherited_arguments(kind, {})
    for variable in getattr(kind, "__parameters__", ()):
        arguments.pop(variable, None)
    return {
        attribute.name: _substituted(annotation_of(attribute, hints), arguments)
        for attribute in attributes_of(kind) or ()
    }


def _inherited_arguments(kind: type, own: dict[Any, Any]) -> dict[Any, Any]:
    """Return the argument for each type variable of a class's bases, given those of its own."""
    found: dict[Any, Any] = {}
    for base in vars(kind).get("__orig_bases__", kind.__bases__):
        if isinstance(origin := get_origin(base) or base, type):
            given = _bound(origin, [_substituted(argument, own) for argument in get_args(base)])
            found |= _inherited_arguments(origin, given) | given
    return found


def _bound(kind: type, arguments: Iterable[Any]) -> dict[Any, Any]:
    return dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))


def _substituted(annotation: Any, arguments: dict[Any, Any]) -> Any:
    if not arguments:
        return annotation
    if isinstance(annotation, TypeVar):
        return arguments.get(annotation, annotation)
    variables = getattr(annotation, "__parameters__", ()) if get_origin(annotation) else ()
    if not variables:
        return annotation
    return annotation[tuple(arguments.get(variable, variable) for variable in variables)]


# --- Classes ---------------------------------------------------------------------------------


def _construct(choice: Choice, values: dict[str, Any]) -> object:
    kind = choice.origin
    attributes = attributes_of(kind)
    if attributes is None:
        return load_model(kind, values)
    type_arguments = _bound(kind, choice.arguments)

    def read(attribute: Attribute) -> object:
        annotation = _substituted(_annotations(kind)[attribute.name], type_arguments)
        for name in attribute.stored_names:
            if name in values:
                return _build(values[name], annotation)
        raise ValidationError(f"{attribute.name} is missing")

    def is_stored(attribute: Attribute) -> bool:
        return not values.keys().isdisjoint(attribute.stored_names)

    arguments = {
        attribute.parameter: read(attribute)
        for attribute in attributes
        if attribute.parameter and (is_stored(attribute) or not attribute.has_default)
    }
    try:
        instance = kind(**arguments)
    except (TypeError, ValueError) as error:
        raise ValidationError(str(error)) from error
    for attribute in attributes:  # An instance that lacks a field could not be compared.
        is_unset = attribute.parameter is None and not hasattr(instance, attribute.name)
        if is_unset and (is_stored(attribute) or attribute.is_compared):
            object.__setattr__(instance, attribute.name, read(attribute))
    return instance


# --- The converters of attrs -----------------------------------------------------------------


def _converter_of(annotation: Any) -> Converted | None:
    marker = getattr(annotation, "__metadata__", (None,))[-1]
    return marker if isinstance(marker, Converted) else None


def _needs_instance(converted: Converted) -> bool:
    return bool(getattr(converted.field.converter, "takes_self", False))


def _apply(converted: Converted, value: object) -> object:
    """Run a converter ahead of the constructor, unless it needs the instance."""
    converter = converted.field.converter
    if _needs_instance(converted):
        return value
    if not hasattr(converter, "takes_field"):
        return converter(value)
    extra = (converted.field,) if converter.takes_field else ()  # It is an attrs.Converter.
    return converter.converter(value, *extra)


def _converter_input(stored: Any, annotation: Any, converted: Converted) -> object:
    """Return the argument for a field with a converter, whose annotation describes its result.

    A converter that caps an ``int`` needs the value as that type. One that splits text into a
    ``list[str]`` needs it as it is stored, so that is tried second. A trial gets a copy, because
    a converter may modify its argument.
    """
    try:
        typed = _build_annotated(stored, annotation)
        if type(typed) is not type(stored) or typed != stored:
            _apply(converted, _build_annotated(deepcopy(stored), annotation))
    except Exception:
        with suppress(Exception):  # The first error describes the field better.
            convert(_apply(converted, deepcopy(stored)), annotation)
            return stored
        raise
    return typed
