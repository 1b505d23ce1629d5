"""Build settings from the inside out, with msgspec and the classes' own constructors. No I/O.

msgspec converts each scalar, and each collection once its members are built. It would set the
fields of a dataclass or an attrs class without calling its constructor, so that is called here,
except for the value of one key (``restoring``).
Every invalid field is reported, although msgspec stops at the first.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import reduce
from operator import or_
from typing import Any

from msgspec import Raw, Struct, ValidationError

from kvorum.client.interruptions import raise_interruption
from kvorum.client.rejections import IS_MISSING, Rejection, rejections_in
from kvorum.client.typed_settings.libraries import convert, strict_decoder
from kvorum.client.typed_settings.matching import Node
from kvorum.client.typed_settings.readings import (
    Invalid,
    as_json,
    as_stored,
    current_reading,
    form_for,
    members_of,
    readings_of,
)
from kvorum.client.typed_settings.restoring import can_restore, converted, restore
from kvorum.client.typed_settings.shapes import Form, Shape
from kvorum.client.typed_settings.type_hints import (
    Field,
    Undefined,
    Variant,
    annotated,
    is_data_class,
)

IS_UNDEFINED = "has a type that is not defined at run time"
_IS_SET_BY_CLASS = (
    "has init=False, and its class sets another value: delete the key, or that option"
)


def build(node: Node, shape: Shape, validate: Callable[[Any], Any] | None = None) -> Any:
    """Return a value as its shape's type, or raise ``Invalid``. ``validate`` builds a model."""
    if shape.is_model:
        from kvorum.client.typed_settings.models import build_model  # noqa: PLC0415 - pydantic is optional

        return build_model(node, shape, validate)
    if node.prepared is not None:
        return node.prepared()
    if shape.own_type is Raw:
        return Raw(as_json(node))
    members = node.members
    if members is None and type(node.value) is shape.own_type:
        return node.value
    if isinstance(members, dict) and shape.form is not None:
        return _instance(node, members, shape, form_for(members, shape.form))
    return _scalar(node, shape) if members is None else _collection(node, shape)


def _instance(node: Node, members: dict[str, Node], shape: Shape, form: Form) -> Any:
    if len(form.classes) > 1:
        return _whole(node, shape)
    is_restored = shape.context.is_one_key and can_restore(form.classes[0].origin)
    return _object(node, members, form, is_restored=is_restored)


def _collection(node: Node, shape: Shape) -> Any:
    members = node.members
    collections = shape.mappings if isinstance(members, dict) else shape.sequences
    if len(collections) != 1 or shape.is_untyped:
        return _whole(node, shape)
    built: dict[Any, Any] = {}
    rejections: list[Rejection] = []
    for name, member, member_shape in members_of(node, shape):
        try:
            built[name] = build(member, member_shape)
        except Invalid as invalid:
            rejections += invalid.below(name)
    if rejections:
        raise Invalid(rejections)
    value = built if isinstance(members, dict) else list(built.values())
    purpose = "mapping" if isinstance(members, dict) else "sequence"
    if purpose not in shape.validators:
        shape.validators[purpose] = _without_members(collections[0])
    return _call(node, convert, value, shape.validators[purpose])


def _call(node: Node, function: Callable[..., Any], *arguments: Any) -> Any:
    """Call a library or the application's code, whose error is a rejection of ``node``."""
    try:
        return function(*arguments)
    except Exception as error:  # noqa: BLE001 - the application's code can raise anything
        raise _invalid(node, error) from None


def _invalid(node: Node, error: Exception) -> Invalid:
    raise_interruption(error)
    return Invalid([rejections_in(error, as_stored(node))[0]._replace(path=())])


