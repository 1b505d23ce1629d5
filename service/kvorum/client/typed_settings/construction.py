"""Build settings from plain values, as the constructors of their classes do. No I/O.

msgspec sets the fields of a dataclass or an attrs class without calling its constructor, so it
skips converters and demands a value for a computed field. Those classes are therefore built here,
from the inside out. msgspec converts everything else, and leaves finished instances as they are.

An attrs converter gets the value as the field's type. If that fails, it gets the stored value, and
must return that type. If it raises on that and on the value's text, the value is kept without it,
provided that it raised only ``AttributeError`` or ``TypeError``. Any other error is a rejection,
unless the converter accepts a string that was parsed for it; see ``stored_strings``.

A constructor cannot skip a converter, or take a value for an ``init=False`` field. In those two
cases :func:`_assemble` takes the steps of the generated constructor instead.

An ``init=False`` field takes its key only if nothing computes it: the constructor leaves it unset,
or at its default. A default factory computes, unless it is a class or returns a mutable value.

These rules are frozen: programs depend on them, so they are neither changed nor extended.

These functions raise the exceptions of msgspec, pydantic and the application's own code, which may
quote the values.
"""

from collections.abc import Callable, Hashable, Iterable, Iterator
from contextlib import suppress
from copy import deepcopy
from dataclasses import MISSING, dataclass, is_dataclass
from functools import lru_cache, partial, reduce
from operator import or_
from typing import Annotated, Any, NamedTuple, get_args, get_origin

from msgspec import ValidationError

from kvorum.client.typed_settings.type_hints import (
    Attribute,
    Converted,
    Variant,
    annotation_of,
    attributes_of,
    can_assemble,
    fields_of,
    hints_of,
    is_model,
    is_named_tuple,
    is_optional,
    member_annotations,
    members_of,
    reachable_variants,
    substituted,
    undefined_name,
    variants_of,
)
from kvorum.client.values import convert, load_model, validate_model

_HASH_CACHE = "_attrs_cached_hash"
"""The attribute that the constructor of an attrs class with ``cache_hash=True`` initializes."""


class UndefinedType(Exception):
    """A key belongs to a field whose annotation has this name, which is not defined."""


@dataclass(eq=False)
class Unconverted:
    """The plain value of a field whose converter is skipped."""

    value: Any


class WithFallback(NamedTuple):
    """The value of a field whose converter needs the instance, and so cannot be tried ahead.

    If the converter rejects it, ``fallback`` gets the converter, and returns another argument for
    it, or None.
    """

    value: Any
    fallback: Callable[[Callable[[Any], object]], object]


def build_settings(values: Any, kind: Any) -> Any:
    """Return plain values as ``kind``. Text converts to numbers and booleans where needed.

    The value of an ``init=False`` field is removed from ``values`` unless the result has it.
    """
    if not is_model(kind):
        return _build(values, kind)
    if getattr(kind, "__pydantic_custom_init__", False) and not kind.__pydantic_root_model__:
        return kind(**values)  # Its validator would call this, and run "after" validators twice.
    return validate_model(kind, values)


def check_member(value: Any, annotation: Any) -> None:
    """Raise if a field or an item with this annotation would reject a plain value."""
    argument = _build(value, annotation)
    converted = converter_of(annotation)
    if converted is not None and not isinstance(value, Unconverted):
        _apply(converted, argument)


def _build(value: Any, annotation: Any) -> Any:
    if isinstance(value, Unconverted):
        return _build_annotated(value.value, without_converter(annotation))
    if isinstance(value, WithFallback):
        return value._replace(value=_build(value.value, annotation))
    if (converted := converter_of(annotation)) is not None:
        return _converter_input(value, annotation, converted)
    return _build_annotated(value, annotation)


def _build_annotated(value: Any, annotation: Any) -> Any:
    if (name := undefined_name(annotation)) is not None:
        raise UndefinedType(name)
    if not _needs_constructor(annotation):
        return convert(value, annotation)
    variants = tuple(variants_of(annotation, keeps_roots=True))
    objects = [variant for variant in variants if fields_of(variant.origin) is not None]
    if isinstance(value, dict) and len(objects) == 1 and _is_constructed(objects[0].origin):
        return _construct(objects[0], value)
    if isinstance(value, dict | list):
        value = value.copy()
        for name, member_annotation in _members(value, annotation):
            if _needs_constructor(member_annotation):
                value[name] = _build(value[name], member_annotation)
    if len(objects) > 1:
        return convert(value, annotation)  # msgspec decides whether such a union is supported.
    return convert(value, reduce(or_, map(_without_classes, variants)))


