"""Match stored names to the fields of an application's type. No I/O.

An imported env file has names such as ``DB__HOST``, and only text. The values are rearranged as
pydantic-settings would do it:

- A name matches a field or its aliases in any case. The exact spelling takes precedence.
- ``__`` in a name leads into a nested field.
- Text is parsed as JSON for a list, a mapping or a nested class.

The value of one key needs the exact names, and keeps text that its field accepts.

A ``BaseSettings`` class changes these rules with its ``model_config``. If any name has its
``env_prefix``, a field is also found with that prefix, and an alias with or without it. With
another ``env_prefix_target``, the names that pydantic-settings reads win.
"""

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from enum import Enum
from typing import Any, NamedTuple

from msgspec import Struct

from kvorum.client.typed_settings import exact_json
from kvorum.client.typed_settings.shapes import Context, Form, Shape
from kvorum.client.typed_settings.type_hints import Field, Variant, config_of, is_settings

_FOR_KEYS: Mapping[str, Any] = {"env_nested_delimiter": "__"}
_FOR_ONE_KEY: Mapping[str, Any] = {"case_sensitive": True}


class Place(Struct, gc=False):
    """Where a value is stored, and where it belongs in the type, relative to its parent."""

    parent: Place | None
    stored: str | int | None
    """Its stored name or index, or None for a later part of a name such as ``DB__HOST``."""
    field: str | int
    position: int = 0
    """The position of its name in an object, from 1, unless the type declares that name."""


class Node(Struct, gc=False):
    """A stored value. An object has its ``members`` under the names that the type expects."""

    value: Any
    place: Place
    members: dict[str, Node] | list[Node] | None = None
    reading: int = 0
    """The position of a scalar's chosen reading."""
    prepared: Callable[[], dict[str, Any]] | None = None
    """For the node of a :class:`Deferred`, what returns its result without its members."""

    def member(self, step: Any) -> Node | None:
        """Return the member with this name or index, if there is one."""
        if isinstance(self.members, list):
            return self.members[step] if step in range(len(self.members)) else None
        return (self.members or {}).get(step)


class Deferred:
    """An object among the values that provides its own node, as a table of ``tables`` does."""

    def node(self, matched: Matched, shape: Shape, place: Place) -> Node:
        raise NotImplementedError


class _Split(dict[str, Any]):
    """A level of nesting that comes from a name such as ``DB__HOST``."""


class _Route(NamedTuple):
    """The field that a name leads to. Of several names for one field, the lowest ``rank`` wins."""

    rank: tuple[int, ...]
    attribute: str
    name: str
    rest: tuple[str, ...] = ()


class _Spelling(NamedTuple):
    """The field that a name stands for. A fallback yields to the field's other names."""

    field: Field
    is_fallback: bool = False


