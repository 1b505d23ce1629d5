"""``import --type``: validate the settings that an import would leave, as a mirror does."""

import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pkgutil import resolve_name
from typing import Any, get_origin

from kvorum.bulk.readers import Entry
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import Checked, Cluster, Fields, summary
from kvorum.client.typed_settings.type_hints import is_settings
from kvorum.schemas.verdicts import Remark
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.text import printable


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


def validate_each(
    kinds: Mapping[str, Any],
    prefix: str,
    stored: Sequence[KeyValue],
    entries: Sequence[Entry],
    cluster: Cluster | None = None,
) -> list[str]:
    """Call :func:`validate` for each named type, and report all that reject the settings.

    If there are several types, each of their warnings and rejections starts with the type's name,
    and a key is reported as unknown only if no type has a field for it.
    """
    is_alone = len(kinds) == 1
    unknown: list[Remark] = []
    if not is_alone:
        fields = _fields(prefix, stored, entries, cluster)
        unknown = _unknown_to_all([fields.check(kind) for kind in kinds.values()])
    warnings = [remark.text for remark in unknown]
    rejections: list[str] = []
    hint = ""
    for name, kind in kinds.items():
        label = "" if is_alone else f"{printable(name)}: "
        try:
            texts = validate(kind, prefix, stored, entries, cluster, names_unknown=is_alone)
            warnings += [label + text for text in texts]
        except InvalidOption:  # The prefix is wrong for every type.
            raise
        except ToolError as error:
            rejections.append(f"{label}{error}")
            hint = max(hint, error.hint, key=len)  # A longer hint only adds advice.
    if rejections:
        if unknown:  # A misspelt key may be the reason.
            rejections.append(summary(unknown))
        raise ToolError(". ".join(rejections), hint=hint)
    return warnings


def _unknown_to_all(results: Sequence[Checked]) -> list[Remark]:
    """Return one warning for each name that no type uses. The longest may suggest a field."""
    remarks = defaultdict(list)
    for checked in results:
        for path, remark in checked.unknown.items():
            # Within a document, a type reports only the outermost name that it does not know.
            starts = [path[:depth] for depth in range(1, len(path) + 1)]
            if not any(other.unknown.keys().isdisjoint(starts) for other in results):
                remarks[path].append(remark)
    return [max(same, key=lambda remark: len(remark.text)) for same in remarks.values()]


def _fields(
    prefix: str, stored: Iterable[KeyValue], entries: Iterable[Entry], cluster: Cluster | None
) -> Fields:
    fields = Fields(prefix, stored, cluster)
    if fields.prefix != prefix:
        folder = printable(fields.prefix)
        raise InvalidOption(f"--type validates a folder, so give the prefix as {folder}")
    for entry in entries:
        item = KeyValue(entry.key, entry.raw, 0, 0, 0, content_type=entry.content_type)
        fields.set(entry.key, item)
    return fields


def validate(
    kind: Any,
    prefix: str,
    stored: Iterable[KeyValue],
    entries: Iterable[Entry],
    cluster: Cluster | None = None,
    *,
    names_unknown: bool = True,
) -> list[str]:
    """Return the warnings for ``entries`` on top of ``stored``. Raise ``ToolError`` if invalid."""
    fields = _fields(prefix, stored, entries, cluster)
    checked = fields.check(kind)
    omitted = set() if names_unknown else set(checked.unknown.values())
    warnings = list(_other_sources(fields, kind, checked))
    warnings += [warning for warning in checked.warnings if warning not in omitted]
    if checked.problems:
        reasons = "; ".join(summary(remarks) for remarks in (checked.problems, warnings) if remarks)
        raise ToolError(
            printable(f"the settings below {prefix} would be invalid: {reasons}"),
            hint="Nothing was written.",
        )
    if is_settings(kind):
        _check_constructor(fields, kind)
    return [printable(warning.text) for warning in warnings]


def _check_constructor(fields: Fields, kind: Any) -> None:
    """Raise ``ToolError`` for keys that only a mirror accepts, because it also tries their text."""
    from kvorum.client.typed_settings.type_checks import type_check_of  # noqa: PLC0415 - pydantic is optional

    if problems := fields.source_problems(kind, type_check_of(kind)):
        subject = f"{kind.__name__}() would reject the settings below {fields.prefix}"
        raise ToolError(
            printable(f"{subject}: {summary(problems)}"),
            hint="Nothing was written. Quote the value, or let its validator accept a number or "
            "a boolean.",
        )


def _other_sources(fields: Fields, kind: Any, checked: Checked) -> Iterator[Remark]:
    """Name the fields that this process has from elsewhere, and that the workers may lack."""
    if "pydantic_settings" not in sys.modules:  # Then the type has no sources.
        return
    from kvorum.bulk.other_sources import fields_by_origin  # noqa: PLC0415 - it is optional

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
