"""The program of the child process that runs jsonschema-rs. See ``schema_process``.

It reads requests from standard input, one on each line: a limit of CPU time in seconds, a space,
and JSON text. The first text is the schema, and all others are documents. Each response is a line
of JSON. The library parses the documents itself, so their numbers keep all digits.

It imports nothing from kvorum, which keeps it small and quick to start.
"""

import json
import signal
import sys
from collections.abc import Iterator
from decimal import Decimal
from itertools import islice
from time import process_time
from typing import Any
from urllib.parse import unquote

import jsonschema_rs
from jsonschema_rs import ValidationError
from jsonschema_rs import ValidationErrorKind as Kind

if sys.platform == "linux":
    import resource

_DRAFTS: dict[int, type[jsonschema_rs.Validator]] = {
    jsonschema_rs.Draft4: jsonschema_rs.Draft4Validator,
    jsonschema_rs.Draft6: jsonschema_rs.Draft6Validator,
    jsonschema_rs.Draft7: jsonschema_rs.Draft7Validator,
    jsonschema_rs.Draft201909: jsonschema_rs.Draft201909Validator,
    jsonschema_rs.Draft202012: jsonschema_rs.Draft202012Validator,
}
_FORMATS = ("date", "date-time", "email", "hostname", "ipv4", "ipv6", "regex", "uri", "uuid")
"""Schemas use other names loosely: the format ``duration`` would reject ``30s``."""
_MEMORY_BYTES_MAX = 1 << 30
_ERRORS_MAX = 100_000


class _Mistake(Exception):
    """The schema is unusable, for the reason in the message."""


class _TooLong(Exception):
    """The library cannot tell whether a pattern matches, because its stack is full."""


class _Ignored:
    """A keyword that accepts every value."""

    def __init__(self, *_definition: object) -> None:
        pass

    def validate(self, instance: object) -> None:
        pass


def _compile(text: str) -> tuple[jsonschema_rs.JsonTextValidator, list[str]]:
    """Return the schema's validator, and the formats that it ignores. Raises ``_Mistake``."""
    schema = json.loads(text, parse_float=Decimal)
    draft = _draft_of(schema)
    checked = {name: _format_validator(name, draft) for name in _FORMATS}
    ignored = set()

    class Format:
        """Replaces the library's keyword, which checks other formats in each draft."""

        def __init__(self, _schema: object, name: object, _path: object) -> None:
            self._name = str(name)
            if self._name not in checked:
                ignored.add(self._name)

        def validate(self, instance: object) -> None:
            if self._name in checked and not checked[self._name].is_valid(instance):
                raise ValueError(self._name)

    try:
        validator = jsonschema_rs.JsonTextValidator(
            schema,
            draft=draft,
            offline=True,
            keywords={"format": Format, "contentEncoding": _Ignored, "contentMediaType": _Ignored},
            # With a limit of its own, a lookahead would fail on long values that match.
            pattern_options=jsonschema_rs.FancyRegexOptions(backtrack_limit=sys.maxsize),
        )
    except ValidationError as error:
        raise _mistake(error) from None
    _check_targets(schema)
    return validator, sorted(ignored)


def _draft_of(schema: dict[str, Any]) -> int:
    try:
        kind = jsonschema_rs.validator_cls_for(schema)
    except jsonschema_rs.ReferencingError:
        raise _Mistake("$schema must be the URL of draft 4, 6, 7, 2019-09 or 2020-12") from None
    return next(draft for draft in _DRAFTS if _DRAFTS[draft] is kind)


def _format_validator(name: str, draft: int) -> jsonschema_rs.Validator:
    """Return a validator for a format as a draft defines it, or else as the newest one does."""
    is_known = name in jsonschema_rs.known_formats(draft)
    kind = _DRAFTS[draft] if is_known else jsonschema_rs.Draft202012Validator
    return kind({"format": name}, validate_formats=True)


def _check_targets(schema: dict[str, Any]) -> None:
    """Check what the references lead to. The library skips that in unknown keywords."""
    dialect = {"$schema": schema["$schema"]} if "$schema" in schema else {}
    for pointer in sorted(set(_pointers(schema))):
        target: Any = schema
        for name in pointer.split("/")[1:]:
            member = name.replace("~1", "/").replace("~0", "~")
            target = target.get(member) if isinstance(target, dict) else None
        if isinstance(target, dict):
            try:
                jsonschema_rs.meta.validate(target | dialect)
            except ValidationError as error:
                raise _mistake(error, pointer) from None


