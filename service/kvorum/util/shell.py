"""Quoting for the commands and arguments that a message offers for copying into a shell.

An argument ends at a NUL, so a caller must not offer a command for a name that has one.
"""

import shlex
from collections.abc import Callable, Sequence

_PRINTF_SPECIAL = frozenset("%\\'`!")
"""What printf, the quotes around its format, or an interactive shell would interpret."""


def shell_line(words: Sequence[str]) -> str:
    """Quote words for any POSIX shell. Unprintable characters become escapes for printf."""
    return _line(words, str.isprintable)


def in_backticks(*words: str) -> str:
    """Quote a command for use within a sentence. A backtick in a word does not seem to end it."""
    return f"`{_line(words, lambda word: word.isprintable() and '`' not in word)}`"


def _line(words: Sequence[str], is_plain: Callable[[str], bool]) -> str:
    if words and words[0] == "kvorum" and any(word.endswith("\n") for word in words):
        # A substitution drops its final line breaks, so it must yield them within quotes.
        return f"eval {_printed(shlex.join(words))}"
    return " ".join(shlex.quote(word) if is_plain(word) else _printed(word) for word in words)


def _printed(text: str) -> str:
    """Return a word that expands to ``text``. dash does not know ``$'…'``."""
    start = text.rstrip("\n")
    escaped = "".join(
        char if char.isprintable() and char not in _PRINTF_SPECIAL else _octal(char)
        for char in start
    )
    if escaped.startswith("-"):  # printf would take it for an option.
        escaped = _octal("-") + escaped[1:]
    line_breaks = text.removeprefix(start)
    return f"\"$(printf '{escaped}'){line_breaks}\""


def _octal(char: str) -> str:
    return "".join(f"\\{byte:03o}" for byte in char.encode(errors="surrogateescape"))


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
