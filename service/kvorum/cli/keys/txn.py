"""The `kvorum txn` command and the parser for its line-based syntax."""

import json
import re
from argparse import ArgumentTypeError
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from io import StringIO
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Raw

from kvorum.cli.declarations import CommandArguments, WriteArguments
from kvorum.cli.keys.values import (
    as_string,
    lenient,
    read_file,
    text_of,
    warn_if_empty,
    warn_of_file,
)
from kvorum.cli.keys.verdicts import show_verdicts
from kvorum.cli.output import as_fields, json_block, printable, printable_key, shortened, value_text
from kvorum.cli.parsers.common import duration_s
from kvorum.cli.replays import is_replay, replay_text, warn_of_replay
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console, Exit
from kvorum.cli.wildcards import warn_of_wildcard
from kvorum.client.errors import ClientError
from kvorum.client.model import OpResult, TxnResult
from kvorum.client.tool_client import ToolClient
from kvorum.client.txn import Comparison, Delete, Get, Operation, Put, Write
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import STANDARD_INPUT, with_home
from kvorum.util.text import json_text

# --- Line-based syntax -----------------------------------------------------------------------
#
# The parser converts the syntax described in `kvorum txn --help` to the body of `POST /txn`. A key
# or ID is a word without spaces, or a JSON string. A value is the rest of the line: JSON if it is
# valid, otherwise a string. JSON followed by more text, and a compared string followed by a comment
# or another condition, are rejected, because they would silently become one string. Any other
# quotes are part of the text, which gets a warning if they seem to be meant as delimiters.

Fields = dict[str, Any]

_TARGETS = {
    "value": "value",
    "version": "version",
    "create-revision": "createRevision",
    "mod-revision": "modRevision",
    "lease": "lease",
}
_LIVES: dict[str, Callable[[str], object]] = {"ttl": duration_s, "lease": str}
"""The options of `put`, with their parsers."""
_OPERATORS = ("=", "!=", "<", ">")
_A_WORD = r'("(?:[^"\\]|\\.)*"|\S+)'
_WORD = re.compile(rf"\s*{_A_WORD}\s*")
_LAST_OPTION = re.compile(rf"(?:^|\s)--(ttl|lease)(?:(?:\s+|=){_A_WORD})?$")
_NOTE = r"\s\#"
_CONDITION = (
    rf"\sand\s+(?:(?:{'|'.join(_TARGETS)})\s+)?{_A_WORD}\s+(?:(?:!=|[=<>])\s|exists$|missing$)"
)
_MORE_THAN_TEXT = re.compile(f"{_NOTE}|{_CONDITION}")
_QUOTES = tuple("\"'`\u2018\u2019\u201c\u201d\u201e")
"""The quotes of JSON and shells, and those that word processors substitute for them."""


class TxnSyntaxError(ValueError):
    """A syntax error in a transaction. The message has the line number."""


