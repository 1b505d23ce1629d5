"""``import --type``: validate the settings that an import would leave, as a mirror does."""

import sys
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from pkgutil import resolve_name
from typing import Any, get_origin

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.formats.spool import Spooled
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import Checked, Fields, RangeReader, summary
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.text import printable
lazy from kvorum.bulk.settings_types.other_sources import fields_by_origin  # needs pydantic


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
    fields = _fields(prefix, stored, entries, cluster)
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
    hint = "Nothing was written."
    if not reasons:
        hint += " Correct or remove each such name, or add the --type that has its field."
    reasons += [summary(remarks) for remarks in (misspelt, warnings) if remarks]
    detail = f"the settings below {prefix} would be invalid: {'; '.join(reasons)}"
    raise ToolError(printable(detail), hint=hint)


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


def _fields(
    prefix: str,
    stored: Iterable[KeyValue],
    entries: Iterable[Entry | Spooled],
    cluster: RangeReader | None,
) -> Fields:
    fields = Fields(prefix, stored, cluster)
    if fields.prefix != prefix:
        folder = printable(fields.prefix)
        raise InvalidOption(f"--type validates a folder, so give the prefix as {folder}")
    for entry in entries:
        item = KeyValue(entry.key, entry.raw, 0, 0, 0, content_type=entry.content_type)
        fields.set(entry.key, item)
    return fields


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
