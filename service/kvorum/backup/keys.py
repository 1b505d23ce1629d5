"""The keys of a loaded backup, in the form in which a client receives them."""

from collections.abc import Iterator

from kvorum.client.model import JSON_TYPE, KeyValue
from kvorum.mvcc.types import Record
from kvorum.restore.load import Backup
from kvorum.schemas.restore_origin import find_origin


class BackupKeys:
    """A backup's keys with a prefix. It implements ``SourceHistory``."""

    def __init__(self, backup: Backup, prefix: str) -> None:
        self._store = backup.machine.store
        self._prefix = prefix.encode()
        self.cluster_id = backup.head.cluster_id
        self.revision = backup.machine.revision
        self.oldest_revision = backup.machine.compacted_revision
        self.origin = find_origin(backup.history, self.cluster_id)
        self.is_complete = not backup.damage
        self.last_entry = backup.head.last
        self.has_other_copies = (
            backup.log_end is not None and len(backup.head.membership.members) > 1
        )
        """Whether this is the data directory of one node among several."""

    def __iter__(self) -> Iterator[KeyValue]:
        return (_item(key, record) for key, record in self._store if key.startswith(self._prefix))

    def events(self) -> Iterator[tuple[int, KeyValue | None, KeyValue | None]]:
        for event, _ in self._store.timed_events(self.oldest_revision):
            if (key := event.key).startswith(self._prefix):
                yield event.revision, _state(key, event.previous), _state(key, event.record)


def _state(key: bytes, record: Record | None) -> KeyValue | None:
    return None if record is None else _item(key, record)


def _item(key: bytes, record: Record) -> KeyValue:
    text = key.decode(errors="backslashreplace")
    numbers = record.create_revision, record.mod_revision, record.version
    kind, exact = record.content_type or JSON_TYPE, None if text.encode() == key else key
    return KeyValue(text, record.value, *numbers, record.lease, kind, exact)
