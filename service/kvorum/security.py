"""Which names and passwords new users, roles and tokens may have. All raise ``InvalidRequest``."""

import re
from binascii import Error, a2b_base64
from bisect import bisect_right
from collections.abc import Iterable
from hashlib import sha256
from itertools import chain
from typing import Final
from weakref import WeakValueDictionary

from msgspec import Struct

from kvorum.errors import InvalidRequest
from kvorum.mvcc.key_range import KeyRange
from kvorum.mvcc.user_changes import Access, Permission

# --- names

NAME_CHARACTERS_MAX: Final = 128
PASSWORD_CHARACTERS_MIN: Final = 12
PASSWORD_BYTES_MAX: Final = 1024


def check_name(name: str, what: str) -> None:
    """``what`` it names, for the message. An empty one is refused by the replicated rules."""
    if len(name) > NAME_CHARACTERS_MAX:
        raise InvalidRequest(
            f"the name of a {what} has {NAME_CHARACTERS_MAX} characters at most, not {len(name)}"
        )
    if name and not name.isprintable():
        raise InvalidRequest(f"the name of a {what} has printable characters only")


def check_user_name(name: str) -> None:
    check_name(name, "user")
    if ":" in name:
        raise InvalidRequest(
            "the name of a user has no colon: that stands between name and password"
        )


def check_password(password: str, characters_min: int = PASSWORD_CHARACTERS_MIN) -> None:
    """A new one; the message does not repeat it."""
    if len(password) < characters_min:
        raise InvalidRequest(f"a password has {characters_min} characters at least")
    if len(password.encode("utf-8", "surrogatepass")) > PASSWORD_BYTES_MAX:
        raise InvalidRequest(f"a password has {PASSWORD_BYTES_MAX} bytes at most")


# --- permissions:
# Permissions of several roles, merged into ranges that are found by binary search.
#
# A range is allowed if the permissions together cover all of it. Nothing is ever filtered: whoever
# got a part would take it for the whole.

_FIRST_KEY: Final = b"\0"
"""No key is empty, so a range from here on has as many as one from the empty key on."""


class MergedRanges:
    """The keys of all given ranges."""

    __slots__ = ("_ends", "_starts")

    def __init__(self, ranges: Iterable[KeyRange] = ()) -> None:
        self._starts: list[bytes] = []
        self._ends: list[bytes | None] = []
        for keys in sorted(ranges, key=lambda keys: keys.start):
            if keys.end is None or keys.end > keys.start:
                self._add(keys)

    def _add(self, keys: KeyRange) -> None:
        """One that begins no earlier than those before."""
        if self._ends:
            last = self._ends[-1]
            if last is None:
                return
            if keys.start <= last:  # neighbours make one range, too
                self._ends[-1] = None if keys.end is None else max(last, keys.end)
                return
        self._starts.append(b"" if keys.start == _FIRST_KEY else keys.start)
        self._ends.append(keys.end)

    def has(self, key: bytes) -> bool:
        place = bisect_right(self._starts, key) - 1
        if place < 0:
            return False
        end = self._ends[place]
        return end is None or key < end

    def covers(self, keys: KeyRange) -> bool:
        """Whether every key of the range is here; of an empty one, whether its start is."""
        place = bisect_right(self._starts, keys.start) - 1
        if place < 0:
            return False
        end = self._ends[place]
        return end is None or (keys.start < end and keys.end is not None and keys.end <= end)


class Grants(Struct, frozen=True, weakref=True):
    """What permissions come to; ``roles`` has them as :class:`MergedRoles` was given them."""

    read: MergedRanges
    write: MergedRanges
    roles: tuple[tuple[Permission, ...], ...] = ()

    def to(self, access: Access) -> MergedRanges:
        """``access`` is READ or WRITE."""
        return self.read if access is _READ else self.write


class MergedRoles:
    """What roles allow together, merged once for all users who have the same ones.

    Many look at their rights in one turn. Roles are known by the identity of their permissions,
    which are replaced when a role changes; the result holds them, so no other has that identity.
    It is forgotten with the last user.
    """

    __slots__ = ("_known",)

    def __init__(self) -> None:
        self._known = WeakValueDictionary[tuple[int, ...], Grants]()

    def grants(self, roles: tuple[tuple[Permission, ...], ...]) -> Grants:
        mark = tuple(map(id, roles))
        known = self._known.get(mark)
        if known is None:
            given = tuple(chain.from_iterable(roles))
            known = self._known[mark] = Grants(
                MergedRanges(one.keys for one in given if one.access is not Access.WRITE),
                MergedRanges(one.keys for one in given if one.access is not Access.READ),
                roles,
            )
        return known


_READ: Final = Access.READ  # fetching a member of an enum costs more than a name


# --- tokens:
# How a token looks: ``kvt_ID_INDEX_SECRET``, in letters and digits.
#
# The prefix is for programs that look for leaked secrets. ``INDEX`` is an entry of the log by which
# the token is known everywhere: a node that is not there yet has to catch up before it says that
# there is no such token. Only the secret's hash is stored. It is random, so one round of SHA-256 is
# enough.

PREFIX: Final = "kvt_"
ID_BYTES: Final = 8
SECRET_BYTES: Final = 32
"""Random ones."""

_FORM: Final = re.compile(rb"kvt_([0-9a-f]{16})_([0-9a-f]{1,16})_([0-9a-f]{64})")


class PresentedToken(Struct, frozen=True):
    """What somebody brought along."""

    id: str
    index: int
    digest: bytes


def token_text(token_id: str, index: int, secret: bytes) -> str:
    return f"{PREFIX}{token_id}_{index:x}_{secret.hex()}"


def digest_of(secret: bytes) -> bytes:
    return sha256(secret).digest()


def parse_token(text: bytes) -> PresentedToken | None:
    """None: it is no token of kvorum."""
    form = _FORM.fullmatch(text)
    if form is None:
        return None
    secret = bytes.fromhex(form[3].decode("ascii"))
    return PresentedToken(form[1].decode("ascii"), int(form[2], 16), digest_of(secret))


# --- credentials:
# What the header ``Authorization`` says (RFC 7617, RFC 6750).


class PresentedPassword(Struct, frozen=True):
    user: str
    password: str


def parse_authorization(value: bytes) -> PresentedPassword | PresentedToken | None:
    """``Basic``, ``Bearer``, or a token alone, as etcd's clients send it; None: anything else."""
    scheme, _, rest = value.partition(b" ")
    match scheme.lower():
        case b"basic":
            return _password(rest.strip())
        case b"bearer":
            return parse_token(rest.strip())
    return parse_token(value)


def _password(encoded: bytes) -> PresentedPassword | None:
    try:
        text = a2b_base64(encoded, strict_mode=True).decode()
    except (Error, UnicodeDecodeError):
        return None
    user, colon, password = text.partition(":")
    return PresentedPassword(user, password) if colon else None
