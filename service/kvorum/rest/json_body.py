"""Strict decoding of JSON request bodies. Errors name the field, as in ``then[3].put.lease``.

Values are kept as the bytes that were sent. While ``msgspec.Raw`` skips over a value, it checks
all of RFC 8259 except that strings are UTF-8, and it does not limit nesting. This module adds both
checks, and rejects duplicate fields.
"""

import re
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from json import JSONDecoder
from typing import Any, Final, cast

import msgspec
from msgspec import Raw

from kvorum.errors import InvalidRequest, TooLarge
from kvorum.mvcc.keys.json_compare import NESTING_MAX, check_nesting
from kvorum.net.asgi import encode_json
from kvorum.rest.errors import MalformedJson
from kvorum.rest.schemas import Position, RequestBody

EMPTY_BODIES = (b"", b"{}")
"""What a route without a body accepts. Some HTTP libraries send an object with every POST."""
_UNKNOWN_NAMES_MAX: Final = 5
_POSITION: Final = re.compile(r" ?\(byte (\d+)\)$")
_WRONG_TYPE: Final = re.compile(r"Expected `([^`]+)`, got `([^`]+)`")
_WRONG_FIELD: Final = re.compile(r"Object (?:contains (unknown)|(missing) required) field `(.*)`")
_LONE_SURROGATE: Final = re.compile(rb"\\u[dD][89abAB][0-9a-fA-F]{2}(?!\\u[dD][c-fC-F])")
_JSON_TYPES: Final = {
    "str": "a string",
    "int": "an integer",
    "float": "a number",
    "bool": "true or false",
    "array": "an array",
    "object": "an object",
}
_BYTE_ORDER_MARKS: Final = {
    BOM_UTF8: "a byte order mark",
    BOM_UTF16_LE: "UTF-16",
    BOM_UTF16_BE: "UTF-16",
}
_OPAQUE_FIELDS: Final = ("value", "oldValue", "newValue")
"""Their JSON is stored or compared as sent, so duplicates inside them are allowed."""

_decoders: Final[dict[type, Any]] = {}
_decode_object: Final = msgspec.json.Decoder(dict[str, Raw]).decode
_decode_pairs: Final = JSONDecoder(object_pairs_hook=tuple, parse_int=str, parse_float=str).decode


def decode_body[Body: RequestBody](body: bytes, body_type: type[Body]) -> Body:
    """Decode a request body. Raises ``MalformedJson`` or ``InvalidRequest``."""
    try:
        if not body.isascii():
            body.decode()
        return cast("Body", _decode(body, body_type))
    except UnicodeDecodeError as error:
        reason, start = "not UTF-8", error.start
        if body.startswith(tuple(_BYTE_ORDER_MARKS)):
            reason, start = _syntax_error(body, "")
        raise _malformed(body, reason, start) from error
    except (msgspec.DecodeError, RecursionError) as error:
        try:  # The decoder's own depth limit depends on the Python version.
            check_nesting(body)
        except ValueError:
            raise InvalidRequest(f"the body is nested deeper than {NESTING_MAX} levels") from error
        reason, start = _syntax_error(body, str(error))
        raise _malformed(body, reason, start) from error


def json_value(raw: Raw, name: str, value_bytes_max: int) -> bytes:
    """Return the text of a decoded JSON value, after checking its size and depth."""
    value = bytes(raw)
    check_value_size(value, name, value_bytes_max)
    try:
        check_nesting(value)
    except ValueError as error:
        raise InvalidRequest(f"{name}: {error}") from error
    return value


def check_value_size(value: bytes, name: str, value_bytes_max: int) -> None:
    if len(value) > value_bytes_max:
        name = "the value" if name in ("value", "valueBase64") else name  # The request has one.
        raise TooLarge(f"{name} has {len(value)} bytes; a value may have at most {value_bytes_max}")


