"""Check values against the types of a pydantic model, without running the application's code.

A settings source has only a part of the settings, which the class's validators must not see. The
check therefore uses a copy of the model's core schema, without validators, hooks and defaults.
"""

from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from typing import Any

from pydantic_core import SchemaValidator
from pydantic_core.core_schema import with_default_schema

_VALIDATORS = ("function-before", "function-after", "function-wrap", "function-plain")
_NOT_NEEDED = ("metadata", "serialization", "computed_fields", "json_schema_input_schema")
_OF_THE_CLASS = ("custom_init", "post_init", "generic_origin", "slots")


class _Instance:
    """Stands in for the application's classes, whose own validators pydantic would reuse."""


@lru_cache(maxsize=256)
def type_check_of(model: Any) -> Callable[[Any], object]:
    """Return a function that raises ``ValidationError`` for values of the wrong types."""
    return SchemaValidator(_bare(dict(model.__pydantic_core_schema__))).validate_python


def _bare(part: Any) -> Any:
    """Copy any part of a schema, without the application's code."""
    if type(part) in (list, tuple):
        return type(part)(map(_bare, part))
    if not isinstance(part, dict):
        return part
    if not isinstance(part.get("type"), str):  # Its names are those of fields, or tags.
        return {name: _bare(member) for name, member in part.items()}
    schema = {name: member for name, member in part.items() if name not in _NOT_NEEDED}
    if schema["type"] in _VALIDATORS and not _is_pydantics(schema["function"]["function"]):
        return _wrapped(schema, schema.get("schema", {"type": "any"}))
    if schema["type"] == "default":
        return with_default_schema(_bare(schema["schema"]), default=None, validate_default=False)
    if schema["type"] in ("model", "dataclass"):
        schema = {name: member for name, member in schema.items() if name not in _OF_THE_CLASS}
        schema["cls"] = _Instance
    return {name: _bare(member) for name, member in schema.items()}


def _wrapped(validator: Mapping[str, Any], inner: Any) -> Any:
    """Return the schema inside a validator, under the validator's name if others refer to it."""
    if "ref" not in validator:
        return _bare(inner)
    return {"type": "chain", "steps": [_bare(inner)], "ref": validator["ref"]}


def _is_pydantics(function: Any) -> bool:
    """Return whether a validator is a part of one of pydantic's types, such as ``SecretStr``."""
    while isinstance(function, partial):
        function = function.func
    module = getattr(function, "__module__", None) or ""
    package = module.partition(".")[0]
    is_adapter = module.endswith("_v1")  # It calls an application's @validator.
    return package in ("pydantic", "pydantic_core", "pydantic_extra_types") and not is_adapter
