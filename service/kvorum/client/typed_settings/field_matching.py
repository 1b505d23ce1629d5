"""Match stored names and text to the fields of an application's type. No I/O.

An imported env file has names such as ``DB__HOST``, and only text. Before they are validated, the
values are rearranged as pydantic-settings would do it, guided by the type's annotations:

- A name matches a field or its aliases in any case. The exact spelling takes precedence.
- ``__`` in a name leads into a nested field.
- Text is parsed as JSON for a list, a mapping or a nested type, and ``yes`` or ``off`` is a bool.
- A ``Decimal`` gets all digits of a number.
- A text field gets a number as it was written, if the type would otherwise turn ``1.10`` into
  ``"1.1"``. Other types reject the number, and ``validation`` then tries its text.

A ``BaseSettings`` class changes these rules with its ``model_config``. Nothing is validated here:
a value that fits no rule is passed on unchanged.

If any name has the class's ``env_prefix``, a field is also found with that prefix, and an alias
with or without it. With another ``env_prefix_target``, the names that pydantic-settings reads win.

These rules are frozen: programs depend on them, so they are neither changed nor extended.
"""

from collections.abc import Iterable
from contextlib import suppress
from decimal import Decimal
from difflib import get_close_matches
from enum import Enum
from typing import Any, NamedTuple

from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.exact_json import Number
from kvorum.client.typed_settings.type_hints import (
    Converted,
    Field,
    Variant,
    config_of,
    fields_of,
    is_model,
    is_settings,
    item_variants,
    takes_only_text,
    value_variants,
    variants_of,
)

FieldPath = tuple[str | int, ...]
"""The names and list positions that lead to a nested value."""

_Variants = tuple[Variant, ...]
_BOOLEANS = dict.fromkeys(("1", "t", "true", "y", "yes", "on"), True)
_BOOLEANS |= dict.fromkeys(("0", "f", "false", "n", "no", "off"), False)


class _Match(NamedTuple):
    """A stored value for a field. Of several for one field, the lowest ``rank`` wins."""

    rank: tuple[int, ...]
    field: Field
    stored_name: str
    value: object


class _Spelling(NamedTuple):
    """The field that a name stands for. A fallback yields to the field's other names."""

    field: Field
    is_fallback: bool = False


class ExpectedNumber(Number, frozen=True):
    """A number for a numeric field. Its text must not get it past a validator that rejects it."""


class ParsedText(Number, frozen=True):
    """Text that was read as a number or a boolean, for a converter that may reject the text."""


class _Split(dict[str, Any]):
    """A level of nesting that comes from a name such as ``DB__HOST``."""


class _Location(NamedTuple):
    """Where a value belongs in the type, and where it is stored."""

    field: FieldPath = ()
    stored: FieldPath = ()
    coerces_numbers: bool = False
    """Whether the type would accept a number for a text field here, and format it itself."""
    is_converted: bool = False
    """Whether the value, or one that contains it, is for an attrs converter."""

    def below(self, parent: object, field: str | int, stored: str | int) -> "_Location":
        inner = self.stored if isinstance(parent, _Split) else (*self.stored, stored)
        return self._replace(field=(*self.field, field), stored=inner)


