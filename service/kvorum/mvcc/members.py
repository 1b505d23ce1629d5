"""The replicated metadata of cluster members: directory UID, name and client address."""

from collections.abc import Collection, Mapping
from zlib import crc32

import msgspec

from kvorum.mvcc.types import Row

_encode = msgspec.msgpack.Encoder().encode


class Introduction(Row, frozen=True):
    """The metadata that a member registers about itself.

    ``uid`` is generated with its data directory, so a different one means a different disk.
    ``name`` is its SELF_ID.
    """

    uid: str
    name: str


class Introductions:
    """Member metadata by member ID. A member's first UID is kept until the member is removed."""

    __slots__ = ("_etcd_addresses", "_introductions", "digest")

    def __init__(
        self,
        introductions: Mapping[str, Introduction] | None = None,
        etcd_addresses: Mapping[str, str] | None = None,
    ) -> None:
        self._etcd_addresses = dict(etcd_addresses or {})
        self._introductions = dict(introductions or {})
        self.digest = 0
        self._update_digest()

    @property
    def introductions(self) -> Mapping[str, Introduction]:
        return self._introductions

    @property
    def etcd_addresses(self) -> Mapping[str, str]:
        """The advertised addresses of the members that serve etcd's API."""
        return self._etcd_addresses

    def advertise(self, member: str, etcd_address: str) -> None:
        """Set the address at which a member serves etcd's API, or clear it with "".

        Unknown members are ignored.
        """
        if etcd_address and member in self._introductions:
            self._etcd_addresses[member] = etcd_address
        else:
            self._etcd_addresses.pop(member, None)
        self._update_digest()

    def introduce(self, member: str, introduction: Introduction) -> bool:
        """Register a member's data directory UID and name, or update its name.

        Return False if the member is already registered with another UID.
        """
        known = self._introductions.get(member)
        if known is not None and known.uid != introduction.uid:
            return False
        if known != introduction:
            self._introductions[member] = introduction
            self._update_digest()
        return True

    def retain(self, members: Collection[str]) -> None:
        """Drop the metadata of all members except these."""
        self._introductions = {
            member: introduction
            for member, introduction in self._introductions.items()
            if member in members
        }
        self._etcd_addresses = {
            member: address for member, address in self._etcd_addresses.items() if member in members
        }
        self._update_digest()

    def _update_digest(self) -> None:
        self.digest = crc32(_encode(sorted(self._introductions.items())))
        if self._etcd_addresses:  # Without addresses, the digest equals that of formats 3 to 6.
            self.digest = crc32(_encode(sorted(self._etcd_addresses.items())), self.digest)