class Matched:
    """Nested values, arranged for a type.

    Attributes:
        root: The values.
        shape: What the type expects of them.
        conflicts: The pairs of stored names for one field. The first is used.
        unknown: The stored names that match no field, each with the fields that it could mean.
    """

    def __init__(
        self, values: Any, kind: Any, context: Context, shape: Shape | None = None
    ) -> None:
        """``shape`` is that of an earlier match with the same ``kind`` and ``context``."""
        self.conflicts: list[tuple[Place, Place]] = []
        self.unknown: list[tuple[Place, Form]] = []
        self._is_settings = is_settings(kind)
        rules = _FOR_ONE_KEY if context.is_one_key else _FOR_KEYS
        self._config = config_of(kind) if self._is_settings else rules
        self._ignores_empty = self._config.get("env_ignore_empty")
        self._names: dict[Form, tuple[dict[str, _Spelling], dict[str, _Route | None]]] = {}
        self.env_prefix = self._folded(self._config.get("env_prefix", ""))
        self.shape = shape or Shape([kind], context)
        self.root = self.node(values, self.shape, Place(None, None, ""))

    def _folded(self, name: str) -> str:
        return name if self._config.get("case_sensitive") else name.lower()

    def without_warnings(self, value: Any, shape: Shape) -> Node | None:
        """Match a nested value on its own. Return None if it has unknown or conflicting names."""
        conflicts, unknown = len(self.conflicts), len(self.unknown)
        node = self.node(value, shape, Place(Place(None, None, ""), None, ""))
        if (conflicts, unknown) == (len(self.conflicts), len(self.unknown)):
            return node
        del self.conflicts[conflicts:], self.unknown[unknown:]
        return None

    def node(self, value: Any, shape: Shape, place: Place) -> Node:
        """Match a value to its shape, and record its unknown and conflicting names."""
        if isinstance(value, Deferred):
            return value.node(self, shape, place)
        if type(value) is bytes and not shape.is_untyped:
            value = _decoded(value, shape)
        parsed = value
        if type(value) is str and (self._is_settings or shape.containers):
            parsed = self._parsed(value, shape)
        if isinstance(parsed, dict):
            if shape.form is not None:
                return Node(value, place, self._fields(parsed, shape, shape.form, place))
            members = {
                name: self.node(member, shape.values, _below(place, parsed, name, name, position))
                for position, (name, member) in enumerate(parsed.items(), start=1)
            }
            return Node(value, place, members)
        if isinstance(parsed, list):
            items = [
                self.node(item, shape.item(index), Place(place, index, index))
                for index, item in enumerate(parsed)
            ]
            return Node(value, place, items)
        return Node(parsed, place)

    def _parsed(self, text: str, shape: Shape) -> object:
        if shape.is_untyped or shape.is_strict or (shape.context.is_one_key and shape.takes_text):
            return text
        if text == self._config.get("env_parse_none_str"):
            return None
        if any(map(self._takes_json, shape.containers)):
            with suppress(ValueError, RecursionError):
                if isinstance(parsed := exact_json.loads(text), dict | list):
                    return parsed
        for variant in shape.variants if self._config.get("env_parse_enums") else ():
            if variant.is_a(Enum) and text in variant.origin.__members__:
                return variant.origin[text]
        return text

    def _takes_json(self, variant: Variant) -> bool:
        is_enabled = self._config.get("enable_decoding", True) or variant.has_marker("ForceDecode")
        return is_enabled and not variant.has_marker("NoDecode")

    def _fields(
        self, values: dict[str, Any], shape: Shape, form: Form, parent: Place
    ) -> dict[str, Node]:
        """Rename the members that match a field, and merge those that match the same one."""
        if type(values) is dict and values.keys() <= form.main_names and not self._ignores_empty:
            return {  # The usual case, which thousands of entries can have.
                name: self.node(value, form.shapes[name], Place(parent, name, name))
                for name, value in values.items()
            }
        if form not in self._names:
            self._names[form] = self._spellings(form, values if parent.parent is None else ()), {}
        spellings, routes = self._names[form]
        members: dict[str, Node] = {}
        routed: list[tuple[_Route, str, int]] = []
        for position, (name, value) in enumerate(values.items(), start=1):
            if value == "" and self._ignores_empty:
                continue
            if name not in routes:
                routes[name] = self._route(name, form, spellings)
            if route := routes[name]:
                routed.append((route, name, position if route.rest else 0))
                continue
            place = _below(parent, values, name, name, position)
            if not form.is_open:
                self.unknown.append((place, form))
            # The library decides on an unknown name, but BaseSettings forbids it by default.
            if form.is_open or not (self._is_settings and parent.parent is None):
                members[name] = self.node(value, shape.anything, place)
        best_names: dict[str, str] = {}
        for route, name, position in sorted(routed, key=lambda each: each[0].rank):
            value = _nested_in(route.rest, values[name])
            best = best_names.setdefault(route.attribute, route.name)
            place = _below(parent, values, name, best, position)
            self._merge(members, best, self.node(value, form.shapes[route.name], place))
        return members

    def _merge(self, members: dict[str, Node], name: str, weaker: Node) -> None:
        """Add a value for a member, which may have one already. Only objects are combined."""
        stronger = members.setdefault(name, weaker)
        if stronger is weaker:
            return
        if isinstance(stronger.members, dict) and isinstance(weaker.members, dict):
            stronger.value = None  # Neither stored value is the whole.
            for inner, member in weaker.members.items():
                self._merge(stronger.members, inner, member)
        else:
            self.conflicts.append((stronger.place, weaker.place))

    def _route(self, name: str, form: Form, spellings: dict[str, _Spelling]) -> _Route | None:
        """Match a name. ``DB__HOST`` overrides that member of ``DB``, as ``db/host`` does."""
        folded = self._folded(name)
        exact = form.fields.get(name)
        if found := _Spelling(exact) if exact else spellings.get(folded):
            order = list(form.fields).index(found.field.name)
            rank = (found.is_fallback, 1, order, exact is None)
            return _Route(rank, found.field.attribute, found.field.name)
        if name in form.shapes:  # It is the own name of a field that has an alias.
            return _Route((True, 2), name, name)
        own_name = form.output_names.get(name, "")
        if own_name in form.shapes:
            return _Route((True, 3), own_name, own_name)
        delimiter = self._config.get("env_nested_delimiter")
        for spelling, (field, is_fallback) in spellings.items() if delimiter else ():
            start = f"{spelling}{delimiter}"
            if folded.startswith(start) and form.shapes[field.name].containers:
                splits = int(self._config.get("env_nested_max_split") or 0) - 1
                rest = tuple(folded.removeprefix(start).split(delimiter, splits))
                return _Route((is_fallback, 0, -len(rest)), field.attribute, field.name, rest)
        return None

    def _spellings(self, form: Form, top_names: Iterable[str]) -> dict[str, _Spelling]:
        """Return the field for each folded name that a key can have."""
        bare = {self._folded(name): field for name, field in reversed(form.fields.items())}
        prefix = self.env_prefix
        # Beside APP_DEBUG, a name such as DEBUG is meant for another program.
        if not (prefix and any(self._folded(name).startswith(prefix) for name in top_names)):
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
            prefixed[prefix + name] = _Spelling(field, is_fallback)
        return plain | prefixed


def _below(parent: Place, values: dict[str, Any], name: str, field: str, position: int) -> Place:
    return Place(parent, None if type(values) is _Split else name, field, position)


def _nested_in(names: tuple[str, ...], value: Any) -> Any:
    return _Split({names[0]: _nested_in(names[1:], value)}) if names else value


def _decoded(raw: bytes, shape: Shape) -> str | bytes:
    """Return a binary value as text, which is how etcd clients store it, unless bytes are meant."""
    if not any(variant.is_a(bytes | bytearray) for variant in shape.variants):
        with suppress(UnicodeDecodeError):
            return raw.decode()
    return raw
