"""A model of a cluster: keys with leases, the history of the settings, backups and restores."""

import json
from base64 import b64decode
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from kvorum.client import txn
from kvorum.client.mirrors.mirror_record import Batch
from kvorum.client.model import Change, Event, KeyValue
from kvorum.client.wire.calls import Range

PREFIX = "shop/"
RESTORE_GAP = 10**9


@dataclass
class Data:
    """What a backup holds."""

    revision: int = 1
    keys: dict[str, KeyValue] = field(default_factory=dict)
    ttls_s: dict[str, float] = field(default_factory=dict)
    protected: set[type] = field(default_factory=set)
    """The types that have accepted settings, and whose workers must therefore start."""


class Store:
    def __init__(self, value_bytes_max: int) -> None:
        self.value_bytes_max = value_bytes_max
        self.data = Data()
        self.changes: list[Change] = []
        self.states: dict[int, list[KeyValue]] = {1: []}
        """The settings after each of their changes since the last restore."""
        self.compacted = 0
        self.has_reused_revisions = False
        self.renewed_s: dict[str, float] = {}

    def range(self, selected: Range) -> list[KeyValue]:
        start = selected.start or selected.prefix or ""
        end = selected.end or f"{start}\U0010ffff"
        return [item for key, item in sorted(self.data.keys.items()) if start <= key < end]

    def settings(self) -> list[KeyValue]:
        return self.range(Range(prefix=PREFIX))

    def settings_at(self, revision: int) -> list[KeyValue]:
        return self.states[max(each for each in self.states if each <= revision)]

    def revisions_with(self, items: list[KeyValue]) -> list[int]:
        """Return the revisions at which the settings became ``items``."""
        return [revision for revision, state in self.states.items() if {*state} == {*items}]

    def is_too_large(self, batch: Batch) -> bool:
        puts = (write for write in batch.then if isinstance(write, txn.Put))
        return any(len(_value(put.fields)) > self.value_bytes_max for put in puts)

    def run(self, batch: Batch, now_s: float) -> int | None:
        """Run a transaction, and return its revision, or None if a comparison fails."""
        if not all(self._holds(comparison.fields) for comparison in batch.when):
            return None
        self.data.revision += 1
        events = []
        for write in batch.then:
            if isinstance(write, txn.Put):
                events.append(self._put(write.fields, now_s))
            else:
                events += self._delete(write.fields)
        if events := [event for event in events if event.key.startswith(PREFIX)]:
            self.changes.append(Change(self.data.revision, tuple(events)))
            self.states[self.data.revision] = self.settings()
        return self.data.revision

    def expire(self, now_s: float) -> None:
        for item in list(self.data.keys.values()):
            if item.lease and now_s - self.renewed_s[item.lease] > self.data.ttls_s[item.lease]:
                self.run(Batch([], [txn.delete(item.key)]), now_s)

    def restore(self, backup: Data, now_s: float, *, reuses_revisions: bool) -> None:
        """Replace the data. Revisions are reused if all disks are reset to a snapshot instead."""
        last_revision = self.data.revision
        self.data = deepcopy(backup)
        if not reuses_revisions:
            self.data.revision = last_revision + RESTORE_GAP
        self.has_reused_revisions |= reuses_revisions
        self.changes = []
        self.states = {self.data.revision: self.settings()}
        self.compacted = self.data.revision
        self.renewed_s = dict.fromkeys(self.data.ttls_s, now_s)

    def _holds(self, comparison: Mapping[str, Any]) -> bool:
        item = self.data.keys.get(comparison["key"])
        actual = {"exists": item is not None, "modRevision": item.mod_revision if item else 0}
        assert comparison["op"] == "="
        return actual[comparison["target"]] == _decoded(comparison)

    def _put(self, fields: Mapping[str, Any], now_s: float) -> Event:
        key = fields["key"]
        lease = ""
        if "ttlSeconds" in fields:
            lease = f"{self.data.revision} {key}"
            self.data.ttls_s[lease] = fields["ttlSeconds"]
            self.renewed_s[lease] = now_s
        self.data.keys[key] = KeyValue(key, _value(fields), 0, self.data.revision, 0, lease)
        return Event(key, self.data.keys[key])

    def _delete(self, fields: Mapping[str, Any]) -> list[Event]:
        if "key" in fields:
            keys = [key for key in self.data.keys if key == fields["key"]]
        else:
            keys = [item.key for item in self.range(Range(**fields))]
        for key in keys:
            del self.data.keys[key]
        return [Event(key, None) for key in keys]


def _value(fields: Mapping[str, Any]) -> bytes:
    return bytes(fields["value"]) if "value" in fields else b64decode(fields["valueBase64"])


def _decoded(fields: Mapping[str, Any]) -> Any:
    return json.loads(_value(fields))
