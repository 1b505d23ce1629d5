"""The one interface through which the state machine updates and reads all histories.

At the end of a log entry, the histories are updated in this order, because each step reads what the
ones before it have written:

1. The TTLs that the entry has ended early are recorded.
2. Its revisions get their time and authors.
3. Its events are copied to the retained histories.
4. The folders copy what the shared history is about to drop, and enforce their limits.
5. The shared history is compacted.

Most entries need neither 1 nor 3, and nothing that could pause.
"""

from collections.abc import Generator, Iterator
from typing import Final

from kvorum.mvcc.commands import UNSTAMPED, Compact, CompactShared, PinChangeset, Stamp
from kvorum.mvcc.format_level import (
    ATTRIBUTION_LEVEL,
    CHANGESETS_LEVEL,
    FAIR_SHARING_LEVEL,
    TEAMS_LEVEL,
)
from kvorum.mvcc.history.attribution_table import ATTRIBUTIONS
from kvorum.mvcc.history.ended_lease_table import ENDED_LEASES
from kvorum.mvcc.history.ended_leases import SWEPT_ROWS
from kvorum.mvcc.history.folder_history_table import FOLDER_HISTORIES
from kvorum.mvcc.history.history_sources import (
    HistorySource,
    SharedSource,
    choose_source,
    source_of_changeset,
)
from kvorum.mvcc.history.net_changes import HistoryReads
from kvorum.mvcc.history.pin_table import PINS
from kvorum.mvcc.history.retention_table import RETENTION
from kvorum.mvcc.keys.store import Store, StoreReads
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.table import State
from kvorum.mvcc.types import (
    ANONYMOUS,
    EVERYTHING,
    Attribution,
    Author,
    KeyRange,
    Label,
    Outcome,
    Status,
    single_key,
)

HISTORY_STEP_MS: Final = 10_000
"""How far history may exceed its age limit before an empty batch is due just to compact it."""
RECENT_STEP_MS: Final = 1000
"""The same for history that was kept only for its minimum age."""