def _members(value: Any, annotation: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the name and annotation of each member that a value has."""
    if isinstance(value, dict):
        yield from ((name, hint) for name, hint in members_of(value, annotation) if name in value)
        return
    for variant in variants_of(annotation):
        if is_named_tuple(variant):
            yield from zip(range(len(value)), member_annotations(variant), strict=False)
            return
    yield from members_of(value, annotation)


# --- Annotations -----------------------------------------------------------------------------


def _is_constructed(kind: Any) -> bool:
    return attributes_of(kind) is not None or (is_model(kind) and is_dataclass(kind))


def _needs_constructor(annotation: Any) -> bool:
    """Return whether a value with this annotation can contain a part that is built here."""
    if isinstance(annotation, type):  # Other annotations may not be hashable.
        return _class_needs_constructor(annotation)
    return _reaches_class(annotation)


@lru_cache(maxsize=256)
def _class_needs_constructor(kind: type) -> bool:
    return _reaches_class(kind)


def _reaches_class(annotation: Any) -> bool:
    def enters(variant: Variant) -> bool:
        return variant.is_container and not is_model(variant.origin)

    variants = reachable_variants(annotation, enters)
    return any(_is_constructed(variant.origin) or variant.is_backported for variant in variants)


@dataclass
class _Object:
    """Stands in for a class, so that msgspec rejects a value that is not an object."""


def _without_classes(variant: Variant) -> Any:
    """Return an annotation for a value whose members are built already.

    msgspec rejects an annotation that mentions a class with, for example, an ``InitVar``.
    """
    if _is_constructed(variant.origin):
        return _Object
    annotation = variant.origin
    if variant.arguments:
        is_plain = variant.is_container and not member_annotations(variant)
        arguments = tuple(
            Any if is_plain and _needs_constructor(argument) else argument
            for argument in variant.arguments
        )
        annotation = annotation[arguments]
    return Annotated[annotation, *variant.metadata] if variant.metadata else annotation


@lru_cache(maxsize=256)
def _annotations(kind: type) -> dict[str, Any]:
    """Return the annotation of each attribute, with the type arguments of its generic bases."""
    hints = hints_of(kind)
    arguments = _inherited_arguments(kind, {})
    for variable in getattr(kind, "__parameters__", ()):
        arguments.pop(variable, None)
    return {
        attribute.name: substituted(annotation_of(attribute, hints), arguments)
        for attribute in attributes_of(kind) or ()
    }


def _inherited_arguments(kind: type, own: dict[Any, Any]) -> dict[Any, Any]:
    """Return the argument for each type variable of a class's bases, given those of its own."""
    found: dict[Any, Any] = {}
    for base in vars(kind).get("__orig_bases__", kind.__bases__):
        if isinstance(origin := get_origin(base) or base, type):
            given = _bound(origin, [substituted(argument, own) for argument in get_args(base)])
            found |= _inherited_arguments(origin, given) | given
    return found


def _bound(kind: type, arguments: Iterable[Any]) -> dict[Any, Any]:
    return dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))


# --- Classes ---------------------------------------------------------------------------------


class _Input(NamedTuple):
    """The values for a class, by the way in which they reach the instance."""

    arguments: dict[str, Any]
    unconverted: dict[str, Any]
    optional: dict[str, Any]
    """Those of fields with ``init=False``."""


def _construct(variant: Variant, values: dict[str, Any]) -> object:
    kind = variant.origin
    attributes = attributes_of(kind)
    if attributes is None:
        return load_model(kind, values)
    given = _read_input(variant, attributes, values)
    try:
        instance = _instantiate(kind, given)
    except (TypeError, ValueError) as error:
        raise ValidationError(str(error)) from error
    for attribute in attributes:  # An instance that lacks a field could not be compared.
        is_unset = attribute.parameter is None and not hasattr(instance, attribute.name)
        if is_unset and (attribute.name in values or attribute.is_compared):
            value = _build(_stored(attribute, values), _annotation_in(variant, attribute))
            object.__setattr__(instance, attribute.name, value)
    for name, value in given.optional.items():
        if getattr(instance, name, MISSING) != value:
            del values[name]
    return instance


