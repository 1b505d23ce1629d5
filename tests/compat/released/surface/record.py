"""Record the public surface: modules, commands, variables and metrics.

``python -m tests.compat.released.surface.record FILE.xz`` writes it to a file. Its Python names are
the documented ones, as docs/reference/compatibility.md defines them.
"""

import ast
import builtins
import inspect
import json
import pkgutil
import sys
from argparse import SUPPRESS, Action, ArgumentParser, _SubParsersAction
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from textwrap import dedent
from types import ModuleType
from typing import Any

from msgspec import Struct
from prometheus_client import CollectorRegistry

import kvorum.client
from kvorum.cli.arguments import make_parser
from kvorum.settings import Settings
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tests.compat.released.kept import compress
from tools.public_names import is_public, public_modules

Surface = dict[str, dict[str, Any]]

PROTOCOLS = frozenset(
    f"__{name}__"
    for name in (
        *("enter", "exit", "iter", "next", "aenter", "aexit", "aiter", "anext"),
        *("bool", "len", "contains", "getitem", "call", "eq", "ne", "lt", "gt"),
    )
)


def surface() -> Surface:
    """Return the description of everything that is stable, grouped by topic."""
    described = look_up(filter(is_public, offered_names()))
    classes = {name.rpartition(".")[2] for name in described} | set(dir(builtins))
    for one in described.values():
        if "bases" in one:  # A base class is stable only if it is itself.
            one["bases"] = [base for base in one["bases"] if base in classes]
    return {
        "python": described,
        "commands": dict(_commands(make_parser())),
        "variables": Settings.model_json_schema(),
        "metrics": dict(_metrics()),
    }


# --- modules -------------------------------------------------------------------------------


def look_up(names: Iterable[str]) -> dict[str, Any]:
    """Describe those of the dotted names that a program can use, wherever they are defined."""
    found = {}
    for name in names:
        with suppress(ImportError, AttributeError):
            found[name] = _described(resolve(name))
    return found


def resolve(name: str) -> object:
    """Return what ``getattr`` finds on the module or class, or None for an instance's attribute."""
    try:
        return pkgutil.resolve_name(name)
    except AttributeError:
        owner, _, member = name.rpartition(".")
        kind = pkgutil.resolve_name(owner)
        if inspect.isclass(kind) and member in _attributes(kind):
            return None
        raise


def offered_names() -> set[str]:
    """Return the names that look public: the client's exports, and members of public classes."""
    names = {name for module in public_modules() for name in _names_in(module) if is_public(name)}
    names.update(_names_in("kvorum.client"))
    return names | {member for name in names for member in _members(name)}


def _names_in(module: str) -> list[str]:
    return [module, *(f"{module}.{name}" for name in _own_names(import_module(module)))]


def _own_names(module: ModuleType) -> list[str]:
    """Return the public names that the module defines or lists in ``__all__``."""
    names = set(getattr(module, "__all__", ()))
    for node in ast.parse(inspect.getsource(module)).body:
        match node:
            case ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.add(name)
            case ast.ClassDef(name=name):
                names.add(name)
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                names.add(name)
    return sorted(name for name in names if not name.startswith("_"))


def _described(thing: object) -> dict[str, Any]:
    if inspect.isclass(thing):
        return {"parameters": _parameters(thing), "bases": _bases(thing)}
    function = getattr(thing, "__func__", thing)
    return {"parameters": _parameters(function)} if inspect.isfunction(function) else {}


def _bases(kind: type) -> list[str]:
    """Return the names of the base classes, which callers may catch or test for."""
    return [base.__name__ for base in kind.__mro__[1:-1] if not base.__name__.startswith("_")]


def _members(name: str) -> list[str]:
    """Return the dotted names of the public methods, properties and fields, if it is a class."""
    kind = pkgutil.resolve_name(name)
    if not inspect.isclass(kind):
        return []
    defined = {member for base in _own_bases(kind) for member in vars(base)}
    members = defined.intersection(dir(kind)).union(_attributes(kind))
    return [f"{name}.{one}" for one in members if one in PROTOCOLS or not one.startswith("_")]


def _own_bases(kind: type) -> list[type]:
    return [base for base in kind.__mro__ if base.__module__.startswith("kvorum.")]


@cache
def _attributes(kind: type) -> set[str]:
    """Return the attributes that ``__init__`` sets, unless it is generated from fields."""
    found = set()
    for base in _own_bases(kind):
        initialise = vars(base).get("__init__")
        is_written = inspect.isfunction(initialise) and initialise.__code__.co_filename[0] != "<"
        if is_written:
            for node in ast.walk(ast.parse(dedent(inspect.getsource(initialise)))):
                match node:
                    case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()):
                        found.add(name)
    return found


def _parameters(thing: Any) -> list[dict[str, str]]:
    """Describe the parameters in order. Required ones have no ``default``."""
    try:
        signature = inspect.signature(thing)
    except ValueError:  # Some built-in bases have no signature.
        return []
    found = []
    for parameter in signature.parameters.values():
        described = {"name": parameter.name, "kind": parameter.kind.name}
        if parameter.default is not parameter.empty:
            described["default"] = _text(parameter.default)
        found.append(described)
    return found


def _text(value: object) -> str:
    """Return a stable representation of a default. Structs and objects appear as their type."""
    text = repr(value)
    is_structure = isinstance(value, Struct) or " at 0x" in text
    return type(value).__name__ if is_structure else text


# --- commands, metrics ---------------------------------------------------------------------


def _commands(parser: ArgumentParser) -> Iterator[tuple[str, Any]]:
    """Yield each command with its arguments, keyed by option string or position."""
    described: dict[str, Any] = {}
    places = 0
    for action in parser._actions:
        if isinstance(action, _SubParsersAction):
            for child in action.choices.values():
                yield from _commands(child)
            continue
        places += not action.option_strings
        for name in action.option_strings or (f"argument {places}",):
            described[name] = _argument(action)
    yield parser.prog, described


def _argument(action: Action) -> dict[str, Any]:
    return {
        "nargs": action.nargs,
        "choices": sorted(map(str, action.choices)) if action.choices else None,
        "default": None if action.default is SUPPRESS else _text(action.default),
        "required": action.required,
    }


def _metrics() -> Iterator[tuple[str, Any]]:
    for topic in ServiceMetrics(CollectorRegistry(), version="").topics:
        for family in topic.families:
            yield (
                family.name,
                {"kind": family.kind, "labels": [each.name for each in family.labels]},
            )


if __name__ == "__main__":
    TEXT = json.dumps(surface(), indent=1, sort_keys=True)
    compress(Path(sys.argv[1]), TEXT.encode())
    print(f"{kvorum.client.__file__}: {len(TEXT)} characters")
