"""Commands that a message offers for copying, quoted for a shell."""

import shlex
from argparse import Namespace
from collections.abc import Sequence


def command_line(arguments: Namespace, command: str, *words: str) -> str:
    """Quote a command that reaches the same cluster, as the same user, as the running one."""
    return shell_line(["kvorum", *command.split(), *arguments.connection_words, *words])


def shell_line(words: Sequence[str]) -> str:
    """Quote words for a shell. Unprintable characters become escapes in ``$'…'``."""
    return " ".join(shlex.quote(word) if word.isprintable() else _escaped(word) for word in words)


def _escaped(word: str) -> str:
    raw = word.encode(errors="surrogateescape")
    return "$'" + raw.decode("latin-1").encode("unicode_escape").decode().replace("'", r"\'") + "'"


def option(name: str, value: str) -> list[str]:
    return [f"{name}={value}"] if value.startswith("-") else [name, value]


def positional(value: str, options: Sequence[str]) -> list[str]:
    """Return a positional argument and options, in an order that the parser accepts."""
    return [*options, "--", value] if value.startswith("-") else [value, *options]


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
