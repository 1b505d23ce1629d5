"""The pure parts of authentication and authorisation. No I/O.

This module validates names and passwords, merges the permissions of roles, and parses tokens and
the ``Authorization`` header.

A range request is allowed only if the user's permissions cover the whole range. Results are never
filtered, because a client would mistake a partial result for a complete one.

A token has the form ``kvt_ID_INDEX_SECRET``. The prefix helps secret scanners. ``INDEX`` is a log
index by which the token exists, so a node that has not applied it must catch up before it rejects
the token. Only a hash of the secret is stored. The secret is random, so one round of SHA-256 is
enough.
"""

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
from kvorum.mvcc.commands import Access, Permission
from kvorum.mvcc.types import KeyRange
from kvorum.schemas.conventions import OIDC, SUBJECT_CHARACTERS_MAX

# --- Names and passwords ---------------------------------------------------------------------

NAME_CHARACTERS_MAX: Final = 128
PASSWORD_CHARACTERS_MIN: Final = 12
PASSWORD_BYTES_MAX: Final = 1024


def check_name(name: str, what: str) -> None:
    """Raise ``InvalidRequest`` if the name of a new user, role or token (``what``) is invalid.

    An empty name passes here, and is rejected by the state machine.
    """
    is_subject = what == "role" and name.startswith(OIDC)
    limit = len(OIDC) + SUBJECT_CHARACTERS_MAX if is_subject else NAME_CHARACTERS_MAX
    if len(name) > limit:
        raise InvalidRequest(f"a {what} name must have at most {limit} characters, not {len(name)}")
    if name and not name.isprintable():
        raise InvalidRequest(f"a {what} name must contain only printable characters")


def check_user_name(name: str) -> None:
    check_name(name, "user")
    if ":" in name:
        raise InvalidRequest(
            "a user name must not contain a colon, which separates it from the password"
        )


def check_password(password: str, characters_min: int = PASSWORD_CHARACTERS_MIN) -> None:
    """Raise ``InvalidRequest`` if a new password is too short or too long."""
    if len(password) < characters_min:
        raise InvalidRequest(f"a password must have at least {characters_min} characters")
    if len(password.encode("utf-8", "surrogatepass")) > PASSWORD_BYTES_MAX:
        raise InvalidRequest(f"a password must have at most {PASSWORD_BYTES_MAX} bytes")


# --- Permissions -----------------------------------------------------------------------------

_FIRST_KEY: Final = b"\0"
"""The smallest key. Keys are never empty, so a range that starts here has no lower bound."""


class MergedRanges:
    """The union of key ranges, stored as sorted disjoint ranges for binary search."""

    __slots__ = ("_ends", "_starts")

    def __init__(self, ranges: Iterable[KeyRange] = ()) -> None:
        self._starts: list[bytes] = []
        self._ends: list[bytes | None] = []
        for keys in sorted(ranges, key=lambda keys: keys.start):
            if keys.end is None or keys.end > keys.start:
                self._add(keys)

    def _add(self, keys: KeyRange) -> None:
        """Add a range. Ranges must be added in order of their start."""
        if self._ends:
            last = self._ends[-1]
            if last is None:
                return
            if keys.start <= last:  # Adjacent ranges are merged too.
                self._ends[-1] = None if keys.end is None else max(last, keys.end)
                return
        self._starts.append(b"" if keys.start == _FIRST_KEY else keys.start)
        self._ends.append(keys.end)

    def has(self, key: bytes) -> bool:
        position = bisect_right(self._starts, key) - 1
        if position < 0:
            return False
        end = self._ends[position]
        return end is None or key < end

    def covers(self, keys: KeyRange) -> bool:
        """Return whether the whole range is included. For an empty range, check its start."""
        position = bisect_right(self._starts, keys.start) - 1
        if position < 0:
            return False
        end = self._ends[position]
        return end is None or (keys.start < end and keys.end is not None and keys.end <= end)

    def overlaps(self, keys: KeyRange) -> bool:
        """Return whether any key of the range is included."""
        position = bisect_right(self._starts, keys.start)
        starts_inside = position < len(self._starts) and self._starts[position] in keys
        return starts_inside or self.has(keys.start)


