"""Match stored names and text to the fields of an application's type. No I/O.

An imported env file has names such as ``DB__HOST``, and only text. Before they are validated, the
values are rearranged as pydantic-settings would do it, guided by the type's annotations:

- A name matches a field or its aliases in any case. The exact spelling takes precedence.
- ``__`` in a name leads into a nested field.
- Text is parsed as JSON for a list, a mapping or a nested type, and ``yes`` or ``off`` is a bool.
- A ``Decimal`` gets all digits of a number.

A ``BaseSettings`` class changes these rules with its ``model_config``. Nothing is validated here:
a value that fits no rule is passed on unchanged. pydantic is recognised by attribute, so it is
never imported.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import is_dataclass
from decimal import Decimal
from difflib import get_close_matches
from enum import Enum
from functools import lru_cache
from types import UnionType
from typing import (
    Annotated,
    Any,
    Final,
    NamedTuple,
    NotRequired,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from msgspec import Struct, inspect, structs

from kvorum.client import exact_json
from kvorum.client.exact_json import Number

FieldPath = tuple[str | int, ...]
"""The names and list positions that lead to a nested value."""

# --- Annotations -----------------------------------------------------------------------------


class _Choice(NamedTuple):
    """One alternative of an annotation. ``list[int]`` has the origin ``list``."""

    origin: Any
    arguments: tuple[Any, ...]
    markers: frozenset[str]
    """The class names of its ``Annotated`` metadata, such as ``NoDecode``."""
    annotation: Any
    """The whole annotation, with its other alternatives and its constraints."""

    def is_a(self, kind: type | UnionType) -> bool:
        return isinstance(self.origin, type) and issubclass(self.origin, kind)

    @property
    def is_container(self) -> bool:
        if self.is_a(str | bytes | bytearray | Enum):
            return False
        return self.is_a(Collection) or _fields_of(self.origin) is not None


class _Field(NamedTuple):
    """A name under which a type accepts a field, which has one of these for each alias."""

    attribute: str
    name: str
    choices: tuple[_Choice, ...]


def _choices(annotation: Any) -> Iterator[_Choice]:
    """Yield the alternatives of an annotation, without its unions, aliases and qualifiers."""
    origin, arguments = get_origin(annotation) or annotation, get_args(annotation)
    if arguments and origin in (Final, Required, NotRequired):
        yield from _choices(arguments[0])
        return
    markers: frozenset[str] = frozenset()
    if origin is Annotated:
        parts, markers = arguments[:1], _markers(arguments[1:])
    elif origin in (Union, UnionType):
        parts = arguments
    elif inner := getattr(origin, "__value__", None) or getattr(origin, "__supertype__", None):
        parts = (inner,)  # A `type` statement or a NewType.
    elif getattr(origin, "__pydantic_root_model__", False):
        parts = (origin.model_fields["root"].annotation,)
    else:
        yield _Choice(
            Any if isinstance(origin, TypeVar) else origin, arguments, markers, annotation
        )
        return
    for part in parts:
        for choice in _choices(part):
            yield choice._replace(markers=choice.markers | markers, annotation=annotation)


def _markers(metadata: Collection[object]) -> frozenset[str]:
    return frozenset(
        (marker if isinstance(marker, type) else type(marker)).__name__ for marker in metadata
    )


def _config_of(kind: Any) -> Mapping[str, Any]:
    return getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})


@lru_cache(maxsize=256)
def _fields_of(kind: Any) -> tuple[_Field, ...] | None:
    """Return the fields of a model, Struct, dataclass, attrs class or TypedDict, or else None."""
    if not isinstance(kind, type):
        return None
    if hasattr(kind, "__pydantic_validator__"):
        return tuple(_pydantic_fields(kind))
    if issubclass(kind, Struct):
        hints = {field.encode_name: field.type for field in structs.fields(kind)}
        if tag_field := kind.__struct_config__.tag_field:
            hints[tag_field] = Any
    elif is_dataclass(kind) or hasattr(kind, "__attrs_attrs__") or hasattr(kind, "__total__"):
        try:
            hints = get_type_hints(kind, include_extras=True)
        except NameError:  # pydantic can also resolve names that are local to a function.
            hints = dict.fromkeys(kind.__annotations__, Any)
    else:
        return None
    return tuple(_Field(name, name, tuple(_choices(hint))) for name, hint in hints.items())


def _pydantic_fields(kind: Any) -> Iterator[_Field]:
    config = _config_of(kind)
    by_name = config.get("populate_by_name") or config.get("validate_by_name")
    for attribute, info in (
        getattr(kind, "model_fields", None) or getattr(kind, "__pydantic_fields__", {})
    ).items():
        choices = tuple(
            choice._replace(markers=choice.markers | _markers(info.metadata))
            for choice in _choices(info.annotation)
        )
        alias = info.validation_alias if config.get("validate_by_alias", True) else None
        for choice in getattr(alias, "choices", [alias]) if alias else ():
            name, *path = getattr(choice, "path", [choice])  # An AliasPath leads into JSON.
            yield _Field(attribute, name, tuple(_choices(dict | list)) if path else choices)
        if by_name or not alias:
            yield _Field(attribute, attribute, choices)


def model_of(annotation: Any) -> Any:
    """Return the pydantic model that an annotation stands for, or None."""
    kinds = (annotation, *(choice.origin for choice in _choices(annotation)))
    return next((kind for kind in kinds if hasattr(kind, "__pydantic_validator__")), None)


def members_of(value: dict[str, Any] | list[Any], annotation: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the name and annotation of each member that a value has, or that msgspec requires."""
    choices = tuple(_choices(annotation))
    if isinstance(value, list):
        for index in range(len(value)):
            yield from ((index, item.annotation) for item in _item_choices(choices, index)[:1])
    elif items := _value_choices(choices):
        yield from ((name, items[0].annotation) for name in value)
    else:
        for choice in choices:
            if not (fields := _fields_of(choice.origin)):
                continue
            info: Any = inspect.type_info(choice.origin)
            tag = getattr(info, "tag", None)
            if tag is None or exact_json.plain(value.get(info.tag_field, tag)) == tag:
                names = {*value, *(field.encode_name for field in info.fields if field.required)}
                yield from (
                    (field.name, field.choices[0].annotation)
                    for field in fields
                    if field.name in names
                )
                return


