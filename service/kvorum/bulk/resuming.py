"""What an interrupted import has written beyond its saved position.

The position is saved once a second, and batches finish in any order. The import's changeset records
the rest: its changes after the saved revision are those of the last batches. Their entries are
skipped, whatever other clients have done to the keys since. If the record cannot be read, the
import stops, because both writing and skipping could be wrong.
"""

from collections.abc import Iterable
from contextlib import suppress
from hashlib import sha256
from itertools import takewhile
from pathlib import Path

from kvorum.bulk.formats.entries import Entry
from kvorum.bulk.history.past_states import changes_of_changeset, revert_preview
from kvorum.bulk.key_changes import Value
from kvorum.bulk.writing.import_batches import ImportState, Job, load_state
from kvorum.client.errors import Compacted, InvalidRequest
from kvorum.client.tool_client import ToolClient
from kvorum.util.reporting import ToolError


class CannotResume(ToolError):
    def __init__(self, reason: str) -> None:
        hint = "To write all keys of the file, also those that were imported already, use --again."
        super().__init__(f"an earlier run of this import was interrupted, and {reason}", hint=hint)


def written_positions(
    client: ToolClient, state: ImportState, remaining: Iterable[tuple[int, Entry]]
) -> set[int]:
    """Return the positions of those remaining entries that the changeset has written.

    If the file repeats a key, its entries count as written only once the last of them is.
    """
    written = _last_writes(client, state)
    if _is_undone(client, state.changeset):
        raise CannotResume(
            f"no key has its changes now, as after `kvorum revert {state.changeset}`"
        )
    positions: dict[str, list[int]] = {}
    is_final: dict[str, bool] = {}
    for position, entry in remaining:
        if entry.key in written:
            positions.setdefault(entry.key, []).append(position)
            is_final[entry.key] = written[entry.key] == _digest(None if entry.is_delete else entry)
    return {position for key in positions if is_final[key] for position in positions[key]}


def interrupted_replacement(client: ToolClient, state_file: Path, job: Job) -> int:
    """Return the changeset that a replacement continues, or 0 for a new one.

    A replacement compares every key again, so it needs no position, and can always start again.
    """
    try:
        state = load_state(state_file, job)
    except ToolError:  # The file is that of another import.
        return 0
    return 0 if state is None or _is_undone(client, state.changeset) else state.changeset


def _last_writes(client: ToolClient, state: ImportState) -> dict[str, bytes]:
    """Return a digest of the changeset's last value of each key that it wrote after the save."""
    if not state.changeset:
        raise CannotResume("there is no record of what it wrote")
    history = changes_of_changeset(client, state.changeset)
    saved = max(state.saved_revision, state.changeset - 1)
    written: dict[str, bytes] = {}
    try:
        for past in takewhile(lambda past: past.revision > saved, history.read(values=True)):
            written.setdefault(past.change.key, _digest(past.change.new))
    except InvalidRequest as error:
        raise CannotResume(f"its changeset {state.changeset} cannot be read: {error}") from error
    if history.hidden:
        raise CannotResume("you may not read the keys that it wrote")
    # A retained prefix reaches further back, but lacks the changeset's writes outside of it.
    is_partial = history.page is not None and not history.page.complete
    is_partly_retained = is_partial and history.oldest_revision < state.changeset
    if history.oldest_revision > saved or is_partly_retained:
        raise CannotResume("the history of its last writes has been compacted")
    return written


def _is_undone(client: ToolClient, changeset: int) -> bool:
    """Return whether a changeset has changed keys, and none of them still has its change.

    Importing only the rest of the file is then almost certainly a mistake.
    """
    with suppress(Compacted):
        pages = revert_preview(client, changeset)
        if not any(item.action != "keep" for page in pages for item in page.items):
            changes = changes_of_changeset(client, changeset).read(values=False)
            return not all(past.is_unchanged for past in changes)
    return False


def _digest(value: Value | None) -> bytes:
    if value is None:
        return b""
    return sha256(value.content_type.encode() + b"\0" + value.raw).digest()
