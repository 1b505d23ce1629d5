"""Give a field of a settings class its text, if the field's validator raises on a stored number.

Only running a validator shows whether it needs text, and one that accepts the number must run just
once. That run therefore has to be the real validation, which starts after the sources have
returned, and for which pydantic-settings has no hook.

So a class with ``before``, ``wrap`` or ``plain`` field validators gets a proxy as its
``__pydantic_validator__``, as it would from a pydantic plugin. The proxy changes only the
validation that follows a source's call. There, a field that fails is tried as :mod:`.type_checks`
describes, and validated again if that finds a need for text. No other field is repeated.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

import threading
from collections.abc import Callable, Mapping
from copy import deepcopy
from functools import cached_property, partial
from operator import getitem
from typing import Any

from pydantic_core import SchemaValidator
from pydantic_core.core_schema import no_info_wrap_validator_function

from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.field_matching import FieldPath
from kvorum.client.typed_settings.type_checks import trials_of
from kvorum.client.typed_settings.validation import give_validators_text, is_at, value_at


def offer_text(model: Any, prefix: str, values: dict[str, Any]) -> None:
    """Let this thread's next instance of ``model`` fall back on the text of a source's values."""
    for subclass in model.__subclasses__():  # It may inherit a source that names its parent.
        if subclass.__pydantic_complete__:
            offer_text(subclass, prefix, values)
    trials = trials_of(model)
    if trials is None:
        return
    validator = model.__pydantic_validator__
    if not isinstance(validator, _Proxy):
        validator = _Proxy(model, validator, trials)
        model.__pydantic_validator__ = validator
    validator.offers.by_prefix[prefix] = values


class _Offers(threading.local):
    def __init__(self) -> None:
        self.by_prefix: dict[str, dict[str, Any]] = {}


class _Proxy:
    """Stands in for the validator of a settings class."""

    __pydantic_schema_validator__ = None
    """Hides that of a plugin's validator, which pydantic would reuse in place of the fallback."""

    def __init__(self, model: Any, original: Any, trials: Callable[[Any], Any]) -> None:
        self._model = model
        self._original = original
        self._trials = trials
        self.offers = _Offers()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._original, name)

    def __reduce__(self) -> tuple[Any, ...]:
        """Pickle as the original, because cloudpickle copies a class with its attributes."""
        return getitem, ([self._original], 0)

    def validate_python(self, *arguments: Any, **options: Any) -> Any:
        is_constructor = "self_instance" in options
        if not (is_constructor and self.offers.by_prefix):
            return self._original.validate_python(*arguments, **options)
        try:
            return self._with_fallback.validate_python(*arguments, **options)
        finally:
            self.offers.by_prefix = {}

    @cached_property
    def _with_fallback(self) -> SchemaValidator:
        schema = dict(self._model.__pydantic_core_schema__)
        own = self._copy_to_own_schema(schema)
        inner = own
        while "schema" in inner:  # Some of the model's validators lie around its fields.
            inner["schema"] = dict(inner["schema"])
            inner = inner["schema"]
        if inner["type"] == "model-fields":  # A root model has none.
            fields = inner["fields"].items()
            inner["fields"] = {name: self._wrap_field(name, field) for name, field in fields}
        return SchemaValidator(schema, own.get("config"))

    def _copy_to_own_schema(self, schema: dict[str, Any]) -> dict[str, Any]:
        """Replace the schemas that lead to the class's own with copies, and return the last."""
        definitions = [dict(definition) for definition in schema.get("definitions", ())]
        if definitions:
            schema["definitions"] = definitions
        by_ref = {definition["ref"]: definition for definition in definitions}
        while schema["type"] != "model":
            if schema["type"] == "definition-ref":
                schema = by_ref[schema["schema_ref"]]
            else:
                schema["schema"] = dict(schema["schema"])
                schema = schema["schema"]
        return schema

    def _wrap_field(self, name: str, field: dict[str, Any]) -> dict[str, Any]:
        inner = field["schema"]
        validate = partial(self._validate_field, _paths_of(name, field))
        wrapped: Mapping[str, Any] = no_info_wrap_validator_function(validate, inner)
        if inner["type"] == "default":  # pydantic looks for it only in the outermost schema.
            wrapped = inner | {"schema": wrapped}
        return field | {"schema": wrapped}

    def _validate_field(
        self, paths: list[FieldPath], value: object, handler: Callable[[object], object]
    ) -> object:
        given = exact_json.plain(value)  # A copy, because a validator may change its argument.
        try:
            return handler(value)
        except Exception:
            with_text = self._with_text(paths, given)
            if with_text is given or with_text == given:
                raise
        return handler(with_text)

    def _with_text(self, paths: list[FieldPath], value: object) -> object:
        """Return a field's value with the text of each stored number that a validator raises on."""
        for values in self.offers.by_prefix.values():
            for path in paths:
                if is_at(values, path):
                    name = str(path[0])
                    texts = {name: deepcopy(values[name])}
                    give_validators_text(texts, self._model, self._trials)
                    stored = exact_json.plain(value_at(values, path))
                    value = _replaced(value, stored, exact_json.plain(value_at(texts, path)))
        return value


def _paths_of(name: str, field: Mapping[str, Any]) -> list[FieldPath]:
    """Return where the arguments of a class can have the value of a field."""
    alias = field.get("validation_alias", name)
    if isinstance(alias, str):
        aliases = [[alias]]
    elif isinstance(alias[0], list):
        aliases = alias
    else:
        aliases = [alias]
    return list(dict.fromkeys([*map(tuple, aliases), (name,)]))


def _replaced(value: object, stored: object, text: object) -> object:
    """Put ``text`` in place of ``stored``, except where another source has overridden that."""
    if isinstance(value, dict) and isinstance(stored, dict) and isinstance(text, dict):
        merged = dict(value)
        for name in value.keys() & stored.keys():
            merged[name] = _replaced(value[name], stored[name], text[name])
        return merged
    return text if type(value) is type(stored) and value == stored else value
