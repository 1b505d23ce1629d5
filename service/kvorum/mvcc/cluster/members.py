"""The replicated metadata of members (directory UID, name, address, progress) and the cluster.

Below format level 12, the member table also stores records that are not members::

    record               member ID                ``uid``            ``name``
    the cluster's UID    empty                    the UID            empty
    a restore record     "#" + its text           empty              empty
    a retained prefix    "=" + the prefix in hex  its byte budget    its age limit in seconds

Only backups have entries for retained prefixes. At every level, an ``Introduce`` command names the
cluster's UID and a restore record (``restore.in_place.lineage``) by these IDs.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final
from zlib import crc32

import msgspec

from kvorum.mvcc.head import DECLARATION_MARK
from kvorum.mvcc.types import Introduction, MemberProgress, Position

PROCESSES_KEPT: Final = 2
"""For any process, the two most advanced ones include the most advanced of the others."""


def merge_progress(records: Iterable[MemberProgress]) -> tuple[MemberProgress, ...]:
    """Reduce records of one member to those of its most advanced processes, the highest first."""
    highest: dict[tuple[str, int], Position] = {}
    for record in records:
        process, new = (record.uid, record.incarnation), record.position
        old = highest.get(process, new)
        highest[process] = Position(max(old.term, new.term), max(old.last_index, new.last_index))
    merged = [MemberProgress(*process, position) for process, position in highest.items()]
    merged.sort(key=_rank, reverse=True)
    return tuple(merged[:PROCESSES_KEPT])


def _rank(record: MemberProgress) -> tuple[int, int, int]:
    return record.position.term, record.position.last_index, record.incarnation


def find_lost_progress(
    records: Iterable[MemberProgress], current: MemberProgress, started_at: Position
) -> MemberProgress | None:
    """Return a record that the process ``current`` cannot account for, if there is one.

    Records of another data directory are ignored, because the rules for lost disks cover those.
    """
    for record in records:
        held = current.position if record.incarnation == current.incarnation else started_at
        if record.uid == current.uid and not held.covers(record.position):
            return record
    return None


CLUSTER: Final = ""
"""The member ID under which the cluster's UID is introduced (format level 9)."""
_RESTORE_RECORD: Final = "#"

_encode = msgspec.msgpack.Encoder().encode


class ClusterRecords:
    """The cluster's permanent UID, or "" until it has one, and the records of its restores."""

    __slots__ = ("digest", "restores", "uid")

    def __init__(self, uid: str = "", restores: Iterable[str] = ()) -> None:
        self.uid = uid
        self.restores = frozenset(restores)
        self.digest = self.compute_digest()

    def set_uid(self, uid: str) -> bool:
        """Record the UID. Return False if the cluster already has another one."""
        self.uid = self.uid or uid
        self.digest = self.compute_digest()
        return self.uid == uid

    def add_restores(self, records: Iterable[str]) -> None:
        self.restores = self.restores.union(records)
        self.digest = self.compute_digest()

    def drop_restores(self) -> None:
        self.restores = frozenset()
        self.digest = self.compute_digest()

    def compute_digest(self) -> int:
        """Hash the records as they are now. ``digest`` is the result after the last change."""
        return crc32(_encode((self.uid, sorted(self.restores))))


def is_member_id(name: str) -> bool:
    """Return whether an ID of the member table is that of a member."""
    return name != CLUSTER and not name.startswith((_RESTORE_RECORD, DECLARATION_MARK))


def cluster_entries(records: ClusterRecords) -> dict[str, Introduction]:
    """Encode the cluster's records as entries of the member table."""
    entries = dict.fromkeys(map(restore_record_id, records.restores), Introduction("", ""))
    if records.uid:
        entries[CLUSTER] = Introduction(records.uid, "")
    return entries


def cluster_records_in(members: Mapping[str, Introduction]) -> ClusterRecords:
    """Decode the cluster's records among the entries of the member table."""
    uid = members[CLUSTER].uid if CLUSTER in members else ""
    return ClusterRecords(uid, restore_records_in(members))


def restore_record_id(record: str) -> str:
    """Return the member ID under which a restore record is introduced."""
    return _RESTORE_RECORD + record


def restore_records_in(member_ids: Iterable[str]) -> frozenset[str]:
    """Decode the restore records among the IDs of the member table."""
    return frozenset(name[1:] for name in member_ids if name.startswith(_RESTORE_RECORD))


class Introductions:
    """Member metadata by member ID. A member's first UID is kept until the member is removed."""

    __slots__ = ("digest", "etcd_addresses", "introductions", "progress")

    def __init__(self, introductions: Mapping[str, Introduction] = frozendict()) -> None:
        self.introductions = dict(introductions)
        self.etcd_addresses: dict[str, str] = {}  # of those that serve etcd's API
        self.progress: dict[str, tuple[MemberProgress, ...]] = {}
        self.digest = self.compute_digest()

    def sorted_with(self, others: Mapping[str, Introduction]) -> dict[str, Introduction]:
        """Return the introductions together with other entries, in the order of their IDs."""
        return dict(sorted({**self.introductions, **others}.items()))

    def load(
        self,
        *,
        etcd_addresses: Mapping[str, str] = frozendict(),
        progress: Mapping[str, tuple[MemberProgress, ...]] = frozendict(),
    ) -> None:
        """Add addresses and progress from a snapshot."""
        self.etcd_addresses.update(etcd_addresses)
        self.progress.update(progress)
        self._update_digest()

    def advertise(self, member: str, etcd_address: str) -> None:
        """Set the address at which a member serves etcd's API, or clear it with "".

        Unknown members are ignored.
        """
        if etcd_address and member in self.introductions:
            self.etcd_addresses[member] = etcd_address
        else:
            self.etcd_addresses.pop(member, None)
        self._update_digest()

    def introduce(self, member: str, introduction: Introduction) -> bool:
        """Register a member's data directory UID and name, or update its name.

        Return False if the member is already registered with another UID.
        """
        known = self.introductions.get(member)
        if known is not None and known.uid != introduction.uid:
            return False
        if known != introduction:
            self.introductions[member] = introduction
            self._update_digest()
        return True

    def record_progress(self, progress: Mapping[str, Sequence[MemberProgress]]) -> None:
        """Merge records of progress by member. Unknown members and directories are ignored."""
        for member, records in progress.items():
            known = self.introductions.get(member)
            new = [record for record in records if known is not None and record.uid == known.uid]
            if new:
                self.progress[member] = merge_progress((*self.progress.get(member, ()), *new))
        self._update_digest()

    def retain(self, members: Collection[str]) -> None:
        """Drop the metadata of all members except these."""
        for by_member in (self.introductions, self.etcd_addresses, self.progress):
            for member in by_member.keys() - members:
                del by_member[member]
        self._update_digest()

    def _update_digest(self) -> None:
        self.digest = self.compute_digest()

    def compute_digest(self, others: Mapping[str, Introduction] = frozendict()) -> int:
        """Hash the metadata as it is now. ``digest`` is the result after the last change."""
        digest = crc32(_encode(list(self.sorted_with(others).items())))
        if self.etcd_addresses:  # Without addresses, the digest equals that of formats 3 to 6.
            digest = crc32(_encode(sorted(self.etcd_addresses.items())), digest)
        if self.progress:
            digest = crc32(_encode(sorted(self.progress.items())), digest)
        return digest
