"""Who the members say they are: replicated, so that all nodes know the same of them."""

from collections.abc import Collection, Mapping
from zlib import crc32

import msgspec

from kvorum.mvcc.types import Row

_encode = msgspec.msgpack.Encoder().encode


class Introduction(Row, frozen=True):
    """What a member said of itself when it first came.

    ``uid`` is made with its data directory: another one is another disk. ``name`` is its SELF_ID.
    """

    uid: str
    name: str


class Introductions:
    """Introductions by member id. The first uid of an id stays for as long as the member does."""

    __slots__ = ("_etcd_addresses", "_introductions", "digest")

    def __init__(
        self,
        introductions: Mapping[str, Introduction] | None = None,
        etcd_addresses: Mapping[str, str] | None = None,
    ) -> None:
        self._etcd_addresses = dict(etcd_addresses or {})
        self._introductions = dict(introductions or {})
        self.digest = 0
        self._count_anew()

    @property
    def introductions(self) -> Mapping[str, Introduction]:
        return self._introductions

    @property
    def etcd_addresses(self) -> Mapping[str, str]:
        """The advertised addresses of the members that serve etcd's API."""
        return self._etcd_addresses

    def advertise(self, member: str, etcd_address: str) -> None:
        """Set or, with "", clear the address of a member. Unknown members are ignored."""
        if etcd_address and member in self._introductions:
            self._etcd_addresses[member] = etcd_address
        else:
            self._etcd_addresses.pop(member, None)
        self._count_anew()

    def introduce(self, member: str, introduction: Introduction) -> bool:
        """Whether the id is this uid's, now or already; a new name replaces the old one."""
        known = self._introductions.get(member)
        if known is not None and known.uid != introduction.uid:
            return False
        if known != introduction:
            self._introductions[member] = introduction
            self._count_anew()
        return True

    def retain(self, members: Collection[str]) -> None:
        """Forget everyone else."""
        self._introductions = {
            member: introduction
            for member, introduction in self._introductions.items()
            if member in members
        }
        self._etcd_addresses = {
            member: address for member, address in self._etcd_addresses.items() if member in members
        }
        self._count_anew()

    def _count_anew(self) -> None:
        self.digest = crc32(_encode(sorted(self._introductions.items())))
        if self._etcd_addresses:  # Without addresses, the digest equals that of formats 3 to 6.
            self.digest = crc32(_encode(sorted(self._etcd_addresses.items())), self.digest)