class Matcher:
    """Applies the rules for one type to one set of values.

    With ``has_one_attempt``, the type cannot be tried again with the text of a number, so every
    text field gets that at once.

    Attributes:
        sources: Where the value of each field is stored.
        conflicts: The pairs of stored names for one field. The first is used.
        unknown: The stored names that match no field, each with the nearest field if there is one.
        declared: The stored names that are those of fields, and therefore no secrets.
        optional: The annotation of each matched field whose value the class may do without.
        positions: The position of each stored name in its object, starting at 1.
        strings: The stored string of each value that was parsed for an attrs converter.
    """

    def __init__(self, kind: Any, *, has_one_attempt: bool = False) -> None:
        self.sources: dict[FieldPath, FieldPath] = {}
        self.conflicts: list[tuple[FieldPath, FieldPath]] = []
        self.unknown: list[tuple[FieldPath, FieldPath]] = []
        self.declared: set[FieldPath] = set()
        self.positions: dict[FieldPath, int] = {}
        self.optional: dict[FieldPath, Any] = {}
        self.strings: dict[FieldPath, str] = {}
        self._kind = kind
        self._has_one_attempt = has_one_attempt
        self._is_settings = is_settings(kind)
        self._config = config_of(kind) if self._is_settings else {"env_nested_delimiter": "__"}
        self._delimiter: str = self._config.get("env_nested_delimiter") or ""
        self._env_prefix = self._folded(self._config.get("env_prefix", ""))

    def match(self, values: dict[str, Any]) -> Any:
        """Return nested values with the names and the structure that the fields expect."""
        if not self._is_settings:
            return self._value(values, tuple(variants_of(self._kind)), _Location(), is_lax=False)
        fields = fields_of(self._kind) or ()
        is_open = self._config.get("extra") == "allow"
        root = _Location(coerces_numbers=bool(self._config.get("coerce_numbers_to_str")))
        found = self._members(values, fields, root, is_lax=True, is_open=is_open)
        if is_open:
            return found
        return {field.name: found[field.name] for field in fields if field.name in found}

    def _folded(self, name: str) -> str:
        return name if self._config.get("case_sensitive") else name.lower()

    def _value(self, value: Any, variants: _Variants, at: _Location, *, is_lax: bool) -> Any:
        """Adapt a value. ``is_lax`` is true inside a pydantic model, which converts text itself."""
        used = self.sources.setdefault(at.field, at.stored)
        if _coerces_numbers(variants):
            at = at._replace(coerces_numbers=True)
        if _has_converter(variants):
            at = at._replace(is_converted=True)
        value = self._adapted(value, variants, at, is_lax=is_lax)
        is_in_list = any(isinstance(step, int) for step in at.field)
        if used != at.stored and not (isinstance(value, dict) or is_in_list):  # Mappings merge.
            self.conflicts.append((used, at.stored))
        return value

    def _adapted(self, value: Any, variants: _Variants, at: _Location, *, is_lax: bool) -> Any:
        is_untyped = any(variant.origin in (Any, object) for variant in variants)
        if is_untyped or any(variant.has_marker("Json") for variant in variants):
            return value
        needs_text = at.coerces_numbers or self._has_one_attempt
        if needs_text and isinstance(value, Number | bool) and takes_only_text(variants):
            return exact_json.text_of(value)
        if isinstance(value, Number):
            return _number(value, variants)
        takes_bytes = (variant.is_a(bytes | bytearray) for variant in variants)
        if isinstance(value, bytes) and not any(takes_bytes):
            with suppress(UnicodeDecodeError):
                value = value.decode()
        if isinstance(value, str):
            parsed = self._parsed(value, variants, is_lax=is_lax)
            if at.is_converted and parsed is not value and self.sources[at.field] == at.stored:
                self.strings[at.field] = value
            value = _with_text(parsed, value, variants)
        if isinstance(value, dict):
            return self._mapping(value, variants, at, is_lax=is_lax)
        if isinstance(value, list):
            return [
                self._value(
                    item,
                    item_variants(variants, index),
                    at.below(value, index, index),
                    is_lax=is_lax,
                )
                for index, item in enumerate(value)
            ]
        return value

    def _parsed(self, text: str, variants: _Variants, *, is_lax: bool) -> object:
        if text == self._config.get("env_parse_none_str"):
            return None
        if any(map(self._takes_json, variants)):
            with suppress(ValueError, RecursionError):
                if isinstance(parsed := exact_json.loads(text), dict | list):
                    return parsed
        origins = [variant.origin for variant in variants]
        if self._config.get("env_parse_enums"):
            for variant in variants:
                if variant.is_a(Enum) and text in variant.origin.__members__:
                    return variant.origin[text]
        if str in origins or (is_lax and not self._config.get("strict")):
            return text
        for number in (int, float):
            if number in origins:
                with suppress(ValueError):
                    return number(text)
        return _BOOLEANS.get(text.rstrip("\r\n").lower(), text) if bool in origins else text

    def _takes_json(self, variant: Variant) -> bool:
        is_enabled = self._config.get("enable_decoding", True) or variant.has_marker("ForceDecode")
        return is_enabled and variant.is_container and not variant.has_marker("NoDecode")

    def _mapping(
        self, values: dict[str, Any], variants: _Variants, at: _Location, *, is_lax: bool
    ) -> dict[str, Any]:
        if not isinstance(values, _Split):
            for position, name in enumerate(values, start=1):
                self.positions[*at.stored, name] = position
        if items := value_variants(variants):
            return {
                name: self._value(stored, items, at.below(values, name, name), is_lax=is_lax)
                for name, stored in values.items()
            }
        models = [variant.origin for variant in variants if is_model(variant.origin)]
        if models:
            is_lax = True
            coerces = any(config_of(model).get("coerce_numbers_to_str") for model in models)
            at = at._replace(coerces_numbers=coerces)
        fields = _fields_of_union(variants, is_lax=is_lax)
        extras = (config_of(variant.origin).get("extra") for variant in variants)
        is_open = not fields or "allow" in extras
        return self._members(values, fields, at, is_lax=is_lax, is_open=is_open)

    def _members(
        self,
        values: dict[str, Any],
        fields: tuple[Field, ...],
        at: _Location,
        *,
        is_lax: bool,
        is_open: bool,
    ) -> dict[str, Any]:
        """Rename the values that match a field, and keep the others, which ``is_open`` expects."""
        spellings = self._spellings(values, fields, "" if at.field else self._env_prefix)
        found: dict[str, Any] = {}
        matches: dict[str, list[_Match]] = {}
        for name, value in values.items():
            if value == "" and self._config.get("env_ignore_empty"):
                continue
            if match := self._find(name, value, fields, spellings):
                matches.setdefault(match.field.attribute, []).append(match)
            else:
                found[name] = value
                location = at.below(values, name, name)
                self.sources.setdefault(location.field, location.stored)
                if not is_open:
                    self._note_unknown(name, fields, location)
        for field_matches in matches.values():
            found |= self._field_value(values, field_matches, at, is_lax=is_lax)
        return found

    def _field_value(
        self, values: dict[str, Any], matches: list[_Match], at: _Location, *, is_lax: bool
    ) -> dict[str, Any]:
        """Merge the stored values of one field, and return the result under the best name."""
        matches = sorted(matches, key=lambda match: match.rank)
        field = matches[0].field
        if field.is_optional:
            self.optional[*at.field, field.name] = field.variants[0].annotation
        merged: Any = None
        for match in matches:
            location = at.below(values, field.name, match.stored_name)
            if not isinstance(match.value, _Split) and not isinstance(values, _Split):
                self.declared.add(location.stored)
            value = self._value(match.value, match.field.variants, location, is_lax=is_lax)
            merged = value if match is matches[0] else _merged(value, merged)
        return {field.name: merged}

    def _spellings(
        self, names: Iterable[str], fields: tuple[Field, ...], env_prefix: str
    ) -> dict[str, _Spelling]:
        """Return the field for each folded name that a key can have."""
        bare = {self._folded(field.name): field for field in reversed(fields)}
        # Beside APP_DEBUG, a name such as DEBUG is meant for another program.
        if not (env_prefix and any(self._folded(name).startswith(env_prefix) for name in names)):
            return {name: _Spelling(field) for name, field in bare.items()}
        target = self._config.get("env_prefix_target")
        plain: dict[str, _Spelling] = {}
        prefixed: dict[str, _Spelling] = {}
        for name, field in bare.items():
            is_alias = field.name != field.attribute
            if is_alias:
                plain[name] = _Spelling(field, is_fallback=target in ("alias", "all"))
            elif target == "alias":
                plain[name] = _Spelling(field)
            is_fallback = target == "alias" and not is_alias
            prefixed[env_prefix + name] = _Spelling(field, is_fallback)
        return plain | prefixed

    def _note_unknown(self, name: str, fields: tuple[Field, ...], at: _Location) -> None:
        if not self._is_settings and any(field.attribute == name for field in fields):
            self.declared.add(at.stored)
            return  # A model also accepts the name of a field that has an alias.
        names = {field.name.lower(): field.name for field in fields}
        start = name.lower().removeprefix(self._env_prefix).split("__")[0]
        nearest = get_close_matches(start, names, n=1)
        self.unknown.append((at.stored, (*at.field[:-1], names[nearest[0]]) if nearest else ()))

    def _find(
        self, name: str, value: object, fields: tuple[Field, ...], spellings: dict[str, _Spelling]
    ) -> _Match | None:
        """Match a name. ``DB__HOST`` overrides that member of ``DB``, as ``db/host`` does."""
        folded = self._folded(name)
        exact = next((field for field in fields if field.name == name), None)
        if found := _Spelling(exact) if exact else spellings.get(folded):
            rank = (found.is_fallback, 1, fields.index(found.field), exact is None)
            return _Match(rank, found.field, name, value)
        for spelling, (field, is_fallback) in spellings.items() if self._delimiter else ():
            start = spelling + self._delimiter
            if folded.startswith(start) and any(variant.is_container for variant in field.variants):
                splits = int(self._config.get("env_nested_max_split") or 0) - 1
                path = folded.removeprefix(start).split(self._delimiter, splits)
                for part in reversed(path):
                    value = _Split({part: value})
                return _Match((is_fallback, 0, -len(path)), field, name, value)
        return None


