"""Commands that a message offers for copying, and that reach the cluster of the running one."""
# ruff: noqa: PLC0414  # Commands import the quoting functions from here.

from argparse import Namespace

from kvorum.util.shell import option as option
from kvorum.util.shell import positional as positional
from kvorum.util.shell import shell_line as shell_line


def command_line(arguments: Namespace, command: str, *words: str) -> str:
    """Quote a command that reaches the same cluster, as the same user, as the running one."""
    return shell_line(["kvorum", *command.split(), *arguments.connection_words, *words])


def rollback_command(
    arguments: Namespace, name: str, revision: int, *, is_prefix: bool, fits: bool = True
) -> str | None:
    """Return the command that rolls a key or a prefix back to a revision.

    ``fits`` says whether one transaction is enough. The result is None if the name has a NUL: an
    argument ends there, so the command would select another key.
    """
    if "\0" in name:
        return None
    options = ["--to", str(revision)] if fits else ["--to", str(revision), "--batched"]
    words = [*option("--prefix", name), *options] if is_prefix else positional(name, options)
    return command_line(arguments, "rollback", *words)
