"""The replicated metadata of members (directory UID, name, address, progress) and the cluster."""

from collections.abc import Collection, Mapping, Sequence
from zlib import crc32

import msgspec

from kvorum.mvcc.member_progress import MemberProgress, merge_progress
from kvorum.mvcc.member_records import CLUSTER, cluster_entries
from kvorum.mvcc.types import Introduction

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
