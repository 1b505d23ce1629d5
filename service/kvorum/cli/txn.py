"""`kvorum txn`: from a file, or from standard input."""

import json
import re
from argparse import ArgumentTypeError, Namespace
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from io import StringIO
from typing import Any

import msgspec
from msgspec import Raw

from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import failed, wrong_usage
from kvorum.cli.output import as_fields, json_block, printable, value_text
from kvorum.cli.parsers.common import duration_s
from kvorum.cli.session import asks, warn_of_replay
from kvorum.cli.values import STANDARD_INPUT, as_string, json_text, lenient
from kvorum.client import Client
from kvorum.client.errors import ClientError
from kvorum.client.model import OpResult, TxnResult
from kvorum.client.txn import Comparison, Delete, Get, Operation, Put
from kvorum.saved_text import decoded

# --- txn_syntax:
# Transactions line by line, as `kvorum txn --help` describes them, into the form of `POST /txn`.
#
# ::
#
#     if version config/a = 3
#     put config/a {"rate": 100} --ttl 30s
#     else
#     get config/a
#
# A key or an id is a word without blanks, or a JSON string; a value is the rest of its line: JSON
# if it can be read so, else a text. What looks like JSON and more, or like a text and another
# condition, is refused: it would be compared or stored as one text.

Fields = dict[str, Any]

_TARGETS = {
    "value": "value",
    "version": "version",
    "create-revision": "createRevision",
    "mod-revision": "modRevision",
    "lease": "lease",
}
_LIVES: dict[str, Callable[[str], object]] = {"ttl": duration_s, "lease": str}
"""Options of `put`."""
_OPERATORS = ("=", "!=", "<", ">")
_A_WORD = r'("(?:[^"\\]|\\.)*"|\S+)'
_WORD = re.compile(rf"\s*{_A_WORD}\s*")
_LAST_OPTION = re.compile(rf"(?:^|\s)--(ttl|lease)(?:(?:\s+|=){_A_WORD})?$")
_NOTE = r"\s\#"
_CONDITION = (
    rf"\sand\s+(?:(?:{'|'.join(_TARGETS)})\s+)?{_A_WORD}\s+(?:(?:!=|[=<>])\s|exists$|missing$)"
)
_MORE_THAN_TEXT = re.compile(f"{_NOTE}|{_CONDITION}")


class TxnSyntaxError(ValueError):
    """The text names the line, and what is expected there."""


class _Line:
    """What is left of a line."""

    def __init__(self, text: str) -> None:
        self.rest = text.strip()

    def word(self, what: str) -> str:
        """The next word; a JSON string without its quotes."""
        found = _WORD.match(self.rest)
        if found is None:
            raise ValueError(f"{what} is missing")
        self.rest = self.rest[found.end() :]
        word = found[1]
        return str(json.loads(word)) if word.startswith('"') else word

    def options(self, **known: Callable[[str], object]) -> Fields:
        """Words that begin with ``--``, each with its argument unless it is a flag."""
        found: Fields = {}
        while self.rest.startswith("--"):
            name = self.word("an option").removeprefix("--")
            if name not in known:
                allowed = ", ".join(f"--{one}" for one in known)
                raise ValueError(f"--{name} is unknown here; there is {allowed or 'no option'}")
            found[name] = True if known[name] is bool else known[name](self.word(f"--{name}"))
        return found

    def options_at_end(self, **known: Callable[[str], object]) -> Fields:
        """Those behind a value, as on a command line; JSON may end with the same characters."""
        found: Fields = {}
        while not _is_json(self.rest) and (option := _LAST_OPTION.search(self.rest)):
            self.rest = self.rest[: option.start()].rstrip()
            name = option[1]
            found.setdefault(name, known[name](_Line(option[2] or "").word(f"--{name}")))
        return found

    def value(self) -> Raw:
        """All the rest, as JSON text."""
        if not self.rest:
            raise ValueError("the value is missing")
        if _is_json_and_more(self.rest):
            raise ValueError(
                "there is more after the value; write text with blanks as a JSON string"
            )
        rest, self.rest = self.rest, ""
        return Raw(lenient(rest))

    def end(self) -> None:
        if self.rest:
            raise ValueError(f"{self.rest!r} is too much")


