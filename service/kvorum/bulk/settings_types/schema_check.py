"""``import --schema``: validate the settings that an import would leave, as a mirror does."""

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from kvorum.bulk.settings_types.documents import (
    CannotCheck,
    Document,
    InvalidSettings,
    is_registration,
)
from kvorum.bulk.settings_types.json_schema import Schema
from kvorum.client.model import KeyValue
from kvorum.client.typed_settings.fields import summary
from kvorum.schemas.verdicts import Remark
from kvorum.util.cpu_limit import VALIDATION_CPU_S, TookTooLong
from kvorum.util.reporting import ToolError
from kvorum.util.text import printable


class SchemaResult(NamedTuple):
    """What a schema finds. No text contains a value."""

    reason: str  # Why the settings are invalid, or "".
    warnings: list[str]


def check_schema(schema: Schema, prefix: str, items: Iterable[KeyValue]) -> SchemaResult:
    """Validate keys. An invalid registration is only a warning, because a mirror leaves it out."""
    by_key = {item.key: item for item in items}
    warnings = list(schema.warnings)
    while problems := _problems(schema, prefix, by_key):
        registered = {key for key, item in by_key.items() if is_registration(item)}
        left_out = [each for each in problems if each.key in registered]
        if not left_out:
            break
        for problem in left_out:
            by_key.pop(problem.key, None)
        warnings.append(f"leaving out keys with a lease: {summary(left_out)}")
    return SchemaResult(summary(problems), warnings)


def _problems(schema: Schema, prefix: str, items: Mapping[str, KeyValue]) -> list[Remark]:
    try:
        schema.validate(Document(prefix, items.values()))
    except InvalidSettings as invalid:
        return invalid.problems
    except TookTooLong:
        return [Remark(prefix, f"the schema takes more than {VALIDATION_CPU_S:g} s of CPU time")]
    except CannotCheck as reason:
        detail = f"cannot check the settings below {prefix}: {reason}"
        raise ToolError(printable(detail), hint="Nothing was written.") from None
    return []