# --- Matching --------------------------------------------------------------------------------

_BOOLEANS = dict.fromkeys(("1", "t", "true", "y", "yes", "on"), True)
_BOOLEANS |= dict.fromkeys(("0", "f", "false", "n", "no", "off"), False)


class _Match(NamedTuple):
    """A stored value for a field. Of several for one field, the lowest ``rank`` wins."""

    rank: tuple[int, ...]
    field: _Field
    stored_name: str
    value: object


class ExpectedNumber(Number, frozen=True):
    """A number for a numeric field. Its text must not get it past a validator that rejects it."""


class _Split(dict[str, Any]):
    """A level of nesting that comes from a name such as ``DB__HOST``."""


class _Place(NamedTuple):
    """Where a value belongs in the type, and where it is stored."""

    field: FieldPath = ()
    stored: FieldPath = ()

    def below(self, parent: object, field: str | int, stored: str | int) -> "_Place":
        inner = self.stored if isinstance(parent, _Split) else (*self.stored, stored)
        return _Place((*self.field, field), inner)


class Matcher:
    """Applies the rules for one type to one set of values.

    Attributes:
        sources: Where the value of each field is stored.
        conflicts: The pairs of stored names for one field. The first is used.
        unknown: The stored names that match no field, each with the nearest field if there is one.
    """

    def __init__(self, kind: Any) -> None:
        self.sources: dict[FieldPath, FieldPath] = {}
        self.conflicts: list[tuple[FieldPath, FieldPath]] = []
        self.unknown: list[tuple[FieldPath, FieldPath]] = []
        self._kind = kind
        self._is_settings = hasattr(kind, "settings_customise_sources")
        self._config = _config_of(kind) if self._is_settings else {"env_nested_delimiter": "__"}
        self._delimiter: str = self._config.get("env_nested_delimiter") or ""
        self._env_prefix = self._folded(self._config.get("env_prefix", ""))

    def match(self, values: dict[str, Any]) -> Any:
        """Return nested values with the names and the structure that the fields expect."""
        if not self._is_settings:
            return self._value(values, tuple(_choices(self._kind)), _Place(), is_lax=False)
        fields, is_open = _fields_of(self._kind) or (), self._config.get("extra") == "allow"
        found = self._members(values, fields, _Place(), is_lax=True, is_open=is_open)
        if is_open:
            return found
        return {field.name: found[field.name] for field in fields if field.name in found}

    def _folded(self, name: str) -> str:
        return name if self._config.get("case_sensitive") else name.lower()

    def _value(self, value: Any, choices: tuple[_Choice, ...], at: _Place, *, is_lax: bool) -> Any:
        """Adapt a value. ``is_lax`` is true inside a pydantic model, which converts text itself."""
        used = self.sources.setdefault(at.field, at.stored)
        value = self._adapted(value, choices, at, is_lax=is_lax)
        is_in_list = int in map(type, at.field)
        if used != at.stored and not (isinstance(value, dict) or is_in_list):  # Mappings merge.
            self.conflicts.append((used, at.stored))
        return value

    def _adapted(
        self, value: Any, choices: tuple[_Choice, ...], at: _Place, *, is_lax: bool
    ) -> Any:
        if any(choice.origin in (Any, object) or "Json" in choice.markers for choice in choices):
            return value
        if isinstance(value, Number):
            return _number(value, choices)
        if isinstance(value, bytes) and not any(
            choice.is_a(bytes | bytearray) for choice in choices
        ):
            with suppress(UnicodeDecodeError):
                value = value.decode()
        if isinstance(value, str):
            value = self._parsed(value, choices, is_lax=is_lax)
        if isinstance(value, dict):
            return self._mapping(value, choices, at, is_lax=is_lax)
        if isinstance(value, list):
            return [
                self._value(
                    item,
                    _item_choices(choices, index),
                    at.below(value, index, index),
                    is_lax=is_lax,
                )
                for index, item in enumerate(value)
            ]
        return value

    def _parsed(self, text: str, choices: tuple[_Choice, ...], *, is_lax: bool) -> object:
        if text == self._config.get("env_parse_none_str"):
            return None
        if any(map(self._takes_json, choices)):
            with suppress(ValueError, RecursionError):
                if isinstance(parsed := exact_json.loads(text), dict | list):
                    return parsed
        origins = [choice.origin for choice in choices]
        if self._config.get("env_parse_enums"):
            for choice in choices:
                if choice.is_a(Enum) and text in choice.origin.__members__:
                    return choice.origin[text]
        if str in origins or (is_lax and not self._config.get("strict")):
            return text
        for number in (int, float):
            if number in origins:
                with suppress(ValueError):
                    return number(text)
        return _BOOLEANS.get(text.rstrip("\r\n").lower(), text) if bool in origins else text

    def _takes_json(self, choice: _Choice) -> bool:
        is_enabled = self._config.get("enable_decoding", True) or "ForceDecode" in choice.markers
        return is_enabled and choice.is_container and "NoDecode" not in choice.markers

    def _mapping(
        self, values: dict[str, Any], choices: tuple[_Choice, ...], at: _Place, *, is_lax: bool
    ) -> dict[str, Any]:
        if items := _value_choices(choices):
            return {
                name: self._value(stored, items, at.below(values, name, name), is_lax=is_lax)
                for name, stored in values.items()
            }
        fields: dict[str, _Field] = {}  # In a union of types, a name can have several annotations.
        for choice in choices:
            is_lax = is_lax or hasattr(choice.origin, "__pydantic_validator__")
            for field in _fields_of(choice.origin) or ():
                earlier = fields[field.name].choices if field.name in fields else ()
                fields[field.name] = field._replace(choices=earlier + field.choices)
        is_open = not fields or any(
            _config_of(choice.origin).get("extra") == "allow" for choice in choices
        )
        return self._members(values, tuple(fields.values()), at, is_lax=is_lax, is_open=is_open)

    def _members(
        self,
        values: dict[str, Any],
        fields: tuple[_Field, ...],
        at: _Place,
        *,
        is_lax: bool,
        is_open: bool,
    ) -> dict[str, Any]:
        """Rename the values that match a field, and keep the others, which ``is_open`` expects."""
        env_prefix = "" if at.field else self._env_prefix
        # Beside APP_DEBUG, a name such as DEBUG is meant for another program.
        is_prefixed = any(self._folded(name).startswith(env_prefix) for name in values)
        spellings = {self._folded(field.name): field for field in reversed(fields)}
        if env_prefix and is_prefixed:
            aliases = {
                name: field for name, field in spellings.items() if field.name != field.attribute
            }
            spellings = aliases | {env_prefix + name: field for name, field in spellings.items()}
        found: dict[str, Any] = {}
        matches: dict[str, list[_Match]] = {}
        for name, value in values.items():
            if value == "" and self._config.get("env_ignore_empty"):
                continue
            if match := self._find(name, value, fields, spellings):
                matches.setdefault(match.field.attribute, []).append(match)
            else:
                found[name] = value
                if not is_open:
                    self._note_unknown(name, fields, at.below(values, name, name))
        for several in matches.values():
            several.sort(key=lambda match: match.rank)
            name = several[0].field.name
            for match in several:
                place = at.below(values, name, match.stored_name)
                value = self._value(match.value, match.field.choices, place, is_lax=is_lax)
                found[name] = value if match is several[0] else _merged(value, found[name])
        return found

    def _note_unknown(self, name: str, fields: tuple[_Field, ...], at: _Place) -> None:
        if not self._is_settings and any(field.attribute == name for field in fields):
            return  # A model also accepts the name of a field that has an alias.
        names = {field.name.lower(): field.name for field in fields}
        start = name.lower().removeprefix(self._env_prefix).split("__")[0]
        nearest = get_close_matches(start, names, n=1)
        self.unknown.append((at.stored, (*at.field[:-1], names[nearest[0]]) if nearest else ()))

    def _find(
        self, name: str, value: object, fields: tuple[_Field, ...], spellings: dict[str, _Field]
    ) -> _Match | None:
        """Match a name. ``DB__HOST`` overrides that member of ``DB``, as ``db/host`` does."""
        folded = self._folded(name)
        exact = next((field for field in fields if field.name == name), None)
        if field := exact or spellings.get(folded):
            return _Match((1, fields.index(field), exact is None), field, name, value)
        for spelling, field in spellings.items() if self._delimiter else ():
            start = spelling + self._delimiter
            if folded.startswith(start) and any(choice.is_container for choice in field.choices):
                splits = int(self._config.get("env_nested_max_split") or 0) - 1
                path = folded.removeprefix(start).split(self._delimiter, splits)
                for part in reversed(path):
                    value = _Split({part: value})
                return _Match((0, -len(path)), field, name, value)
        return None


