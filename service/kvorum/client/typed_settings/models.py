"""Give each field of a pydantic model the first reading that pydantic accepts. No I/O.

The model gets the first reading of each value. If pydantic rejects one, the field's annotation
tries its readings on its own, and the model runs again. A settings source never learns of an error,
so it lets each annotation choose beforehand.

Importing this module requires pydantic.
"""

import json
from collections.abc import Callable, Iterator
from decimal import Decimal
from functools import partial
from inspect import Parameter
from typing import Any, NamedTuple

from pydantic import TypeAdapter, ValidationError, WrapValidator

from kvorum.client.interruptions import raise_interruption
from kvorum.client.rejections import FieldPath, Rejection, is_from_validator, rejections_in
from kvorum.client.typed_settings.exact_json import Number
from kvorum.client.typed_settings.libraries import by_name
from kvorum.client.typed_settings.matching import Node
from kvorum.client.typed_settings.readings import (
    Invalid,
    as_json,
    current_reading,
    member_shapes,
    members_of,
    readings_of,
)
from kvorum.client.typed_settings.shapes import Shape
from kvorum.client.typed_settings.type_hints import signature_of

type _Validator = Callable[[Any], Any]

_BOUNDS = ("greater_than", "less_than", "multiple_of")

_ON_ANOTHER_READING = (AttributeError, TypeError, KeyError)
"""What a validator raises if it needs text, or reads a field whose reading was not accepted."""


class _Part(NamedTuple):
    """A value within the input of a model."""

    path: FieldPath
    node: Node
    shape: Shape


def build_model(node: Node, shape: Shape, validate: _Validator | None = None) -> Any:
    """Return what ``validate``, or else the annotation, makes of a value. Raise ``Invalid``."""
    if validate is not None:
        return _with_readings(node, shape, validate)
    if "whole" not in shape.validators:
        shape.validators["whole"] = TypeAdapter(shape.annotations[0])
    adapter = shape.validators["whole"]
    if shape.context.is_one_key and not _would_round(node, shape):
        # Only as JSON does a text select the member of a union that has written it, such as the
        # Decimal of ``float | Decimal``, or the date of ``datetime | date``.
        try:
            return adapter.validate_json(as_json(node), **by_name())
        except Exception as error:  # noqa: BLE001 - it is reported below, if it remains
            raise_interruption(error)
    if shape.context.is_one_key and _has_strict_part(node, shape):
        return _with_readings(node, shape, partial(_validate_as_json, adapter))
    return _with_readings(node, shape, _validator(adapter, shape))


def _has_strict_part(node: Node, shape: Shape) -> bool:
    return shape.is_strict or any(
        _has_strict_part(member, inner) for _, member, inner in members_of(node, shape)
    )


def _validate_as_json(adapter: TypeAdapter[Any], readings: Any) -> Any:
    """Validate with each field's own strictness. Only in JSON can a strict date be text."""
    return adapter.validate_json(json.dumps(readings, default=str), **by_name())


def _with_readings(node: Node, shape: Shape, validate: _Validator) -> Any:
    errors: dict[FieldPath, Exception | None] = {}  # For the scalars whose reading is chosen.
    while True:
        try:
            return validate(current_reading(node, shape))
        except Exception as caught:  # noqa: BLE001 - an application's validator can raise anything
            raise_interruption(caught)
            error = caught
        # pydantic lets an exception such as KeyError through, without a location.
        is_located = isinstance(error, ValidationError)
        is_changed = False
        for scalar in _to_try_again(error, node, shape) if is_located else _scalars(node, shape):
            if scalar.path not in errors:
                errors[scalar.path] = _choose(scalar.node, scalar.shape, is_rejected=is_located)
                is_changed |= scalar.node.reading > 0
        if is_changed and (is_located or isinstance(error, _ON_ANOTHER_READING)):
            continue
        values = current_reading(node, shape)
        if not is_located and type(error) in map(type, errors.values()):
            raise Invalid([_at(path, own, values) for path, own in errors.items() if own])
        raise Invalid(_located(rejections_in(error, values), node, shape))


def _would_round(node: Node, shape: Shape) -> bool:
    """Return whether a fraction is meant for a ``Decimal``. In JSON, pydantic reads it as float."""
    if node.members is None:
        return isinstance(node.value, Number) and isinstance(current_reading(node, shape), Decimal)
    return any(_would_round(member, inner) for _, member, inner in members_of(node, shape))


def source_values(node: Node, shape: Shape) -> Any:
    """Return the values for a settings class, which will validate them once."""
    _choose_beforehand(node, shape, is_rewritten=False)
    return current_reading(node, shape)


