"""What a mirror concludes from a validation: its verdict, and how to fix a rejection. No I/O."""

from collections.abc import Collection, Iterable
from contextlib import suppress
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from kvorum.client.errors import ClientError
from kvorum.client.mirrors.mirror_cache import SavedKeys
from kvorum.client.mirrors.mirror_record import Version
from kvorum.client.model import MISSING, KeyValue
from kvorum.client.typed_settings.fields import Checked, Fields
from kvorum.schemas.verdicts import Remark, StoredVerdict

VERDICT_BYTES_MAX = 16 << 10
FIX_KEYS_MAX = 20
"""Each key of a fix takes a command of its own."""
REJECTED_REVISIONS_MAX = 100
"""Later ones are not recorded, so they count as revisions that no worker saw."""


class ValidationReport(NamedTuple):
    """A mirror's verdict on the keys that it validated last, and its last valid keys."""

    verdict: StoredVerdict
    valid: SavedKeys | None
    valid_version: Version | None

    @property
    def version(self) -> Version:
        return version_of(self.verdict)


def version_of(verdict: StoredVerdict) -> Version:
    return Version(verdict.revision, verdict.digest)


def report_of(
    kind: Any,
    keys: SavedKeys,
    checked: Checked,
    valid: SavedKeys | None,
    valid_revision: int,
    *,
    previous: ValidationReport | None,
) -> ValidationReport:
    """Report on ``keys``. The keys ``valid`` were last the stored ones at ``valid_revision``."""
    version = Version.of(keys)
    written_at = {item.key: item.mod_revision for item in keys.items}
    # A long list is cut, and the writer must see the warning about the key that it has written.
    warnings = sorted(checked.warnings, key=lambda warning: -written_at.get(warning.key, 0))
    if checked.problems and checked.other_keys and not _is_still_valid(kind, valid):
        valid_revision = 0  # Another prefix has changed, so no rollback of these keys helps.
    fix = []
    if checked.problems and valid is not None and valid_revision:
        fix = _fix(kind, keys, checked.problems, valid, valid_revision)
    verdict = StoredVerdict(
        revision=keys.revision,
        key_count=len(keys.items),
        valid_revision=valid_revision,
        problems=checked.problems,
        warnings=warnings,
        rollback_keys=fix,
        digest=version.digest,
        rejected_revisions=[keys.revision] if _is_at_fault(keys, checked.problems, fix) else [],
    )
    if previous is not None:
        verdict = with_rejections_of(previous.verdict, verdict)
    verdict = bounded(verdict, keys.prefix, VERDICT_BYTES_MAX)
    if valid is None:
        return ValidationReport(verdict, None, None)
    return ValidationReport(verdict, valid, version if valid is keys else Version.of(valid))


def _is_at_fault(keys: SavedKeys, problems: list[Remark], fix: list[str]) -> bool:
    """Return whether ``keys`` are rejected, unless their revision has written only valid values.

    A new password is not at fault for an earlier typo, so no advice may pass over it.
    """
    written = {item.key for item in keys.items if item.mod_revision == keys.revision}
    rejected = {problem.key for problem in problems}.union(fix)
    return bool(problems) and not (written and written.isdisjoint(rejected))


def with_rejections_of(earlier: StoredVerdict, verdict: StoredVerdict) -> StoredVerdict:
    """Add the revisions that an earlier verdict lists as rejected, unless a valid one followed."""
    revisions = [
        revision
        for revision in sorted({*earlier.rejected_revisions, *verdict.rejected_revisions})
        if verdict.valid_revision < revision <= verdict.revision
    ]
    return replace(verdict, rejected_revisions=revisions[:REJECTED_REVISIONS_MAX])


# --- The fix ---------------------------------------------------------------------------------


def _is_still_valid(kind: Any, valid: SavedKeys | None) -> bool:
    """Return whether keys are known to be valid with what the type's other sources read now."""
    try:
        return valid is not None and Fields(valid.prefix, valid.items).check(kind).error is None
    except ClientError:
        return False


