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

A further copy shows which validator raises on which value, and lets the caller repeat it with the
text. For a mirror, which has complete settings, it keeps all validators that need no instance.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from functools import lru_cache, partial
from typing import Any

from pydantic_core import PydanticOmit, PydanticUseDefault, SchemaValidator, ValidationError
from pydantic_core.core_schema import definitions_schema, with_default_schema

from kvorum.client.typed_settings import exact_json
from kvorum.client.values import by_name

_Schema = Mapping[str, Any]

_VALIDATORS = ("function-before", "function-after", "function-wrap", "function-plain")
_NOT_NEEDED = ("metadata", "serialization", "computed_fields", "json_schema_input_schema")
_CLASSES = ("model", "dataclass")
_OF_THE_CLASS = ("custom_init", "post_init", "generic_origin", "slots")


class _Instance:
    """Stands in for the application's classes, whose own validators pydantic would reuse."""


@lru_cache(maxsize=256)
def type_check_of(model: Any) -> Callable[..., Any]:
    """Return the check of the types of the values that a source passes to a model."""
    schema = _copy(dict(model.__pydantic_core_schema__), _bare)
    return SchemaValidator(schema).validate_python


@lru_cache(maxsize=256)
def trials_of(model: Any) -> Callable[[Any], Any] | None:
    """Return the check of a model's field validators, or None if none of them could need text.

    It is for values that the model's own validators have passed on to the fields.
    """
    own = _without_own_validators(model.__pydantic_core_schema__)
    schema = _copy(own, partial(_bare, trial=_Trial))
    has_trial = _contains(schema, lambda part: isinstance(part.get("function"), _Trial))
    return SchemaValidator(schema).validate_python if has_trial else None


@lru_cache(maxsize=256)
def located_trials_of(model: Any) -> Callable[[Any], Any]:
    """Return a check like :func:`trials_of`, which reports each error as :class:`Raised`."""
    own = _without_own_validators(model.__pydantic_core_schema__)
    return SchemaValidator(_copy(own, partial(_bare, trial=_Locator))).validate_python


@lru_cache(maxsize=256)
def located_validators_of(model: Any) -> Callable[[Any], Any]:
    """Return the check of a mirror's values, which reports each error as :class:`Raised`."""
    schema = _copy(dict(model.__pydantic_core_schema__), _located)
    return partial(SchemaValidator(schema).validate_python, strict=False, **by_name())


@lru_cache(maxsize=256)
def sees_other_fields(model: Any) -> bool:
    """Return whether any validator in a model takes a ``ValidationInfo``."""

    def takes_info(part: _Schema) -> bool:
        is_validator = part.get("type") in _VALIDATORS and _is_applications(part)
        return is_validator and part["function"]["type"] == "with-info"

    return _contains(_copy(dict(model.__pydantic_core_schema__), lambda part: part), takes_info)


def _without_own_validators(schema: _Schema) -> _Schema:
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


def _contains(part: object, matches: Callable[[_Schema], bool]) -> bool:
    if isinstance(part, dict):
        return matches(part) or any(_contains(member, matches) for member in part.values())
    return isinstance(part, list | tuple) and any(_contains(item, matches) for item in part)


def _copy(part: Any, change: Callable[[_Schema], _Schema]) -> Any:
    """Copy any part of a schema without the application's classes, and change each schema in it."""
    copy = partial(_copy, change=change)
    if type(part) in (list, tuple):
        return type(part)(map(copy, part))
    if not isinstance(part, dict):
        return part
    if not isinstance(part.get("type"), str):  # Its names are those of fields, or tags.
        return {name: copy(member) for name, member in part.items()}
    schema = {name: member for name, member in change(part).items() if name not in _NOT_NEEDED}
    if schema["type"] == "default":  # Its value is no schema, even if it looks like one.
        return schema | {"schema": copy(schema["schema"])}
    if schema["type"] in _CLASSES:
        schema = {name: member for name, member in schema.items() if name not in _OF_THE_CLASS}
        schema["cls"] = _Instance
    return {name: copy(member) for name, member in schema.items()}


