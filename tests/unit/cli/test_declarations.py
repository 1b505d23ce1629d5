"""A handler names the class from which its parser is built, so mypy checks the right arguments."""

import inspect
from annotationlib import Format
from argparse import ArgumentParser
from collections.abc import Iterator
from typing import get_args, get_type_hints

import pytest

from kvorum.cli.arguments import TOPICS, _declarations
from kvorum.cli.declarations import Inherited, declare, flag, optional, required
from kvorum.cli.parsers.common import Command, CommandArguments, Commands, load
from kvorum.cli.stdio import Console


def commands_of(group: Commands) -> Iterator[Command]:
    for _summary, entry in group.entries.values():
        yield from commands_of(entry) if isinstance(entry, Commands) else [entry]


@pytest.mark.parametrize(
    "command",
    [command for module in _declarations(TOPICS) for command in commands_of(module)],
    ids=lambda command: command._run,
)
def test_a_handler_takes_the_arguments_of_its_command(command: Command) -> None:
    lazy_names = {"CommandArguments": CommandArguments, "Console": Console}
    handler = inspect.unwrap(load(command._run))
    hints = get_type_hints(handler, localns=lazy_names, format=Format.FORWARDREF)
    annotation = hints.get("arguments", hints.get("_arguments"))
    assert command.arguments in (annotation, *get_args(annotation))  # run_version accepts None.


def test_inherited_arguments_come_last_unless_they_are_placed() -> None:
    class Confirmed:
        yes = flag("--yes", "")

    class Timed:
        ttl = optional("--ttl N", "", type=int, default=3)

    class Nap(Confirmed, Timed):
        name = required("NAME")
        _timed = Inherited(Timed)
        deep = flag("--deep", "")

    parser = ArgumentParser()
    assert list(declare(parser, Nap)) == ["name", "ttl", "deep", "yes"]
    assert vars(parser.parse_args(["a"])) == {"name": "a", "ttl": 3, "deep": False, "yes": False}