class Grants(Struct, frozen=True, weakref=True):
    """The keys that a set of roles can read and write. ``roles`` holds the source permissions."""

    read: MergedRanges
    write: MergedRanges
    roles: tuple[tuple[Permission, ...], ...] = ()

    def to(self, access: Access) -> MergedRanges:
        """Return the key ranges that the roles may read or write, as selected by ``access``."""
        return self.read if access is _READ else self.write


class MergedRoles:
    """A cache of merged permissions, shared by all users with the same roles.

    It matters when many users are rechecked in one loop iteration. The cache key is the ``id()`` of
    each role's permission tuple, which is replaced when the role changes. An entry keeps those
    tuples alive, so their IDs cannot be reused. It is dropped when no user refers to it.
    """

    __slots__ = ("_known",)

    def __init__(self) -> None:
        self._known = WeakValueDictionary[tuple[int, ...], Grants]()

    def grants(self, roles: tuple[tuple[Permission, ...], ...]) -> Grants:
        cache_key = tuple(map(id, roles))
        known = self._known.get(cache_key)
        if known is None:
            given = tuple(chain.from_iterable(roles))
            known = self._known[cache_key] = Grants(
                MergedRanges(
                    permission.keys for permission in given if permission.access is not Access.WRITE
                ),
                MergedRanges(
                    permission.keys for permission in given if permission.access is not Access.READ
                ),
                roles,
            )
        return known


_READ: Final = Access.READ  # A global is faster to look up than an enum member.


# --- Tokens ----------------------------------------------------------------------------------

PREFIX: Final = "kvt_"
ID_BYTES: Final = 8
SECRET_BYTES: Final = 32

_FORM: Final = re.compile(rb"kvt_([0-9a-f]{16})_([0-9a-f]{1,16})_([0-9a-f]{64})")


class PresentedToken(Struct, frozen=True):
    """A token from a request, parsed but not yet verified."""

    id: str
    index: int
    digest: bytes


def token_text(token_id: str, index: int, secret: bytes) -> str:
    return f"{PREFIX}{token_id}_{index:x}_{secret.hex()}"


def digest_of(secret: bytes) -> bytes:
    return sha256(secret).digest()


def parse_token(text: bytes) -> PresentedToken | None:
    """Parse a token, or return None if the text does not have the form of one."""
    form = _FORM.fullmatch(text)
    if form is None:
        return None
    secret = bytes.fromhex(form[3].decode("ascii"))
    return PresentedToken(form[1].decode("ascii"), int(form[2], 16), digest_of(secret))


# --- The Authorization header ----------------------------------------------------------------


class PresentedPassword(Struct, frozen=True):
    user: str
    password: str


class PresentedJwt(Struct, frozen=True):
    """A signed JSON Web Token (RFC 7519) from a request, not yet verified."""

    text: bytes


_JWT: Final = re.compile(rb"eyJ[\w-]+\.[\w-]+\.[\w-]+")
"""Three parts in Base64url, of which the first begins a JSON object."""


def parse_jwt(text: bytes) -> PresentedJwt | None:
    return PresentedJwt(text) if _JWT.fullmatch(text) else None


def parse_authorization(value: bytes) -> PresentedPassword | PresentedToken | PresentedJwt | None:
    """Parse Basic (RFC 7617) or Bearer (RFC 6750) credentials, or return None.

    A bare token is accepted too, because etcd clients send one.
    """
    scheme, _, rest = value.partition(b" ")
    match scheme.lower():
        case b"basic":
            return _password(rest.strip())
        case b"bearer":
            value = rest.strip()
    return parse_token(value) or parse_jwt(value)


def _password(encoded: bytes) -> PresentedPassword | None:
    try:
        text = a2b_base64(encoded, strict_mode=True).decode()
    except Error, UnicodeDecodeError:
        return None
    user, colon, password = text.partition(":")
    return PresentedPassword(user, password) if colon else None
