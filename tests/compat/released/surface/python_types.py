"""Record the types behind a release's Python names: kinds of class, return types and fields.

``python -m tests.compat.released.surface.python_types DIRECTORY`` reads the names from the
directory's ``surface.json.xz``, and writes ``types.json.xz``.

Classes that appear in a signature are described too, such as the ``Call`` that ``Client.run``
takes: a program handles their instances even if no public module exports them.
"""

import dataclasses
import inspect
import json
import lzma
import pkgutil
import re
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping
from enum import Enum
from functools import partial
from pathlib import Path
from types import NoneType, UnionType
from typing import (
    Any,
    ForwardRef,
    Literal,
    TypeAliasType,
    Union,
    get_args,
    get_origin,
    get_overloads,
    is_typeddict,
)

from msgspec import Struct

Types = dict[str, dict[str, Any]]
Resolve = Callable[[str], object]

CLASS_KINDS: Mapping[str, Callable[[Any], bool]] = {
    "class": lambda _: True,
    "dataclass": dataclasses.is_dataclass,
    "Struct": lambda kind: issubclass(kind, Struct),
    "tuple": lambda kind: issubclass(kind, tuple),
    "TypedDict": is_typeddict,
    "Enum": lambda kind: issubclass(kind, Enum),
    "str": lambda kind: issubclass(kind, str),
    "int": lambda kind: issubclass(kind, int),
    "exception": lambda kind: issubclass(kind, BaseException),
    "generic class": lambda kind: hasattr(kind, "__class_getitem__"),
    "hashable class": lambda kind: kind.__hash__ is not None,
}
"""What a class can be. Each kind allows operations that a program may rely on."""


def types_of(names: Iterable[str], resolve: Resolve = pkgutil.resolve_name) -> Types:
    """Describe those of the dotted names that are classes, functions, properties or fields."""
    found = {name: _described(name, resolve) for name in names}
    return {name: described for name, described in found.items() if described}


def mentioned_classes(names: Iterable[str]) -> set[str]:
    """Return the dotted names of the client's classes in the signatures of these functions."""
    found = set()
    for name in names:
        function = _function(_find(name))
        if function is None:
            continue
        for word in re.findall(r"\w+", " ".join(map(_text, function.__annotations__.values()))):
            kind = function.__globals__.get(word)
            if inspect.isclass(kind) and kind.__module__.startswith("kvorum.client."):
                found.add(f"{kind.__module__}.{kind.__name__}")
    return found


def _find(name: str, resolve: Resolve = pkgutil.resolve_name) -> object:
    """Return None for a name that is gone, or that only instances have."""
    try:
        return resolve(name)
    except ImportError, AttributeError:
        return None


def _described(name: str, resolve: Resolve) -> dict[str, Any]:
    owner, _, member = name.rpartition(".")
    if annotation := _field_annotation(_find(owner), member):
        return {"kinds": ["attribute"], "type": annotation}
    thing = _find(name, resolve)
    if inspect.isclass(thing):
        return {"kinds": [kind for kind, holds in CLASS_KINDS.items() if holds(thing)]}
    function = _function(thing)
    if function is None:
        return {}
    kind = "coroutine function" if inspect.iscoroutinefunction(function) else "function"
    results = {
        _text(signature.__annotations__.get("return", "Any"))
        for signature in get_overloads(function) or [function]
    }
    return {
        "kinds": ["attribute" if isinstance(thing, property) else kind],
        "type": " | ".join(sorted(results)),
    }


def _field_annotation(owner: object, member: str) -> str:
    for base in getattr(owner, "__mro__", ()):
        if member in (annotations := inspect.get_annotations(base)):
            return _text(annotations[member])
    return ""


def _function(thing: object) -> Any:
    """Return the function behind a method or property, or None if there is none."""
    thing = thing.fget if isinstance(thing, property) else getattr(thing, "__func__", thing)
    return inspect.unwrap(thing) if inspect.isfunction(thing) else None


def _text(annotation: Any, expanded: tuple[TypeAliasType, ...] = ()) -> str:
    """Spell a type without modules or quotes, and the same on every version of Python.

    An alias is replaced by its value, except within that value.
    """
    if isinstance(annotation, TypeAliasType) and annotation not in expanded:
        return _text(annotation.__value__, (*expanded, annotation))
    text = partial(_text, expanded=expanded)
    origin, arguments = get_origin(annotation), get_args(annotation)
    if isinstance(annotation, list):
        return f"[{', '.join(map(text, annotation))}]"
    if origin in (Union, UnionType, Literal):
        return " | ".join(map(repr if origin is Literal else text, arguments))
    if origin is not None:
        return f"{origin.__name__}[{', '.join(map(text, arguments))}]"
    if annotation in (None, NoneType, ...):
        return "..." if annotation is ... else "None"
    name = annotation.__forward_arg__ if isinstance(annotation, ForwardRef) else annotation
    return name if isinstance(name, str) else name.__name__


def changed_types(then: Types, now: Types) -> Iterator[str]:
    """Yield each name that has lost a kind, or that may now give a value of another type."""
    for name, described in then.items():
        today = now.get(name)
        if today is None:  # `lost_names` reports a public name that is gone.
            continue
        for kind in described["kinds"]:
            if kind not in today["kinds"]:
                yield f"{name} is no {kind} any more"
        before, after = described.get("type", "Any"), today.get("type", "Any")
        if before != "Any" and not _alternatives(after) <= _alternatives(before):
            yield f"{name} gave {before}, not {after}"


def _alternatives(union: str) -> set[str]:
    return set(union.split(" | "))


def record(directory: Path) -> None:
    names = json.loads(lzma.decompress((directory / "surface.json.xz").read_bytes()))["python"]
    types = types_of(names)
    types |= types_of(mentioned_classes(names))
    text = json.dumps(types, indent=1, sort_keys=True)
    (directory / "types.json.xz").write_bytes(lzma.compress(text.encode()))
    print(f"{sys.modules['kvorum'].__file__}: {len(types)} names")


if __name__ == "__main__":
    record(Path(sys.argv[1]))
