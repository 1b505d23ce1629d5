"""When the file changes, and to which valid state. No I/O.

The file changes once the keys have been quiet for a moment, so that a burst causes one reload. A
changeset has no end marker, so after a *batch* that moment is longer. A batch is a revision that
writes several keys or continues a changeset.

A state between two revisions of one changeset is never written. So if the third batch of an import
is invalid, the file gets nothing of the first two, although the mirror has accepted them.
"""

import math
from dataclasses import dataclass

QUIET_S = 0.3
BATCH_QUIET_S = 2.0
DELAY_S_MAX = 3.0
"""The longest that further changes delay a write, unless they belong to one changeset."""


@dataclass
class _Changeset:
    first_revision: int
    last_revision: int
    end_s: float
    """When it counts as finished."""


class Schedule[State]:
    """Collects the changes as they arrive, and the valid states that the mirror finds later."""

    def __init__(self) -> None:
        self._changesets: dict[int, _Changeset] = {}  # Only those with a recent batch.
        self._states: list[tuple[int, State]] = []  # With their revisions, the oldest first.
        self._arrived_revision = 0
        self._validated_revision = 0
        self._quiet_s = -math.inf
        self._latest_s = math.inf

    @property
    def due_s(self) -> float:
        """When to call :meth:`take`. It is infinite while nothing has changed."""
        if self._latest_s < math.inf and not self._is_behind:
            return min(self._quiet_s, self._latest_s)
        return self._latest_s

    @property
    def _is_behind(self) -> bool:
        return self._validated_revision < self._arrived_revision

    def arrived(self, revision: int, continued: int, key_count: int, now_s: float) -> None:
        """Note a change. ``continued`` is the changeset that it continues, or 0."""
        is_batch = bool(continued) or key_count > 1
        end_s = now_s + (BATCH_QUIET_S if is_batch else QUIET_S)
        if is_batch:
            number = continued or revision
            self._changesets[number] = _Changeset(number, revision, end_s)
        self._arrived_revision = revision
        self._quiet_s = max(self._quiet_s, end_s)
        self._latest_s = min(self._latest_s, now_s + DELAY_S_MAX)

    def interrupted(self, now_s: float) -> None:
        """Note that the keys are read again. A recent changeset may have continued unseen."""
        self._states = [state for state in self._states if not self._is_unfinished(state[0], now_s)]
        self._drop_partial_states()
        self._changesets.clear()
        self._arrived_revision = 0
        if self._validated_revision:
            self._quiet_s = max(self._quiet_s, now_s + QUIET_S)

    def validated(self, revision: int, valid: tuple[int, State] | None, now_s: float) -> None:
        """Note how far the mirror has come, and its new valid state and revision, if any."""
        self._validated_revision = revision
        if valid is not None:
            self._states.append(valid)
        self._latest_s = min(self._latest_s, now_s + DELAY_S_MAX)

    def take(self, now_s: float) -> State | None:
        """Return the newest state that can be written, unless an earlier call has returned it."""
        self._drop_partial_states()
        taken = None
        while self._states and not self._is_unfinished(self._states[0][0], now_s):
            _revision, taken = self._states.pop(0)
        self._changesets = {
            number: changeset
            for number, changeset in self._changesets.items()
            if now_s < changeset.end_s or self._validated_revision < changeset.last_revision
        }
        is_waiting = self._states or self._is_behind
        self._latest_s = now_s + DELAY_S_MAX if is_waiting else math.inf
        return taken

    def _drop_partial_states(self) -> None:
        changesets = self._changesets.values()
        self._states = [
            (revision, state)
            for revision, state in self._states
            if not any(each.first_revision <= revision < each.last_revision for each in changesets)
        ]

    def _is_unfinished(self, revision: int, now_s: float) -> bool:
        changesets = self._changesets.values()
        return any(each.first_revision <= revision and now_s < each.end_s for each in changesets)