def _is_json(text: str) -> bool:
    with suppress(ValueError):
        return bool(json_text(text))
    return False


def _is_json_and_more(text: str) -> bool:
    """Such as ``5 and b = 9``, but not ``2026-01-01 10:00``."""
    with suppress(ValueError, RecursionError):
        _, end = json.JSONDecoder().raw_decode(text)
        json_text(text[:end])  # NaN is none
        return text[end : end + 1].isspace()
    return False


def parse_txn(text: str) -> Fields:
    """``compare``, ``then`` and ``else``; raises :class:`TxnSyntaxError`."""
    txn: Fields = {"compare": [], "then": [], "else": []}
    branch = "then"
    for number, written in enumerate(StringIO(text, newline=None), 1):
        line = _Line(written)
        if not line.rest or line.rest.startswith("#"):
            continue
        try:
            branch = _read(line, txn, branch)
            line.end()
        except (ValueError, ArgumentTypeError) as error:
            raise TxnSyntaxError(f"line {number}: {error}") from error
    if not txn["compare"] and not txn["then"]:
        raise TxnSyntaxError("the transaction is empty; `kvorum txn --help` shows the form")
    if txn["else"] and not txn["compare"]:
        raise TxnSyntaxError("there is an `else` without an `if`")
    return txn


def _read(line: _Line, txn: Fields, branch: str) -> str:
    """Takes one line in; the branch that the next one belongs to."""
    match line.word("a word"):
        case "if" | "and" if not txn["then"] and branch == "then":
            txn["compare"].append(_compare(line))
        case "if" | "and":
            raise ValueError("conditions come before everything else")
        case "then" if branch == "then" and not txn["then"]:
            pass
        case "else" if branch == "then":
            return "else"
        case "put":
            txn[branch].append({"put": _put(line)})
        case "delete":
            txn[branch].append({"delete": _selector(line, line.options(prefix=bool))})
        case "get":
            txn[branch].append({"get": _get(line)})
        case word:
            raise ValueError(f"{word!r} is not if, then, else, put, delete or get at its place")
    return branch


def _compare(line: _Line) -> Fields:
    first = line.word("a condition")
    if first in _TARGETS and not _is_condition(line.rest):
        return _comparison(line, line.word("the key"), _TARGETS[first])
    if line.rest in ("exists", "missing"):
        exists = line.word("") == "exists"
        return {"key": first, "target": "exists", "op": "=", "value": exists}
    return _comparison(line, first, "value")


def _is_condition(rest: str) -> bool:
    """After a key that is called like a target: `if version = 3` compares the key "version"."""
    return rest in ("exists", "missing") or rest.split(maxsplit=1)[:1] in (
        [op] for op in _OPERATORS
    )


def _comparison(line: _Line, key: str, target: str) -> Fields:
    operator = line.word("=, !=, < or >")
    if operator not in _OPERATORS:
        raise ValueError(f"{operator!r} is not =, !=, < or >")
    value: object
    match target:
        case "value":
            value = _compared(line)
        case "lease":
            value = line.word("the lease's id")
        case _:
            value = _whole(line.word("a number"))
    return {"key": key, "target": target, "op": operator, "value": value}


def _compared(line: _Line) -> Raw:
    text = line.rest
    value = line.value()
    if bytes(value) == as_string(text) and _MORE_THAN_TEXT.search(text):
        raise ValueError(
            "there is more after the value; each condition and note has a line of its own, and "
            "text like this is written as a JSON string"
        )
    return value


def _put(line: _Line) -> Fields:
    """Options stand before the key or after the value."""
    options = line.options(**_LIVES)
    key = line.word("the key")
    options |= line.options_at_end(**_LIVES)
    put: Fields = {"key": key, "value": line.value()}
    if "ttl" in options:
        put["ttlSeconds"] = options["ttl"]
    return put | ({"lease": options["lease"]} if "lease" in options else {})


def _get(line: _Line) -> Fields:
    """Options stand before the key or after it."""
    options = line.options(prefix=bool, limit=_whole)
    selector = _selector(line, options)
    options |= line.options(limit=_whole)
    return selector | ({"limit": options["limit"]} if "limit" in options else {})


