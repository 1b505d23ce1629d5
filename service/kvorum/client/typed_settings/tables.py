"""Keep the entries of a mirror's large mappings between validations. No I/O.

A *table* is a folder that the type reads as a mapping, such as ``flags: dict[str, bool]``. Its
entries are independent of each other, so a validation prepares only those whose keys have changed,
and copies the others. What an entry is prepared as depends on who validates it:

- For msgspec, it is the finished value, but only if no code of the application builds it.
- For pydantic, it is the model's input. The model still validates all of it.

Everything outside the tables is built anew, so all of the application's validators run each time.
Two results share only immutable values. A mirror without a type has no tables. It copies the keys
that are in no folder, and its results share the stored values.

A table is only a shortcut. If an entry is invalid or has a warning, or if anything looks at the
table's members, as the wording of an error does, the table is matched from its keys as usual.
"""

import weakref
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import MISSING, fields, is_dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import partial
from pathlib import Path
from types import NoneType
from typing import Any, Literal, Self, cast
from uuid import UUID

from msgspec import NODEFAULT, Struct, structs

from kvorum.client.errors import TypeMismatch
from kvorum.client.typed_settings.construction import build
from kvorum.client.typed_settings.key_tree import KeyPath, Stored, nest
from kvorum.client.typed_settings.matching import Deferred, Matched, Node, Place
from kvorum.client.typed_settings.readings import Invalid, current_reading
from kvorum.client.typed_settings.shapes import Context, Shape
from kvorum.client.typed_settings.type_hints import Variant

_SCALARS = (
    *(NoneType, bool, int, float, str, bytes, Literal),
    *(Decimal, date, datetime, time, timedelta, UUID, Path),
)
_PLACEHOLDER = Stored(None, None)
_DEPTH_MAX = 8
"""The deepest nesting of a reusable entry. A generic alias can nest without repeating itself."""


class Tables:
    """The keys of a mirror, divided into its tables and the rest. ``kind`` may be None."""

    def __init__(self, prefix: str, kind: Any, paths: Iterable[KeyPath]) -> None:
        self.kind = kind
        self.changed = dict.fromkeys(paths)  # Unlike a set, it keeps sorted keys cheap to sort.
        """The keys that were written or deleted since the last call of :meth:`nest`."""
        self._prefix = prefix
        self._rest: dict[KeyPath, Stored] = {}
        self._tables: dict[KeyPath, _Table] = {}
        self._root: Shape | None = None
        self._top: dict[str, object] = {}  # Without a type: the keys in no folder, by name.

    def copy(self) -> Tables:
        other = Tables(self._prefix, self.kind, self.changed)
        other._rest = self._rest.copy()
        other._tables = {folder: table.copy() for folder, table in self._tables.items()}
        other._root = self._root
        other._top = self._top.copy()
        return other

    def nest(self, values: Mapping[KeyPath, Stored]) -> Any:
        """Nest all ``values``, with a :class:`Deferred` for each table. Raises ``TypeMismatch``."""
        if self.kind is None:
            self._take_untyped_changes(values)
            return nest(self._prefix, self._rest, is_exact=False, root=self._top.copy())
        self._take_changes(values)
        try:
            return self._with_tables(values)
        except TypeMismatch:  # Of several such keys, the first in the whole tree is reported.
            return nest(self._prefix, values, is_exact=True)

    def _with_tables(self, values: Mapping[KeyPath, Stored]) -> Any:
        if (root := self._tables.get(())) is not None:
            return root.nested()
        rest, tables = self._rest.copy(), {}
        for folder, table in self._tables.items():
            if any(folder[: depth + 1] in values for depth in range(len(folder))):
                rest |= table.values()  # A JSON object may have further entries.
            else:
                rest[table.first_path()] = _PLACEHOLDER  # It gives the folder its position.
                tables[folder] = table.nested()
        tree = nest(self._prefix, rest, is_exact=True)
        for folder, table in tables.items():
            _descend(tree, folder[:-1])[folder[-1]] = table
        return tree

    def _take_untyped_changes(self, values: Mapping[KeyPath, Stored]) -> None:
        top, is_sorted = self._top, True
        for path in self.changed:
            stored = values.get(path)
            if len(path) > 1:
                self._set_rest(path, stored)
            elif stored is None:
                top.pop(path[0], None)
            else:
                is_sorted &= path[0] in top
                top[path[0]] = stored.plain
        if not is_sorted:
            self._top = {name: top[name] for name in sorted(top)}
        self.changed = {}

    def _set_rest(self, path: KeyPath, stored: Stored | None) -> None:
        if stored is None:
            self._rest.pop(path, None)
        else:
            self._rest[path] = stored

    def _take_changes(self, values: Mapping[KeyPath, Stored]) -> None:
        changes: defaultdict[KeyPath, list[KeyPath]] = defaultdict(list)
        tables = {parent: self._table_of(parent) for parent in {path[:-1] for path in self.changed}}
        for path in self.changed:
            if (folder := tables[path[:-1]]) is not None:
                changes[folder].append(path)
            else:
                self._set_rest(path, values.get(path))
        for folder, paths in changes.items():
            if (table := self._tables.get(folder)) is None:
                table = self._tables[folder] = _Table(self._prefix, folder)
            table.update(paths, values)
            if table.is_empty:
                del self._tables[folder]
        self.changed = {}

    def _table_of(self, folder: KeyPath) -> KeyPath | None:
        """Return the table that has a folder's keys. Only the exact names of fields lead to one."""
        shape = self._root = self._root or Shape([self.kind], Context())
        for depth, name in enumerate((*folder, None)):
            if "is_table" not in shape.validators:
                shape.validators["is_table"] = _is_table(shape)
            if shape.validators["is_table"]:
                return folder[:depth]
            form = shape.form
            if name is None or form is None or len(form.classes) > 1 or name not in form.main_names:
                break
            shape = form.shapes[name]
        return None