def _read_input(
    variant: Variant, attributes: Iterable[Attribute], values: dict[str, Any]
) -> _Input:
    given = _Input({}, {}, {})
    for attribute in attributes:
        is_stored = not values.keys().isdisjoint(attribute.stored_names)
        if attribute.parameter is None:
            if is_stored and is_optional(attribute, variant.origin):
                field_type = without_converter(_annotation_in(variant, attribute))
                given.optional[attribute.name] = _build(values[attribute.name], field_type)
        elif is_stored or not attribute.has_default:
            stored = _stored(attribute, values)
            argument = _build(stored, _annotation_in(variant, attribute))
            if isinstance(stored, Unconverted):
                given.unconverted[attribute.name] = argument
            else:
                given.arguments[attribute.parameter] = argument
    return given


def _stored(attribute: Attribute, values: dict[str, Any]) -> Any:
    for name in attribute.stored_names:
        if name in values:
            return values[name]
    raise ValidationError(f"{attribute.name} is missing")


def _annotation_in(variant: Variant, attribute: Attribute) -> Any:
    annotation = _annotations(variant.origin)[attribute.name]
    return substituted(annotation, _bound(variant.origin, variant.arguments))


def _instantiate(kind: Any, given: _Input) -> object:
    """Create an instance, with the ``optional`` values that it neither computes nor rejects."""
    if not given.optional:
        return _call_constructor(kind, given.arguments, given.unconverted)
    arguments, unconverted, optional = given
    try:  # It gets copies, because the class may modify its arguments.
        plain = _call_constructor(kind, _copied(arguments), _copied(unconverted))
    except Exception:  # noqa: BLE001 - the class may need the optional values
        return _assemble(kind, arguments, unconverted | optional)
    uncomputed = {}
    for attribute in attributes_of(kind) or ():
        if attribute.name in optional and not _has_computed(plain, attribute):
            uncomputed[attribute.name] = optional[attribute.name]
    if uncomputed:
        with suppress(Exception):  # The class rejects them, and does without.
            return _assemble(kind, arguments, unconverted | uncomputed)
    return plain


def _copied(value: Any) -> Any:
    """Copy nested lists, dictionaries and sets. An instance in them may not support copying."""
    if type(value) is dict:
        return {name: _copied(member) for name, member in value.items()}
    if type(value) in (list, set):
        return type(value)(map(_copied, value))
    return value


def _has_computed(instance: object, attribute: Attribute) -> bool:
    """Return whether the constructor has given an ``init=False`` field more than its default."""
    value = getattr(instance, attribute.name, MISSING)
    if value is MISSING:
        return False
    if not attribute.has_default:
        return True
    factory = _factory_of(attribute.definition)
    if factory is not None and not isinstance(factory, type) and isinstance(value, Hashable):
        return True  # Only a mutable constant needs a function to be a default.
    return bool(value != _initial_value(attribute, {}, instance))


def _call_constructor(kind: Any, arguments: dict[str, Any], unconverted: dict[str, Any]) -> object:
    if unconverted:
        return _assemble(kind, arguments, unconverted)
    try:
        return kind(**{name: _first_choice(value) for name, value in arguments.items()})
    except Exception:
        untried = (_is_untried(attribute, arguments) for attribute in attributes_of(kind) or ())
        if not (any(untried) and can_assemble(kind)):
            raise
    return _assemble(kind, arguments, {})


def _first_choice(argument: object) -> object:
    return argument.value if isinstance(argument, WithFallback) else argument


def _assemble(kind: Any, arguments: dict[str, Any], finished: dict[str, Any]) -> object:
    """Do what a generated constructor does, but set the ``finished`` attributes as they are."""
    attributes = attributes_of(kind) or ()
    instance = object.__new__(kind)
    is_attrs = hasattr(kind, "__attrs_attrs__")
    if hasattr(instance, "__attrs_pre_init__"):
        instance.__attrs_pre_init__()
    for attribute in attributes:
        if attribute.name in finished:
            object.__setattr__(instance, attribute.name, finished[attribute.name])
        elif attribute.parameter in arguments or attribute.has_default:
            value = _initial_value(attribute, arguments, instance)
            object.__setattr__(instance, attribute.name, value)
    for attribute in attributes if is_attrs else ():
        field = attribute.definition
        if field.validator is not None and hasattr(instance, field.name):
            field.validator(instance, field, getattr(instance, field.name))
    constructor = kind.__init__.__code__
    if _HASH_CACHE in (*constructor.co_names, *constructor.co_consts):
        object.__setattr__(instance, _HASH_CACHE, None)
    if hook := getattr(instance, "__attrs_post_init__" if is_attrs else "__post_init__", None):
        hook()
    return instance