def _fields_of_union(variants: _Variants, *, is_lax: bool) -> tuple[Field, ...]:
    """Return the fields of all variants. A name that several have gets all their annotations."""
    fields: dict[str, Field] = {}
    for variant in variants:
        for field in fields_of(variant.origin) or ():
            if field.is_optional and is_lax:  # pydantic builds the class, and sets none.
                continue
            earlier = fields[field.name].variants if field.name in fields else ()
            fields[field.name] = field._replace(variants=earlier + field.variants)
    return tuple(fields.values())


def _number(stored: Number, variants: _Variants) -> object:
    """Keep a number for a ``Decimal`` field from passing through a float."""
    origins = [variant.origin for variant in variants]
    if float in origins or type(stored.value) in origins:
        return ExpectedNumber(stored.text, stored.value)
    return Decimal(stored.text) if Decimal in origins else stored


def _with_text(parsed: Any, text: str, variants: _Variants) -> object:
    """Keep the text of a parsed number or boolean, if the field has an attrs converter."""
    if type(parsed) in (int, float, bool) and _has_converter(variants):
        return ParsedText(text.rstrip("\r\n"), parsed)
    return parsed


def _has_converter(variants: _Variants) -> bool:
    return any(isinstance(marker, Converted) for variant in variants for marker in variant.metadata)


def _coerces_numbers(variants: _Variants) -> bool:
    """Return whether a field has an attrs converter, or pydantic's ``coerce_numbers_to_str``."""
    markers = (marker for variant in variants for marker in variant.metadata)
    return _has_converter(variants) or any(map(_coerces, markers))


def _coerces(marker: Any) -> bool:
    if type(marker).__name__ == "FieldInfo":  # pydantic's Field(), inside another type.
        return any(map(_coerces, marker.metadata))
    return getattr(marker, "coerce_numbers_to_str", None) is True


def _merged(weaker: object, stronger: object) -> object:
    """Merge two values for one field. Only mappings are combined."""
    if not (isinstance(weaker, dict) and isinstance(stronger, dict)):
        return stronger
    return weaker | {name: _merged(weaker.get(name), value) for name, value in stronger.items()}
