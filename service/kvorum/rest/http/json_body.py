"""JSON bodies: bounded, strict, values kept as the bytes that were sent.

What a body may say is told by a :class:`Shape`; its errors name the field by its place, as
in ``then[3].put.ttlSeconds``.

``msgspec.Raw`` skips over a value, but its skipping checks everything that
RFC 8259 asks for (numbers, escapes, surrogate pairs, control characters, no NaN)
except that strings are UTF-8 and that nesting has a limit. Both are checked here.
"""

import re
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE
from collections.abc import Callable, Iterable
from json import JSONDecoder
from typing import Generic, TypeVar

import msgspec
from msgspec import Raw

from kvorum.errors import InvalidRequest, TooLarge
from kvorum.mvcc.json_compare import NESTING_MAX, check_nesting
from kvorum.rest.http.request_errors import MalformedJson, Position

ENVELOPE_BYTES_MAX = 4096  # names, braces and white space around the values
_NAMES_SHOWN_MAX = 5
_NAME_SHOWN_MAX = 64  # characters
_PLACE_SHOWN_MAX = 100
_MESSAGE_SHOWN_MAX = 200

_POSITION = re.compile(r" ?\(byte (\d+)\)$")
_KINDS = re.compile(r"Expected `([^`]+)`, got `([^`]+)`")
_FIELD_FAULTS = (
    (re.compile(r"Object contains unknown field `(.*)`"), r"there is no field '\1' here"),
    (re.compile(r"Object missing required field `(.*)`"), r"the field '\1' is missing"),
)
_JSON_TERMS = {
    "str": "a string",
    "int": "a whole number",
    "float": "a number",
    "bool": "true or false",
    "array": "an array",
    "object": "an object",
}
_MARKS = {
    BOM_UTF8: "a byte order mark",
    BOM_UTF16_LE: "UTF-16",
    BOM_UTF16_BE: "UTF-16",
}
"""Invisible, so they are named."""
_VALUES = ("value", "oldValue", "newValue")
"""Members whose JSON is stored or compared as it was sent."""
_LONE_SURROGATE = re.compile(rb"\\u[dD][89abAB][0-9a-fA-F]{2}(?!\\u[dD][c-fC-F])")


_Fields = TypeVar("_Fields")


class Shape(Generic[_Fields]):
    """A kind of body: what it decodes to, and how errors describe it.

    ``text`` shows the required members as JSON, with their names in quotes; ``optional``
    names those that may be there as well. Fields with defaults other than ``UNSET`` belong to
    structs with ``omit_defaults``: :func:`decoded` compares them with the body.
    """

    __slots__ = ("decode", "names", "required", "text")

    def __init__(
        self, fields: type[_Fields], text: str, *optional: str, choice: bool = False
    ) -> None:
        """With ``choice`` none of them is required by itself."""
        self.decode: Callable[[bytes], _Fields] = msgspec.json.Decoder(fields).decode
        self.text = text
        named = tuple(re.findall(r'"(\w+)":', text))
        self.required = () if choice else named
        self.names = frozenset((*named, *optional))

    def missing(self, members: Iterable[str]) -> list[str]:
        """Required names that are not there; ``valueBase64`` stands for ``value``."""
        there = {name.removesuffix("Base64") for name in members} | set(members)
        return [name for name in self.required if name not in there]


_members_decoder = msgspec.json.Decoder(dict[str, Raw]).decode
_decode_pairs = JSONDecoder(object_pairs_hook=tuple, parse_int=str, parse_float=str).decode
_encode = msgspec.json.Encoder().encode


def body_bytes_max(values: int, value_bytes_max: int) -> int:
    """How long a body with so many values can be."""
    return values * value_bytes_max + ENVELOPE_BYTES_MAX


def checked_json(raw: Raw, name: str, value_bytes_max: int) -> bytes:
    """The text of a value that the decoder has seen; raises ``InvalidRequest``, ``TooLarge``."""
    value = bytes(raw)
    if len(value) > value_bytes_max:
        raise TooLarge(f"{name} has {len(value)} bytes; a value may have at most {value_bytes_max}")
    try:
        check_nesting(value)
    except ValueError as error:
        raise InvalidRequest(f"{name}: {error}") from error
    return value


def decoded(body: bytes, shape: Shape[_Fields]) -> _Fields:
    """Raises ``InvalidRequest``, which names what is wrong, and where."""
    try:
        if not body.isascii():
            body.decode()
        return _shaped(body, shape)
    except UnicodeDecodeError as error:
        reason, start = "not UTF-8", error.start
        if body.startswith(tuple(_MARKS)):
            reason, start = _reason(body, "")
        raise _malformed(body, reason, start, shape.text) from error
    except (msgspec.DecodeError, RecursionError) as error:
        if _nests_too_deep(body):  # how deep the decoder goes depends on the Python version
            raise InvalidRequest(f"the body is nested deeper than {NESTING_MAX} levels") from error
        raise _malformed(body, *_reason(body, str(error)), shape.text) from error


