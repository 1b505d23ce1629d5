"""The replicated metadata of members (directory UID, name, address, progress) and the cluster.

The member table also stores records that are not members. Any entry of it is valid at every format
level, so a backup with these records needs no higher one, as it would for a section of their own.

    record               member ID                ``uid``            ``name``
    the cluster's UID    empty                    the UID            empty
    a restore record     "#" + its text           empty              empty
    a retained prefix    "=" + the prefix in hex  its byte budget    its age limit in seconds

Each membership change drops the restore records (``restore.in_place.lineage``), and the nodes
introduce them again. Only backups have entries for retained prefixes.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final
from zlib import crc32

import msgspec

from kvorum.mvcc.types import Declaration, Introduction, Row

PROCESSES_KEPT: Final = 2
"""For any process, the two most advanced ones include the most advanced of the others."""


class Position(Row, frozen=True):
    """A member's current term and its last log index."""

    term: int
    last_index: int

    def covers(self, other: Position) -> bool:
        return self.term >= other.term and self.last_index >= other.last_index


class MemberProgress(Row, frozen=True):
    """A position that one process of a member has durably reached.

    A member's log and term only move forward, also across restarts (thesis §3.8). Two rules follow:

    - A process has everything that it acknowledged itself.
    - When it starts, it has everything that any *other* process of its member acknowledges, ever.
      The others are its predecessors, and have ended.

    A process that breaks the first rule was resumed from a memory image. One that breaks the second
    was started from an old disk image, or is one of two that descend from one data directory. The
    test involves no clock, and a late or outdated record cannot make an up-to-date process fail it.

    ``uid`` identifies its data directory, and ``incarnation`` the process. The index is committed,
    so no later leader can truncate it (§3.6.3).
    """

    uid: str
    incarnation: int
    position: Position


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
_DECLARATION: Final = "="


def cluster_entries(uid: str) -> dict[str, Introduction]:
    """Encode the cluster's UID. A cluster without one has no entry."""
    return {CLUSTER: Introduction(uid, "")} if uid else {}


def restore_record_id(record: str) -> str:
    """Return the member ID under which a restore record is introduced."""
    return _RESTORE_RECORD + record


def restore_records_in(member_ids: Iterable[str]) -> frozenset[str]:
    """Decode the restore records among the IDs of the member table."""
    return frozenset(name[1:] for name in member_ids if name.startswith(_RESTORE_RECORD))


def declaration_entries(declarations: Iterable[Declaration]) -> dict[str, Introduction]:
    """Encode declarations as the entries that a backup stores."""
    entries: dict[str, Introduction] = {}
    for declaration in declarations:
        limits = Introduction(uid=str(declaration.bytes_max), name=str(declaration.age_s_max))
        entries[_DECLARATION + declaration.prefix.hex()] = limits
    return entries


def declarations_in(members: Mapping[str, Introduction]) -> list[Declaration]:
    """Decode the declarations among the entries of a backup, in key order."""
    declarations: list[Declaration] = []
    for member_id, limits in sorted(members.items()):
        if member_id.startswith(_DECLARATION):
            prefix = bytes.fromhex(member_id.removeprefix(_DECLARATION))
            declarations.append(Declaration(prefix, int(limits.uid), int(limits.name)))
    return declarations


_encode = msgspec.msgpack.Encoder().encode


class Introductions:
    """Member metadata by member ID. A member's first UID is kept until the member is removed."""

    __slots__ = ("cluster_uid", "digest", "etcd_addresses", "introductions", "progress")

    def __init__(
        self,
        introductions: Mapping[str, Introduction] | None = None,
        etcd_addresses: Mapping[str, str] | None = None,
        progress: Mapping[str, tuple[MemberProgress, ...]] | None = None,
    ) -> None:
        self.progress = dict(progress or {})
        self.etcd_addresses = dict(etcd_addresses or {})  # of those that serve etcd's API
        self.introductions = dict(introductions or {})
        cluster = self.introductions.pop(CLUSTER, None)
        self.cluster_uid = "" if cluster is None else cluster.uid
        self.digest = 0
        self._update_digest()

    @property
    def stored(self) -> dict[str, Introduction]:
        """The introductions as a snapshot stores them: sorted, and including the cluster's."""
        return cluster_entries(self.cluster_uid) | dict(sorted(self.introductions.items()))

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
        if member == CLUSTER:
            self.cluster_uid = self.cluster_uid or introduction.uid
            self._update_digest()
            return self.cluster_uid == introduction.uid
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
        for table in (self.introductions, self.etcd_addresses, self.progress):
            for member in table.keys() - members:
                del table[member]
        self._update_digest()

    def _update_digest(self) -> None:
        self.digest = self.compute_digest()

    def compute_digest(self) -> int:
        """Hash the metadata as it is now. ``digest`` is the result after the last change."""
        digest = crc32(_encode(list(self.stored.items())))
        if self.etcd_addresses:  # Without addresses, the digest equals that of formats 3 to 6.
            digest = crc32(_encode(sorted(self.etcd_addresses.items())), digest)
        if self.progress:
            digest = crc32(_encode(sorted(self.progress.items())), digest)
        return digest
