"""The base classes with which handlers declare their arguments.

A declaration lists the attributes of the namespace that argparse returns, so that mypy can check
the code that reads them. It is never instantiated: a handler receives the namespace itself.
``tests/unit/cli/test_declarations.py`` compares each declaration with its parser.

Declarations are plain classes, because creating dataclasses or protocols would slow the start of
every command.
"""

from typing import dataclass_transform

from kvorum.cli.credentials import Connection
from kvorum.cli.shell_commands import Invocation


@dataclass_transform(frozen_default=True)
class _ReadOnly:
    """A base class that makes mypy reject assignments to the attributes of its subclasses."""


class CommandArguments(_ReadOnly):
    """The arguments of every command. An attribute is None if the command has no use for it."""

    output: str | None
    invocation: Invocation
    connection: Connection | None
    request_id: str | None


class ClientArguments(CommandArguments):
    """The arguments of a command that connects to a cluster."""

    connection: Connection


class WriteArguments(ClientArguments):
    """The arguments of a command that has --request-id."""

    request_id: str


class MessageArguments(ClientArguments):
    """The arguments of a command that writes keys, and therefore has --message."""

    message: str
