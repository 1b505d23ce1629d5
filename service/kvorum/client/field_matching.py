"""Match stored names and text to the fields of an application's type. No I/O.

An imported env file has names such as ``DB__HOST``, and only text. Before they are validated, the
values are rearranged as pydantic-settings would do it, guided by the type's annotations:

- A name matches a field or its aliases in any case. The exact spelling takes precedence.
- ``__`` in a name leads into a nested field.
- Text is parsed as JSON for a list, a mapping or a nested type, and ``yes`` or ``off`` is a bool.
- A text field gets a number or a boolean as it was written, because ``kvorum put`` stores ``2028``
  as a number. A ``Decimal`` gets all digits of a number.

A ``BaseSettings`` class changes these rules with its ``model_config``. Nothing is validated here:
a value that fits no rule is passed on unchanged. pydantic is recognised by attribute, so it is
never imported.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import is_dataclass
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from pathlib import PurePath
from types import NoneType, UnionType
from typing import (
    Annotated,
    Any,
    Final,
    Literal,
    NamedTuple,
    NotRequired,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

from msgspec import Struct, structs

from kvorum.client import exact_json
from kvorum.client.exact_json import Number

# --- Annotations -----------------------------------------------------------------------------


class _Choice(NamedTuple):
    """One alternative of an annotation. ``list[int]`` has the origin ``list``."""

    origin: Any
    arguments: tuple[Any, ...]
    markers: frozenset[str]
    """The class names of its ``Annotated`` metadata, such as ``NoDecode``."""

    def is_a(self, kind: type | UnionType) -> bool:
        return isinstance(self.origin, type) and issubclass(self.origin, kind)

    @property
    def is_container(self) -> bool:
        if self.is_a(str | bytes | bytearray | Enum):
            return False
        return self.is_a(Collection) or _fields_of(self.origin) is not None

    @property
    def constants(self) -> list[object] | None:
        """The values that a ``Literal`` or an enumeration allows, or None for other types."""
        if self.is_a(Enum):
            return [member.value for member in self.origin]
        return list(self.arguments) if self.origin is Literal else None

    def takes_text(self, text: str) -> bool:
        """Return whether this is a string, a path or a secret, or has ``text`` as a constant."""
        if (constants := self.constants) is not None:
            return text in constants
        return self.is_a(str | PurePath) or hasattr(self.origin, "get_secret_value")

    def takes_scalar(self, value: float) -> bool:
        """Return whether a number or boolean may suit this type without being converted to text."""
        if (constants := self.constants) is not None:
            return value in constants
        if self.origin is bool:
            return value in (0, 1)
        if isinstance(value, bool) or self.origin is NoneType or self.is_container:
            return False
        return value % 1 == 0 if self.is_a(int) else not self.takes_text(str(value))


class _Field(NamedTuple):
    """A name under which a type accepts a field, which has one of these for each alias."""

    attribute: str
    name: str
    choices: tuple[_Choice, ...]


def _choices(annotation: Any, markers: frozenset[str] = frozenset()) -> Iterator[_Choice]:
    """Yield the alternatives of an annotation, without its unions, aliases and qualifiers."""
    origin, arguments = get_origin(annotation) or annotation, get_args(annotation)
    if origin in (Union, UnionType):
        for argument in arguments:
            yield from _choices(argument, markers)
    elif arguments and origin in (Annotated, Final, Required, NotRequired):
        yield from _choices(arguments[0], markers | _markers(arguments[1:]))
    elif inner := getattr(origin, "__value__", None) or getattr(origin, "__supertype__", None):
        yield from _choices(inner, markers)  # A `type` statement or a NewType.
    elif getattr(origin, "__pydantic_root_model__", False):
        yield from _choices(origin.model_fields["root"].annotation, markers)
    else:
        yield _Choice(Any if isinstance(origin, TypeVar) else origin, arguments, markers)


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
        choices = tuple(_choices(info.annotation, _markers(info.metadata)))
        alias = info.validation_alias if config.get("validate_by_alias", True) else None
        for choice in getattr(alias, "choices", [alias]) if alias else ():
            name, *path = getattr(choice, "path", [choice])  # An AliasPath leads into JSON.
            yield _Field(attribute, name, tuple(_choices(dict | list)) if path else choices)
        if by_name or not alias:
            yield _Field(attribute, attribute, choices)


# --- Matching --------------------------------------------------------------------------------

_BOOLEANS = dict.fromkeys(("1", "t", "true", "y", "yes", "on"), True)
_BOOLEANS |= dict.fromkeys(("0", "f", "false", "n", "no", "off"), False)


class _Match(NamedTuple):
    """A stored value for a field. Of several for one field, the lowest ``rank`` wins."""

    rank: tuple[int, ...]
    field: _Field
    stored_name: str
    value: object


class Matcher:
    """The rules for one type.

    ``on_conflict`` is called with a name that is used, and a name whose value it overrides.
    """

    def __init__(self, kind: Any, on_conflict: Callable[[str, str], None]) -> None:
        self._kind = kind
        self._on_conflict = on_conflict
        self._is_settings = hasattr(kind, "settings_customise_sources")
        self._config = _config_of(kind) if self._is_settings else {"env_nested_delimiter": "__"}
        self._delimiter: str = self._config.get("env_nested_delimiter") or ""
        self._env_prefix = self._folded(self._config.get("env_prefix", ""))

    def match(self, values: dict[str, Any]) -> Any:
        """Return new nested values with the names and the types that the fields expect."""
        if not self._is_settings:
            return exact_json.plain(self._value(values, tuple(_choices(self._kind)), is_lax=False))
        fields = _fields_of(self._kind) or ()
        found = exact_json.plain(self._members(values, fields, self._env_prefix, is_lax=True))
        if self._config.get("extra") == "allow":
            return found
        return {field.name: found[field.name] for field in fields if field.name in found}

    def normalized(self, path: str) -> str:
        """Return a spelling that a stored name and the dotted path of its field have in common."""
        path = self._folded(path).removeprefix(self._env_prefix)
        return path.replace(self._delimiter, ".") if self._delimiter else path

    def _folded(self, name: str) -> str:
        return name if self._config.get("case_sensitive") else name.lower()

    def _value(self, value: Any, choices: tuple[_Choice, ...], *, is_lax: bool) -> Any:
        """Adapt a value. ``is_lax`` is true inside a pydantic model, which converts text itself."""
        if any(choice.origin in (Any, object) or "Json" in choice.markers for choice in choices):
            return value
        if isinstance(value, Number | bool):
            return _scalar(value, choices)
        if isinstance(value, bytes) and not any(
            choice.is_a(bytes | bytearray) for choice in choices
        ):
            with suppress(UnicodeDecodeError):
                value = value.decode()
        if isinstance(value, str):
            value = self._parsed(value, choices, is_lax=is_lax)
        if isinstance(value, dict):
            return self._mapping(value, choices, is_lax=is_lax)
        if isinstance(value, list):
            return [
                self._value(item, _item_choices(choices, at), is_lax=is_lax)
                for at, item in enumerate(value)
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
        return _BOOLEANS.get(text.lower(), text) if bool in origins else text

    def _takes_json(self, choice: _Choice) -> bool:
        is_enabled = self._config.get("enable_decoding", True) or "ForceDecode" in choice.markers
        return is_enabled and choice.is_container and "NoDecode" not in choice.markers

    def _mapping(
        self, values: dict[str, Any], choices: tuple[_Choice, ...], *, is_lax: bool
    ) -> dict[str, Any]:
        if items := _value_choices(choices):
            return {
                name: self._value(stored, items, is_lax=is_lax) for name, stored in values.items()
            }
        fields: dict[str, _Field] = {}  # In a union of types, a name can have several annotations.
        for choice in choices:
            is_lax = is_lax or hasattr(choice.origin, "__pydantic_validator__")
            for field in _fields_of(choice.origin) or ():
                earlier = fields[field.name].choices if field.name in fields else ()
                fields[field.name] = field._replace(choices=earlier + field.choices)
        return self._members(values, tuple(fields.values()), "", is_lax=is_lax)

    def _members(
        self, values: dict[str, Any], fields: tuple[_Field, ...], env_prefix: str, *, is_lax: bool
    ) -> dict[str, Any]:
        """Rename the values that match a field, and keep the others as they are."""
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
        for several in matches.values():
            best, *others = sorted(several, key=lambda match: match.rank)
            value = self._value(best.value, best.field.choices, is_lax=is_lax)
            for other in others:
                weaker = self._value(other.value, other.field.choices, is_lax=is_lax)
                is_same = exact_json.plain(weaker) == exact_json.plain(value)
                if not (isinstance(value, dict) or is_same):
                    self._on_conflict(best.stored_name, other.stored_name)
                value = _merged(weaker, value)
            found[best.field.name] = value
        return found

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
                    value = {part: value}
                return _Match((0, -len(path)), field, name, value)
        return None


def _scalar(stored: Number | bool, choices: tuple[_Choice, ...]) -> object:
    """Adapt a number or a boolean. It becomes text only if no alternative takes it as it is."""
    if isinstance(stored, Number):
        text, value = stored.text, stored.value
    else:
        text, value = str(stored).lower(), stored
    takers = [choice.origin for choice in choices if choice.takes_scalar(value)]
    if not takers and any(choice.takes_text(text) for choice in choices):
        return text
    return Decimal(text) if Decimal in takers and type(value) not in takers else value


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
