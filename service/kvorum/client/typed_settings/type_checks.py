"""Check values against a pydantic model, without running the code that needs complete settings.

A settings source has only a part of the settings, which the class's validators must not see. The
checks therefore use copies of the model's core schema, without validators, hooks and defaults.

One copy keeps the ``before``, ``wrap`` and ``plain`` validators of fields, to find those that raise
on a stored number or boolean and need its text. A source uses it once a field has failed (see
:mod:`.text_fallback`). It runs them only on values that contain a number or boolean, and only as
far as it matches the real validation. Beyond that, the stored value is kept:

- A model's ``before`` or ``wrap`` validator runs only once, so what its fields get is unknown.
  The settings class's own fields are the exception, once the real validation has reached them.
- The other fields are incomplete, so what a validator makes of them is unknown.
- The handler of a ``wrap`` validator omits ``after`` validators, so its result is unknown.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from pydantic_core import SchemaValidator
from pydantic_core.core_schema import definitions_schema, with_default_schema

_VALIDATORS = ("function-before", "function-after", "function-wrap", "function-plain")
_NOT_NEEDED = ("metadata", "serialization", "computed_fields", "json_schema_input_schema")
_CLASSES = ("model", "dataclass")
_OF_THE_CLASS = ("custom_init", "post_init", "generic_origin", "slots")


class _Instance:
    """Stands in for the application's classes, whose own validators pydantic would reuse."""


@lru_cache(maxsize=256)
def type_check_of(model: Any) -> Callable[[Any], Any]:
    """Return the check of the types of the values that a source passes to a model."""
    schema = _bare(dict(model.__pydantic_core_schema__), tries_fields=False)
    return SchemaValidator(schema).validate_python


@lru_cache(maxsize=256)
def trials_of(model: Any) -> Callable[[Any], Any] | None:
    """Return the check of a model's field validators, or None if none of them could need text.

    It is for values that the model's own validators have passed on to the fields.
    """
    schema = _bare(_without_own_validators(model.__pydantic_core_schema__), tries_fields=True)
    return SchemaValidator(schema).validate_python if _contains_trial(schema) else None


def _without_own_validators(schema: Mapping[str, Any]) -> Mapping[str, Any]:
    definitions = schema.get("definitions", [])
    by_ref = {definition["ref"]: definition for definition in definitions}
    while schema["type"] != "model":
        if schema["type"] == "definition-ref":
            schema = by_ref[schema["schema_ref"]]
        elif "schema" in schema:
            schema = schema["schema"]
        else:  # The class has replaced its schema, for example with a union.
            return {"type": "any"}
    own = {name: member for name, member in schema.items() if name != "ref"}
    own["schema"] = _inside_validators(own["schema"])
    return definitions_schema(own, definitions)


def _contains_trial(part: object) -> bool:
    if isinstance(part, dict):
        return any(map(_contains_trial, part.values()))
    if isinstance(part, list | tuple):
        return any(map(_contains_trial, part))
    return isinstance(part, _Trial)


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
    if tries_fields and _can_rewrite_fields(schema):
        schema = _wrapped(schema, {"type": "any"})
    if _is_applications(schema):
        if not tries_fields or schema["type"] == "function-after":
            return _wrapped(schema, copy(schema.get("schema", {"type": "any"})))
        validator = schema["function"]
        has_info = validator["type"] == "with-info"
        has_handler = schema["type"] == "function-wrap"
        trial = _Trial(validator["function"], has_handler=has_handler, has_info=has_info)
        schema["function"] = validator | {"function": trial}
    if schema["type"] == "default":
        return with_default_schema(copy(schema["schema"]), default=None, validate_default=False)
    if schema["type"] in _CLASSES:
        schema = {name: member for name, member in schema.items() if name not in _OF_THE_CLASS}
        schema["cls"] = _Instance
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


def _can_rewrite_fields(schema: Mapping[str, Any]) -> bool:
    """Return whether this is a model's ``wrap`` validator, or a class with a ``before`` one."""
    if schema["type"] in _CLASSES:
        return _is_applications(schema["schema"])
    is_wrap = schema["type"] == "function-wrap" and _is_applications(schema)
    return is_wrap and _inside_validators(schema)["type"] in _CLASSES


class _WatchedInfo:
    """A ``ValidationInfo`` that notes whether the other fields, which are incomplete, are used."""

    def __init__(self, info: object) -> None:
        self._info = info
        self.is_data_used = False

    def __getattr__(self, name: str) -> object:
        if name == "data":
            self.is_data_used = True
        return getattr(self._info, name)


class _WatchedHandler:
    """The handler of a ``wrap`` validator, which notes whether it has returned a result."""

    def __init__(self, handler: Any) -> None:
        self._handler = handler
        self.has_returned = False

    def __call__(self, *arguments: object, **options: object) -> object:
        result = self._handler(*arguments, **options)
        self.has_returned = True
        return result


_UNKNOWN = object()
"""The result of a trial that has left the real validation. No further validator is tried on it."""


@dataclass(frozen=True)
class _Trial:
    """Runs a validator on a value with a number. Raises only what the real validation would too."""

    validator: Callable[..., object]
    has_handler: bool
    has_info: bool

    def __call__(self, value: object, *rest: object) -> object:
        if not _has_number(value):
            return value
        handler = _WatchedHandler(rest[0] if self.has_handler else None)
        info = _WatchedInfo(rest[-1] if self.has_info else None)
        arguments = [value]
        if self.has_handler:
            arguments.append(handler)
        if self.has_info:
            arguments.append(info)
        try:
            result = self.validator(*arguments)
        except Exception as error:
            is_about_value = isinstance(error, AttributeError) and error.obj is value
            if handler.has_returned or (info.is_data_used and not is_about_value):
                return _UNKNOWN
            raise
        return _UNKNOWN if info.is_data_used else result


def _has_number(value: object) -> bool:
    if isinstance(value, dict | list):
        return any(map(_has_number, value.values() if isinstance(value, dict) else value))
    return isinstance(value, int | float | Decimal)