class Histories:
    """The contents of the history tables of one state. It holds no replicated data of its own.

    If ``needs_begin`` is set, the next batch must call :meth:`begin` before its commands.
    """

    __slots__ = (
        "_attributions",
        "_ended_leases",
        "_folders",
        "_level",
        "_pins",
        "_retention",
        "_store",
        "needs_begin",
    )

    def __init__(self, state: State) -> None:
        self._store = state[STORE]
        self._attributions = state[ATTRIBUTIONS]
        self._retention = state[RETENTION]
        self._folders = state[FOLDER_HISTORIES]
        self._pins = state[PINS]
        self._ended_leases = state[ENDED_LEASES]
        self.use_level(state.level)

    def use_level(self, level: int) -> None:
        """Follow the rules of a format level from the next entry on."""
        self._level = level
        self._ended_leases.is_recording = level >= TEAMS_LEVEL
        self._folders.reuses_places = level >= FAIR_SHARING_LEVEL
        self.needs_begin = level >= TEAMS_LEVEL and self._folders.default_start is None

    def begin(self) -> None:
        """Start the folders' histories and the charge for messages, which level 12 adds."""
        self._folders.begin(self._store, self._attributions)
        self._attributions.charged_after = self._store.revision
        self.needs_begin = False

    # --- Reading --------------------------------------------------------------------------

    @property
    def oldest_revision(self) -> int:
        """The earliest start of the shared history and those of folders."""
        compacted, oldest = self._store.compacted_revision, self._folders.oldest_revision
        return compacted if oldest is None else min(oldest, compacted)

    def source_of(self, keys: KeyRange, store: StoreReads, revision: int) -> HistorySource:
        """Return the longest history that covers all of ``keys``, up to ``revision``."""
        shared = SharedSource(store, revision, keys, self._attributions)
        return choose_source(shared, self._retention, self._folders)

    def source_of_changeset(self, number: int, store: StoreReads, revision: int) -> HistorySource:
        """Return the history from which to read a changeset, up to ``revision``."""
        shared = SharedSource(store, revision, EVERYTHING, self._attributions)
        if self._level < CHANGESETS_LEVEL:  # A retained history cannot tell if it has a whole one.
            return shared
        return source_of_changeset(number, shared, self._retention, self._folders)

    def due_ms(self, stamp: Stamp, now_ms: int) -> int | None:
        """Return the log time at which a history next has work under these limits, if one will."""
        store, retention, folders = self._store, self._retention, self._folders
        is_excessive = _exceeds_limits(store, stamp)
        may_wait = stamp.history_age_s_min and store.history_bytes <= stamp.history_recent_bytes_max
        needs_sweep = store.needs_sweep or retention.needs_sweep or folders.needs_sweep
        if needs_sweep or (is_excessive and not may_wait):
            return now_ms
        oldest_ms = store.oldest_event_ms
        if oldest_ms is not None and is_excessive:
            oldest_ms += stamp.history_age_s_min * 1000 + RECENT_STEP_MS
        elif oldest_ms is not None:
            oldest_ms += stamp.history_age_s_max * 1000 + HISTORY_STEP_MS
        retained_ms = retention.expiry_ms
        if retained_ms is not None:
            retained_ms += HISTORY_STEP_MS
        folders_ms = folders.oldest_ms
        if folders_ms is not None:
            folders_ms += stamp.history_age_s_max * 1000 + HISTORY_STEP_MS
        due = (oldest_ms, retained_ms, folders_ms)
        return min([due_ms for due_ms in due if due_ms is not None], default=None)

    # --- Commands -------------------------------------------------------------------------

    def label_for(self, asked: Label, author: Author) -> Label | None:
        """Return the label that a write by ``author`` gets, or None if the write is rejected."""
        number = asked.changeset
        if not number:
            return asked
        if number > self._store.compactable_revision:  # No client has seen that revision yet.
            return None
        attribution, label = self._trace_of(number)
        if attribution is None:
            return Label(0, asked.message)
        if attribution.author != author or label.changeset not in (0, number):
            return None
        return Label(number, label.message)

    def _trace_of(self, changeset: int) -> tuple[Attribution | None, Label]:
        """Return the author and label of a changeset's start, or else of a later revision."""
        attributions, store = self._attributions, self._store
        if changeset > store.compacted_revision:
            return attributions.find(changeset), attributions.labels.find(changeset)
        history = self._retention.holding(changeset)
        if history is None:
            history = self._folders.with_start_of(changeset)
        row = None if history is None else history.first_of(changeset)
        if history is not None and row is not None:
            return row.attribution, history.labels.find(changeset)
        oldest, newest = store.compacted_revision, store.compactable_revision
        for revision in attributions.labels.revisions_of(changeset, oldest, newest):
            return attributions.find(revision), attributions.labels.find(revision)
        return None, Label()

    def add_label(self, revision: int, label: Label) -> None:
        """Label the newest revision, and charge the shared history for its message."""
        self._attributions.labels.add(revision, label)
        self._store.charge_message(self._attributions.message_bytes(revision))

    def pin(
        self, command: PinChangeset, reads: HistoryReads, stamp: Stamp
    ) -> Generator[None, None, Status]:
        """Apply a command for a pin, which copies its changeset from ``reads``."""
        return self._pins.execute(command, reads, self._store.time_ms, stamp.history_bytes_max)

    def compact(self, command: Compact, stamp: Stamp) -> Generator[None, None, bool]:
        """Apply a compaction to the folders' histories, and return whether that completes it.

        Otherwise the caller executes it on the store, which may reject it.
        """
        store = self._store
        if self._folders.default_start is None or command.revision > store.revision:
            return False
        until = min(command.revision, store.compactable_revision)
        if isinstance(command, CompactShared):
            yield from self.keep_in_folders(until, stamp)
            return False
        if command.revision < self.oldest_revision:
            return False
        yield from self._folders.erase(store, self._attributions, until)
        store.compact(until)
        return True

    def keep_in_folders(self, until: int, stamp: Stamp) -> Iterator[None]:
        """Let the folders copy their changes before a command compacts the store to ``until``."""
        if self._folders.default_start is not None:
            yield from self._folders.keep(self._store, self._attributions, until, stamp)

    # --- The end of an entry --------------------------------------------------------------

    def end_entry(
        self, stamp: Stamp, authors: list[Author], results: list[Outcome]
    ) -> Iterator[None] | None:
        """Do what :meth:`end_entry_in_steps` does, for an entry that has added no label.

        Return None if all is done, and otherwise the remaining steps, which the caller must run.
        """
        store = self._store
        if self._ended_leases.cut_short or self._retention.has_work(store):
            return self.end_entry_in_steps(stamp, authors, results)
        self._attribute(stamp, authors, results)
        until = self._compaction_target(stamp)
        if not self._folders.end_entry_at_once(store, self._attributions, until, stamp):
            return self._compact_in_steps(until, stamp)
        store.compact(until)
        return None

    def end_entry_in_steps(
        self, stamp: Stamp, authors: list[Author], results: list[Outcome]
    ) -> Iterator[None]:
        """Record an entry's revisions, and enforce the limits of all histories.

        ``authors`` has the author of each of its ``results``, or is empty if all are anonymous.
        """
        store, attributions = self._store, self._attributions
        if self._ended_leases.cut_short:
            events = store.timed_events(store.compactable_revision)
            yield from self._ended_leases.record(events, self._can_revert)
        self._attribute(stamp, authors, results)
        # A retained history also notes the writes that its changesets make outside of its prefix.
        is_labelled = attributions.labels.has_any(store.compactable_revision, store.revision)
        if is_labelled or self._retention.has_work(store):
            with_changesets = self._level >= CHANGESETS_LEVEL
            yield from self._retention.record(
                store, attributions, stamp.unix_ms, with_changesets=with_changesets
            )
        attributions.labels.trim(store.held_revision)
        until = self._compaction_target(stamp)
        if self._folders.end_entry_at_once(store, attributions, until, stamp):
            store.compact(until)
        else:
            yield from self._compact_in_steps(until, stamp)

    def trim(self) -> None:
        """Free compacted times and authors, and drop some TTLs that no revert needs any more."""
        self._attributions.trim(self._store.held_revision)
        self._ended_leases.sweep(SWEPT_ROWS, self._can_revert)

    def _can_revert(self, key: bytes, revision: int) -> bool:
        """Return whether a history or a pin still has the change of a key at a revision."""
        store = self._store
        return (
            revision > store.compacted_revision
            or revision > self.source_of(single_key(key), store, store.revision).oldest_revision
            or self._pins.has_key(key, revision)
        )

    def _attribute(self, stamp: Stamp, authors: list[Author], results: list[Outcome]) -> None:
        """Record the time and the authors of the revisions that the current entry has created."""
        store = self._store
        after, until = store.compactable_revision, store.revision
        if until == after or self._level < ATTRIBUTION_LEVEL:
            return
        if not authors and results and results[-1].revision == until:  # No lease has expired.
            self._attributions.add(after + 1, stamp.unix_ms, ANONYMOUS)
        else:
            self._attributions.add_entry(after, until, stamp.unix_ms, authors, results)

    def _compaction_target(self, stamp: Stamp) -> int:
        """Return the revision to compact to, which spares recent ones up to their own limit."""
        store = self._store
        if stamp == UNSTAMPED:  # whose zeros are not limits
            return 0
        oldest_ms = store.time_ms - stamp.history_age_s_max * 1000
        until = store.surplus(stamp.history_revisions_max, oldest_ms, stamp.history_bytes_max)
        if stamp.history_age_s_min and _exceeds_limits(store, stamp):
            recent_ms = store.time_ms - stamp.history_age_s_min * 1000
            recent_bytes_max = stamp.history_recent_bytes_max
            until = min(until, store.surplus(store.revision, recent_ms, recent_bytes_max))
        return min(until, store.compactable_revision)

    def _compact_in_steps(self, until: int, stamp: Stamp) -> Iterator[None]:
        yield from self._folders.end_entry(self._store, self._attributions, until, stamp)
        self._store.compact(until)


def _exceeds_limits(store: Store, stamp: Stamp) -> bool:
    """Return whether the shared history exceeds its limit on revisions or on bytes."""
    return (
        store.history_revisions > stamp.history_revisions_max
        or store.history_bytes > stamp.history_bytes_max
    )
