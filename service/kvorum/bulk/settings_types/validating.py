"""``import --type`` and ``--schema``: validate the settings that an import would leave."""

import sys
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from pkgutil import resolve_name
from typing import Any, get_origin

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.formats.spool import Spooled
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import Checked, Fields, RangeReader, summary
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.text import printable
lazy from kvorum.bulk.settings_types.json_schema import Schema
lazy from kvorum.bulk.settings_types.other_sources import fields_by_origin  # needs pydantic
lazy from kvorum.bulk.settings_types.schema_check import check_schema

_NOTHING_WRITTEN = "Nothing was written."


class Validators:
    """The types and schemas that must all accept the settings, by their names in the command."""

    def __init__(self, types: Iterable[str] = (), schemas: Iterable[Path] = ()) -> None:
        self.types = {name: load_type(name) for name in types}
        self.schemas = {str(path): Schema(path) for path in schemas}

    def __len__(self) -> int:
        return len(self.types) + len(self.schemas)

    def validate(
        self,
        prefix: str,
        stored: Iterable[KeyValue],
        entries: Collection[Entry | Spooled],
        cluster: RangeReader,
    ) -> list[str]:
        """Return the warnings for ``entries`` on top of ``stored``, or raise ``ToolError``."""
        if (folder := Fields(prefix).prefix) != prefix:
            option = "--type" if self.types else "--schema"
            raise InvalidOption(
                printable(f"{option} validates a folder, so give the prefix as {folder}")
            )
        stored = list(stored)
        warnings, reasons = [], []
        for name, schema in self.schemas.items():
            label = f"{name}: " if len(self) > 1 else ""
            result = check_schema(schema, prefix, [*stored, *map(_as_stored, entries)])
            warnings += [printable(label + warning) for warning in result.warnings]
            if result.reason:
                reasons.append(label + result.reason)
        if reasons:
            raise _invalid(prefix, reasons, _NOTHING_WRITTEN)
        if self.types:
            warnings += validate_each(self.types, prefix, stored, entries, cluster)
        return warnings


def _as_stored(entry: Entry | Spooled) -> KeyValue:
    return KeyValue(entry.key, entry.raw, 0, 0, 0, content_type=entry.content_type)


def _invalid(prefix: str, reasons: Iterable[str], hint: str) -> ToolError:
    detail = f"the settings below {prefix} would be invalid: {'; '.join(reasons)}"
    return ToolError(printable(detail), hint=hint)


def load_type(name: str) -> Any:
    """Import ``MODULE:CLASS``. As with ``python -m``, the current directory is searched first."""
    module, _, attribute = name.partition(":")
    if not (module and attribute) or "/" in module:
        raise InvalidOption("--type takes MODULE:CLASS, such as shop.config:Settings")
    sys.path.insert(0, "")
    try:
        kind = resolve_name(name)
    except (Exception, SystemExit) as error:  # noqa: BLE001 - a module can raise anything
        is_safe = isinstance(error, ImportError | AttributeError | SyntaxError)
        reason = str(error) if is_safe else f"importing it raised {type(error).__name__}"
        raise InvalidOption(
            printable(f"cannot load --type {name}: {reason}"),
            hint="Run the kvorum command of the application's environment, in its directory.",
        ) from None
    if not isinstance(get_origin(kind) or kind, type):
        raise InvalidOption(printable(f"--type {name} is not a class"))
    return kind


class NoKeys:
    """Stands in for a cluster that cannot be read, if a type has a source for another prefix."""

    def range(self, *, prefix: str) -> Iterable[KeyValue]:  # noqa: ARG002  # the client's signature
        return ()


def validate_each(
    kinds: Mapping[str, Any],
    prefix: str,
    stored: Iterable[KeyValue],
    entries: Collection[Entry | Spooled],
    cluster: RangeReader | None = None,
) -> list[str]:
    """Return the warnings for ``entries`` on top of ``stored``, or raise ``ToolError``.

    The settings are invalid if a named type rejects them, or if no type has a field for an entry,
    which is probably misspelt, or if another name overrides an entry. A stored key without a field
    gets a warning: it may be meant for another release.
    If there are several types, each text starts with the name of its type.
    """
    fields = Fields(prefix, [*stored, *map(_as_stored, entries)], cluster)
    results = {name: fields.check(kind) for name, kind in kinds.items()}
    unknown = _unknown_to_all(list(results.values()))
    written = {entry.key for entry in entries}
    misspelt = [remark for remark in unknown if remark.key in written]
    warnings = [remark for remark in unknown if remark.key not in written]
    reasons: list[str] = []
    for name, checked in results.items():
        label = f"{name}: " if len(kinds) > 1 else ""
        ignored = [remark for remark in checked.overridden if remark.key in written]
        reported = {*checked.unknown.values(), *ignored}
        own = [*_other_sources(fields, kinds[name], checked), *checked.warnings]
        warnings += [Remark(each.key, label + each.text) for each in own if each not in reported]
        if problems := [*checked.problems, *ignored]:
            reasons.append(label + summary(problems))
    if not (reasons or misspelt):
        return [printable(warning.text) for warning in warnings]
    hint = _NOTHING_WRITTEN
    if not reasons:
        hint += " Correct or remove each such name, or add the --type that has its field."
    reasons += [summary(remarks) for remarks in (misspelt, warnings) if remarks]
    raise _invalid(prefix, reasons, hint)


def _unknown_to_all(results: Sequence[Checked]) -> list[Remark]:
    """Return one remark for each name that no type uses. The longest may suggest a field."""
    remarks = defaultdict(list)
    for checked in results:
        for path, remark in checked.unknown.items():
            # Within a document, a type reports only the outermost name that it does not know.
            starts = [path[:depth] for depth in range(1, len(path) + 1)]
            if not any(other.unknown.keys().isdisjoint(starts) for other in results):
                remarks[path].append(remark)
    return [max(same, key=lambda remark: len(remark.text)) for same in remarks.values()]


def _other_sources(fields: Fields, kind: Any, checked: Checked) -> Iterator[Remark]:
    """Name the fields that this process has from elsewhere, and that the workers may lack."""
    if "pydantic_settings" not in sys.modules:  # Then the type has no sources.
        return
    try:
        found = fields_by_origin(fields, kind, checked.value)
    except Exception as error:  # noqa: BLE001 - an application's source can raise anything
        if not checked.problems:
            reason = type(error).__name__
            text = f"cannot determine which fields came from other sources ({reason})"
            yield Remark(fields.prefix, text)
        return
    for origin, names in found.items():
        yield Remark(fields.prefix, f"{', '.join(names)} came from {origin}, not from the keys")