def _number(stored: Number, choices: tuple[_Choice, ...]) -> object:
    """Keep a number for a ``Decimal`` field from passing through a float."""
    origins = [choice.origin for choice in choices]
    if float in origins or type(stored.value) in origins:
        return ExpectedNumber(stored.text, stored.value)
    return Decimal(stored.text) if Decimal in origins else stored


def _value_choices(choices: tuple[_Choice, ...]) -> tuple[_Choice, ...]:
    """Return the types of the values in the mappings among ``choices``."""
    found: list[_Choice] = []
    for choice in choices:
        if choice.is_a(Mapping) and _fields_of(choice.origin) is None:
            for argument in choice.arguments[1:] or (Any,):
                found += _choices(argument)
    return tuple(found)


def _item_choices(choices: tuple[_Choice, ...], at: int) -> tuple[_Choice, ...]:
    """Return the types of the item at a position in the sequences among ``choices``."""
    found: list[_Choice] = []
    for choice in choices:
        if choice.is_container and not choice.is_a(Mapping) and _fields_of(choice.origin) is None:
            is_positional = choice.origin is tuple and ... not in choice.arguments
            arguments = choice.arguments[at : at + 1] if is_positional else choice.arguments[:1]
            found += _choices(arguments[0] if arguments else Any)
    return tuple(found)


def _merged(weaker: object, stronger: object) -> object:
    """Merge two values for one field. Only mappings are combined."""
    if not (isinstance(weaker, dict) and isinstance(stronger, dict)):
        return stronger
    return weaker | {name: _merged(weaker.get(name), value) for name, value in stronger.items()}
