"""An empty argument is rejected, unless it has a meaning.

The arguments come from the parsers. Each that its parser accepts needs a case below, which runs
against a real node.
"""

import shlex
from argparse import PARSER, Action, ArgumentError, ArgumentParser
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest

from kvorum.cli.arguments import make_parser, parse
from tests.support.cli.command_line import CommandLine
from tests.support.cli.parsers import COMMANDS
from tests.support.processes.nodes import NodeProcess

RESTORE = "snapshot restore saved --data-dir restored"


class Meaningful(NamedTuple):
    """The command says nothing about the argument, and its output has this text."""

    line: str
    meaning: str
    text: str = ""
    code: int = 0


MEANINGFUL = (
    Meaningful("get --prefix ''", "all keys", "a = 1"),
    Meaningful("ls '' --keys-only", "all keys", "a\n"),
    Meaningful("ls --prefix '' --keys-only", "all keys", "a\n"),
    Meaningful("ls --start '' --end b --keys-only", "the first key", "a\n"),
    Meaningful("du ''", "all keys", " a\n"),
    Meaningful("mirrors '' -o json", "all keys", '"groups"'),
    Meaningful("watch --prefix '' --from-revision 1 --changes 1", "all keys", "a = 1"),
    Meaningful("watch --start '' --end b --from-revision 1 --changes 1", "the first key", "a = 1"),
    Meaningful("history --prefix ''", "all keys", "+ a\n"),
    Meaningful("export --prefix ''", "all keys", '"key":"a"'),
    Meaningful("put b '' --allow-empty", "the empty string", "put b"),
    Meaningful("cas a 1 '' --allow-empty --string", "the empty string", code=4),
    Meaningful("cas blank '' x", "the empty string", "put blank"),
    Meaningful("elect leader '' --timeout 0.000001s", "the empty string", code=5),
    Meaningful(f"{RESTORE} --other-nodes ''", "a cluster of one node", "restored"),
)


def by_line(case: Meaningful) -> str:
    return case.line


# --- Every argument has a case ---------------------------------------------------------------


def accepts_empty(parser: ArgumentParser, action: Action) -> bool:
    try:
        parser._get_values(action, [""])
    except ArgumentError:
        return False
    return True


def accepted_arguments() -> Iterator[tuple[str, str]]:
    """Yield the command and the ``dest`` of each argument that its parser accepts empty."""
    for name, parser in {"kvorum": make_parser(), **COMMANDS}.items():
        for action in parser._actions:
            takes_value = action.nargs not in (0, PARSER)
            if takes_value and accepts_empty(parser, action):
                yield name.removeprefix("kvorum").strip(), action.dest


def empty_argument(line: str) -> tuple[str, str]:
    """Return the command and the ``dest`` of a line's one empty argument."""
    arguments = parse(shlex.split(line), {})
    (empty,) = (given for given in arguments.given_arguments if "" in given.words)
    subcommand = getattr(arguments, f"{arguments.command}_command", "")
    return f"{arguments.command} {subcommand}".strip(), empty.dest


def test_each_argument_that_a_parser_accepts_empty_has_a_case() -> None:
    assert {empty_argument(case.line) for case in MEANINGFUL} == set(accepted_arguments())


# --- What the commands do --------------------------------------------------------------------


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[NodeProcess]:
    node = NodeProcess(tmp_path_factory.mktemp("empty"))
    try:
        node.start()
        yield node
    finally:
        node.close()


@pytest.fixture(scope="module")
def saved(node: NodeProcess, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Fill the store, and return the path of its backup."""
    file = tmp_path_factory.mktemp("empty") / "saved"
    for line in (
        "put a 1",
        "put blank '' --string",
        f"snapshot save {file}",
    ):
        CommandLine(node.url)(*shlex.split(line))
    return file


@pytest.mark.parametrize("case", MEANINGFUL, ids=by_line)
def test_it_has_a_meaning(
    node: NodeProcess,
    saved: Path,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    case: Meaningful,
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("saved").symlink_to(saved)
    ran = CommandLine(node.url)(*shlex.split(case.line), code=case.code)
    assert (case.text in ran.out, "empty" in ran.err) == (True, False), ran
