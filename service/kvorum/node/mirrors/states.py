"""How far an instance is with a change, and what that means for the writer. No I/O."""

from collections.abc import Iterable
from typing import NamedTuple

from kvorum.node.mirrors.changes import PrefixChanges
from kvorum.schemas.instances import (
    SILENT_S,
    STUCK_STATES,
    WORKING_S,
    GroupKind,
    InstanceState,
    MirrorGroup,
    Progress,
    Rollout,
)

_UNFINISHED = STUCK_STATES | {InstanceState.WORKING}
_UNHEARD = frozenset((InstanceState.PENDING, InstanceState.SILENT))


class Standing(NamedTuple):
    """The state of an instance, and since when it has been stuck or stale, if it is."""

    state: InstanceState
    since_s: float | None = None


class Times(NamedTuple):
    """When an instance's stream opened, and when it first reported its present problem."""

    opened_s: float
    stuck_s: float


def standing_of(
    progress: Progress, times: Times, changes: PrefixChanges, revision: int, now_s: float
) -> Standing:
    """Return how far an instance is with the settings of ``revision``, or the newest if that is 0.

    What counts is the prefix's last change up to then, since a write may have ended elsewhere.
    Silence counts from the first missed change, so that only one writer waits for it.
    """
    needed, stuck = changes.last_until(revision).revision, progress.stuck
    if progress.received < changes.since and progress.key_count != changes.key_count:
        needed = max(needed, progress.received + 1)  # It has missed a deletion.
    is_in_force = progress.revision >= needed
    if stuck is not None and stuck.revision >= needed:
        is_about_later_change = is_in_force and 0 < revision < stuck.revision
        if not is_about_later_change:
            return Standing(stuck.state, times.stuck_s)
    if is_in_force:
        return Standing(InstanceState.IN_FORCE)
    is_working = progress.received >= needed
    done = max(progress.revision, stuck.revision if stuck else 0)
    missed = changes.first_after(done if is_working else progress.received)
    since_s = max(times.opened_s, missed.at_s if missed else times.opened_s)
    if is_working:
        return Standing(InstanceState.WORKING, since_s if now_s - since_s >= WORKING_S else None)
    if now_s - since_s < SILENT_S:
        return Standing(InstanceState.PENDING)
    return Standing(InstanceState.SILENT, since_s)


def rollout_of(groups: Iterable[MirrorGroup]) -> Rollout:
    """Decide whether a change has reached the instances. See ``Rollout``."""
    rollout = Rollout.COMPLETE
    for group in groups:
        checks = group.kind is GroupKind.CHECKING
        if checks and InstanceState.REJECTS in group.counts:
            return Rollout.REJECTED
        failing = _UNFINISHED | _UNHEARD if checks else _UNFINISHED
        if group.kind is GroupKind.ENDED or not failing.isdisjoint(group.counts):
            rollout = Rollout.INCOMPLETE
    return rollout