def _decode(body: bytes, body_type: type[RequestBody]) -> Any:
    decode = _decoders.get(body_type)
    if decode is None:
        decode = _decoders[body_type] = msgspec.json.Decoder(body_type).decode
    try:
        decoded = decode(body)
    except msgspec.ValidationError as error:
        raise InvalidRequest(_describe_mismatch(body, body_type, str(error))) from error
    encoded = encode_json(decoded)
    if encoded == body:  # As the Python client sends it.
        return decoded
    # The decoder keeps the last of two fields with the same name, so encoding the result yields
    # fewer quotes. Explicit defaults do that too, and quotes sent as \u0022 could hide it. Only
    # in these cases is the slow check needed.
    has_escaped_quotes = b"\\" in body and rb"\u0022" in body  # The first test is much faster.
    if has_escaped_quotes or body.count(b'"') != encoded.count(b'"'):
        duplicate = _find_duplicate(_decode_pairs(body.decode()), "")
        if duplicate:
            raise InvalidRequest(f"{duplicate} is given twice; give it once")
    return decoded


def _find_duplicate(node: object, path: str) -> str:
    """Return the path of the first duplicate field, or "". Objects are tuples of pairs."""
    if isinstance(node, list):
        for number, item in enumerate(node):
            if found := _find_duplicate(item, f"{path}[{number}]"):
                return found
        return ""
    names = set[str]()
    for name, child in node if isinstance(node, tuple) else ():
        child_path = f"{path}.{name}" if path else name
        if name in names:
            return child_path
        names.add(name)
        if name not in _OPAQUE_FIELDS and (duplicate := _find_duplicate(child, child_path)):
            return duplicate
    return ""


def _syntax_error(body: bytes, message: str) -> tuple[str, int]:
    """Return the reason and the byte offset of a syntax error, given msgspec's message."""
    for mark, encoding in _BYTE_ORDER_MARKS.items():
        if body.startswith(mark):
            return f"{encoding}; send UTF-8 without a byte order mark", 0
    if b"\0" in body[:4]:
        return "UTF-16 or UTF-32; send UTF-8", 0
    position = _POSITION.search(message)
    if position is not None:
        return message[: position.start()].removeprefix("JSON is malformed: "), int(position[1])
    surrogate = _LONE_SURROGATE.search(body)
    if surrogate is not None:  # The decoder looks for the second half beyond the end.
        return "half of a surrogate pair", surrogate.start()
    return "unexpected end of input", len(body)


def _malformed(body: bytes, reason: str, byte: int) -> MalformedJson:
    line_start = body.rfind(b"\n", 0, byte) + 1
    line = body.count(b"\n", 0, byte) + 1
    column = len(body[line_start:byte].decode("utf-8", "replace")) + 1
    return MalformedJson(
        f"the body is not valid JSON: {reason} at byte {byte} (line {line}, column {column})",
        Position(byte=byte, line=line, column=column),
    )


def _describe_mismatch(body: bytes, body_type: type[RequestBody], message: str) -> str:
    """List all missing and unknown top-level fields, or else rephrase msgspec's message.

    Raises ``msgspec.DecodeError`` if the rest of the body is not JSON.
    """
    try:
        given = _decode_object(body)
    except msgspec.ValidationError:
        return f"the body must be a JSON object, such as {encode_json(body_type.example).decode()}"
    fields = {field.encode_name: field.required for field in msgspec.structs.fields(body_type)}
    problems = [f"missing {name!r}" for name in fields if fields[name] and name not in given]
    unknown = [name[:64] for name in given if name not in fields]
    if not problems and not unknown:
        return _rephrase(message)
    problems += [f"unknown {name!r}" for name in unknown[:_UNKNOWN_NAMES_MAX]]
    if len(unknown) > _UNKNOWN_NAMES_MAX:
        problems.append(f"{len(unknown) - _UNKNOWN_NAMES_MAX} more unknown")
    return f"the body has invalid fields: {', '.join(problems)}; its fields are {', '.join(fields)}"


def _rephrase(message: str) -> str:
    """Rewrite a msgspec validation error so that it starts with the path and uses JSON's terms."""
    message, _, path = message.partition(" - at `$")
    path = path.rstrip("`").lstrip(".")[:100] or "the body"
    types = _WRONG_TYPE.fullmatch(message)
    if types is not None:
        return f"{path} must be {_json_types(types[1])}, not {_json_types(types[2])}"
    message = _WRONG_FIELD.sub(r"\1\2 field '\3'", message)
    return f"{path}: {message[:200]}"


def _json_types(types: str) -> str:
    return " or ".join([_JSON_TYPES.get(name, name) for name in types.split(" | ")])