def _shaped(body: bytes, shape: Shape[_Fields]) -> _Fields:
    """A body of another shape may turn out not even to be JSON: raises as the decoder then."""
    try:
        fields = shape.decode(body)
    except msgspec.ValidationError as error:
        raise InvalidRequest(_wrong(body, shape, str(error))) from error
    # The decoder keeps the last of two members with one name: the other one's quotes are missing,
    # as are those of defaults that were sent. Quotes that were escaped could make up for them.
    has_escaped_quotes = b"\\" in body and rb"\u0022" in body  # the first is much faster
    if has_escaped_quotes or body.count(b'"') != _encode(fields).count(b'"'):
        repeated = _repeated(_decode_pairs(body.decode()))
        if repeated:
            raise InvalidRequest(f"{repeated} is given twice; give it once")
    return fields


def _repeated(part: object, place: str = "") -> str:
    """The place of the first member that its object has twice; "" if there is none.

    Objects are tuples of their members. What a value holds is the client's own business.
    """
    if isinstance(part, list):
        for number, item in enumerate(part):
            if found := _repeated(item, f"{place}[{number}]"):
                return found
        return ""
    names = set[str]()
    for name, member in part if isinstance(part, tuple) else ():
        inside = f"{place}.{name}" if place else name
        if name in names:
            return inside
        names.add(name)
        if name not in _VALUES and (repeated := _repeated(member, inside)):
            return repeated
    return ""


def _nests_too_deep(body: bytes) -> bool:
    try:
        check_nesting(body)
    except ValueError:
        return True
    return False


def _reason(body: bytes, message: str) -> tuple[str, int]:
    """What is wrong and at which byte, from the decoder's message."""
    position = _POSITION.search(message)
    for mark, encoding in _MARKS.items():
        if body.startswith(mark):
            return f"{encoding}; send UTF-8 without a byte order mark", 0
    if b"\0" in body[:4]:
        return "UTF-16 or UTF-32; send UTF-8", 0
    if position is not None:
        reason = message[: position.start()].removeprefix("JSON is malformed: ")
        return reason, int(position[1])
    surrogate = _LONE_SURROGATE.search(body)
    if surrogate is not None:  # the decoder looks for the other half beyond the end
        return "half of a surrogate pair", surrogate.start()
    return "it ends too early", len(body)


def _malformed(body: bytes, reason: str, byte: int, expected: str) -> MalformedJson:
    line_start = body.rfind(b"\n", 0, byte) + 1
    position = Position(
        byte=byte,
        line=body.count(b"\n", 0, byte) + 1,
        column=len(body[line_start:byte].decode("utf-8", "replace")) + 1,
    )
    return MalformedJson(
        f"the body is not valid JSON: {reason} at byte {position.byte} "
        f"(line {position.line}, column {position.column}); expected {expected}",
        position,
    )


def _wrong(body: bytes, shape: Shape[_Fields], message: str) -> str:
    """Names every missing and every unknown member, not only the first; or what is amiss inside."""
    try:
        members = _members_decoder(body).keys()
    except msgspec.ValidationError:
        return f"the body is JSON, but not an object; expected {shape.text}"
    missing = shape.missing(members)
    unknown = [name[:_NAME_SHOWN_MAX] for name in members if name not in shape.names]
    if not missing and not unknown:
        return _misplaced(message)
    problems = [f"missing {name!r}" for name in missing]
    problems += [f"unknown {name!r}" for name in unknown[:_NAMES_SHOWN_MAX]]
    if len(unknown) > _NAMES_SHOWN_MAX:
        problems.append(f"{len(unknown) - _NAMES_SHOWN_MAX} more unknown")
    return f"the body has the wrong fields: {', '.join(problems)}; expected {shape.text}"


def _misplaced(message: str) -> str:
    """The decoder's message, with the place first and in JSON's terms."""
    message, _, place = message.partition(" - at `$")
    place = place.rstrip("`").lstrip(".")[:_PLACE_SHOWN_MAX] or "the body"
    kinds = _KINDS.fullmatch(message)
    if kinds is not None:
        expected, found = (_in_json_terms(kind) for kind in kinds.groups())
        return f"{place} must be {expected}, not {found}"
    for pattern, words in _FIELD_FAULTS:
        message = pattern.sub(words, message)
    return f"{place}: {message[:_MESSAGE_SHOWN_MAX]}"


def _in_json_terms(kinds: str) -> str:
    return " or ".join(_JSON_TERMS.get(kind, kind) for kind in kinds.split(" | "))
