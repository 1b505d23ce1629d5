"""Record the public surface: modules, commands, variables and metrics.

``python -m tests.compat.released.surface.record FILE.xz`` writes it to a file. To record a release,
set ``PYTHONPATH`` to its program.
"""

import ast
import inspect
import json
import pkgutil
import sys
from argparse import SUPPRESS, Action, ArgumentParser, _SubParsersAction
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from textwrap import dedent
from types import ModuleType
from typing import Any

from msgspec import Struct
from prometheus_client import CollectorRegistry

import kvorum.client
import kvorum.testing
from kvorum.cli.arguments import make_parser
from kvorum.settings import Settings
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from tests.compat.released.kept import compress

Surface = dict[str, dict[str, Any]]

MODULES = (
    "kvorum.cli.main",
    "kvorum.client",
    "kvorum.client.errors",
    "kvorum.client.model",
    "kvorum.client.txn",
    "kvorum.errors",
    "kvorum.testing",
)
OF_CLIENTS = ("client", "lease", "leases", "claims", "cluster", "backup", "streams")
"""The modules in ``sync`` and ``aio`` that define the objects that a client returns."""
PROTOCOLS = frozenset(
    f"__{name}__"
    for name in (
        *("enter", "exit", "iter", "next", "aenter", "aexit", "aiter", "anext"),
        *("bool", "len", "contains", "getitem", "call", "eq", "ne", "lt", "gt"),
    )
)


def surface() -> Surface:
    """Return the description of every public name, grouped by topic."""
    return {
        "python": dict(_names()),
        "commands": dict(_commands(make_parser())),
        "variables": Settings.model_json_schema(),
        "metrics": dict(_metrics()),
    }


# --- modules -------------------------------------------------------------------------------


def _names() -> Iterator[tuple[str, Any]]:
    clients = [f"kvorum.client.{kind}.{name}" for kind in ("sync", "aio") for name in OF_CLIENTS]
    worlds = [
        f"kvorum.testing.{each.name}" for each in pkgutil.iter_modules(kvorum.testing.__path__)
    ]
    for name in (*MODULES, *clients, *worlds):
        module = import_module(name)
        yield name, {}
        for own in _own_names(module):
            yield from _described(f"{name}.{own}", getattr(module, own))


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


def _described(name: str, thing: object) -> Iterator[tuple[str, Any]]:
    if inspect.isclass(thing):
        yield name, {"parameters": _parameters(thing), "bases": _bases(thing)}
        for member in sorted(_members(thing)):
            found = inspect.getattr_static(thing, member, None)
            found = getattr(found, "__func__", found)
            yield f"{name}.{member}", _takes(found)
    else:
        yield name, _takes(thing)


def _takes(thing: object) -> dict[str, Any]:
    return {"parameters": _parameters(thing)} if inspect.isfunction(thing) else {}


def _bases(thing: type) -> list[str]:
    """Return the names of the public base classes, which callers may catch or test for."""
    return [base.__name__ for base in thing.__mro__[1:-1] if not base.__name__.startswith("_")]


def _members(thing: type) -> set[str]:
    """Return the public methods, properties and fields of a class and its kvorum bases."""
    names: set[str] = set()
    for base in thing.__mro__:
        if base.__module__.startswith("kvorum."):
            names |= {name for name in vars(base) if name in PROTOCOLS or not name.startswith("_")}
            names |= set(_attributes(base))
    return names


def _attributes(thing: type) -> Iterator[str]:
    """Yield the public attributes that ``__init__`` sets, unless it is generated from fields."""
    initialise = vars(thing).get("__init__")
    if not inspect.isfunction(initialise) or initialise.__code__.co_filename.startswith("<"):
        return
    for node in ast.walk(ast.parse(dedent(inspect.getsource(initialise)))):
        match node:
            case ast.Attribute(value=ast.Name(id="self"), attr=name, ctx=ast.Store()):
                if not name.startswith("_"):
                    yield name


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
