"""Check values against a pydantic model, without running the code that needs complete settings.

A settings source has only a part of the settings, which the class's validators must not see. The
checks therefore use copies of the model's core schema, without validators, hooks and defaults.

One copy keeps the ``before``, ``wrap`` and ``plain`` validators of fields, to find those that raise
on a stored number or boolean and need its text. It runs them only on values that contain one.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

from collections.abc import Callable, Mapping
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from pydantic_core import SchemaValidator
from pydantic_core.core_schema import with_default_schema

from kvorum.client.validation import SourceChecks

_VALIDATORS = ("function-before", "function-after", "function-wrap", "function-plain")
_NOT_NEEDED = ("metadata", "serialization", "computed_fields", "json_schema_input_schema")
_CLASSES = ("model", "dataclass")
_OF_THE_CLASS = ("custom_init", "post_init", "generic_origin", "slots")


class _Instance:
    """Stands in for the application's classes, whose own validators pydantic would reuse."""


@lru_cache(maxsize=256)
def checks_of(model: Any) -> SourceChecks:
    """Return the checks for the values that a source passes to a model."""
    schema = dict(model.__pydantic_core_schema__)
    return SourceChecks(
        types=SchemaValidator(_bare(schema, tries_fields=False)).validate_python,
        field_validators=SchemaValidator(_bare(schema, tries_fields=True)).validate_python,
    )


def _bare(part: Any, *, tries_fields: bool) -> Any:
    """Copy any part of a schema, without the application's code except for trials of fields."""
    copy = partial(_bare, tries_fields=tries_fields)
    if type(part) in (list, tuple):
        return type(part)(map(copy, part))
    if not isinstance(part, dict):
        return part
    if not isinstance(part.get("type"), str):  # Its names are those of fields, or tags.
        return {name: copy(member) for name, member in part.items()}
    schema = {name: member for name, member in part.items() if name not in _NOT_NEEDED}
    if _is_applications(schema):
        if not (tries_fields and _gets_stored_field(schema)):
            return _wrapped(schema, copy(schema.get("schema", {"type": "any"})))
        validator = schema["function"]
        has_info = validator["type"] == "with-info"
        trial = partial(_try, validator["function"], has_info)
        schema["function"] = validator | {"function": trial}
    if schema["type"] == "default":
        return with_default_schema(copy(schema["schema"]), default=None, validate_default=False)
    if schema["type"] in _CLASSES:
        schema = {name: member for name, member in schema.items() if name not in _OF_THE_CLASS}
        schema["cls"] = _Instance
        if tries_fields:  # The outermost validators in a class are its model validators.
            schema["schema"] = _inside_validators(schema["schema"])
    return {name: copy(member) for name, member in schema.items()}


def _wrapped(validator: Mapping[str, Any], inner: Any) -> Any:
    """Return the schema inside a validator, under the validator's name if others refer to it."""
    if "ref" not in validator:
        return inner
    return {"type": "chain", "steps": [inner], "ref": validator["ref"]}


def _is_applications(schema: Mapping[str, Any]) -> bool:
    return schema["type"] in _VALIDATORS and not _is_pydantics(schema["function"]["function"])


def _is_pydantics(function: Any) -> bool:
    """Return whether a validator is a part of one of pydantic's types, such as ``SecretStr``."""
    while isinstance(function, partial):
        function = function.func
    module = getattr(function, "__module__", None) or ""
    package = module.partition(".")[0]
    is_adapter = module.endswith("_v1")  # It calls an application's @validator.
    return package in ("pydantic", "pydantic_core", "pydantic_extra_types") and not is_adapter


# --- Trials of field validators --------------------------------------------------------------


def _inside_validators(schema: Mapping[str, Any]) -> Mapping[str, Any]:
    while _is_applications(schema):
        schema = schema.get("schema", {"type": "any"})
    return schema


def _gets_stored_field(validator: Mapping[str, Any]) -> bool:
    """Return whether a validator runs ahead of a field's type. A model's ``wrap`` one does not."""
    if validator["type"] == "function-wrap":
        return _inside_validators(validator)["type"] not in _CLASSES
    return bool(validator["type"] != "function-after")


class _WatchedInfo:
    """A ``ValidationInfo`` that notes whether the other fields, which are incomplete, are used."""

    def __init__(self, info: object) -> None:
        self._info = info
        self.is_data_used = False

    def __getattr__(self, name: str) -> object:
        if name == "data":
            self.is_data_used = True
        return getattr(self._info, name)


def _try(validator: Callable[..., object], has_info: bool, value: object, *rest: object) -> object:
    """Run a validator on a value with a number. Raise only what complete settings would too."""
    if not _has_number(value):
        return value
    if not has_info:
        return validator(value, *rest)
    info = _WatchedInfo(rest[-1])
    try:
        return validator(value, *rest[:-1], info)
    except Exception as error:
        is_about_value = isinstance(error, AttributeError) and error.obj is value
        if info.is_data_used and not is_about_value:
            return value
        raise


def _has_number(value: object) -> bool:
    if isinstance(value, dict | list):
        return any(map(_has_number, value.values() if isinstance(value, dict) else value))
    return isinstance(value, int | float | Decimal)
