"""What a mirror concludes from a validation: its verdict, and its last valid keys. No I/O."""

from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import Version
from kvorum.client.mirrors.validator import Invalid, Valid
from kvorum.client.model import KeyValue
from kvorum.schemas.verdicts import Remark, StoredVerdict

VERDICT_BYTES_MAX = 16 << 10


class ValidationReport(NamedTuple):
    """A mirror's verdict on the keys that it validated last, and its last valid keys.

    A mirror that is about to exit records only the keys, so that no writer waits for its verdicts.
    """

    verdict: StoredVerdict
    valid: SavedKeys | None
    valid_version: Version | None
    gives_verdict: bool = True

    @property
    def version(self) -> Version:
        return version_of(self.verdict)


def version_of(verdict: StoredVerdict) -> Version:
    return Version(verdict.revision, verdict.digest)


def report_of(
    keys: SavedKeys,
    result: Valid[Any] | Invalid,
    valid: SavedKeys | None,
    valid_revision: int,
) -> ValidationReport:
    """Report on ``keys``. The keys ``valid`` were last the stored ones at ``valid_revision``."""
    version = Version.of(keys)
    verdict = StoredVerdict(
        revision=keys.revision,
        key_count=len(keys.items),
        valid_revision=valid_revision,
        problems=list(result.problems) if isinstance(result, Invalid) else [],
        warnings=newest_first(result.warnings, keys),
        digest=version.digest,
    )
    verdict = bounded(verdict, keys.prefix, VERDICT_BYTES_MAX)
    if valid is None:
        return ValidationReport(verdict, None, None)
    return ValidationReport(verdict, valid, version if valid is keys else Version.of(valid))


def newest_first(warnings: Sequence[Remark], keys: SavedKeys) -> list[Remark]:
    """Sort warnings by the last write of their keys, so that a cut list has the writer's own."""
    written_at = {item.key: item.mod_revision for item in keys.items} if warnings else {}
    return sorted(warnings, key=lambda warning: -written_at.get(warning.key, 0))


def changed_keys(old: Iterable[KeyValue], new: Iterable[KeyValue]) -> list[str]:
    """Return the keys that were added, deleted or given another value, in order."""
    before = {item.key: (item.raw, item.content_type) for item in old}
    after = {item.key: (item.raw, item.content_type) for item in new}
    return sorted(key for key in {*before, *after} if before.get(key) != after.get(key))


# --- The size of a verdict -------------------------------------------------------------------


def bounded(verdict: StoredVerdict, prefix: str, bytes_max: int) -> StoredVerdict:
    """Return a verdict with as many remarks as fit into ``bytes_max``, and count the others.

    Problems come first, and then warnings. A rejection always keeps a problem, because that is what
    makes it a rejection.
    """
    # Measure the verdict without remarks, and with the largest counts that it can have.
    frame = replace(
        verdict,
        problems=[],
        warnings=[],
        omitted_problems=verdict.omitted_problems + len(verdict.problems),
        omitted_warnings=verdict.omitted_warnings + len(verdict.warnings),
    )
    left_bytes = bytes_max - _size_bytes(frame)
    problems = _fitting(verdict.problems, left_bytes)
    if verdict.problems and not problems:
        problems = [Remark(prefix, "a key is invalid").for_display()]
    warnings = _fitting(verdict.warnings, left_bytes - _size_bytes(problems))
    return replace(
        frame,
        problems=problems,
        warnings=warnings,
        omitted_problems=frame.omitted_problems - len(problems),
        omitted_warnings=frame.omitted_warnings - len(warnings),
    )


def _fitting(remarks: list[Remark], left_bytes: int) -> list[Remark]:
    """Return the first remarks, as far as they fit."""
    kept = []
    for remark in map(Remark.for_display, remarks):
        left_bytes -= _size_bytes(remark) + len(",")
        if left_bytes < 0:
            break
        kept.append(remark)
    return kept


def _size_bytes(value: object) -> int:
    return len(msgspec.json.encode(value))
