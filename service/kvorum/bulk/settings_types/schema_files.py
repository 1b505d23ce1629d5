"""Reading a JSON Schema, and making jsonschema apply it as the specification says.

Everything that could fail only when a key reaches it is checked here, such as a reference. Nothing
is ever fetched.
"""

import json
import re
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from typing import Any, NamedTuple

from jsonschema import Draft202012Validator, FormatChecker, SchemaError
from jsonschema.protocols import Validator
from jsonschema.validators import validator_for
from referencing import Registry, Specification
from referencing.exceptions import Unresolvable
from referencing.jsonschema import specification_with

from kvorum.bulk.formats.entries import Unreadable
from kvorum.bulk.formats.names import named_format
from kvorum.util.reporting import InvalidOption
from kvorum.util.saved_text import decoded, read_at_most
from kvorum.util.text import printable
lazy from kvorum.bulk.formats.yaml_files import read_yaml

SCHEMA_BYTES_MAX = 1 << 20

_LIBRARY_FORMATS = ("date", "email", "ipv4", "ipv6", "regex", "uuid")
"""Its other formats depend on optional packages, so two hosts could disagree about them."""
_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
_HOSTNAME = re.compile(rf"{_LABEL}(\.{_LABEL})*\.?", re.IGNORECASE | re.ASCII)
_URI = re.compile(r"[A-Za-z][A-Za-z0-9+.-]*:[\w.~:/?#\[\]@!$&'()*+,;=%-]*", re.ASCII)
_DATE_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
_PATTERN_PART = re.compile(r"\\.|\[(?:\\.|[^\]\\])*\]|\$", re.DOTALL)
"""An escape, a character class, or a ``$`` outside of those."""


class SchemaFile(NamedTuple):
    """A valid schema. ``text`` is the same for all layouts of its file."""

    validator: Validator
    text: str
    ignored_formats: list[str]


class _Invalid(Exception):
    """The file is no usable schema, for the reason in the message."""


def read_schema(path: Path) -> SchemaFile:
    """Read a schema in JSON or YAML. Raises ``InvalidOption``."""
    try:
        return _prepared(_contents(path))
    except OSError as error:
        reason = error.strerror or str(error)
    except UnicodeDecodeError:
        reason = "it is not text in UTF-8 or UTF-16"
    except RecursionError:
        reason = "it is nested too deeply"
    except SchemaError as error:
        reason = f"at {error.json_path}, {error.message}"
    except (ValueError, Unreadable, _Invalid) as error:
        reason = str(error)
    raise InvalidOption(printable(f"cannot use the schema {path}: {reason}"))


def _contents(path: Path) -> Any:
    with path.open("rb") as file:
        text = decoded(read_at_most(file, SCHEMA_BYTES_MAX))
    if named_format(path.name) == "yaml":
        if rules := {entry.key: json.loads(entry.raw) for entry in read_yaml(text)}:
            return rules
        raise _Invalid("it is empty, so it would accept anything")
    return json.loads(text)


def _prepared(contents: Any) -> SchemaFile:
    if not isinstance(contents, dict):
        raise _Invalid("it is not an object")
    text = json.dumps(contents, sort_keys=True)
    kind = _dialect(contents)
    kind.check_schema(contents)
    specification = specification_with(kind.META_SCHEMA["$schema"])
    formats = _format_checker()
    ignored = set()
    for schema in list(_subschemas(contents, specification)):
        if isinstance(pattern := schema.get("pattern"), str):
            schema["pattern"] = _as_in_javascript(pattern)
        if isinstance(name := schema.get("format"), str) and name not in formats.checkers:
            ignored.add(name)
    validator = kind(contents, format_checker=formats, registry=Registry())
    return SchemaFile(validator, text, sorted(ignored))


def _dialect(contents: dict[str, Any]) -> type[Validator]:
    if "$schema" not in contents:
        return Draft202012Validator
    uri = contents["$schema"]
    kind = validator_for(contents, default=None) if isinstance(uri, str) else None  # type: ignore[arg-type]  # None is returned as given
    if kind is None or "draft-03" in uri:
        raise _Invalid("$schema must be the URL of draft 4, 6, 7, 2019-09 or 2020-12")
    return kind


def _subschemas(root: object, specification: Specification[Any]) -> Iterator[dict[str, Any]]:
    """Yield each schema within ``root`` once, and check that its references stay in the file."""
    seen = set()
    waiting = [(root, Registry().resolver_with_root(specification.create_resource(root)))]
    while waiting:
        schema, resolver = waiting.pop()
        if not isinstance(schema, dict) or id(schema) in seen:
            continue
        seen.add(id(schema))
        yield schema
        for inner in specification.subresources_of(schema):
            if isinstance(inner, dict):
                resource = specification.create_resource(inner)
                waiting.append((inner, resolver.in_subresource(resource)))
        for keyword in ("$ref", "$dynamicRef"):
            if isinstance(reference := schema.get(keyword), str):
                try:
                    target = resolver.lookup(reference)
                except Unresolvable:
                    raise _Invalid(
                        f"the reference {reference} leads to nothing in this file. Other files "
                        "and URLs are never loaded, so copy their definitions into $defs"
                    ) from None
                waiting.append((target.contents, target.resolver))


def _as_in_javascript(pattern: str) -> str:
    r"""Keep ``$`` from matching before a final line break, and ``\d`` from matching non-ASCII."""
    exact = _PATTERN_PART.sub(lambda part: r"\Z" if part[0] == "$" else part[0], pattern)
    try:
        return re.compile(f"(?a){exact}").pattern
    except (re.PatternError, ValueError) as error:
        raise _Invalid(f"the pattern {pattern} is not supported: {error}") from None


def _format_checker() -> FormatChecker:
    formats = FormatChecker(_LIBRARY_FORMATS)
    formats.checks("hostname")(_is_hostname)
    formats.checks("uri")(lambda value: not isinstance(value, str) or bool(_URI.fullmatch(value)))
    formats.checks("date-time", raises=ValueError)(_is_date_time)
    return formats


def _is_hostname(value: object) -> bool:
    return not isinstance(value, str) or (len(value) <= 253 and bool(_HOSTNAME.fullmatch(value)))


def _is_date_time(value: object) -> bool:
    if not isinstance(value, str):
        return True
    return bool(_DATE_TIME.fullmatch(value.upper()) and datetime.fromisoformat(value.upper()))
