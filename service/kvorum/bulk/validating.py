"""``import --type``: validate the settings that an import would leave, as a mirror does."""

import sys
from collections.abc import Iterable
from pkgutil import resolve_name
from typing import Any, get_origin

from kvorum.bulk.readers import Entry
from kvorum.client.fields import Fields
from kvorum.client.model import KeyValue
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


def validate(
    kind: Any, prefix: str, stored: Iterable[KeyValue], entries: Iterable[Entry]
) -> list[str]:
    """Return the warnings for ``entries`` on top of ``stored``. Raise ``ToolError`` if invalid."""
    fields = Fields(prefix, stored)
    if fields.prefix != prefix:
        folder = printable(fields.prefix)
        raise InvalidOption(f"--type validates a folder, so give the prefix as {folder}")
    for entry in entries:
        item = KeyValue(entry.key, entry.raw, 0, 0, 0, content_type=entry.content_type)
        fields.set(entry.key, item)
    checked = fields.check(kind)
    if checked.problems:
        reasons = "; ".join(remark.text for remark in (*checked.problems, *checked.warnings))
        raise ToolError(
            printable(f"the settings below {prefix} would be invalid: {reasons}"),
            hint="Nothing was written.",
        )
    return [printable(warning.text) for warning in checked.warnings]