def changed_keys(old: Iterable[KeyValue], new: Iterable[KeyValue]) -> list[str]:
    """Return the keys that were added, deleted or given another value, in order."""
    before = {item.key: (item.raw, item.content_type) for item in old}
    after = {item.key: (item.raw, item.content_type) for item in new}
    return sorted(key for key in {*before, *after} if before.get(key) != after.get(key))


def _fix(
    kind: Any, keys: SavedKeys, problems: list[Remark], valid: SavedKeys, valid_revision: int
) -> list[str]:
    """Return the rejected keys if rolling back just those makes the settings valid, or else none.

    Other keys may have changed for a good reason, such as a revoked password. If ``rate`` became
    invalid and ``password`` changed afterwards, the result is ``rate`` alone. If both are members
    of one JSON object, there is no fix, because a rollback would bring the old password back.
    """
    changed = changed_keys(valid.items, keys.items)
    # A single changed key is the cause, even if the problem names another key or the whole prefix.
    rejected = changed if len(changed) == 1 else _named_by(problems, changed, keys)
    if not 0 < len(rejected) <= FIX_KEYS_MAX:
        return []
    old = {item.key: item for item in valid.items if item.key in rejected}
    new = {item.key: item for item in keys.items if item.key in rejected}
    if not all(map(_can_roll_back, (*old.values(), *new.values()))):
        return []
    for key, item in new.items():
        is_undo = item.mod_revision == valid_revision + 1
        if not is_undo and _has_valid_changes(old.get(key), item, problems):
            return []
    if rejected == changed:  # The result would be ``valid``, which needs no validation.
        return rejected
    kept = [item for item in keys.items if item.key not in rejected]
    try:
        fixed = Fields(keys.prefix, [*kept, *old.values()]).check(kind)
    except ClientError:  # A source could not read another prefix, so the fix is unconfirmed.
        return []
    return rejected if fixed.error is None else []


def _named_by(problems: list[Remark], changed: list[str], keys: SavedKeys) -> list[str]:
    """Return the changed keys that are invalid, or that were deleted from an invalid section."""
    named = {problem.key for problem in problems}
    present = {item.key for item in keys.items}
    return [
        key for key in changed if key in named or (key not in present and _is_below(key, named))
    ]


def _is_below(key: str, sections: Collection[str]) -> bool:
    while key := key.rpartition("/")[0]:
        if key in sections:
            return True
    return False


def _has_valid_changes(old: KeyValue | None, new: KeyValue, problems: list[Remark]) -> bool:
    """Return whether more members of a JSON object have changed than are invalid."""
    invalid = sum(problem.key == new.key for problem in problems)
    with suppress(ValueError, RecursionError):  # It exceeds a limit of Python's JSON parser.
        return _count_changes(MISSING if old is None else old.value, new.value) > max(invalid, 1)
    return False


def _count_changes(old: object, new: object) -> int:
    if not isinstance(new, dict):
        return int(old != new)
    before = old if isinstance(old, dict) else {}
    return sum(
        _count_changes(before.get(name, MISSING), new.get(name, MISSING))
        for name in {*before, *new}
    )


def _can_roll_back(item: KeyValue) -> bool:
    """Return whether a verdict can name this key, and a rollback would not leave it alone."""
    return item.key.isprintable() and item.key_bytes is None and not item.lease


# --- The size of a verdict -------------------------------------------------------------------


def bounded(verdict: StoredVerdict, prefix: str, bytes_max: int) -> StoredVerdict:
    """Return a verdict with as many remarks as fit into ``bytes_max``, and count the others.

    The fix comes first if it takes at most half of the space, then problems, and then warnings. A
    rejection always keeps a problem, because that is what makes it a rejection. The rejected
    revisions are dropped if the cluster allows less than the usual size.
    """
    has_room = _size_bytes(verdict.rollback_keys) <= bytes_max // 2
    # Measure the verdict without remarks, and with the largest counts that it can have.
    frame = replace(
        verdict,
        problems=[],
        warnings=[],
        rollback_keys=verdict.rollback_keys if has_room else [],
        rejected_revisions=verdict.rejected_revisions if bytes_max >= VERDICT_BYTES_MAX else [],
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
