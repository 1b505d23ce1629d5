"""The command is recognized before the parser is loaded."""

from argparse import _SubParsersAction

import pytest

from kvorum.cli import startup
from kvorum.cli.arguments import make_parser
from kvorum.cli.startup import command_of


@pytest.mark.parametrize(
    ("line", "command"),
    [
        ("get put", "get"),
        ("--endpoint put get k", "get"),
        ("--endpoint=http://a:1 -ojson get k", "get"),
        ("-o json --user serve lock x -- ls", "lock"),
        ("--help get", ""),
        ("--endpoint", ""),
        ("", ""),
    ],
)
def test_the_command_is_the_first_word_after_the_options(line: str, command: str) -> None:
    assert command_of(line.split()) == command


def test_it_knows_the_options_and_commands_of_the_parser() -> None:
    for action in make_parser()._actions:
        for option in action.option_strings:
            found = command_of([option, "value", "get"])
            assert found == ("" if action.nargs == 0 else "get"), option
        if isinstance(action, _SubParsersAction):
            assert action.choices.keys() >= startup._SHORT_COMMANDS | startup._LASTING_COMMANDS
