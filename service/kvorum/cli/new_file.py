"""Atomic, durable file writes (:mod:`kvorum.storage.new_file`), with the errors of a command."""

from pathlib import Path

from kvorum.cli.errors import CommandFailed, failed
from kvorum.storage.new_file import (
    UNFINISHED,
    gathered,
    resolve_links,
    unfinished_name,
    with_ending,
    write_advice,
    written,
)

__all__ = [
    "UNFINISHED",
    "cannot_write",
    "gathered",
    "resolve_links",
    "unfinished_name",
    "with_ending",
    "written",
]


def cannot_write(path: Path, error: OSError) -> CommandFailed:
    """Return the error for a failed write to ``path``, with advice for common causes."""
    text = f"{path} cannot be written: {error.strerror or error}"
    return failed(text, hint=write_advice(path, error))