def _choose_beforehand(node: Node, shape: Shape, *, is_rewritten: bool) -> None:
    """Choose the readings of all scalars. ``is_rewritten`` means that a model validator runs first.

    A field's validators then do not choose, because they get its result instead of the reading.
    """
    is_rewritten = is_rewritten or any(map(_rewrites_input, shape.origins))
    for _, member, member_shape in members_of(node, shape):
        _choose_beforehand(member, member_shape, is_rewritten=is_rewritten)
    has_choice = node.members is None and len(readings_of(node.value, shape)) > 1
    if has_choice and not (is_rewritten and _functions_of(shape)):
        _choose(node, shape, is_rejected=False)


def _rewrites_input(kind: Any) -> bool:
    decorators = getattr(kind, "__pydantic_decorators__", None)
    validators = () if decorators is None else decorators.model_validators.values()
    return any(validator.info.mode != "after" for validator in validators)


def _functions_of(shape: Shape) -> list[Any]:
    """Return the application's validators in an annotation."""
    return [marker for marker in shape.markers if hasattr(marker, "func")]


def _scalars(node: Node, shape: Shape, path: FieldPath = ()) -> Iterator[_Part]:
    if node.members is None:
        yield _Part(path, node, shape)
    for name, member, member_shape in members_of(node, shape):
        yield from _scalars(member, member_shape, (*path, name))


def _part_at(location: FieldPath, node: Node, shape: Shape) -> _Part:
    """Return the part of the input at which pydantic has located an error.

    A location also names the alternative of each union on its way. Such steps match no member of
    the input, and are skipped.
    """
    path: FieldPath = ()
    for step in location:
        if member := node.member(step):
            path, node, shape = (*path, step), member, member_shapes(node, shape)(step)
    return _Part(path, node, shape)


# --- Choosing a reading ----------------------------------------------------------------------


def _to_try_again(error: Any, node: Node, shape: Shape) -> list[_Part]:
    """Return the scalars that a model has rejected, except the numbers that a validator has."""
    scalars, final = [], set()
    for details in error.errors():
        part = _part_at(details["loc"], node, shape)
        if is_from_validator(details) and not isinstance(part.node.value, str):
            final.add(part.path)
        elif part.node.members is None:
            scalars.append(part)
    return [scalar for scalar in scalars if scalar.path not in final]


def _choose(node: Node, shape: Shape, *, is_rejected: bool) -> Exception | None:
    """Give a scalar the first reading that its annotation accepts, or else return the last error.

    If the annotation accepts none and has no validator, one of the class may still take the stored
    value. That stays, unless it ``is_rejected`` by the model already.
    """
    if "alone" not in shape.validators:
        shape.validators["alone"] = _field_validators(shape)
    validators, has_own_code = shape.validators["alone"]
    error = None
    readings = list(enumerate(readings_of(node.value, shape)))
    if is_rejected and (shape.is_text or isinstance(readings[0][1], str)):
        del readings[0]  # Only text is left, without a line break or in place of a number.
    for position, reading in readings:
        node.reading = position
        for validate in validators:
            try:
                validate([reading])
            except Exception as caught:  # noqa: BLE001 - a validator can raise anything
                raise_interruption(caught)
                error = caught
            else:
                return None
        if not isinstance(reading, str) and _is_final(error):
            break
    if has_own_code or is_rejected:
        return error
    node.reading = 0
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
    functions = _functions_of(shape)
    is_alone = not any(map(_reads_other_fields, functions))
    annotations = shape.annotations if is_alone else [each.annotation for each in shape.variants]
    config: Any = shape.context.config
    adapters = [TypeAdapter(list[each], config=config) for each in annotations]  # type: ignore[valid-type]  # it is a run-time value
    return [_validator(adapter, shape) for adapter in adapters], is_alone and bool(functions)


def _reads_other_fields(marker: Any) -> bool:
    """Return whether a validator takes a ``ValidationInfo``, and so cannot run on its own."""
    try:
        parameters = signature_of(marker.func).parameters.values()
    except ValueError:  # It is a built-in function.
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


def _located(rejections: list[Rejection], node: Node, shape: Shape) -> list[Rejection]:
    """Return one rejection for each invalid field, under its path in ``node``."""
    found: dict[FieldPath, Rejection] = {}
    for rejection in rejections:
        location = rejection.path
        if rejection.is_missing:
            path = (*_part_at(location[:-1], node, shape).path, *location[-1:])
        else:
            path = _part_at(location, node, shape).path
            if not path and isinstance(node.members, dict):
                path = location[:1]  # The value is a default, or comes from another source.
        found.setdefault(path, rejection._replace(path=path))
    return list(found.values())


def _at(path: FieldPath, error: Exception, values: Any) -> Rejection:
    for name in path:
        values = values[name]
    return rejections_in(error, values)[0]._replace(path=path)
