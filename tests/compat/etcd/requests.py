"""Parses the requests of a case. README.md describes the syntax."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message import Message

from kvorum.etcd.api import METHODS, Method
from kvorum.etcd.pb import etcd_pb2 as pb

ENDLESS = "∞"
_BYTES = re.compile(r"<(\d+) bytes>")
_REVISION = re.compile(r"r([+-]\d+)?")
_COMPARISON = re.compile(r"(\w+)\((.+)\) (\S+) (\S+)")
_RELATIONS = {"=": "EQUAL", ">": "GREATER", "<": "LESS", "!=": "NOT_EQUAL"}
_TARGETS = {"create": "create_revision", "mod": "mod_revision"}
"""The comparison targets whose operand field has a different name."""
_OPEN, _CLOSED, _QUOTES = "([{<", ")]}>", "\"'"


class Scope(NamedTuple):
    """The values that a request can refer to: the revision ``r``, and ``$NAME`` variables."""

    base: int = 0
    names: Mapping[str, str] = {}


class Request(NamedTuple):
    """A parsed request. ``within_s`` is its timeout."""

    method: Method
    message: Message
    within_s: float


def split(text: str, separator: str) -> list[str]:
    """Split ``text`` at each separator that is outside brackets and quotes."""
    parts, depth, quote = [""], 0, ""
    for position, letter in enumerate(text):
        if quote:
            quote = "" if letter == quote else quote
        elif letter in _QUOTES:
            quote = letter
        elif letter in _OPEN and not _is_relation(text, position):
            depth += 1
        elif letter in _CLOSED and not _is_relation(text, position):
            depth -= 1
        parts[-1] += letter
        if not depth and not quote and parts[-1].endswith(separator):
            parts[-1] = parts[-1].removesuffix(separator)
            parts.append("")
    return [part.strip() for part in parts if part.strip()]


def _is_relation(text: str, position: int) -> bool:
    return text[position] in "<>" and text[position - 1 : position + 2].strip() in _RELATIONS


def parse(text: str, scope: Scope) -> Request:
    """Parse a unary request, or the first request of a stream."""
    within_s = 10.0
    if text.startswith("briefly "):
        within_s, text = 0.5, text.removeprefix("briefly ")
    if text.startswith("txn("):
        return Request(METHODS["Txn"], _txn(text, scope), within_s)
    verb, *words = split(text, " ")
    if verb in _KEY_VERBS:
        name, message = _KEY_VERBS[verb](words, scope)
        return Request(METHODS[name], message, within_s)
    method = METHODS[verb]
    return Request(method, _filled(method.request(), words, scope), within_s)


# --- keys ------------------------------------------------------------------------------


def to_bytes(text: str) -> bytes:
    big = _BYTES.fullmatch(text)
    if big:
        return b"x" * int(big[1])
    return text.strip('"').encode().decode("unicode_escape").encode("latin-1")


def to_range(text: str) -> Mapping[str, Any]:
    """Parse ``a``, ``[a, b)`` or ``[a, ∞)`` into ``key`` and ``range_end``."""
    if not text.startswith("["):
        return {"key": to_bytes(text)}
    key, end = text[1:-1].split(", ")
    return {"key": to_bytes(key), "range_end": b"\0" if end == ENDLESS else to_bytes(end)}


def _put(words: Sequence[str], scope: Scope) -> tuple[str, Message]:
    key, _, value = words[0].partition("=")
    request = pb.PutRequest(key=to_bytes(key), value=to_bytes(value))
    return "Put", _filled(request, words[1:], scope)


def _get(words: Sequence[str], scope: Scope) -> tuple[str, Message]:
    return "Range", _filled(pb.RangeRequest(**to_range(words[0])), words[1:], scope)


def _delete(words: Sequence[str], scope: Scope) -> tuple[str, Message]:
    return "DeleteRange", _filled(pb.DeleteRangeRequest(**to_range(words[0])), words[1:], scope)


def _watch(words: Sequence[str], scope: Scope) -> tuple[str, Message]:
    create = _filled(pb.WatchCreateRequest(**to_range(words[0])), words[1:], scope)
    return "Watch", pb.WatchRequest(create_request=create)


_KEY_VERBS = {"put": _put, "get": _get, "delete": _delete, "watch": _watch}


# --- transactions ----------------------------------------------------------------------


def _txn(text: str, scope: Scope) -> pb.TxnRequest:
    """Parse ``txn(if …, … then …, … else …, …)``. Each of the three parts is optional."""
    parts: dict[str, str] = {}
    part = ""
    for word in split(text.removeprefix("txn(").removesuffix(")"), " "):
        if word in ("if", "then", "else"):
            part = word
            parts[part] = ""
        else:
            parts[part] += f" {word}"
    return pb.TxnRequest(
        compare=[_compare(each, scope) for each in _listed(parts.get("if", ""))],
        success=[_operation(each, scope) for each in _listed(parts.get("then", ""))],
        failure=[_operation(each, scope) for each in _listed(parts.get("else", ""))],
    )


def _listed(text: str) -> Iterator[str]:
    """Split a list, expanding ``129 × put k#=1`` to 129 items with ``#`` as the counter."""
    for each in split(text, ","):
        count, times, repeated = each.partition(" × ")
        if times:
            yield from (repeated.replace("#", str(number)) for number in range(int(count)))
        else:
            yield each


