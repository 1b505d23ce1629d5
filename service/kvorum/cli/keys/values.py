"""Parsing of values given on the command line, on standard input or in a file.

JSON is validated but not re-encoded, so numbers keep all their digits.
"""

import os
import re
from pathlib import Path
from typing import NamedTuple

import msgspec

from kvorum.cli.parsers.keys import CasArguments, PutArguments, TextArguments
from kvorum.cli.stdio import Console
from kvorum.client.model import JSON_TYPE
from kvorum.client.request import RAW_TYPE
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.saved_text import STANDARD_INPUT, decoded, read_at_most, with_home
from kvorum.util.shell import option_text
from kvorum.util.text import json_text, printable

INPUT_BYTES_MAX = 8 << 20
"""The longest file with a value: twice what a node can accept, because UTF-16 text shrinks."""
_BLANK = re.compile(rb"(?:\xef\xbb\xbf)?\s*|\xff\xfe(?:\s\0)*+")
"""White space, also as Notepad and PowerShell save it."""


class Value(NamedTuple):
    """A value to store. ``raw`` is JSON text if the content type is JSON."""

    raw: bytes
    content_type: str = JSON_TYPE
    text: str | None = None  # The text that became a JSON string, without having asked for JSON.


def json_or_string(word: str, quoting: str) -> Value:
    """Read a word as JSON if it is valid, and otherwise as a string.

    Raise ``ValueError`` if it is probably meant as neither. ``quoting`` says how to get a string.
    A curl-style ``@file`` is not read, because ``@alice`` is a valid value.
    """
    try:
        return Value(json_text(word))
    except ValueError as error:
        if word.lstrip().startswith(("{", "[", '"')):
            raise ValueError(
                f"the value starts like JSON, but is invalid ({error}); fix it, or {quoting}"
            ) from None
    if word.startswith("@") and os.path.isfile(with_home(word[1:])):  # noqa: PTH113  # never raises
        from_file = option_text("--file", word[1:])
        raise ValueError(f"the value names a file; use {from_file} to read it, or {quoting}")
    return Value(as_string(word), text=word)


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


def from_word(word: str, arguments: TextArguments) -> Value:
    """Convert a value argument to JSON text, as --string and --json specify."""
    if arguments.string:
        return Value(as_string(word), text=word)
    if arguments.json:
        return Value(strict(word))
    try:
        return json_or_string(word, "add --string to use it as text")
    except ValueError as error:
        raise InvalidOption(str(error)) from error


def given(arguments: PutArguments, console: Console) -> Value:
    """Return the value for `kvorum put` from its argument, standard input or --file."""
    if (arguments.value is None) == (arguments.file is None):
        raise InvalidOption("give exactly one of VALUE, - for standard input, or --file FILE")
    if arguments.value is None or arguments.value == STANDARD_INPUT:
        return _from_bytes(read_value(arguments, console), arguments)
    if arguments.raw or arguments.content_type not in (None, JSON_TYPE):
        return _from_bytes(arguments.value.encode(errors="surrogateescape"), arguments)
    value = new_value(arguments.value, arguments)
    return value._replace(text=None) if arguments.content_type else value


def new_value(word: str, arguments: PutArguments | CasArguments) -> Value:
    """Convert the value argument of a write. An empty one usually comes from a failed command."""
    if not (word or arguments.string or arguments.allow_empty):
        raise InvalidOption("the value is empty; add --allow-empty to store it")
    return from_word(word, arguments)


def read_value(arguments: PutArguments | CasArguments, console: Console) -> bytes:
    """Read --file, or else standard input. A blank value usually comes from a failed command."""
    file = arguments.file
    raw = read_stdin(console, INPUT_BYTES_MAX) if file is None else read_file(file, INPUT_BYTES_MAX)
    if _BLANK.fullmatch(raw) and not arguments.allow_empty:
        name, state = printable(str(file or "standard input")), "blank" if raw else "empty"
        raise InvalidOption(f"{name} is {state}; add --allow-empty to store it")
    return raw


def read_stdin(console: Console, bytes_max: int) -> bytes:
    try:
        return read_at_most(console.stdin.buffer, bytes_max)
    except OSError as error:
        raise ToolError(f"standard input cannot be read: {error.strerror or error}") from error


def read_file(path: Path, bytes_max: int) -> bytes:
    try:
        with path.open("rb") as stream:
            return read_at_most(stream, bytes_max)
    except OSError as error:
        raise ToolError(f"{path} cannot be read: {error.strerror or error}") from error


def text_of(raw: bytes, of_what: str = "") -> str:
    try:
        return decoded(raw)
    except UnicodeDecodeError as error:
        raise InvalidOption(f"byte {error.start}{of_what} is not UTF-8") from error


def _from_bytes(raw: bytes, arguments: PutArguments) -> Value:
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
