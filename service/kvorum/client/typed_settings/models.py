"""Give each field of a pydantic model the first reading that pydantic accepts. No I/O.

The model gets the first reading of each value. Where it reports an error, the field's annotation
and validators try the readings on their own, and the model runs again. A settings source never
learns of an error, so it lets every field choose beforehand.

A validator gets the text of a number after an ``AttributeError`` or a ``TypeError``, which mean
that it was written for text. Any other error is final, unless the field takes only text. A
validator cannot run on its own if it reads other fields, or follows one that may have changed
its input. The field's type then chooses alone.

Importing this module requires pydantic.
"""

from collections.abc import Callable, Iterator
from functools import partial
from inspect import Parameter
from typing import Any

from pydantic import TypeAdapter, ValidationError, WrapValidator

from kvorum.client.rejections import FieldPath, Rejection, is_from_validator, rejections_in
from kvorum.client.typed_settings.matching import Node
from kvorum.client.typed_settings.readings import (
    Invalid,
    current_reading,
    members_of,
    readings_of,
)
from kvorum.client.typed_settings.shapes import Shape
from kvorum.client.typed_settings.type_hints import signature_of
from kvorum.client.values import by_name

_Validator = Callable[[Any], Any]

_BOUNDS = ("greater_than", "less_than", "multiple_of")


def build_model(node: Node, shape: Shape, validate: _Validator | None = None) -> Any:
    """Return what ``validate``, or else the annotation, makes of a value. Raise ``Invalid``."""
    if validate is None:
        if "whole" not in shape.validators:
            shape.validators["whole"] = _validator(TypeAdapter(shape.annotations[0]), shape)
        validate = shape.validators["whole"]
    undecided: dict[FieldPath, tuple[Node, Shape]] | None = None
    errors: dict[FieldPath, Exception | None] = {}
    while True:
        try:
            return validate(current_reading(node, shape))
        except Exception as caught:  # noqa: BLE001 - an application's validator can raise anything
            error = caught
        if undecided is None:
            undecided = dict(_scalars(node, shape))
        values = current_reading(node, shape)
        rejections = _located(error, values)
        # pydantic lets an exception such as KeyError through, without a location.
        is_located = isinstance(error, ValidationError)
        paths = {each.path for each in rejections} if is_located else undecided.keys()
        is_changed = False
        for path in [path for path in undecided if path in paths]:
            scalar = undecided.pop(path)
            if not is_located or len(readings_of(scalar[0].value, scalar[1])) > 1:
                first = current_reading(*scalar)
                errors[path] = _choose(*scalar)
                is_changed |= repr(current_reading(*scalar)) != repr(first)
        if is_changed:
            continue
        if not is_located and type(error) in map(type, errors.values()):
            rejections = [_at(path, own, values) for path, own in errors.items() if own]
        raise Invalid(rejections)


def source_values(node: Node, shape: Shape) -> Any:
    """Return the values for a settings class, which will validate them once."""
    for _path, scalar in _scalars(node, shape):
        if len(readings_of(scalar[0].value, scalar[1])) > 1:
            _choose(*scalar)
    return current_reading(node, shape)


def _scalars(
    node: Node, shape: Shape, path: FieldPath = ()
) -> Iterator[tuple[FieldPath, tuple[Node, Shape]]]:
    if node.members is None:
        yield path, (node, shape)
    for name, member, member_shape in members_of(node, shape):
        yield from _scalars(member, member_shape, (*path, name))


# --- Choosing a reading ----------------------------------------------------------------------


def _choose(node: Node, shape: Shape) -> Exception | None:
    """Set the reading of a scalar. If none is accepted, return the error for the last."""
    if "alone" not in shape.validators:
        shape.validators["alone"] = _field_validators(shape)
    validators, is_complete = shape.validators["alone"]
    readings = readings_of(node.value, shape)
    error = None
    for reading in readings:
        node.reading = reading
        for validate in validators:
            try:
                validate([reading])
            except Exception as caught:  # noqa: BLE001 - a validator can raise anything
                error = caught
            else:
                return None
        if not (isinstance(reading, str) or shape.is_text) and _is_final(error):
            break
    if is_complete:
        return error
    node.reading = readings[0]  # Only a validator can accept it, which should see what is stored.
    return None


def _is_final(error: Exception | None) -> bool:
    """Return whether an error judges a number, and not merely its type."""
    if not isinstance(error, ValidationError):
        return not isinstance(error, AttributeError | TypeError)
    errors = error.errors()
    is_out_of_bounds = all(details["type"].startswith(_BOUNDS) for details in errors)
    return is_out_of_bounds or any(map(is_from_validator, errors))


def _field_validators(shape: Shape) -> tuple[list[_Validator], bool]:
    """Return validators for a list of one reading, and whether they include the application's.

    The list is needed because a ``TypeAdapter`` takes no ``config`` for a class.
    """
    markers = [marker for variant in shape.variants for marker in variant.metadata]
    is_complete = not (shape.context.is_rewritten or any(map(_reads_other_fields, markers)))
    annotations = shape.annotations if is_complete else [each.annotation for each in shape.variants]
    config: Any = shape.context.config
    adapters = [TypeAdapter(list[each], config=config) for each in annotations]  # type: ignore[valid-type]  # it is a run-time value
    return [_validator(adapter, shape) for adapter in adapters], is_complete


def _reads_other_fields(marker: Any) -> bool:
    """Return whether ``Annotated`` metadata is a validator that takes a ``ValidationInfo``."""
    try:
        parameters = signature_of(marker.func).parameters.values()
    except (AttributeError, ValueError):  # It is no validator, or a built-in function.
        return False
    required = [
        parameter
        for parameter in list(parameters)[1:]
        if parameter.default is Parameter.empty and parameter.kind < Parameter.VAR_POSITIONAL
    ]
    return len(required) > isinstance(marker, WrapValidator)


def _validator(adapter: TypeAdapter[Any], shape: Shape) -> _Validator:
    options = {"strict": False, **by_name()} if shape.context.is_lax else {}
    return partial(adapter.validate_python, **options)


# --- Errors ----------------------------------------------------------------------------------


def _located(error: Exception, values: Any) -> list[Rejection]:
    """Return one rejection for each invalid field, under its path in ``values``."""
    found: dict[FieldPath, Rejection] = {}
    for rejection in rejections_in(error, values):
        location = rejection.path
        if rejection.is_missing:
            path = (*_path_in(values, location[:-1]), *location[-1:])
        else:  # Without a path, the value is a default, or comes from another source.
            path = _path_in(values, location) or (location[:1] if isinstance(values, dict) else ())
        found.setdefault(path, rejection._replace(path=path))
    return list(found.values())


def _path_in(values: Any, location: FieldPath) -> FieldPath:
    """Return a location without the steps that name the alternatives of unions."""
    path: FieldPath = ()
    for name in location:
        names = range(len(values)) if isinstance(values, list) else values
        if isinstance(values, dict | list) and name in names:
            path = (*path, name)
            values = values[name]  # type: ignore[index]  # it is an index only for a list
    return path


def _at(path: FieldPath, error: Exception, values: Any) -> Rejection:
    for name in path:
        values = values[name]
    return rejections_in(error, values)[0]._replace(path=path)