def _scalar(node: Node, shape: Shape) -> Any:
    if "scalar" not in shape.validators:
        shape.validators["scalar"] = reduce(or_, map(_without_members, _defined(shape)))
    annotation = shape.validators["scalar"]
    if shape.is_strict:
        return _call(node, lambda: strict_decoder(annotation).decode(as_json(node)))
    if shape.context.is_one_key and not shape.is_text:
        with suppress(ValueError, TypeError):  # It needs another reading.
            return strict_decoder(annotation).decode(as_json(node))
    *earlier, last = readings_of(node.value, shape)
    for reading in earlier:
        try:
            return convert(reading, annotation)
        except ValidationError, TypeError:  # The last reading's error is reported.
            continue
    return _call(node, convert, last, annotation)


def _whole(node: Node, shape: Shape) -> Any:
    """Leave a list or an object to msgspec, because no single variant describes its members."""
    annotations = [
        each.annotation if each.has_fields else _without_members(each) for each in _defined(shape)
    ]
    return _call(node, convert, current_reading(node, shape), reduce(or_, annotations))


def _defined(shape: Shape) -> list[Variant]:
    for variant in shape.variants:
        for marker in variant.metadata:
            if isinstance(marker, Undefined):
                reason = f"{IS_UNDEFINED}: import {marker.name}"
                raise Invalid([Rejection((), reason)])
    return shape.variants


def _without_members(variant: Variant) -> Any:
    """Return an annotation that does not look at members, which are built already.

    msgspec rejects an annotation that mentions a class with, for example, an ``InitVar``.
    """
    annotation = variant.annotation
    if variant.has_fields:
        return dict
    if variant.is_collection and variant.arguments and not hasattr(variant.origin, "_fields"):
        kept = variant.arguments[:1] if hasattr(variant.origin, "keys") else ()
        members = [each if each is ... else Any for each in variant.arguments[len(kept) :]]
        annotation = variant.origin[*kept, *members]
    return annotated(annotation, variant.metadata)


# --- Classes ---------------------------------------------------------------------------------


def _object(node: Node, members: dict[str, Node], form: Form, *, is_restored: bool) -> Any:
    kind = form.classes[0].origin
    read = _attribute if is_restored else _argument
    values: dict[str, Any] = {}
    rejections: list[Rejection] = []
    for name, field in form.fields.items():
        try:
            if name in members:
                values[name] = read(members[name], form.shapes[name], field)
            elif field.is_required and name in form.main_names and field.parameter not in members:
                rejections.append(Rejection((name,), IS_MISSING))
        except Invalid as invalid:
            rejections += invalid.below(name)
    if rejections:
        raise Invalid(rejections)
    if issubclass(kind, Struct):
        return _struct(node, members, form, values)
    if not is_data_class(kind):
        return values  # It is a TypedDict.
    if is_restored:
        return _restored(node, form, values)
    instance = _call(node, _instantiate, kind, form, values)
    if form.without_init and (rejections := list(_unset_or_replaced(instance, members, form))):
        raise Invalid(rejections)
    return instance


def _struct(node: Node, members: dict[str, Node], form: Form, values: dict[str, Any]) -> Any:
    kind = form.classes[0].origin
    if kind.__struct_config__.forbid_unknown_fields and members.keys() - form.fields.keys():
        unknown = next(name for name in members if name not in form.fields)
        raise Invalid([Rejection((unknown,), "is not a field")])
    arguments = {form.fields[name].parameter or "": value for name, value in values.items()}
    arguments.pop("", None)  # the tag
    return _call(node, lambda: kind(**arguments))


def _restored(node: Node, form: Form, values: dict[str, Any]) -> Any:
    state = {form.fields[name].attribute: value for name, value in values.items()}
    instance = _call(node, restore, form.classes[0].origin, state)
    for name, field in form.fields.items():
        if field.is_compared and not hasattr(instance, field.attribute):
            raise Invalid([Rejection((name,), IS_MISSING)])
    return instance


def _unset_or_replaced(instance: Any, members: dict[str, Node], form: Form) -> Iterator[Rejection]:
    for name in form.without_init:
        if not hasattr(instance, name) and form.fields[name].is_compared:
            yield Rejection((name,), IS_MISSING)
        # The value is built again, because the class may have modified it.
        elif name in members and getattr(instance, name) != build(members[name], form.shapes[name]):
            yield Rejection((name,), _IS_SET_BY_CLASS)