class _Table(Deferred):
    """The keys and the prepared entries of one table."""

    def __init__(self, prefix: str, folder: KeyPath) -> None:
        self._prefix = prefix
        self._folder = folder
        self._keys: dict[str, dict[KeyPath, Stored]] = {}  # Copies share the inner dictionaries.
        self._depths: dict[str, int] = {}  # Of each entry's shortest path. Copies share it.
        self._entries: dict[str, Any] = {}  # In the order of ``nest``.
        self._stale: dict[str, None] = {}  # The entries that have changed since they were prepared.
        self._faulty: set[str] = set()  # The entries that are invalid or have a warning.
        self._containers: set[str] = set()  # The entries that are lists or dictionaries.
        self._stale_values: dict[str, Any] = {}

    def copy(self) -> _Table:
        other = _Table(self._prefix, self._folder)
        other._keys = self._keys.copy()
        other._depths = self._depths
        other._entries = self._entries.copy()
        other._stale = self._stale.copy()
        other._faulty = self._faulty.copy()
        other._containers = self._containers.copy()
        return other

    @property
    def is_empty(self) -> bool:
        return not self._keys

    def first_path(self) -> KeyPath:
        """Return a path that ``nest`` sorts among other folders like the table's first key."""
        name = next(iter(self._entries))
        return self._folder + (name,) * (self._depths[name] - len(self._folder))

    def values(self, names: Iterable[str] | None = None) -> dict[KeyPath, Stored]:
        """Return the keys of the named entries, or of all."""
        entries = self._keys.values() if names is None else map(self._keys.__getitem__, names)
        return {**keys for keys in entries}

    def update(self, paths: Iterable[KeyPath], values: Mapping[KeyPath, Stored]) -> None:
        """Take these keys from ``values``, or delete those that it lacks."""
        changed: dict[str, dict[KeyPath, Stored]] = {}
        depth = len(self._folder)
        for path in paths:
            name = path[depth]
            if (keys := changed.get(name)) is None:
                keys = changed[name] = self._keys[name].copy() if name in self._keys else {}
            if (stored := values.get(path)) is not None:
                keys[path] = stored
            else:
                keys.pop(path, None)
        self._containers.difference_update(changed)
        self._faulty.difference_update(changed)
        removed = [name for name, keys in changed.items() if not keys]
        depths = {name: min(map(len, keys)) for name, keys in changed.items() if keys}
        is_sorted = depths.items() <= self._depths.items()
        if removed or not is_sorted:
            self._depths = self._depths | depths
        for name in removed:
            del changed[name]
            self._remove(name)
        self._keys |= changed
        self._stale |= dict.fromkeys(changed)
        if not is_sorted:
            names = sorted(sorted(self._depths), key=self._depths.__getitem__)
            self._entries = dict.fromkeys(names) | self._entries

    def _remove(self, name: str) -> None:
        for by_name in (self._keys, self._depths, self._entries, self._stale):
            by_name.pop(name, None)

    def _nest(self, names: Iterable[str] | None) -> dict[str, Any]:
        if not (values := self.values(names)):
            return {}
        return _descend(nest(self._prefix, values, is_exact=True), self._folder)

    def nested(self) -> Self:
        """Nest the keys of the stale entries, for :meth:`node`. Raises ``TypeMismatch``."""
        self._stale_values = self._nest(self._stale)
        return self

    def node(self, matched: Matched, shape: Shape, place: Place) -> Node:
        stale = self._stale_values
        self._stale_values = {}
        if stale and not self._prepare(stale, matched, shape):
            for name, value in stale.items():
                if not self._prepare({name: value}, matched, shape):
                    self._faulty.add(name)
        self._stale = {}
        # Nodes are not tracked by the garbage collector, so a cycle through one would never go.
        expand = partial(self._expand, weakref.proxy(matched), shape, place)
        return expand() if self._faulty else cast("Node", _Shortcut(place, self._snapshot, expand))

    def _prepare(self, values: dict[str, Any], matched: Matched, shape: Shape) -> bool:
        """Prepare all these entries, or return False if one is invalid or has a warning."""
        if (node := matched.without_warnings(values, shape)) is None:
            return False
        try:
            entries = current_reading(node, shape) if shape.is_model else build(node, shape)
        except Invalid:
            return False  # The caller then converts all entries, and reports the error from there.
        self._entries |= entries
        self._containers |= {name for name, entry in entries.items() if type(entry) in (dict, list)}
        return True

    def _expand(self, matched: Matched, shape: Shape, place: Place) -> Node:
        return matched.node(self._nest(None), shape, place)

    def _snapshot(self) -> dict[str, Any]:
        entries = self._entries.copy()
        for name in self._containers:
            entries[name] = _copied(entries[name])
        return entries


