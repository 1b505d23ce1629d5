"""How far an instance is with the changes of its prefix, and when it reports that. No I/O."""

import math
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from msgspec.structs import replace

from kvorum.client.mirrors.answers import first_remarks
from kvorum.client.mirrors.validator import Invalid, Result, Unchecked, Validator
from kvorum.client.model import Change
from kvorum.schemas.instances import WORKING_AFTER_S, InstanceState, Progress, Stuck
from kvorum.schemas.verdicts import Remark, is_record

REPORT_INTERVAL_S = 0.1
"""The shortest time between two reports."""


def bounded_text(text: str) -> str:
    """Escape a text, and cut it to the length that a node accepts."""
    return Remark("", text).for_display().text


def stuck_at(revision: int, result: Result[Any], valid: int = 0) -> Stuck | None:
    """Return why keys with this result cannot take effect, or None if they can.

    ``valid`` is the revision of the last valid keys.
    """
    if isinstance(result, Invalid):
        problems = first_remarks(result.problems)
        return Stuck(InstanceState.REJECTS, revision, problems[0].text, problems, valid)
    if isinstance(result, Unchecked):
        return Stuck(InstanceState.CANNOT_CHECK, revision, bounded_text(result.reason))
    return None


class _History(NamedTuple):
    """The cluster of the last read, and the first revision that was read since its restore."""

    cluster_id: str = ""
    start: int = 0


class _Received(NamedTuple):
    revision: int = 0
    key_count: int = 0


class _Validated(NamedTuple):
    revision: int = 0
    stuck: Stuck | None = None
    warnings: Sequence[Remark] = ()


class _Applied(NamedTuple):
    revision: int = 0
    stuck: Stuck | None = None


class ProgressTracker:
    """Follows each change through its three stages: received, validated and applied.

    A different thread can report each stage, because each replaces one attribute.

    ``cluster_id`` returns the ID of the client's cluster, which a restore changes. Keys from before
    a restore are not in force, although none of the restored keys is newer.
    """

    def __init__(self, validator: Validator[Any], cluster_id: Callable[[], str]) -> None:
        self.on_change: Callable[[], None] = lambda: None
        self._validator = validator
        self._cluster_id = cluster_id
        self._history = _History()
        self._received = _Received()
        self._validated = _Validated()
        self._applied = _Applied()

    @property
    def is_behind(self) -> bool:
        """Whether a stored change waits for its validation."""
        return self._validated.revision < self._received.revision

    def read(self, revision: int, key_count: int) -> None:
        """Note that all keys were read."""
        if (cluster_id := self._cluster_id()) != self._history.cluster_id:
            self._history = _History(cluster_id, revision if self._history.cluster_id else 0)
        self._receive(revision, key_count)

    def _receive(self, revision: int, key_count: int) -> None:
        self._received = _Received(revision, key_count)
        self.on_change()

    def arrived(self, change: Change) -> bool:
        """Note a change. Ignore it, and return False, if it has only the records of mirrors."""
        events = [event for event in change.events if not is_record(event.key)]
        if not events:
            return False
        deleted = sum(event.item is None for event in events)
        created = sum(event.item is not None and event.item.version == 1 for event in events)
        self._receive(change.revision, max(self._received.key_count + created - deleted, 0))
        return True

    def validated(self, revision: int, stuck: Stuck | None, warnings: Sequence[Remark]) -> None:
        self._validated = _Validated(revision, stuck, first_remarks(warnings))
        self.on_change()

    def applied(self, revision: int, stuck: Stuck | None = None) -> None:
        """Note the revision that is in force, and why later valid keys are not."""
        if stuck is not None:
            stuck = replace(stuck, text=bounded_text(stuck.text))
        if (applied := _Applied(revision, stuck)) != self._applied:
            self._applied = applied
            self.on_change()

    def progress(self) -> Progress:
        applied, validated, received = self._applied, self._validated, self._received
        if self._history.cluster_id not in ("", self._cluster_id()):
            return Progress(check_s=self._validator.check_s)
        is_lost = not self._history.start <= applied.revision <= received.revision
        return Progress(
            revision=0 if is_lost else applied.revision,
            received=received.revision,
            key_count=received.key_count,
            stuck=validated.stuck or applied.stuck,
            warnings=list(validated.warnings),
            check_s=self._validator.check_s,
        )


class ReportSchedule:
    """Decides when the progress is reported on one stream, which has started with ``known``.

    A result is reported at once. That a change has arrived is reported only if it has had no result
    after ``WORKING_AFTER_S``, so an ordinary change costs one report.
    """

    def __init__(self, known: Progress) -> None:
        self.is_requested = False
        """Whether the node may lack the last report."""
        self._known = known
        self._earliest_s = -math.inf
        self._busy_since_s = math.inf

    def due_s(self, progress: Progress, now_s: float) -> float:
        """Return when to report ``progress``, which is infinite if the node knows it."""
        known = self._known
        if self.is_requested or (progress.revision, progress.stuck) != (
            known.revision,
            known.stuck,
        ):
            return self._earliest_s
        if progress.received == known.received:
            return math.inf
        self._busy_since_s = min(self._busy_since_s, now_s)
        return self._busy_since_s + WORKING_AFTER_S

    def sending(self, progress: Progress, now_s: float) -> None:
        self.is_requested = False
        self._known = progress
        self._earliest_s = now_s + REPORT_INTERVAL_S
        self._busy_since_s = math.inf