class _Line:
    """A tokenizer for one line. ``rest`` is the text not yet consumed."""

    def __init__(self, text: str, warn: Callable[[str], None] = lambda _: None) -> None:
        self.warn = warn
        self.rest = text.strip()
        self.value_text = ""
        self.misquoted: list[str] = []  # The words and values whose quotes are taken as text.

    def word(self, what: str) -> str:
        """Consume the next word or JSON string. ``what`` names it in the error if it is missing."""
        found = _WORD.match(self.rest)
        if found is None:
            raise ValueError(f"{what} is missing")
        self.rest = self.rest[found.end() :]
        word = found[1]
        if word.startswith('"'):
            return str(json.loads(word))
        if word.startswith(_QUOTES) or word.endswith(_QUOTES):
            self.misquoted.append(word)
        return word

    def options(self, **known: Callable[[str], Any]) -> Fields:
        """Consume the line's leading ``--name value`` options, and return their parsed values.

        ``known`` maps option names to parsers. An option whose parser is ``bool`` takes no value.
        """
        found: Fields = {}
        while self.rest.startswith("--"):
            name = self.word("an option").removeprefix("--")
            if name not in known:
                allowed = ", ".join(f"--{option}" for option in known)
                raise ValueError(f"unknown option --{name}; allowed here: {allowed or 'none'}")
            found[name] = True if known[name] is bool else known[name](self.word(f"--{name}"))
        return found

    def options_at_end(self, **known: Callable[[str], object]) -> Fields:
        """Consume options that follow the value, unless they are part of a valid JSON value."""
        found: Fields = {}
        while not _is_json(self.rest) and (option := _LAST_OPTION.search(self.rest)):
            self.rest = self.rest[: option.start()].rstrip()
            name = option[1]
            found.setdefault(name, known[name](_Line(option[2] or "").word(f"--{name}")))
        return found

    def value(self) -> Raw:
        """Consume the rest of the line as a value, and return it as JSON text."""
        if not self.rest:
            raise ValueError("the value is missing")
        if _starts_with_json(self.rest):
            raise ValueError(
                "unexpected text after the value; quote a value with spaces as a JSON string"
            )
        self.value_text, self.rest = self.rest, ""
        if _has_stray_quotes(self.value_text):
            self.misquoted.append(self.value_text)
        return Raw(lenient(self.value_text))

    def end(self) -> None:
        if self.rest:
            raise ValueError(f"unexpected {self.rest!r} at the end of the line")


def _is_json(text: str) -> bool:
    with suppress(ValueError):
        return bool(json_text(text))
    return False


def _has_stray_quotes(value: str) -> bool:
    """Return whether a value that is not JSON starts with a quote, or leaves a double quote open.

    A single quote elsewhere is usually an apostrophe.
    """
    is_unclosed = value.replace('\\"', "").count('"') % 2 == 1
    return (value.startswith(_QUOTES) or is_unclosed) and not _is_json(value)


def _quote_warning(number: int, text: str) -> str:
    return (
        f"kvorum: line {number}: the quotes in {shortened(printable(text), 80)} are part of the "
        "text, because it is not a valid JSON string; to quote a key or a value, write it as one, "
        'such as "a b"'
    )


def _starts_with_json(text: str) -> bool:
    """Return whether ``text`` starts with a JSON value followed by whitespace.

    This holds for ``5 and b = 9``, but not for ``2026-01-01 10:00``.
    """
    with suppress(ValueError, RecursionError):
        _, end = json.JSONDecoder().raw_decode(text)
        json_text(text[:end])  # rejects NaN
        return text[end : end + 1].isspace()
    return False


def parse_txn(
    text: str,
    warn: Callable[[str], None] = lambda _: None,
    warn_of_quotes: Callable[[str], None] = lambda _: None,
) -> Fields:
    """Parse the line-based syntax into a `POST /txn` body. Raises :class:`TxnSyntaxError`."""
    txn: Fields = {"compare": [], "then": [], "else": []}
    branch = "then"
    for number, written in enumerate(StringIO(text, newline=None), 1):
        line = _Line(written, warn)
        if not line.rest or line.rest.startswith("#"):
            continue
        try:
            branch = _read(line, txn, branch)
            line.end()
        except (ValueError, ArgumentTypeError) as error:
            raise TxnSyntaxError(f"line {number}: {error}") from error
        warn_of_file(line.value_text, "double quotes", warn)
        for misquoted in line.misquoted:
            warn_of_quotes(_quote_warning(number, misquoted))
    if not txn["compare"] and not txn["then"]:
        raise TxnSyntaxError("the transaction is empty; see `kvorum txn --help` for the syntax")
    if txn["else"] and not txn["compare"]:
        raise TxnSyntaxError("`else` without an `if`")
    return txn