def _pointers(part: object) -> Iterator[str]:
    if isinstance(part, dict):
        if isinstance(reference := part.get("$ref"), str) and reference.startswith("#/"):
            yield unquote(reference)
        part = list(part.values())
    if isinstance(part, list):
        for member in part:
            yield from _pointers(member)


def _mistake(error: ValidationError, pointer: str = "#") -> _Mistake:
    if isinstance(error.kind, Kind.Referencing):
        reason = error.message.partition(" is not present in a registry")
        if not reason[1]:
            return _Mistake(f"a reference leads to nothing in this file: {error.message}")
        return _Mistake(
            f"it refers to {reason[0].removeprefix('Resource ')}. Other files and URLs are never "
            "loaded, so copy their definitions into $defs"
        )
    place = "/".join([pointer, *map(str, error.instance_path)])
    if isinstance(error.kind, Kind.Format) and error.kind.format == "regex":
        return _Mistake(
            f"at {place}, {error.message} in the syntax of JavaScript with the flag u. There, a "
            r"literal brace needs a backslash, \Z is written $, and {,3} is written {0,3}"
        )
    return _Mistake(f"at {place}, {error.message}")


def _described(error: ValidationError) -> dict[str, object]:
    """Return the fields of a ``Violation``. They omit the message, which quotes the value."""
    kind = error.kind
    fields: dict[str, object] = {"rule": kind.name, "place": error.instance_path}
    match kind:
        case Kind.BacktrackLimitExceeded():
            raise _TooLong
        case Kind.AnyOf(context) | Kind.OneOfNotValid(context):
            fields["branches"] = [list(map(_described, errors)) for errors in context]
        case Kind.AdditionalProperties(names) | Kind.UnevaluatedProperties(names):
            fields["names"] = names
        case Kind.Required(name):
            fields["names"] = [name]
        case Kind.PropertyNames(inner):
            fields["names"] = [inner.instance]
        case Kind.Custom(keyword, message):
            fields |= {"rule": keyword, "argument": message}
        case Kind.Not() | Kind.OneOfMultipleValid():
            pass  # Their details are of no use.
        case _:
            fields["argument"] = kind.value
    return fields


def _requests() -> Iterator[str]:
    """Yield the text of each request, and start its limit. The signal ends this process."""
    for line in sys.stdin.buffer:
        limit_s, _, text = line.decode().partition(" ")
        if sys.platform != "win32":
            signal.setitimer(signal.ITIMER_VIRTUAL, float(limit_s))
        yield text


def _respond(**fields: object) -> None:
    print(json.dumps(fields, default=float), flush=True)  # noqa: T201  # the pipe to the parent


def _limit_resources() -> None:
    if sys.platform != "win32":  # The parent may have ignored or blocked the signal.
        signal.signal(signal.SIGVTALRM, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGVTALRM])
    if sys.platform == "linux":
        resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # A dump would contain the values.
        if not 0 <= resource.getrlimit(resource.RLIMIT_DATA)[0] <= _MEMORY_BYTES_MAX:
            resource.setrlimit(resource.RLIMIT_DATA, (_MEMORY_BYTES_MAX, _MEMORY_BYTES_MAX))


def main() -> None:
    _limit_resources()
    requests = _requests()
    try:
        validator, ignored_formats = _compile(next(requests))
    except (_Mistake, ValueError) as mistake:
        _respond(failure=str(mistake))
        return
    _respond(ignored_formats=ignored_formats)
    for text in requests:
        started_s = process_time()
        try:
            errors = islice(validator.iter_errors(text), _ERRORS_MAX)
            _respond(violations=list(map(_described, errors)), cpu_s=process_time() - started_s)
        except _TooLong:
            _respond(failure="a value is too long for a pattern of the schema")
        except Exception as error:  # noqa: BLE001  # Only its type is reported, to hide the value.
            _respond(failure=f"the schema's validator failed with {type(error).__name__}")


if __name__ == "__main__":
    main()
