"""Warnings about a ``*`` in a key or prefix. It is an ordinary character, so it is not rejected."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from kvorum.cli.stdio import Console
from kvorum.client.errors import ClientError
from kvorum.util.shell import option_text, shell_line
from kvorum.util.text import printable

T = TypeVar("T")


def prefix_warning(prefix: str | None) -> str:
    """Say that a prefix is not a pattern, or return "" if it does not look like one."""
    if not prefix or "*" not in prefix:
        return ""
    text = f"* is not a wildcard: the prefix {printable(prefix)} is used literally"
    if stem := _stem(prefix):
        return f"{text}. For all keys that start with {printable(stem)}, use {shell_line([stem])}"
    return text


def key_warning(key: str | None) -> str:
    """Say that a key is not a pattern, or return "" if it does not look like one."""
    if not key or "*" not in key:
        return ""
    text = f"* is not a wildcard: {printable(key)} is a single key"
    if stem := _stem(key):
        selection = option_text("--prefix", stem)
        return f"{text}. For all keys that start with {printable(stem)}, use {selection}"
    return text


def _stem(pattern: str) -> str:
    """Return the prefix that selects the same keys as a pattern would, or "" if there is none."""
    stem = pattern.rstrip("*")
    return "" if "*" in stem else stem


def warn_of_wildcard(prefix: str | None, console: Console) -> None:
    if warning := prefix_warning(prefix):
        console.warn(f"warning: {warning}")


def warning_if_empty(found: Iterable[T], prefix: str | None, console: Console) -> Iterator[T]:
    """Yield what a prefix has selected. If that is nothing, warn of a ``*`` in the prefix."""
    is_empty = True
    for item in found:
        is_empty = False
        yield item
    if is_empty:
        warn_of_wildcard(prefix, console)


@contextmanager
def warning_if_missing(prefix: str | None, console: Console, *, as_json: bool) -> Iterator[None]:
    """Warn of a ``*`` in a prefix if the block finds no such declaration or permission."""
    try:
        yield
    except ClientError as error:
        if error.status in (404, 409) and not as_json:  # A JSON error must be alone on stderr.
            warn_of_wildcard(prefix, console)
        raise
