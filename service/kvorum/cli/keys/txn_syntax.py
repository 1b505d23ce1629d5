"""The line-based syntax of `kvorum txn`.

The parser converts the syntax described in `kvorum txn --help` to the body of `POST /txn`. A key
or ID is a word without spaces, or a JSON string. A value is the rest of the line: JSON if it is
valid, otherwise a string. JSON followed by more text, and a compared string followed by a comment
or another condition, are rejected, because they would silently become one string. So are other
quotes that seem to be meant as delimiters. No error quotes a line, which may hold a secret.
"""

import json
import re
from argparse import ArgumentTypeError
from collections.abc import Callable, Sequence
from contextlib import suppress
from io import StringIO
from os import PathLike
from pathlib import Path
from typing import Any

import msgspec
from msgspec import Raw

from kvorum.cli.declarations import duration_s
from kvorum.cli.keys.values import Value, json_or_string, read_file
from kvorum.cli.output import printable
from kvorum.cli.shell_commands import pattern_problem, prefix_problem
from kvorum.client.model import JSON_TYPE
from kvorum.util.saved_text import with_home
from kvorum.util.text import json_text

type Fields = dict[str, Any]
type Encode = Callable[[str, Value], Value]
"""Returns a value in the encoding of a key."""

TXN_BYTES_MAX = 16 << 20
"""The longest transaction, including its files. A node accepts at most 15 MiB."""
_STATEMENTS_MAX = 3 * 512
"""A node accepts 512 comparisons, and 512 operations in each branch."""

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
_A_WORD = r'("(?:[^"\\]|\\.)*+"|\S+)'
_WORD = re.compile(rf"\s*{_A_WORD}\s*")
_LAST_OPTION = re.compile(rf"(?:^|\s)--(ttl|lease)(?:(?:\s+|=){_A_WORD})?$")
_NOTE = r"\s\#"
_CONDITION = (
    rf"\sand\s+(?:(?:{'|'.join(_TARGETS)})\s+)?{_A_WORD}\s+(?:(?:!=|[=<>])\s|exists$|missing$)"
)
_MORE_THAN_TEXT = re.compile(f"{_NOTE}|{_CONDITION}")
_QUOTES = tuple("\"'`\u2018\u2019\u201c\u201d\u201e")
"""The quotes of JSON and shells, and those that word processors substitute for them."""
_QUOTE_IT = 'write it as one, such as "a b"'


class TxnSyntaxError(ValueError):
    """A syntax error in a transaction. The message has the line number."""


class _Line:
    """A tokenizer for one line. ``rest`` is the text not yet consumed."""

    def __init__(self, text: str) -> None:
        self.rest = text.strip()

    def word(self, what: str) -> str:
        """Consume the next word or JSON string. ``what`` names it in the error if it is missing."""
        found = _WORD.match(self.rest)
        if found is None:
            raise ValueError(f"{what} is missing")
        self.rest = self.rest[found.end() :]
        word = found[1]
        if word.startswith('"'):
            return msgspec.json.decode(word, type=str)
        if word.startswith(_QUOTES) or word.endswith(_QUOTES):
            raise ValueError(f"{what} has quotes, but is not a JSON string; {_QUOTE_IT}")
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
            _set(found, name, known[name] is bool or known[name](self.word(f"--{name}")))
        return found

    def options_at_end(self, found: Fields, **known: Callable[[str], object]) -> None:
        """Add the options that follow the value, unless they are part of a valid JSON value."""
        while not _is_json(self.rest) and (option := _LAST_OPTION.search(self.rest)):
            self.rest = self.rest[: option.start()].rstrip()
            name = option[1]
            _set(found, name, known[name](_Line(option[2] or "").word(f"--{name}")))

    def value(self) -> Value:
        """Consume the rest of the line as a value."""
        if not self.rest:
            raise ValueError("the value is missing")
        if _starts_with_json(self.rest):
            raise ValueError(
                "unexpected text after the value; quote a value with spaces as a JSON string"
            )
        text, self.rest = self.rest, ""
        if _has_stray_quotes(text):
            raise ValueError(f"the value has quotes, but is not a JSON string; {_QUOTE_IT}")
        return json_or_string(text, "write it as a JSON string")

    def end(self) -> None:
        if self.rest:
            raise ValueError("unexpected text at the end of the line")


def _set(options: Fields, name: str, value: object) -> None:
    if name in options or value == "":
        raise ValueError(f"--{name} must be given once, and must not be empty")
    options[name] = value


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


def _starts_with_json(text: str) -> bool:
    """Return whether ``text`` starts with a JSON value followed by whitespace.

    This holds for ``5 and b = 9``, but not for ``2026-01-01 10:00``.
    """
    with suppress(ValueError, RecursionError):
        _, end = json.JSONDecoder().raw_decode(text)
        json_text(text[:end])  # rejects NaN
        return text[end : end + 1].isspace()
    return False