def _initial_value(attribute: Attribute, arguments: dict[str, Any], instance: object) -> object:
    if attribute.parameter is not None and attribute.parameter in arguments:
        value = arguments[attribute.parameter]
    else:
        value = _default(attribute.definition, instance)
    if attribute.converted is None:
        return value
    converter = partial(run_converter, attribute.converted, instance=instance)
    try:
        return converter(_first_choice(value))
    except Exception as error:
        if _is_untried(attribute, arguments) and wants_text(error):
            return _first_choice(value)
        if isinstance(value, WithFallback) and (stored := value.fallback(converter)) is not None:
            return converter(stored)
        raise


def _factory_of(field: Any) -> Any:
    if getattr(field, "default_factory", MISSING) is not MISSING:
        return field.default_factory
    is_attrs_factory = hasattr(field.default, "takes_self")
    return field.default.factory if is_attrs_factory else None


def _default(field: Any, instance: object) -> object:
    factory = _factory_of(field)
    if factory is None:
        return field.default
    return factory(instance) if getattr(field.default, "takes_self", False) else factory()


# --- The converters of attrs -----------------------------------------------------------------


def converter_of(annotation: Any) -> Converted | None:
    marker = getattr(annotation, "__metadata__", (None,))[-1]
    return marker if isinstance(marker, Converted) else None


def without_converter(annotation: Any) -> Any:
    """Return the type of a field, which is the same object if the field has no converter."""
    if (converted := converter_of(annotation)) is None:
        return annotation
    inner, *metadata = get_args(annotation)[:-1]
    if inner is Any and not isinstance(converted.field.type, str | None):
        inner = converted.field.type  # It is declared with `type=`.
    return Annotated[inner, *metadata] if metadata else inner


def wants_text(error: Exception) -> bool:
    """Return whether an error of the application's code is about the type of its argument."""
    return isinstance(error, AttributeError | TypeError)


def converter_rejection(annotation: Any, value: Any, text: str | None = None) -> Exception | None:
    """Return the error with which a field's converter rejects a plain value or its text, if any.

    The value must have the field's type. The text of ``1.0`` for an ``int`` field is ``"1"``.
    """
    converted = converter_of(annotation)
    assert converted is not None, "the caller has checked that the field has a converter"
    typed = _build_annotated(deepcopy(value), annotation)
    readings = [typed, deepcopy(value)]
    if text is not None:
        is_whole = type(value) is float and type(typed) is int
        readings.append(str(typed) if is_whole else text)
    for reading in readings:
        try:
            _apply(converted, reading)
        except Exception as error:  # noqa: BLE001 - a converter can raise anything
            if not wants_text(error):
                return error
    return None


def converter_result(value: Any, annotation: Any) -> object:
    """Return what a field's converter makes of a plain value. Raises if it rejects the value."""
    converted = converter_of(annotation)
    assert converted is not None, "the caller has checked that the field has a converter"
    return _apply(converted, _build(value, annotation))


def _is_untried(attribute: Attribute, arguments: dict[str, Any]) -> bool:
    """Return whether an attribute has a converter that cannot run ahead of the constructor."""
    if attribute.converted is None:
        return False
    return attribute.parameter not in arguments or needs_instance(attribute.converted)


def needs_instance(converted: Converted) -> bool:
    return bool(getattr(converted.field.converter, "takes_self", False))


def _apply(converted: Converted, value: object) -> object:
    """Run a converter ahead of the constructor, unless it needs the instance."""
    return value if needs_instance(converted) else run_converter(converted, value, None)


def run_converter(converted: Converted, value: object, instance: object) -> object:
    converter = converted.field.converter
    if not hasattr(converter, "takes_field"):
        return converter(value)
    extra = [instance] if converter.takes_self else []  # It is an attrs.Converter.
    if converter.takes_field:
        extra.append(converted.field)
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
    except Exception as error:
        with suppress(Exception):  # The first error describes the field better.
            result = _apply(converted, deepcopy(stored))
            convert(result, annotation)
            if not _evades(error, stored, result, annotation):
                return stored
        raise
    return typed


def _evades(error: Exception, stored: Any, result: object, annotation: Any) -> bool:
    """Return whether a converter only passes a stored value on, past the code that rejected it."""
    if isinstance(stored, str):
        is_rejection = not (wants_text(error) or isinstance(error, UndefinedType))
        return is_rejection and type(result) is str and result == stored
    return is_left_unbuilt(stored, result, annotation)


def is_left_unbuilt(stored: Any, result: object, annotation: Any) -> bool:
    """Return whether a converter's result has plain objects where the field needs instances."""
    members = list(result) if isinstance(result, tuple) else result
    return _needs_constructor(annotation) and members == stored
