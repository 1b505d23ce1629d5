"""The errors that stop a deploy with exit code 4, and the keys that they list."""

from collections.abc import Sequence
from typing import NamedTuple

from kvorum.bulk.history.past_states import DatedChange
from kvorum.bulk.key_changes import ChangeKind, KeyChange
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import StepRejected
from kvorum.util.text import counted

_OVERWRITE = "To overwrite all changes in the store, omit --merge and use --replace."
_LEASES = "A merge writes no key that has a lease or a TTL, so first put such a key without one."


class StoreChange(NamedTuple):
    """How the store has changed a key, with its last change if the history has it.

    ``difference`` leads from the stored value to the file's. ``overlaps`` is a key of the file that
    this one is a folder of, or lies below.
    """

    difference: KeyChange
    kind: ChangeKind
    last: DatedChange | None
    has_lease: bool
    overlaps: str = ""

    @property
    def key(self) -> str:
        return self.difference.key


class MergeConflict(StepRejected):
    """The file and the store disagree on ``keys``, or a write has raced with the deploy."""

    def __init__(
        self, summary: str, keys: Sequence[StoreChange] = (), hint: str = "Deploy again."
    ) -> None:
        super().__init__(summary, hint=hint)
        self.keys = keys


def differing(summary: str, keys: Sequence[StoreChange]) -> MergeConflict:
    """Return the conflict of keys that need the same value on both sides."""
    if not keys:
        return MergeConflict(summary)
    hint = (
        "Give each of these keys the same value in the file and in the store, and deploy again. "
        + _OVERWRITE
    )
    has_lease = any(change.has_lease for change in keys)
    return MergeConflict(summary, keys, f"{_LEASES} {hint}" if has_lease else hint)


def overlapping(keys: Sequence[StoreChange]) -> MergeConflict:
    """Return the conflict of stored keys that would leave a name as both a key and a folder."""
    summary = f"{counted(len(keys), 'key')} of the store would make a name both a key and a folder"
    hint = "Delete each of these keys, or change the file, and deploy again."
    has_lease = any(change.has_lease for change in keys)  # A replacement would leave it.
    return MergeConflict(summary, keys, hint if has_lease else f"{hint} {_OVERWRITE}")


def all_deleted(scope: Scope, keys: Sequence[StoreChange]) -> MergeConflict:
    summary = f"no key of the last deploy to {scope} exists any more"
    return MergeConflict(summary, keys, "To write the file again, omit --merge and use --replace.")


def overtaken(scope: Scope) -> MergeConflict:
    return MergeConflict(f"another deploy to {scope} has started meanwhile")


def taking_back(scope: Scope, changeset: int) -> MergeConflict:
    summary = f"the take-back of changeset {changeset} is changing the keys below {scope}"
    hint = "Deploy again once it has finished. If it was interrupted, wait for a minute."
    return MergeConflict(summary, hint=hint)
