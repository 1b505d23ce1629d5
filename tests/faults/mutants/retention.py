"""Mutants of times, authors and retained histories, each with the check that must detect it."""

from kvorum.mvcc.history import folder_places, retention_table
from kvorum.mvcc.history.attribution import Attributions
from kvorum.mvcc.history.folder_histories import FolderHistories
from kvorum.mvcc.history.folder_history_table import FOLDER_HISTORIES
from kvorum.mvcc.history.history_sources import PrefixSource
from kvorum.mvcc.history.prefix_history import PrefixHistory
from kvorum.mvcc.history.retention import Retention
from kvorum.mvcc.history.rows import RowQueue
from kvorum.mvcc.keys.store_table import STORE
from kvorum.mvcc.state_machine import StateMachine
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, description: str, edit: Edit, kit: str = "retention") -> Mutant:
    return Mutant(name, description, (kit,), (edit,))


RETENTION_VERDICTS = (
    (
        _mutant(
            "expiry-blamed-on-a-client",
            "a key that expires is attributed to an anonymous client",
            Edit(Attributions, "add_entry", "unix_ms, EXPIRY", "unix_ms, ANONYMOUS"),
        ),
        "the history of|the table of|attributes revision",
    ),
    (
        _mutant(
            "half-a-revision-retained",
            "the budget drops single changes instead of whole revisions",
            Edit(
                RowQueue,
                "oldest_revisions",
                "self[count].revision == last.revision",
                "False",
            ),
        ),
        "the history of|the table of|list of tables|not in order|same state",
    ),
    (
        _mutant(
            "history-of-a-paused-entry",
            "the history is read at revisions whose rows do not exist yet",
            Edit(
                StateMachine,
                "complete_revision",
                "self._store.compactable_revision",
                "self.revision",
            ),
        ),
        "the history of|the state of",
    ),
    (
        _mutant(
            "forget-spares-the-window",
            "erasing a key leaves its values in the store's history",
            Edit(type(STORE), "forget", "state[self].compact(state[self].revision)", "pass"),
        ),
        "was not forgotten",
    ),
    (
        _mutant(
            "past-state-ignores-the-table",
            "a past state is read from the stored keys alone",
            Edit(PrefixSource, "_items_at", "[self._history]", "[]"),
        ),
        "the state of",
    ),
    (
        _mutant(
            "busy-folder-keeps-stale-rows",
            "a folder that skips changes keeps its start, which leaves a hole in its history",
            Edit(FolderHistories, "_move_start", "history.move_start(start)", "pass"),
        ),
        "the folders after|the history of|the state of",
    ),
    (
        _mutant(
            "newest-empty-folder-gives-way",
            "a new folder takes the history of the one that was emptied last, and so its undo",
            Edit(folder_places, "spare_places", "sorted(empty, reverse=True)", "sorted(empty)"),
        ),
        "the folders after",
    ),
    (
        _mutant(
            "forget-spares-the-folder",
            "erasing a key leaves its values in its folder's history",
            Edit(type(FOLDER_HISTORIES), "forget", "state[self].forget(key)", "pass"),
        ),
        "the folders after|was not forgotten",
    ),
    (
        _mutant(
            "backup-without-histories",
            "a backup has the declarations, but not their rows",
            Edit(
                type(retention_table.RETENTION), "for_backup", "state.level >= TEAMS_LEVEL", "False"
            ),
        ),
        "a backup declares",
    ),
)
"""The mutants that CI hunts, each with a pattern for the violation that its kit reports."""

RETENTION = (
    *(mutant for mutant, _ in RETENTION_VERDICTS),
    _mutant(
        "large-revision-retained-in-part",
        "the rest of a revision that has become the start is still copied",
        Edit(Retention, "_copy_events", "revision > history.start", "revision >= history.start"),
    ),
    _mutant(
        "age-enforced-only-on-writes",
        "retained changes do not expire unless their prefix is written",
        Edit(Retention, "record", "or store.time_ms > self._expiry_ms", ""),
    ),
    _mutant(
        "forget-spares-the-table",
        "erasing a key keeps its last change, which has the replaced value",
        Edit(PrefixHistory, "until_last_change_of", "last.revision)", "last.revision - 1)"),
    ),
    _mutant(
        "table-read-for-wider-range",
        "a table is the source of a selection that only starts in its prefix",
        Edit(Retention, "containing", "keys.end <= self._bounds[number]", "True"),
    ),
    _mutant(
        "user-not-recorded",
        "a user's write is attributed to an anonymous client",
        Edit(Attributions, "add_entry", "unix_ms, author)", "unix_ms, ANONYMOUS)"),
        "simulator",
    ),
)
