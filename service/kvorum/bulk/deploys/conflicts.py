"""The errors that stop a deploy with exit code 4, and the keys that they list."""

from collections.abc import Sequence
from typing import NamedTuple

from kvorum.bulk.history.past_states import DatedChange
from kvorum.bulk.key_changes import ChangeKind, KeyChange
from kvorum.bulk.selection import Scope
from kvorum.bulk.writing.journal import StepRejected
from kvorum.schemas.conventions import DEPLOY_BASES
from kvorum.util.text import counted


class StoreChange(NamedTuple):
    """How the store has changed a key, with its last change if the history has it.

    ``difference`` leads from the stored value to the file's. ``overlaps`` is a key of the file that
    this one is a folder of, or lies below. It ``is_separate`` if an import can write it alone: no
    other name in the file starts with its own, and no stored key is its folder or lies below it.
    """

    difference: KeyChange
    kind: ChangeKind
    last: DatedChange | None
    has_lease: bool
    is_separate: bool
    overlaps: str = ""

    @property
    def key(self) -> str:
        return self.difference.key


class MergeConflict(StepRejected):
    """The file and the store disagree on ``keys``, or a write has raced with the deploy."""

    def __init__(self, summary: str, keys: Sequence[StoreChange] = ()) -> None:
        super().__init__(summary)
        self.keys = keys


class AllDeleted(MergeConflict):
    """All deployed keys are missing. Without ``base_key``, a merge would write them again."""

    def __init__(self, scope: Scope, keys: Sequence[StoreChange]) -> None:
        super().__init__(f"no key of the last deploy to {scope} exists any more", keys)
        self.base_key = DEPLOY_BASES + scope.name


def overlapping(keys: Sequence[StoreChange]) -> MergeConflict:
    """Return the conflict of stored keys that would leave a name as both a key and a folder."""
    summary = f"{counted(len(keys), 'key')} of the store would make a name both a key and a folder"
    return MergeConflict(summary, keys)


def overtaken(scope: Scope) -> MergeConflict:
    return MergeConflict(f"another deploy to {scope} has started meanwhile")
