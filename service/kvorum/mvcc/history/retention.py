"""The prefixes whose history is retained, independently of the store's (format level 10).

Each declared prefix has a history (:mod:`kvorum.mvcc.history.prefix_history`). Prefixes do not
overlap, so a change belongs to at most one history and counts against one budget.

Commands only add, change and remove histories, or move a start. The last step of a log entry then
copies the entry's events from the store's history and enforces the limits. That step can pause,
because one revision can have any number of events.

Backups contain the histories from format level 12 on, and before that only the declarations.
"""

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kvorum.mvcc.commands import SetRetention
from kvorum.mvcc.hashing import combine
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.prefix_history import PrefixHistory, Sweeper
from kvorum.mvcc.history.structs import PrefixHistoryView
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.types import (
    PREFIX_OVERLAPS_MESSAGE,
    PREFIXES_FULL_MESSAGE,
    Event,
    KeyRange,
    RetentionDeclaration,
    Start,
    StartReason,
    prefix_range,
)
from kvorum.schemas.conventions import DECLARATIONS_MAX

_NEVER: Final = 1 << 62
_REPLAY_STEP: Final = 1024


class Retention:
    """The histories of all declared prefixes, in key order.

    ``reserved_bytes`` is the sum of their budgets, which counts toward the quota. Charging their
    actual size instead would keep deletes from freeing space.
    """

    __slots__ = ("_bounds", "_expiry_ms", "_is_settled", "_sweeper", "histories", "reserved_bytes")

    def __init__(self, histories: Iterable[PrefixHistory] = ()) -> None:
        self.histories: list[PrefixHistory] = []
        self.reserved_bytes = 0
        self._bounds: list[bytes] = []  # the start and the end of each prefix
        self._sweeper = Sweeper()
        # These two only decide when the limits are checked, so replicas may differ in them.
        self._expiry_ms = _NEVER  # No row is too old until this log time.
        # False makes the next entry check all histories: one has changed, or its start has no time.
        self._is_settled = True
        self._use(list(histories))

    @property
    def declarations(self) -> list[RetentionDeclaration]:
        return [history.declaration for history in self.histories]

    @property
    def size_bytes(self) -> int:
        return sum([history.size_bytes for history in self.histories])

    @property
    def digest(self) -> int:
        """The hash of all histories, which is part of the state hash."""
        return combine(*[history.digest for history in self.histories])

    @property
    def expiry_ms(self) -> int | None:
        """A log time until which no row exceeds its age limit, or None if none ever will."""
        return None if self._expiry_ms == _NEVER else self._expiry_ms

    @property
    def needs_sweep(self) -> bool:
        """Whether dropped rows are still in memory, to be freed by the next batch."""
        return self._sweeper.has_work

    def views(self) -> list[PrefixHistoryView]:
        return [history.view() for history in self.histories]

    def covering(self, key: bytes) -> PrefixHistory | None:
        """Return the history that covers ``key``, if one does."""
        number = bisect_right(self._bounds, key)
        return self.histories[number // 2] if number % 2 else None

    def named(self, prefix: bytes) -> PrefixHistory | None:
        """Return the history of exactly this prefix."""
        history = self.covering(prefix)
        return history if history is not None and history.declaration.prefix == prefix else None

    def containing(self, keys: KeyRange) -> PrefixHistory | None:
        """Return the history that covers a whole range of keys, if one does."""
        number = bisect_right(self._bounds, keys.start)
        if number % 2 and keys.end is not None and keys.end <= self._bounds[number]:
            return self.histories[number // 2]
        return None

    def holding(self, revision: int) -> PrefixHistory | None:
        """Return the first history that has a change of ``revision``, if one does."""
        for history in self.histories:
            if history.first_of(revision) is not None:
                return history
        return None

    def overlapping(self, keys: KeyRange) -> list[PrefixHistory]:
        """Return the histories that cover any part of a range of keys."""
        bounds = self._bounds
        return [
            history
            for number, history in enumerate(self.histories)
            if keys.start < bounds[2 * number + 1]
            and (keys.end is None or bounds[2 * number] < keys.end)
        ]

    # --- Commands -------------------------------------------------------------------------

    def declaration_after(self, command: SetRetention) -> RetentionDeclaration:
        """Return the declaration that ``command`` would leave for its prefix."""
        bytes_max, age_s_max = command.bytes_max, command.age_s_max
        history = self.named(command.prefix)
        if history is not None and command.only_raises:
            present = history.declaration
            bytes_max = max(bytes_max, present.bytes_max)
            age_s_max = max(age_s_max, present.age_s_max) if age_s_max and present.age_s_max else 0
        return RetentionDeclaration(command.prefix, bytes_max, age_s_max)

    def conflict(self, prefix: bytes) -> str:
        """Return why ``prefix`` cannot be declared, or "" if it can be or already is."""
        if self.named(prefix) is not None:
            return ""
        keys = prefix_range(prefix)
        if keys.end is None or self.overlapping(keys):
            return PREFIX_OVERLAPS_MESSAGE
        return PREFIXES_FULL_MESSAGE if len(self.histories) >= DECLARATIONS_MAX else ""

    def growth_bytes(self, declaration: RetentionDeclaration) -> int:
        """Return how much more of the quota ``declaration`` would reserve."""
        history = self.named(declaration.prefix)
        return declaration.bytes_max - (0 if history is None else history.declaration.bytes_max)

    def declare(self, declaration: RetentionDeclaration, revision: int, time_ms: int) -> None:
        """Change a prefix's limits, or start its history at ``revision``, the present one."""
        history = self.named(declaration.prefix)
        if history is None:
            start = Start(revision, time_ms, 0, StartReason.DECLARED)
            self._use([*self.histories, PrefixHistory(declaration, start)])
        else:
            history.set_limits(declaration)
            self._use(self.histories)

    def remove(self, history: PrefixHistory) -> None:
        history.drop_all()
        self._sweeper.note(history)
        self._use([other for other in self.histories if other is not history])

    def forget(self, key: bytes) -> None:
        """Move the start of a key's history to the key's last change, if it has a history."""
        history = self.covering(key)
        if history is not None:
            history.drop(history.until_last_change_of(key), StartReason.FORGET)
            self._sweeper.note(history)
            self._is_settled = False

    def move_start(self, history: PrefixHistory, start: Start) -> None:
        """Give a history the start that it had on a node, which is not before its present one."""
        history.move_start(start)
        self._sweeper.note(history)

    def start_changesets(self, revision: int) -> None:
        """Note that the histories record their partial changesets only after ``revision``."""
        for history in self.histories:
            history.partial.until = revision

    def _use(self, histories: list[PrefixHistory]) -> None:
        self.histories = sorted(histories, key=_prefix_of)
        self.reserved_bytes = sum([history.declaration.bytes_max for history in histories])
        self._bounds = []
        for history in self.histories:
            keys = prefix_range(history.declaration.prefix)
            assert keys.end is not None, "a declared prefix has an end"
            self._bounds.extend([keys.start, keys.end])
        self._is_settled = not histories
        self._expiry_ms = _first_expiry_ms(histories)

    # --- The last step of an entry --------------------------------------------------------

    def has_work(self, store: Store) -> bool:
        """Return whether the entry that ``store`` is applying needs :meth:`record`."""
        if self._sweeper.has_work or not self._is_settled:
            return True
        if not self._bounds:
            return False
        return store.time_ms > self._expiry_ms or store.may_have_written(self._bounds)

    def record(
        self, store: Store, attributions: Attributions, unix_ms: int, *, with_changesets: bool
    ) -> Iterator[None]:
        """Copy the events of the entry that ``store`` is applying, and enforce the limits.

        ``unix_ms`` is the entry's stamp. The result does not depend on the size of the steps.
        """
        step_keys = store.thresholds.step_keys
        touched: list[PrefixHistory] = []
        if self.histories:
            events = store.timed_events(store.compactable_revision)
            yield from self._copy_events(
                events, attributions, touched, step_keys, with_changesets=with_changesets
            )
        is_due = not self._is_settled or store.time_ms > self._expiry_ms
        if is_due:
            self._expiry_ms = _NEVER
            self._is_settled = True
        self._enforce_limits(self.histories if is_due else touched, store.time_ms, unix_ms)
        self._sweeper.sweep(step_keys)

    def replay(self, events: Sequence[tuple[Event, int]], attributions: Attributions) -> None:
        """Copy the events of whole revisions from a backup, and enforce the budgets."""
        steps = self._copy_events(events, attributions, [], _REPLAY_STEP, with_changesets=True)
        for _ in steps:
            pass
        self._enforce_budgets(self.histories)
        self._sweeper.sweep(_NEVER)

    def _copy_events(
        self,
        events: Iterable[tuple[Event, int]],
        attributions: Attributions,
        touched: list[PrefixHistory],
        step_keys: int,
        *,
        with_changesets: bool,
    ) -> Iterator[None]:
        """Add events with their log times to their histories, and list those in ``touched``."""
        revision = ordinal = changeset = 0
        previous: PrefixHistory | None = None  # the history of the preceding event
        for examined, (event, time_ms) in enumerate(events, 1):
            ordinal = ordinal + 1 if event.revision == revision else 0
            revision = event.revision
            history = self.covering(event.key)
            if with_changesets and not ordinal:
                changeset = attributions.labels.find(revision).changeset or revision
                if changeset != revision:
                    self._note_continuation(changeset, history)
            elif with_changesets and history is not previous:
                _mark_partial(changeset, history, previous)
            previous = history
            # A single revision that exceeds the budget has become the start.
            if history is not None and revision > history.start.revision:
                history.add_event(event, ordinal, time_ms, attributions)
                if history not in touched:
                    touched.append(history)
            if examined % step_keys == 0:
                self._enforce_budgets(touched)
                yield
                self._sweeper.sweep(step_keys)  # This is at least as many as one step can add.
                yield

    def _note_continuation(self, changeset: int, written: PrefixHistory | None) -> None:
        """Mark a changeset as partial in the other histories that have its start."""
        for history in self.histories:
            if history is not written and history.first_of(changeset) is not None:
                history.mark_partial(changeset)

    def _enforce_budgets(self, histories: list[PrefixHistory]) -> None:
        for history in histories:
            history.shorten(history.declaration.bytes_max)
            self._sweeper.note(history)

    def _enforce_limits(self, histories: list[PrefixHistory], now_ms: int, unix_ms: int) -> None:
        self._enforce_budgets(histories)
        for history in histories:
            expiry_ms = history.expiry_ms
            if expiry_ms is not None and now_ms > expiry_ms:
                history.drop(
                    history.beyond_age(history.declaration.age_s_max, now_ms), StartReason.AGE
                )
                self._sweeper.note(history)
            history.fill_in_start_time(unix_ms)
            if not history.start.unix_ms:
                self._is_settled = False
        self._expiry_ms = min(self._expiry_ms, _first_expiry_ms(histories))

    def drain(self) -> Iterator[None]:
        """Discard all histories in small steps, yielding to avoid a long pause."""
        for history in self.histories:
            self.remove(history)
        yield from self._sweeper.drain()


def _prefix_of(history: PrefixHistory) -> bytes:
    return history.declaration.prefix


def _mark_partial(changeset: int, *histories: PrefixHistory | None) -> None:
    for history in histories:
        if history is not None:
            history.mark_partial(changeset)


def _first_expiry_ms(histories: list[PrefixHistory]) -> int:
    first_ms = _NEVER
    for history in histories:
        expiry_ms = history.expiry_ms
        if expiry_ms is not None:
            first_ms = min(first_ms, expiry_ms)
    return first_ms


def restored_retention(
    declarations: Iterable[RetentionDeclaration], revision: int, time_ms: int
) -> Retention:
    """Return empty histories that start at the first revision of a restored cluster."""
    start = Start(revision, time_ms, 0, StartReason.RESTORE)
    return Retention([PrefixHistory(declaration, start) for declaration in declarations])