def _read(line: _Line, txn: Fields, branch: str) -> str:
    """Parse one line into ``txn``, and return the branch ("then" or "else") for the next line."""
    match line.word("a word"):
        case "if" | "and" if not txn["then"] and branch == "then":
            txn["compare"].append(_compare(line))
        case "if" | "and":
            raise ValueError("conditions must come before operations")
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
            raise ValueError(
                f"unexpected {word!r}; expected if, then, else, put, delete or get, in that order"
            )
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
    """Return whether ``rest`` is "exists" or "missing", or starts with a comparison operator.

    If so, the preceding word is a key: `if version = 3` compares the key "version".
    """
    return rest in ("exists", "missing") or (rest.split() or [""])[0] in _OPERATORS


def _comparison(line: _Line, key: str, target: str) -> Fields:
    operator = line.word("=, !=, < or >")
    if operator not in _OPERATORS:
        raise ValueError(f"{operator!r} is not =, !=, < or >")
    value: object
    match target:
        case "value":
            value = _compared(line)
        case "lease":
            value = line.word("the lease ID")
        case _:
            value = _whole(line.word("a number"))
    return {"key": key, "target": target, "op": operator, "value": value}


def _compared(line: _Line) -> Raw:
    text = line.rest
    value = line.value()
    if bytes(value) == as_string(text) and _MORE_THAN_TEXT.search(text):
        raise ValueError(
            "unexpected text after the value; put each condition and comment on its own line, or "
            "quote the value as a JSON string"
        )
    return value


def _put(line: _Line) -> Fields:
    """Parse a `put` statement. Its options may precede the key or follow the value."""
    options = line.options(**_LIVES)
    key = line.word("the key")
    options |= line.options_at_end(**_LIVES)
    put: Fields = {"key": key}
    if line.rest.startswith("--file "):
        file = Path(line.options(file=with_home)["file"])
        put["valueBase64"] = raw = read_file(file)
        warn_if_empty(raw, file, line.warn)
    else:
        put["value"] = line.value()
    if "ttl" in options:
        put["ttlSeconds"] = options["ttl"]
    return put | ({"lease": options["lease"]} if "lease" in options else {})


def _get(line: _Line) -> Fields:
    """Parse a `get` statement. Its options may precede the key, and --limit may follow it."""
    options = line.options(prefix=bool, limit=_whole)
    selector = _selector(line, options)
    options |= line.options(limit=_whole)
    return selector | ({"limit": options["limit"]} if "limit" in options else {})


def _selector(line: _Line, options: Fields) -> Fields:
    return {"prefix" if options.get("prefix") else "key": line.word("the key")}


