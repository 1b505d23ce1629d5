"""Parsing of values given on the command line, on standard input or in a file.

JSON is validated but not re-encoded, so numbers keep all their digits.
"""

import os
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import msgspec

from kvorum.cli.declarations import CommandArguments
from kvorum.cli.stdio import Console
from kvorum.client.model import JSON_TYPE
from kvorum.client.request import RAW_TYPE
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.saved_text import STANDARD_INPUT, decoded, with_home
from kvorum.util.shell import option_text
from kvorum.util.text import json_text, printable


class Value(NamedTuple):
    """A value to store. ``raw`` is JSON text if the content type is JSON."""

    raw: bytes
    content_type: str = JSON_TYPE
    is_quoted: bool = False  # Text became a JSON string, although no option asked for that.


def lenient(text: str) -> bytes:
    """Return the text unchanged if it is valid JSON, otherwise encoded as a JSON string."""
    try:
        return json_text(text)
    except ValueError:
        return as_string(text)


def as_string(text: str) -> bytes:
    """Encode text as a JSON string."""
    try:
        return msgspec.json.encode(text)
    except UnicodeEncodeError as error:
        raise InvalidOption(
            f"the value is not valid UTF-8 at character {error.start}; use --raw or --file"
        ) from error


def strict(text: str) -> bytes:
    """Return the text as bytes, or raise a usage error if it is not valid JSON."""
    try:
        return json_text(text)
    except ValueError as error:
        raise InvalidOption(f"the value is not JSON: {error}") from error


class TextArguments(CommandArguments):
    string: bool
    json: bool


def from_word(word: str, arguments: TextArguments) -> bytes:
    """Convert a value argument to JSON text, as --string and --json specify."""
    if arguments.string:
        return as_string(word)
    return strict(word) if arguments.json else lenient(word)


class ValueArguments(TextArguments):
    value: str | None
    file: Path | None
    raw: bool
    content_type: str | None


def given(arguments: ValueArguments, console: Console) -> Value:
    """Return the value for `kvorum put` from its argument, standard input or --file."""
    if (arguments.value is None) == (arguments.file is None):
        raise InvalidOption("give exactly one of VALUE, - for standard input, or --file FILE")
    if arguments.value is None or arguments.value == STANDARD_INPUT:
        raw = console.stdin.buffer.read() if arguments.file is None else read_file(arguments.file)
        value = _from_bytes(raw, arguments)
        warn_if_empty(raw, arguments.file, console.warn)
        return value
    if arguments.raw or arguments.content_type not in (None, JSON_TYPE):
        return _from_bytes(arguments.value.encode(errors="surrogateescape"), arguments)
    raw = new_value(arguments.value, arguments, console)
    return Value(raw, is_quoted=not arguments.string and raw == as_string(arguments.value))


def new_value(word: str, arguments: TextArguments, console: Console) -> bytes:
    """Convert the value argument of a write, and warn if it is probably not meant as a string."""
    raw = from_word(word, arguments)
    if arguments.string:
        return raw
    if not word:  # as from "$(command)", if the command fails
        console.warn("kvorum: the value is empty; use --string to silence this warning")
    if word.lstrip().startswith(("{", "[")) and raw.startswith(b'"'):
        console.warn(
            "kvorum: the value looks like JSON but is invalid, so it is stored as a string; use "
            "--json to reject such values, or --string to silence this warning"
        )
    warn_of_file(word, "--string", console.warn)
    return raw


def warn_of_file(word: str, quoting: str, warn: Callable[[str], None]) -> None:
    """Warn if a value is a curl-style ``@file`` that exists. ``quoting`` avoids the warning.

    The file is not read: a value such as ``@alice`` must not depend on the working directory.
    """
    if word.startswith("@") and os.path.isfile(with_home(word[1:])):  # noqa: PTH113  # never raises
        from_file = option_text("--file", word[1:])
        warn(
            f"kvorum: using the literal string {word}; use {from_file} to store the file's "
            f"contents, or {quoting} to silence this warning"
        )


def warn_if_empty(raw: bytes, file: Path | None, warn: Callable[[str], None]) -> None:
    """Warn if a file or standard input has no value, as after a failed command in a pipe."""
    if not raw.strip():
        name, state = printable(str(file or "standard input")), "blank" if raw else "empty"
        warn(
            f"kvorum: {name} is {state}, so the new value is {state}; `kvorum history` shows "
            "earlier values, and `kvorum rollback` restores them"
        )


def read_file(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except OSError as error:
        raise ToolError(f"{path} cannot be read: {error.strerror or error}") from error


def text_of(raw: bytes, of_what: str = "") -> str:
    try:
        return decoded(raw)
    except UnicodeDecodeError as error:
        raise InvalidOption(f"byte {error.start}{of_what} is not UTF-8") from error


def _from_bytes(raw: bytes, arguments: ValueArguments) -> Value:
    """Convert the bytes of a file or stdin to a value to store: binary unless options say JSON."""
    is_json = arguments.json or arguments.content_type == JSON_TYPE
    if not arguments.string and not is_json:
        return Value(raw, arguments.content_type or RAW_TYPE)
    if arguments.content_type not in (None, JSON_TYPE):
        raise InvalidOption(
            "--content-type applies to bytes and cannot be combined with --string or --json"
        )
    text = text_of(raw)
    return Value(as_string(text) if arguments.string else strict(text))
