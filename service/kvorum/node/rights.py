"""What somebody may do: asked before anything is done, and again when it is done.

A service of the node acts on behalf of one such object, so no front end can forget to ask. Rights
that are taken away count from the log's entry that does so: writes that are still to come into the
log, and reads that wait for their turn, are looked at again.
"""

from collections.abc import Sequence
from typing import Final

from kvorum.mvcc.commands import Access, Change, Command
from kvorum.mvcc.leases import Lease
from kvorum.mvcc.types import KeyRange
from kvorum.node.asked import Asked

Need = tuple[Access, KeyRange]
"""READ or WRITE, to all of these keys."""


class Rights:
    """Those of the node itself: everything.

    All methods raise ``Forbidden`` or ``Unauthenticated`` if it may not be. ``prefix`` begins the
    ids of all requests in the log and is never told: so ids of two users never meet. ``user`` is
    the name, "" if nobody signed in; ``via`` says how they did.
    """

    __slots__ = ("prefix", "user", "via")

    def __init__(self, prefix: str = "", user: str = "", via: str = "") -> None:
        self.prefix = prefix
        self.user = user
        self.via = via

    def check_command(self, command: Command) -> None:
        """To have this carried out."""

    def check_key(self, key: bytes) -> None:
        """To read it."""

    def check_keys(self, access: Access, keys: KeyRange) -> None:
        """To do that with all keys of a range."""

    def check_lease(self, access: Access, lease: Lease | None) -> None:
        """To do that with all keys of a lease; None: there is no such lease."""

    def check_role(self, role: str, asked: Asked) -> None:
        """To do what takes one of the fixed roles; ``asked`` is told of if it is refused."""

    def check_change(self, change: Change) -> None:
        """To change users, roles or tokens so."""

    def check_view(self, user: str | None, role: str | None) -> None:
        """To be told of that user or role; neither: of all."""

    def check_age(self, behind_ms: int | None) -> None:
        """To be served by a node that may be so far behind; raises ``Rejected``."""

    def end_ms(self, _now_ms: int) -> int:
        """When what the caller came with ends, in the log's time; 0: it has no fixed end."""
        return 0

    @property
    def is_bounded(self) -> bool:
        """Whether it matters what a request needs as a whole: see :meth:`narrowed`."""
        return False

    def narrowed(self, _needs: Sequence[Need]) -> "Rights":
        """For one request that needs no more than this; the same object if that is no matter."""
        return self


NODE: Final = Rights()


class ReadingRights(Rights):
    """For a command whose answer shows ``keys``, of which it does not tell itself."""

    __slots__ = ("_keys", "_rights")

    def __init__(self, rights: Rights, keys: Sequence[KeyRange]) -> None:
        super().__init__(rights.prefix, rights.user, rights.via)
        self._rights = rights
        self._keys = keys

    def check_command(self, command: Command) -> None:
        for keys in self._keys:
            self._rights.check_keys(Access.READ, keys)
        self._rights.check_command(command)