def _bare(schema: _Schema, trial: Callable[..., object] | None = None) -> _Schema:
    """Remove the application's code from a schema, except for a ``trial`` of a field validator."""
    if trial is not None and _can_rewrite_fields(schema):
        return _wrapped(schema, {"type": "any"})
    if _is_applications(schema):
        if trial is None or schema["type"] == "function-after":
            return _bare(_wrapped(schema, schema.get("schema", {"type": "any"})), trial)
        return _run_by(trial, schema)
    if schema["type"] == "default":
        return with_default_schema(schema["schema"], default=None, validate_default=False)
    return schema


def _located(schema: _Schema) -> _Schema:
    """Locate the errors of a validator, unless it needs an instance. Run no default factory."""
    if _is_applications(schema):
        if schema["type"] == "function-after" and _inside_validators(schema)["type"] in _CLASSES:
            return _located(_wrapped(schema, schema["schema"]))
        return _run_by(_Locator, schema)
    if schema["type"] == "default":
        default = schema.get("default")
        return with_default_schema(schema["schema"], default=default, validate_default=False)
    return schema


def _run_by(runner: Callable[..., object], schema: _Schema) -> _Schema:
    """Return the schema of a validator, with a ``runner`` around its function."""
    validator = schema["function"]
    has_info = validator["type"] == "with-info"
    has_handler = schema["type"] == "function-wrap"
    function = runner(validator["function"], has_handler=has_handler, has_info=has_info)
    return {**schema, "function": validator | {"function": function}}


def _wrapped(validator: _Schema, inner: _Schema) -> _Schema:
    """Return the schema inside a validator, under the validator's name if others refer to it."""
    if "ref" not in validator:
        return inner
    return {"type": "chain", "steps": [inner], "ref": validator["ref"]}


def _is_applications(schema: _Schema) -> bool:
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


def _inside_validators(schema: _Schema) -> _Schema:
    while _is_applications(schema):
        schema = schema.get("schema", {"type": "any"})
    return schema


def _can_rewrite_fields(schema: _Schema) -> bool:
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
    """The handler of a ``wrap`` validator, which notes its result or its error."""

    def __init__(self, handler: Any) -> None:
        self._handler = handler
        self.has_returned = False
        self.error: Exception | None = None

    def __call__(self, *arguments: object, **options: object) -> object:
        try:
            result = self._handler(*arguments, **options)
        except Exception as error:
            self.error = error
            raise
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


# --- Locating errors -------------------------------------------------------------------------


class Raised(ValueError):
    """The error of a validator, in a form for which pydantic reports a location.

    Attributes:
        error: What the validator raised.
        argument: A copy of what it was given.
        repeat: Calls it with another argument. A ``wrap`` validator's handler then changes nothing.
    """

    def __init__(self, error: Exception, argument: Any, repeat: Callable[[Any], object]) -> None:
        super().__init__()
        self.error = error
        self.argument = argument
        self.repeat = repeat


def raised_in(details: Mapping[str, Any]) -> Raised | None:
    """Return the validator's error from the details of one of pydantic's errors, if it has one."""
    error = details.get("ctx", {}).get("error")
    return error if isinstance(error, Raised) else None


def _is_passed_on(inner: Exception, outer: Exception) -> bool:
    """Return whether a ``wrap`` validator has only reported the error of its handler."""
    errors = inner.errors() if isinstance(inner, ValidationError) else []
    return outer is inner or any(map(raised_in, errors))


def _unchanged(value: object, *_arguments: object, **_options: object) -> object:
    return value


@dataclass(frozen=True)
class _Locator:
    """Runs a validator, and turns its own error into :class:`Raised`."""

    validator: Callable[..., object]
    has_handler: bool
    has_info: bool

    def __call__(self, value: object, *rest: object) -> object:
        argument = exact_json.plain(value)  # A copy, because a validator may change its argument.
        handler = _WatchedHandler(rest[0] if self.has_handler else None)
        info = rest[-1:] if self.has_info else ()
        try:
            return self._call(value, handler, info)
        except (PydanticOmit, PydanticUseDefault):
            raise
        except Exception as error:
            if handler.error is not None and _is_passed_on(handler.error, error):
                raise handler.error from error
            if handler.has_returned:  # The result may be a stand-in, on which any code fails.
                raise ValueError from error
            repeat = partial(self._call, handler=_unchanged, info=info)
            raise Raised(error, argument, repeat) from error

    def _call(self, value: object, handler: object, info: tuple[object, ...]) -> object:
        if self.has_handler:
            return self.validator(value, handler, *info)
        return self.validator(value, *info)