def _whole(text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        raise ValueError(f"{text!r} is not a non-negative integer")
    return int(text)


# --- The command -----------------------------------------------------------------------------

_KINDS: Mapping[str, type[Put | Delete | Get]] = {"put": Put, "delete": Delete, "get": Get}


class _Wire(msgspec.Struct, forbid_unknown_fields=True):
    """The outline of a `POST /txn` body. The node validates the contents."""

    compare: list[dict[str, msgspec.Raw]] = []
    then: list[dict[str, dict[str, msgspec.Raw]]] = []
    otherwise: list[dict[str, dict[str, msgspec.Raw]]] = msgspec.field(name="else", default=[])


class TxnArguments(WriteArguments):
    file: Path | None


@with_client
def run_txn(client: ToolClient, arguments: TxnArguments, console: Console) -> int:
    quote_warnings: list[str] = []
    fields = _parse(_text(arguments, console), console, quote_warnings.append)
    then, otherwise = (_operations(fields[branch]) for branch in ("then", "else"))
    when = [Comparison(compare) for compare in fields["compare"]]
    done = client.txn(when=when, then=then, otherwise=otherwise, request_id=arguments.request_id)
    for warning in quote_warnings:  # They come last, so that a JSON error is alone on stderr.
        console.warn(warning)
    warn_of_replay(done, arguments, console)
    branch = then if done.succeeded else otherwise
    _show(done, branch, arguments, console.outliving_reader())
    writes = [operation.fields for operation in branch if isinstance(operation, Write)]
    keys = [_decoded(write["key"]) for write in writes if "key" in write]
    ranges = {_decoded(write.get("prefix", "")) for write in writes if "key" not in write}
    prefix = "" if len(ranges) > 1 else next(iter(ranges), None)
    show_verdicts(
        client, arguments.invocation, console, keys=keys, prefix=prefix, revision=done.revision
    )
    return Exit.DONE if done.succeeded else Exit.CONFLICT


def _decoded(name: object) -> str:
    """Return an operation's key or prefix, which the JSON syntax leaves encoded."""
    return msgspec.json.decode(name, type=str) if isinstance(name, msgspec.Raw) else str(name)


def _text(arguments: TxnArguments, console: Console) -> str:
    if arguments.file is None or str(arguments.file) == STANDARD_INPUT:
        return text_of(console.stdin.buffer.read(), " of the transaction")
    return text_of(read_file(arguments.file), " of the transaction")


def _parse(text: str, console: Console, warn_of_quotes: Callable[[str], None]) -> Mapping[str, Any]:
    """Parse a transaction in JSON or line-based syntax into ``compare``, ``then`` and ``else``."""
    try:
        if not text.lstrip().startswith("{"):
            return parse_txn(text, console.warn, warn_of_quotes)
        wire = msgspec.json.decode(text.encode(), type=_Wire)
    except (TxnSyntaxError, msgspec.DecodeError) as error:
        raise InvalidOption(f"invalid transaction: {error}") from error
    return {"compare": wire.compare, "then": wire.then, "else": wire.otherwise}


def _operations(given: Sequence[Mapping[str, Mapping[str, object]]]) -> list[Operation]:
    for fields in given:
        if len(fields) != 1 or not fields.keys() <= _KINDS.keys():
            named = " and ".join(fields) or "nothing"
            raise InvalidOption(
                f"invalid operation: expected one of put, delete or get, not {named}"
            )
    return [_KINDS[kind](inner) for fields in given for kind, inner in fields.items()]


def _show(
    done: TxnResult, operations: Sequence[Operation], arguments: CommandArguments, console: Console
) -> None:
    try:
        results = tuple(done.results)
    except ClientError as forgotten:
        console.warn(f"kvorum: {forgotten}")
        results = ()
    pairs = list(zip(operations, results, strict=False))
    for operation, result in pairs:
        if "prefix" in operation.fields and not (result.deleted or result.items):
            warn_of_wildcard(_decoded(operation.fields["prefix"]), console)
    replayed = is_replay(done, arguments)
    if arguments.output == "json":
        head = {"succeeded": done.succeeded, "revision": done.revision, "replayed": replayed}
        shown = [_result_fields(operation, result) for operation, result in pairs]
        console.say(json_block({**head, "requestId": done.request_id, "results": shown}))
        return
    branch = "the conditions hold" if done.succeeded else "the conditions do not hold"
    summary = f"{branch}; revision {done.revision}"
    if arguments.output != "raw":
        console.say(replay_text(summary) if replayed else summary)
    # In a replay, the node counts the keys that this request selects, not those that were deleted.
    shows_counts = not replayed or arguments.output == "raw"
    for operation, result in pairs:
        if isinstance(operation, Delete) and shows_counts:
            console.say(f"deleted {result.deleted}")
        elif isinstance(operation, Get):
            for item in result.items:
                console.say(f"{printable_key(item.key)} = {printable(value_text(item))}")


def _result_fields(operation: Operation, result: OpResult) -> dict[str, object]:
    if isinstance(operation, Put):
        return {"put": {}}
    if isinstance(operation, Delete):
        return {"delete": {"deleted": result.deleted}}
    return {"get": {"items": [as_fields(item) for item in result.items], "more": result.more}}