def _operation(text: str, scope: Scope) -> pb.RequestOp:
    if text == "{}":
        return pb.RequestOp()
    request = parse(text, scope).message
    kinds: Mapping[type[Message], str] = {
        pb.RangeRequest: "request_range",
        pb.PutRequest: "request_put",
        pb.DeleteRangeRequest: "request_delete_range",
        pb.TxnRequest: "request_txn",
    }
    operation: Mapping[str, Any] = {kinds[type(request)]: request}
    return pb.RequestOp(**operation)


def _compare(text: str, scope: Scope) -> pb.Compare:
    """Parse ``mod(a) = r+1`` or ``value([a, b)) > x``. The operator can also be a number."""
    match = _COMPARISON.fullmatch(text)
    assert match, f"{text!r} is not a comparison"
    target, keys, relation, operand = match.groups()
    compare = pb.Compare(**to_range(keys))
    compare.target = pb.Compare.CompareTarget.Value(target.upper())
    relation = _RELATIONS.get(relation, relation)
    _set(compare, "result", relation, scope)
    _set(compare, _TARGETS.get(target, target), operand, scope)
    return compare


# --- any message -----------------------------------------------------------------------


def _filled(message: Any, words: Sequence[str], scope: Scope) -> Any:
    """Set fields: ``name`` sets a flag, ``name=value`` any other. Lists and messages are JSON."""
    for word in words:
        name, equals, value = word.partition("=")
        _set(message, name, value if equals else "true", scope)
    return message


def _set(message: Any, name: str, text: str, scope: Scope) -> None:
    field = message.DESCRIPTOR.fields_by_name[name]
    for known, value in scope.names.items():
        text = text.replace(f"${known}", value)
    if field.is_repeated:
        getattr(message, name).extend(_scalar(field, each, scope) for each in json.loads(text))
    elif field.message_type is not None:
        for inner, value in json.loads(text).items():
            _set(getattr(message, name), inner, str(value), scope)
    else:
        setattr(message, name, _scalar(field, text, scope))


def _scalar(field: FieldDescriptor, text: str, scope: Scope) -> Any:
    revision = _REVISION.fullmatch(text)
    if field.type == field.TYPE_BYTES:
        return to_bytes(text)
    if field.type == field.TYPE_STRING:
        return text.strip('"')
    if field.type == field.TYPE_BOOL:
        return text == "true"
    if revision:
        return scope.base + int(revision[1] or 0)
    if field.enum_type is not None and text in field.enum_type.values_by_name:
        return field.enum_type.values_by_name[text].number
    return int(text)