def _selector(line: _Line, options: Fields) -> Fields:
    return {"prefix" if options.get("prefix") else "key": line.word("the key")}


def _whole(text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        raise ValueError(f"{text!r} is no whole number")
    return int(text)


# --- transacting

_KINDS: Mapping[str, type[Put] | type[Delete] | type[Get]] = {
    "put": Put,
    "delete": Delete,
    "get": Get,
}


class _Wire(msgspec.Struct, forbid_unknown_fields=True):
    """The form of `POST /txn`; what is inside is the node's to judge."""

    compare: list[dict[str, msgspec.Raw]] = []
    then: list[dict[str, dict[str, msgspec.Raw]]] = []
    otherwise: list[dict[str, dict[str, msgspec.Raw]]] = msgspec.field(name="else", default=[])


@asks
def run_txn(client: Client, arguments: Namespace, console: Console) -> int:
    fields = _parse(_text(arguments, console))
    then, otherwise = (_operations(fields[branch]) for branch in ("then", "else"))
    done = client.txn(
        when=[Comparison(compare) for compare in fields["compare"]],
        then=then,
        otherwise=otherwise,
        request_id=arguments.request_id,
    )
    warn_of_replay(done, arguments, console)
    _show(done, then if done.succeeded else otherwise, arguments, console)
    return Exit.DONE if done.succeeded else Exit.CONFLICT


def _text(arguments: Namespace, console: Console) -> str:
    try:
        if arguments.file is None or str(arguments.file) == STANDARD_INPUT:
            return decoded(console.stdin.buffer.read())
        return decoded(arguments.file.read_bytes())
    except UnicodeDecodeError as error:
        raise wrong_usage(f"byte {error.start} of the transaction is not UTF-8") from error
    except OSError as error:
        raise failed(f"{arguments.file} cannot be read: {error.strerror}") from error


def _parse(text: str) -> Mapping[str, Any]:
    """Either form, as ``compare``, ``then`` and ``else``."""
    try:
        if not text.lstrip().startswith("{"):
            return parse_txn(text)
        wire = msgspec.json.decode(text.encode(), type=_Wire)
    except (TxnSyntaxError, msgspec.DecodeError) as error:
        raise wrong_usage(f"this is no transaction: {error}") from error
    return {"compare": wire.compare, "then": wire.then, "else": wire.otherwise}


def _operations(given: Sequence[Mapping[str, Mapping[str, object]]]) -> list[Operation]:
    for fields in given:
        if len(fields) != 1 or not fields.keys() <= _KINDS.keys():
            named = " and ".join(fields) or "nothing"
            raise wrong_usage(f"this is no operation: one of put, delete and get, not {named}")
    return [_KINDS[kind](inner) for fields in given for kind, inner in fields.items()]


def _show(
    done: TxnResult, operations: Sequence[Operation], arguments: Namespace, console: Console
) -> None:
    try:
        results = tuple(done.results)
    except ClientError as forgotten:
        console.warn(f"kvorum: {forgotten}")
        results = ()
    if arguments.output == "json":
        console.say(json_block(_as_fields(done, operations, results)))
        return
    branch = "the conditions hold" if done.succeeded else "the conditions do not hold"
    if arguments.output != "raw":
        console.say(f"{branch}; revision {done.revision}")
    for operation, result in zip(operations, results, strict=False):
        for line in _lines(operation, result):
            console.say(line)


def _lines(operation: Operation, result: OpResult) -> list[str]:
    match operation:
        case Put():
            return []
        case Delete():
            return [f"deleted {result.deleted}"]
        case _:
            return [
                f"{printable(item.key)} = {printable(value_text(item))}" for item in result.items
            ]


def _as_fields(
    done: TxnResult, operations: Sequence[Operation], results: Sequence[OpResult]
) -> dict[str, object]:
    shown: list[object] = []
    for operation, result in zip(operations, results, strict=False):
        match operation:
            case Put():
                shown.append({"put": {}})
            case Delete():
                shown.append({"delete": {"deleted": result.deleted}})
            case Get():
                items = [as_fields(item) for item in result.items]
                shown.append({"get": {"items": items, "more": result.more}})
    return {
        "succeeded": done.succeeded,
        "revision": done.revision,
        "requestId": done.request_id,
        "results": shown,
    }
