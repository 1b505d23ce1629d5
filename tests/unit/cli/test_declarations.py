"""Each handler's declaration agrees with its parser.

mypy checks a handler against its declaration, and these tests check the declaration.
"""

import inspect
from argparse import SUPPRESS, Action, ArgumentParser, Namespace, _AppendAction
from collections.abc import Callable, Iterator
from types import NoneType, UnionType
from typing import Any, Literal, get_args, get_origin, get_type_hints

import pytest

from kvorum.cli.arguments import make_parser, parse
from kvorum.cli.credentials import ConnectionOptions
from kvorum.cli.declarations import CommandArguments
from kvorum.cli.parsers.common import CommandParser, Commands, load
from kvorum.cli.stdio import Console
from kvorum.restore.load import RestoreId
from tests.support.cli.parsers import COMMANDS

LAZY_NAMES = {"CommandArguments": CommandArguments, "Console": Console, "RestoreId": RestoreId}
"""The names in annotations that their modules import only for mypy."""
UNREAD = {"help", "run"}
"""The arguments that no handler reads."""
TOP_LEVEL = {action.dest: action for action in make_parser()._actions if action.option_strings}


def converted_type(action: Action) -> Any:
    """Return the type of one word of an argument."""
    if action.type is None:
        return str
    if isinstance(action.type, type):
        return action.type
    return get_type_hints(action.type, localns=LAZY_NAMES)["return"]


def given_type(action: Action) -> Any:
    """Return the type of an argument that is on the command line."""
    if action.nargs == 0:
        return bool if action.const is None else type(action.const)
    if isinstance(action, _AppendAction) or action.nargs in ("*", "+"):
        return list[converted_type(action)]
    return converted_type(action)


def parsed_type(action: Action) -> Any:
    """Return the type of an argument, whether it is given or not."""
    default = TOP_LEVEL[action.dest].default if action.default is SUPPRESS else action.default
    is_always_set = default is not None or action.required or action.nargs == "*"
    return given_type(action) if is_always_set else given_type(action) | None


def is_instance(value: object, kind: Any) -> bool:
    """Return whether a value has a type. An int counts as a float, and True as neither."""
    origin, parts = get_origin(kind), get_args(kind)
    if origin is UnionType:
        return any(is_instance(value, part) for part in parts)
    if origin is list:
        return isinstance(value, list) and all(is_instance(item, parts[0]) for item in value)
    classes = (int, float) if kind is float else origin or kind
    return isinstance(value, classes) and isinstance(value, bool) == (kind is bool)


def wrong_defaults(parser: ArgumentParser) -> Iterator[str]:
    """Describe each default whose type is not that of a given argument."""
    for action in parser._actions:
        default = action.default
        if default is None or default is SUPPRESS or action.dest in UNREAD:
            continue
        if isinstance(default, str) and action.type is not None:
            default = action.type(default)  # as argparse does
        if not is_instance(default, given_type(action)):
            yield f"the default of {action.dest} is {default!r}, not {given_type(action)}"


def provided_types(parser: ArgumentParser) -> dict[str, Any]:
    """Return the type of each attribute that a command's handler receives."""
    derived = parse(["status"] if parser.get_default("needs_cluster") else ["variables"], {})
    types = {name: type(getattr(derived, name)) for name in ("connection", "invocation")}
    types |= {"output": parsed_type(TOP_LEVEL["output"]), "request_id": type(derived.request_id)}
    if parser.takes_command_line:
        types |= {"command_line": list[str]}
    for action in parser._actions:
        if action.dest not in UNREAD:
            types[action.dest] = parsed_type(action)
    return types


def differences(handler: Callable[..., object], parser: ArgumentParser) -> list[str]:
    """Describe where a handler's declaration and its parser disagree."""
    hints = get_type_hints(inspect.unwrap(handler), localns=LAZY_NAMES)
    annotation = hints.get("arguments", hints.get("_arguments"))
    declaration = (get_args(annotation) or [annotation])[0]  # run_version also accepts None.
    if not (isinstance(declaration, type) and issubclass(declaration, CommandArguments)):
        return ["the handler has no declaration"]
    declared, provided = get_type_hints(declaration), provided_types(parser)
    choices = {action.dest: tuple(action.choices or ()) for action in parser._actions}
    found = list(wrong_defaults(parser))
    for name, kind in declared.items():
        if name not in provided:
            found.append(f"{name} is not in the parser")
        elif not fits(provided[name], choices.get(name, ()), kind):
            found.append(f"{name} is {provided[name]}, not {kind}")
    own = {action.dest for action in parser._actions if action.default is not SUPPRESS}
    return found + [f"{name} is not declared" for name in sorted(own - UNREAD - declared.keys())]


def fits(provided: Any, choices: tuple[str, ...], declared: Any) -> bool:
    """Return whether the types are equal. A declaration may also allow a None that never comes."""
    if get_origin(declared) is Literal:
        return provided is str and get_args(declared) == choices
    if provided is NoneType:
        return NoneType in get_args(declared)
    return declared in (provided, provided | None)


@pytest.mark.parametrize("name", COMMANDS)
def test_a_handler_declares_the_arguments_of_its_parser(name: str) -> None:
    parser = COMMANDS[name]
    alternatives = [action.const for action in parser._actions if action.dest == "run"]
    for run in (parser.get_default("run"), *alternatives):
        assert differences(load(run), parser) == []


def test_the_connection_options_are_declared() -> None:
    parsed = {name: parsed_type(TOP_LEVEL[name]) for name in TOP_LEVEL.keys() - {"help", "version"}}
    del parsed["output"]
    assert get_type_hints(ConnectionOptions) == parsed


# --- The comparison itself -------------------------------------------------------------------


@pytest.fixture
def parser() -> ArgumentParser:
    command = Commands(CommandParser()).local("nap", "", "", "")
    command.duration("--ttl TIME", "")
    return command.parser


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"ttl": float | None}, []),
        ({"tttl": float | None}, ["tttl is not in the parser", "ttl is not declared"]),
        ({"ttl": str | None}, ["ttl is float | None, not str | None"]),
        ({"ttl": float}, ["ttl is float | None, not <class 'float'>"]),
        (
            {"ttl": float | None, "request_id": str},
            ["request_id is <class 'NoneType'>, not <class 'str'>"],
        ),
    ],
)
def test_a_wrong_declaration_is_found(
    parser: ArgumentParser, fields: dict[str, Any], expected: list[str]
) -> None:
    declaration = type("NapArguments", (CommandArguments,), {"__annotations__": fields})

    def run(arguments: declaration, console: Console) -> None: ...

    assert differences(run, parser) == expected


@pytest.mark.parametrize(
    ("default", "is_wrong"), [(20, False), ("20", False), (20.5, True), (True, True), ([20], True)]
)
def test_a_default_of_another_type_is_found(
    parser: ArgumentParser, default: object, is_wrong: bool
) -> None:
    parser.add_argument("--limit", type=int, default=default)

    class NapArguments(CommandArguments):
        ttl: float | None
        limit: int

    def run(arguments: NapArguments, console: Console) -> None: ...

    expected = [f"the default of limit is {default!r}, not {int}"] if is_wrong else []
    assert differences(run, parser) == expected


@pytest.mark.parametrize("annotation", [Namespace, Any, object])
def test_a_handler_without_a_declaration_is_found(parser: ArgumentParser, annotation: Any) -> None:
    def run(arguments: annotation, console: Console) -> None: ...

    for handler in (run, lambda arguments, console: None):
        assert differences(handler, parser) == ["the handler has no declaration"]