def _instantiate(kind: Any, form: Form, values: dict[str, Any]) -> Any:
    """Create an instance. Fields with ``init=False`` are set first, so that its hooks see them."""
    arguments = {form.fields[name].parameter or "": value for name, value in values.items()}
    if "" not in arguments:
        return kind(**arguments)
    del arguments[""]
    instance = kind.__new__(kind)
    for name in values.keys() & form.without_init:
        object.__setattr__(instance, name, values[name])
    kind.__init__(instance, **arguments)
    return instance


# --- The converters of attrs -----------------------------------------------------------------


def _attribute(node: Node, shape: Shape, field: Field) -> Any:
    """Return a field's state. A value that has its type is taken for its converter's result."""
    if field.definition is None or _is_stored_as(node, field.annotation):
        return build(node, shape)
    return _call(node, converted, field.definition, _argument(node, shape, field), None)


def _is_stored_as(node: Node, annotation: Any) -> bool:
    try:
        strict_decoder(annotation).decode(as_json(node))
    except Exception as error:  # noqa: BLE001 - a nested class can raise anything
        raise_interruption(error)
        return False
    return True


def _argument(node: Node, shape: Shape, field: Field) -> Any:
    """Return the argument for a field, which is the first reading that its converter accepts."""
    if field.definition is None:
        return build(node, shape)
    converter = field.definition.converter
    if not hasattr(converter, "takes_self"):
        return _accepted_by(converter, node, shape)
    # It is an attrs.Converter. One that needs the instance is tried only on a word such as "on".
    extra = [None] * converter.takes_self + [field.definition] * converter.takes_field
    if not converter.takes_self:
        return _accepted_by(lambda value: converter.converter(value, *extra), node, shape)
    with suppress(Invalid):
        if _is_word(node, shape):
            return _accepted_by(lambda value: converter.converter(value, *extra), node, shape)
    return build(node, shape)


def _accepted_by(converter: Callable[[Any], Any], node: Node, shape: Shape) -> Any:
    """Return the first reading that a converter accepts, or raise ``Invalid``.

    A converter that caps an ``int`` needs the value as that type, which is tried first. One that
    splits text into a ``list[str]`` needs it as it is stored, and must then return that type.
    """
    invalid = None
    # A converter may modify its argument, so each reading is made twice.
    for trial, reading in zip(_readings(node, shape), _readings(node, shape), strict=True):
        if isinstance(reading, Invalid):
            invalid = reading
            continue
        try:
            result = converter(trial)
        except Exception as error:  # noqa: BLE001 - a converter can raise anything
            wants_another = isinstance(error, AttributeError | TypeError | KeyError)
            if invalid is None or (invalid.rejections[0].is_from_validator and not wants_another):
                invalid = _invalid(node, error)
            if wants_another or isinstance(reading, str) or _is_word(node, shape):
                continue
            break
        # It must not split JSON text into pieces.
        is_split = reading is node.value and node.members is not None and result != as_stored(node)
        if invalid is None or (_has_type(result, shape) and not is_split):
            return reading
    assert invalid is not None, "the first reading was not accepted"
    raise invalid


def _readings(node: Node, shape: Shape) -> Iterator[Any]:
    """Yield a value as the type of its field, or why it is not one, and then its other readings."""
    try:
        yield build(node, shape)
    except Invalid as invalid:
        yield invalid
    if node.members is None:
        yield from readings_of(node.value, shape)
        return
    yield current_reading(node, shape)
    yield as_stored(node)
    if isinstance(node.value, str):
        yield node.value


def _is_word(node: Node, shape: Shape) -> bool:
    """Return whether a value is text for a boolean. A converter may know only the text."""
    return isinstance(node.value, str) and bool in shape.origins


def _has_type(result: object, shape: Shape) -> bool:
    try:
        return bool(convert(result, shape.annotations[0]) == result)
    except ValidationError, TypeError:
        return False
