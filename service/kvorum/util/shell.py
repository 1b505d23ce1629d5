"""Quoting for the commands and arguments that a message offers for copying into a shell.

An argument ends at a NUL, so a caller must not offer a command for a name that has one.
"""

import shlex
from collections.abc import Sequence


def shell_line(words: Sequence[str]) -> str:
    """Quote words for a shell. Unprintable characters become escapes in ``$'…'``."""
    return " ".join(shlex.quote(word) if word.isprintable() else _escaped(word) for word in words)


def in_backticks(*words: str) -> str:
    """Quote a command for use within a sentence. A backtick in a word does not seem to end it."""
    quoted = []
    for word in words:
        if "`" in word:
            quoted.append(_escaped(word).replace("`", r"\x60"))
        else:
            quoted.append(shell_line([word]))
    return f"`{' '.join(quoted)}`"


def _escaped(word: str) -> str:
    raw = word.encode(errors="surrogateescape")
    return "$'" + raw.decode("latin-1").encode("unicode_escape").decode().replace("'", r"\'") + "'"


def option(name: str, value: str) -> list[str]:
    """Return an option and its value, in a form that the parser accepts."""
    return [f"{name}={value}"] if value.startswith("-") else [name, value]


def option_text(name: str, value: str) -> str:
    """Quote an option and its value, for advice to add them to a command."""
    return shell_line(option(name, value))


def positional(value: str, options: Sequence[str] = ()) -> list[str]:
    """Return a positional argument and options, in an order that the parser accepts."""
    return positionals(value, options=options)


def positionals(*values: str, options: Sequence[str] = ()) -> list[str]:
    """Return several positional arguments and options, in an order that the parser accepts."""
    if any(value.startswith("-") for value in values):
        return [*options, "--", *values]
    return [*values, *options]


def path_word(path: str) -> str:
    """Return a path as an argument that is not taken for an option, whatever follows it."""
    return f"./{path}" if path.startswith("-") and path != "-" else path