def parse_txn(text: str, encode: Encode = lambda _key, value: value) -> Fields:
    """Parse the line-based syntax into a `POST /txn` body. Raises :class:`TxnSyntaxError`."""
    txn: Fields = {"compare": [], "then": [], "else": []}
    branch = "then"
    for number, written in enumerate(StringIO(text, newline=None), 1):
        line = _Line(written)
        if not line.rest or line.rest.startswith("#"):
            continue
        try:
            branch = _read(line, txn, branch)
            line.end()
            if sum(map(len, txn.values())) > _STATEMENTS_MAX:
                raise ValueError(f"it exceeds the limit of {_STATEMENTS_MAX:,} statements")  # noqa: TRY301
        except (ValueError, ArgumentTypeError, msgspec.DecodeError) as error:
            raise TxnSyntaxError(f"line {number}: {error}") from error
    if not txn["compare"] and not txn["then"]:
        raise TxnSyntaxError("the transaction is empty; see `kvorum txn --help` for the syntax")
    if txn["else"] and not txn["compare"]:
        raise TxnSyntaxError("`else` without an `if`")
    puts = (step["put"] for step in (*txn["then"], *txn["else"]) if "put" in step)
    _resolve_values([*txn["compare"], *puts], encode)
    return txn


def _resolve_values(statements: Sequence[Fields], encode: Encode) -> None:
    """Replace each file with its bytes, and each value with the fields of `POST /txn`."""
    bytes_left = TXN_BYTES_MAX
    for fields in statements:
        given = fields["value"]
        if isinstance(given, PathLike):  # `Path` would be imported for every transaction.
            del fields["value"]
            fields["valueBase64"] = raw = read_file(Path(given), TXN_BYTES_MAX)
            bytes_left -= len(raw)
            if not raw.strip():
                raise TxnSyntaxError(f'{printable(str(given))} is blank; for no text, write ""')
            if bytes_left < 0:
                raise TxnSyntaxError(f"its files exceed the limit of {TXN_BYTES_MAX >> 20} MiB")
        elif isinstance(given, Value):
            value = encode(fields["key"], given)
            if value.content_type == JSON_TYPE:
                fields["value"] = Raw(value.raw)
                continue
            del fields["value"]
            fields["valueBase64"] = value.raw
            if "target" not in fields:
                fields["contentType"] = value.content_type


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
            txn[branch].append({"delete": _delete(line)})
        case "get":
            txn[branch].append({"get": _get(line)})
        case _:
            raise ValueError("expected if, then, else, put, delete or get, in that order")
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
        raise ValueError("expected =, !=, < or > after the key")
    value: object
    match target:
        case "value":
            value = _compared(line)
        case "lease":
            value = line.word("the lease ID")
        case _:
            value = _whole(line.word("a number"))
    return {"key": key, "target": target, "op": operator, "value": value}


def _compared(line: _Line) -> Value:
    value = line.value()
    if value.text and _MORE_THAN_TEXT.search(value.text):
        raise ValueError(
            "unexpected text after the value; put each condition and comment on its own line, or "
            "quote the value as a JSON string"
        )
    return value


def _put(line: _Line) -> Fields:
    """Parse a `put` statement. Its options may precede the key or follow the value."""
    options = line.options(**_LIVES)
    key = line.word("the key")
    line.options_at_end(options, **_LIVES)
    put: Fields = {"key": key}
    if line.rest.startswith("--file "):
        put["value"] = Path(line.options(file=with_home)["file"])
    else:
        put["value"] = line.value()
    if "ttl" in options:
        put["ttlSeconds"] = options["ttl"]
    return put | ({"lease": options["lease"]} if "lease" in options else {})


def _delete(line: _Line) -> Fields:
    options = line.options(prefix=bool, all=bool)
    selector = options if "all" in options else _selector(line, options)
    if options.keys() == {"prefix", "all"}:
        raise ValueError("--all cannot be combined with --prefix")
    if problem := delete_problem(selector.get("prefix", "")):
        raise ValueError(problem)
    return selector


def delete_problem(prefix: str) -> str:
    """Say why keys must not be deleted by this prefix, or return ""."""
    if "*" in prefix:
        way = 'If the keys contain the *, write the transaction in JSON, with "start" and "end"'
        return f"{pattern_problem(prefix)}. {way}"
    return prefix_problem(prefix)


def _get(line: _Line) -> Fields:
    """Parse a `get` statement. Its options may precede the key, and --limit may follow it."""
    options = line.options(prefix=bool, limit=_whole)
    selector = _selector(line, options)
    for name, value in line.options(limit=_whole).items():
        _set(options, name, value)
    return selector | ({"limit": options["limit"]} if "limit" in options else {})


def _selector(line: _Line, options: Fields) -> Fields:
    return {"prefix" if options.get("prefix") else "key": line.word("the key")}


def _whole(text: str) -> int:
    if not (text.isascii() and text.isdigit()):
        raise ValueError("expected a non-negative integer")
    return int(text)