class _Shortcut:
    """Stands for the node of a table, and turns into it when its content is first needed."""

    def __init__(
        self, place: Place, prepared: Callable[[], dict[str, Any]], expand: Callable[[], Node]
    ) -> None:
        self.place = place
        self.prepared: Callable[[], dict[str, Any]] | None = prepared
        self._expand = expand
        self._node: Node | None = None

    def __getattr__(self, name: str) -> Any:
        if self._node is None:
            self._node = self._expand()
            self.prepared = None  # The members may now be merged, or get other readings.
        return getattr(self._node, name)


def _descend(tree: dict[str, Any], path: KeyPath) -> dict[str, Any]:
    for name in path:
        tree = tree[name]
    return tree


def _copied(value: Any) -> Any:
    """Copy nested lists and dictionaries. All else in an entry is immutable."""
    if type(value) is dict:
        return {name: _copied(member) for name, member in value.items()}
    return [_copied(item) for item in value] if type(value) is list else value


# --- The types that allow it -----------------------------------------------------------------


def _is_table(shape: Shape) -> bool:
    if shape.context.config is not None:
        return bool(shape.mappings) and not shape.is_untyped
    if shape.own_type not in (dict, Mapping):
        return False
    has_text_keys = shape.mappings[0].arguments[:1] in ((), (str,))
    try:
        return has_text_keys and _is_reusable(shape.values, (), may_be_copied=True)
    except NameError, TypeError:  # An unreadable annotation matters only if a key has its field.
        return False


def _is_reusable(shape: Shape, outer: tuple[Any, ...], *, may_be_copied: bool) -> bool:
    """Return whether a value is built without the application's code, and can be shared or copied.

    ``outer`` are the annotations of the values that contain it, which detects a recursive type.
    """
    if shape.is_model or shape.annotations in outer or len(outer) > _DEPTH_MAX:
        return False
    if shape.is_untyped or len(shape.containers) != 1:
        return all(_is_scalar(each) or (may_be_copied and _is_any(each)) for each in shape.variants)
    if not all(each.is_container or _is_scalar(each) for each in shape.variants):
        return False
    [container] = shape.containers
    is_copied = may_be_copied and container.origin in (dict, list)
    if shape.form is not None and _is_frozen_record(container.origin):
        members = list(shape.form.shapes.values())
    elif is_copied and container.origin is dict and container.arguments[:1] in ((), (str,)):
        members = [shape.values]
    elif container.origin in (tuple, frozenset) or (is_copied and container.origin is list):
        members = list(map(shape.item, range(len(container.positions or ()) or 1)))
    else:
        return False
    outer += (shape.annotations,)
    return all(_is_reusable(member, outer, may_be_copied=is_copied) for member in members)


def _is_any(variant: Variant) -> bool:
    return variant.origin in (Any, object)


def _is_scalar(variant: Variant) -> bool:
    if variant.is_a(Enum):
        return bool(variant.origin._missing_.__module__ == Enum.__module__)
    return variant.origin in _SCALARS


def _is_frozen_record(kind: Any) -> bool:
    """Return whether a class is frozen, and its constructor only stores its arguments."""
    if hasattr(kind, "__post_init__"):
        return False
    if issubclass(kind, Struct):
        factories = (field.default_factory for field in structs.fields(kind))
        return kind.__struct_config__.frozen and all(each is NODEFAULT for each in factories)
    if not (is_dataclass(kind) and cast("Any", kind).__dataclass_params__.frozen):
        return False
    code = getattr(cast("Any", kind).__init__, "__code__", None)
    is_generated = code is not None and code.co_filename == "<string>"
    has_factory = any(field.default_factory is not MISSING for field in fields(kind))
    return is_generated and kind.__new__ is object.__new__ and not has_factory
