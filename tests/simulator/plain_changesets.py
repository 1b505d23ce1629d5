"""A reference model of changesets. It searches the reference store, which keeps every revision."""

from collections.abc import Sequence

from kvorum.mvcc.types import Attribution, Author, Label
from tests.simulator.plain_folders import folder_of
from tests.simulator.plain_store import PlainStore


class PlainChangesets:
    def __init__(self, store: PlainStore, attributions: Sequence[Attribution | None]) -> None:
        self._store = store
        self._attributions = attributions
        self.labels: dict[int, Label] = {}
        """The label of each revision that an ``InChangeset`` has created."""

    def label_of(self, revision: int) -> Label:
        return self.labels.get(revision, Label())

    def revisions_of(self, number: int) -> list[int]:
        later = [revision for revision, label in self.labels.items() if label.changeset == number]
        return [number, *later]

    def label_for(self, asked: Label, author: Author, begun_at: int) -> Label | None:
        """Return the label of a write in the entry after revision ``begun_at``; None if refused."""
        number = asked.changeset
        if not number:
            return asked
        if number > begun_at:
            return None
        revisions = self.revisions_of(number)
        is_known = (
            self._is_retained(number)
            or self._starts_in_a_folder(number)
            or any(self._store.compacted < revision <= begun_at for revision in revisions)
        )
        attribution = self._attributions[number]
        if not is_known or attribution is None:
            return Label(0, asked.message)
        if attribution.author != author or self.label_of(number).changeset:
            return None
        return Label(number, self.label_of(number).message)

    def _starts_in_a_folder(self, number: int) -> bool:
        folders, first = self._store.folders, next(iter(self._store.events[number - 1]), None)
        if folders is None or first is None or self.label_of(number).changeset:
            return False
        return folders.starts.get(folder_of(first), number) < number

    def _is_retained(self, revision: int) -> bool:
        return any(
            table.start < revision and key.startswith(prefix)
            for prefix, table in self._store.retention.tables.items()
            for key in self._store.events[revision - 1]
        )
