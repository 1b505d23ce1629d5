"""The parser of each `kvorum` command."""

from argparse import ArgumentParser, _SubParsersAction
from collections.abc import Iterator

from kvorum.cli.arguments import make_parser


def leaves(parser: ArgumentParser) -> Iterator[ArgumentParser]:
    """Yield the parsers of all commands that have no subcommands."""
    groups = [action for action in parser._actions if isinstance(action, _SubParsersAction)]
    if not groups:
        yield parser
    for group in groups:
        for child in group.choices.values():
            yield from leaves(child)


COMMANDS = {leaf.prog: leaf for leaf in leaves(make_parser())}
