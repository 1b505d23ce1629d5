"""Values as a user gives them: JSON if it can be read so, else a text; or bytes.

JSON that is only stored is kept unchanged, so numbers keep all their digits.
"""

from argparse import Namespace
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import msgspec

from kvorum.cli.console import Console
from kvorum.cli.errors import CommandFailed, failed, wrong_usage
from kvorum.client.model import JSON_TYPE
from kvorum.saved_text import decoded

BYTES_TYPE = "application/octet-stream"
STANDARD_INPUT = "-"

_check = msgspec.json.Decoder(msgspec.Raw).decode


class Value(NamedTuple):
    """``raw`` is JSON text if the content type is JSON's."""

    raw: bytes
    content_type: str = JSON_TYPE


def json_text(text: str) -> bytes:
    """The text itself; raises ValueError unless it is one JSON value (NaN is none)."""
    try:
        raw = text.strip().encode()
        _check(raw)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from error
    return raw


def lenient(text: str) -> bytes:
    """The text itself if it is JSON, else as a JSON string."""
    try:
        return json_text(text)
    except UnicodeEncodeError as error:
        raise _no_unicode(error) from error
    except ValueError:
        return as_string(text)


def as_string(text: str) -> bytes:
    """As a JSON string."""
    try:
        return msgspec.json.encode(text)
    except UnicodeEncodeError as error:
        raise _no_unicode(error) from error


def _no_unicode(error: UnicodeEncodeError) -> CommandFailed:
    return wrong_usage(
        f"the value is not UTF-8 at character {error.start}: give it by --raw or --file"
    )


def strict(text: str) -> bytes:
    """JSON, or a usage error."""
    try:
        return json_text(text)
    except ValueError as error:
        raise wrong_usage(f"the value is not JSON: {error}") from error


def from_word(word: str, arguments: Namespace) -> bytes:
    """JSON text of a value that stands on the command line, read as its options say."""
    if arguments.string:
        return as_string(word)
    return strict(word) if arguments.json else lenient(word)


def given(arguments: Namespace, console: Console) -> Value:
    """What `put` is to store."""
    if (arguments.value is None) == (arguments.file is None):
        raise wrong_usage("name a VALUE, - for standard input, or --file FILE")
    if arguments.file is not None:
        try:
            return _from_bytes(arguments.file.read_bytes(), arguments)
        except OSError as error:
            reason = error.strerror or error
            raise failed(f"{arguments.file} cannot be read: {reason}") from error
    if arguments.value == STANDARD_INPUT:
        return _from_bytes(console.stdin.buffer.read(), arguments)
    if arguments.raw or arguments.content_type not in (None, JSON_TYPE):
        return _from_bytes(arguments.value.encode(errors="surrogateescape"), arguments)
    value = Value(from_word(arguments.value, arguments))
    begins_like_json = arguments.value.lstrip().startswith(("{", "["))
    if begins_like_json and value.raw.startswith(b'"') and not arguments.string:
        console.warn(
            "kvorum: the value begins like JSON, but is not valid JSON, and is stored as text; "
            "--json refuses such values, --string avoids this warning"
        )
    if not arguments.string and (name := _name_of_file(arguments.value)):
        console.warn(
            f"kvorum: the text {arguments.value} itself is stored; --file {name} stores the "
            "content of the file, --string avoids this warning"
        )
    return value


def _name_of_file(word: str) -> str:
    """As ``curl`` would read it."""
    name = word.removeprefix("@")
    with suppress(OSError):  # too long for a name
        if name != word and Path(name).is_file():
            return name
    return ""


def _from_bytes(raw: bytes, arguments: Namespace) -> Value:
    """Bytes stay bytes, unless an option or the content type says what they are."""
    is_json = arguments.json or arguments.content_type == JSON_TYPE
    if not arguments.string and not is_json:
        return Value(raw, arguments.content_type or BYTES_TYPE)
    if arguments.content_type not in (None, JSON_TYPE):
        raise wrong_usage("--content-type is for bytes: leave out --string or --json")
    try:
        text = decoded(raw)
    except UnicodeDecodeError as error:
        raise wrong_usage(f"byte {error.start} is not UTF-8") from error
    return Value(as_string(text) if arguments.string else strict(text))
