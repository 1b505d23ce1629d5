"""Commands, and the batch of them that fills one log entry.

A batch is a fixed header followed by a MessagePack array of commands::

    u8  version (2 or 3)
    u64 time_ms                 the log's own time when a leader appended the batch
    u32 outcomes_count_max      how many outcomes to keep after this batch
    u32 outcomes_age_s_max      and for how long, measured in time_ms
    u32 history_revisions_max   how many past revisions to keep after this batch
    u32 history_age_s_max       and for how long
    u64 history_bytes_max       and how many bytes of them
    u64 quota_bytes             how large the store may grow, 0: without a bound
    u64 checked_index           version 3 only: see below
    ... MessagePack: [[tag, request_id, key, ...], ...]

A batch without commands is valid: it brings time, so that leases end and what is too old is
forgotten also while nobody writes.

Time, retention and quota travel in the log because every replica must decide the same at
the same entry; local clocks and settings must not. The log's time begins at 0 and grows by
what leaders see pass on clocks that never jump, so no node's idea of the date can age
anything. A node that is not the leader leaves the header's numbers zero; the leader stamps
them.

Every command says up to which index it was certainly not in the log when its
request came in. Should the outcomes kept no longer reach back that far, nobody can
tell whether an attempt was applied and forgotten: the command is then refused.

While users count, whoever proposes a batch also says which entry it had applied when it saw that
all these commands are allowed. If a right was taken away later, but before the batch's own entry,
nothing of it is done: the node looks again, and proposes what is still allowed.
"""

import struct
from collections.abc import Callable, Sequence
from enum import IntEnum

import msgspec
from msgspec import Struct

from kvorum.mvcc.types import KeyRange, Row

# --- user_changes:
# What can be changed of users, roles and tokens, as it stands in the log.
#
# The rules and texts of changes that etcd knows, too, are etcd's. Passwords and tokens come as
# hashes alone. Whatever needs time or chance was settled before: ids and hashes by the node
# that was
# asked, time by the leader's stamp.
#
# A field may be added at the end of any of these, with a default, at a new format level.


class Mode(IntEnum):
    """Whether users count; numbers are part of the log."""

    OFF = 0
    OPTIONAL = 1  # everybody is served as before, but only ``root`` may change users
    ON = 2


class Access(IntEnum):
    """To keys; the numbers are part of the log, and etcd's."""

    READ = 0
    WRITE = 1
    BOTH = 2


class Permission(Row, frozen=True):
    """What a role may do with a range of keys."""

    access: Access
    keys: KeyRange


class SetMode(Row, frozen=True, tag=1):
    """Anything but OFF takes a user ``root`` with the role ``root``."""

    mode: Mode


class AddUser(Row, frozen=True, tag=2):
    """``password_hash`` "": the user has no password, and comes by token or certificate."""

    name: str
    password_hash: str = ""
    roles: tuple[str, ...] = ()


class DeleteUser(Row, frozen=True, tag=3):
    """With all tokens."""

    name: str


class SetPassword(Row, frozen=True, tag=4):
    """Ends all tokens of the user."""

    name: str
    password_hash: str


class GrantRole(Row, frozen=True, tag=5):
    user: str
    role: str


class RevokeRole(Row, frozen=True, tag=6):
    user: str
    role: str


class AddRole(Row, frozen=True, tag=7):
    name: str


class DeleteRole(Row, frozen=True, tag=8):
    """Nobody has it any more."""

    name: str


class GrantPermission(Row, frozen=True, tag=9):
    """It takes the place of the one that the role has to the same range."""

    role: str
    permission: Permission


class RevokePermission(Row, frozen=True, tag=10):
    """The one to exactly this range."""

    role: str
    keys: KeyRange


class AddToken(Row, frozen=True, tag=11):
    """A login if there is an ``idle_ms``, after which it ends unused; else a service token.

    ``digest`` is the secret's SHA-256. ``lasts_ms`` 0: until it is revoked. ``generation`` is that
    of the password by which a login was made: if the user has another one by now, it is refused.
    Names of service tokens are unique among those of their user.
    """

    id: str
    user: str
    digest: bytes
    name: str = ""
    lasts_ms: int = 0
    idle_ms: int = 0
    generation: int = 0  # 0: any


class RotateToken(Row, frozen=True, tag=12):
    """A new secret; the former one stays valid for ``overlap_ms``.

    The token lasts for ``lasts_ms`` from now on; 0: as long as it would have.
    """

    id: str
    digest: bytes
    overlap_ms: int = 0
    lasts_ms: int = 0


class RevokeTokens(Row, frozen=True, tag=13):
    """Those that are there; it is no error if one is not."""

    ids: tuple[str, ...]


class RevokeAllTokens(Row, frozen=True, tag=14):
    """Of one user, or ``user`` "": of everybody."""

    user: str = ""


class UseTokens(Row, frozen=True, tag=15):
    """They were used since the last one of these; nobody is told of it."""

    ids: tuple[str, ...]


class SetUp(Row, frozen=True, tag=16):
    """Everything that a new cluster begins with, if nothing was ever changed.

    Users count at once; if there are keys already, they are optional.
    """

    users: tuple[AddUser, ...]
    roles: tuple[str, ...] = ()
    permissions: tuple[GrantPermission, ...] = ()


Change = (
    SetMode
    | AddUser
    | DeleteUser
    | SetPassword
    | GrantRole
    | RevokeRole
    | AddRole
    | DeleteRole
    | GrantPermission
    | RevokePermission
    | AddToken
    | RotateToken
    | RevokeTokens
    | RevokeAllTokens
    | UseTokens
    | SetUp
)


# --- command

_HEADER = struct.Struct(">BQIIIIQQ")
_VERSION = 2
_CHECKED = struct.Struct(">Q")
_CHECKED_VERSION = 3

FIRST_ATTEMPT = (1 << 63) - 1
"""As ``after_index``: no earlier attempt can exist anywhere."""


class Put(Row, frozen=True, tag=1):
    """Set ``key`` to ``value``, whatever it was; see :class:`~kvorum.mvcc.types.Record`.

    ``lease`` must exist. With ``ttl_ms`` instead the key gets a lease of its own, which ends
    with it (:func:`~kvorum.mvcc.leases.own_lease_id`). A put without either takes the key out
    of the lease it was in.
    """

    request_id: str
    key: bytes
    value: bytes
    after_index: int = FIRST_ATTEMPT  # no attempt stands at or below this index
    lease: str = ""
    ttl_ms: int = 0
    content_type: str = ""


class CompareAndSet(Row, frozen=True, tag=2):
    """Set ``key`` to ``value`` if it holds ``expected``, compared as JSON.

    A value with a content type is no JSON, so it never matches. The key stays in its lease.
    """

    request_id: str
    key: bytes
    expected: bytes
    value: bytes
    after_index: int = FIRST_ATTEMPT


class Delete(Row, frozen=True, tag=3):
    """Remove ``key``."""

    request_id: str
    key: bytes
    after_index: int = FIRST_ATTEMPT


class Introduce(Row, frozen=True, tag=4):
    """A member tells ``uid`` (of its data directory) and ``name`` (its SELF_ID); no client does.

    The first uid of a member's id stays; the name may change. Its outcome is not kept, as that
    of :class:`LeaseKeepAlive`.
    """

    request_id: str
    member: str
    uid: str
    name: str
    after_index: int = FIRST_ATTEMPT


class Field(IntEnum):
    """What of a key is compared; numbers are part of the log."""

    VALUE = 0
    VERSION = 1  # 0 for a key that does not exist; so are both revisions
    CREATE_REVISION = 2
    MOD_REVISION = 3
    LEASE = 4  # its id, b"" for none


class Relation(IntEnum):
    """How; numbers are part of the log."""

    EQUAL = 0
    NOT_EQUAL = 1
    LESS = 2
    GREATER = 3


class Compare(Row, frozen=True):
    """Whether the field of ``key`` stands in this relation to ``operand``.

    With ``end`` it has to hold for every key that exists from ``key`` up to, but without,
    ``end``, so it holds if there is none (``end`` b"" means that there is no upper bound).
    ``operand`` is bytes for VALUE and LEASE (its id in ASCII), else int; of any other kind only
    NOT_EQUAL holds. A key's content type says whether its value is compared as JSON or as bytes.
    JSON values are equal as in :class:`CompareAndSet`; LESS and GREATER hold between two JSON
    numbers, two JSON strings (by code point) or two raw values (by byte), never otherwise. Of a
    key that does not exist only NOT_EQUAL holds of its value.
    """

    key: bytes
    field: Field
    relation: Relation
    operand: bytes | int
    end: bytes | None = None


class PutOp(Row, frozen=True, tag=1):
    """A :class:`Put` inside a transaction."""

    key: bytes
    value: bytes
    lease: str = ""
    ttl_ms: int = 0
    content_type: str = ""


class DeleteOp(Row, frozen=True, tag=2):
    """Delete ``key``; with ``end`` the first ``limit`` keys of a range, as in :class:`Compare`.

    The range is what it was before the transaction.
    """

    key: bytes
    end: bytes | None = None
    limit: int = 0  # 0: all of them, which fails if they are more than DELETE_KEYS_MAX


WriteOp = PutOp | DeleteOp

DELETE_KEYS_MAX = 10_000
"""That one command may delete: what is applied must not hold up everybody else."""


class Txn(Row, frozen=True, tag=5):
    """If all comparisons hold, the writes of ``then``, else those of ``orelse``: one revision.

    Reads of a transaction are no part of the log: they show the state before its writes.
    Either all writes are done or, for a lease that does not exist, a full store or too many
    deletions or comparisons, none. No key is written twice in a branch: front ends see to that.
    If one is all the same, the last operation on it counts.
    """

    request_id: str
    compares: tuple[Compare, ...]
    then: tuple[WriteOp, ...]
    orelse: tuple[WriteOp, ...] = ()
    after_index: int = FIRST_ATTEMPT


class LeaseGrant(Row, frozen=True, tag=6):
    """A new lease; CONFLICT if the id is taken, also by a lease that ended a moment ago.

    Ids that begin with ``ttl-`` are the store's own.
    """

    request_id: str
    lease: str
    ttl_ms: int
    after_index: int = FIRST_ATTEMPT


class LeaseKeepAlive(Row, frozen=True, tag=7):
    """The lease's time begins anew. Its outcome is not kept: doing it twice does no harm."""

    request_id: str
    lease: str
    after_index: int = FIRST_ATTEMPT


class LeaseRevoke(Row, frozen=True, tag=8):
    """End a lease now, and delete its keys.

    If they are more than DELETE_KEYS_MAX, the rest goes with the batches that follow.
    """

    request_id: str
    lease: str
    after_index: int = FIRST_ATTEMPT


class Compact(Row, frozen=True, tag=9):
    """Forget what the store held before ``revision``, which stays readable.

    What the same entry of the log made, and the state in which it began, stay also if
    ``revision`` is above: no event is forgotten before anybody could see it.
    """

    request_id: str
    revision: int
    after_index: int = FIRST_ATTEMPT


class ChangeUsers(Row, frozen=True, tag=10):
    """Users, roles and tokens are no keys: it makes no revision, and a full store takes it."""

    request_id: str
    change: Change
    after_index: int = FIRST_ATTEMPT


class Begin(Row, frozen=True, tag=11):
    """A store without a revision gets one at which nothing changed; no client sends that.

    Clients of etcd take revision 0 for an error. Its outcome is not kept.
    """

    request_id: str
    after_index: int = FIRST_ATTEMPT


class SetAlarm(Row, frozen=True, tag=12):
    """Somebody says, for a member, that the store is full; or takes that back.

    ``member`` is any number. While there is an alarm, nothing is put and no lease is granted.
    """

    request_id: str
    member: int
    is_on: bool
    after_index: int = FIRST_ATTEMPT


class Advertise(Row, frozen=True, tag=13):
    """Record the address at which ``member`` serves etcd's API, or "" if it no longer does.

    Each member proposes this for itself. It has no effect unless the member has introduced itself.
    """

    request_id: str
    member: str
    etcd_address: str
    after_index: int = FIRST_ATTEMPT


Command = (
    Put
    | CompareAndSet
    | Delete
    | Introduce
    | Txn
    | LeaseGrant
    | LeaseKeepAlive
    | LeaseRevoke
    | Compact
    | ChangeUsers
    | Begin
    | SetAlarm
    | Advertise
)


REPEATABLE = frozenset((Introduce, LeaseKeepAlive, Begin, Advertise))
"""Doing them twice does no harm, so their outcomes are not kept."""


class Stamp(Struct, frozen=True, gc=False):
    """The log's time, and how much of the past and of data to keep, as recorded in a batch."""

    time_ms: int = 0
    outcomes_count_max: int = 0
    outcomes_age_s_max: int = 0
    history_revisions_max: int = 0
    history_age_s_max: int = 0
    history_bytes_max: int = 0
    quota_bytes: int = 0


UNSTAMPED = Stamp()
"""What a batch carries until a leader stamps it; in the log it changes no retention."""

_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(list[Command]).decode
_decode_one: Callable[[bytes], Command] = msgspec.msgpack.Decoder(Command).decode


def encode_command(command: Command) -> bytes:
    """One command as it will stand in a batch."""
    return _encode(command)


def decode_command(encoded: bytes) -> Command:
    """What :func:`encode_command` was given."""
    return _decode_one(encoded)


def encode_batch(
    commands: Sequence[bytes], stamp: Stamp = UNSTAMPED, checked_index: int | None = None
) -> bytes:
    """Join encoded commands into one entry's data, without encoding them again.

    ``checked_index`` needs the format level of users.
    """
    header = _header(stamp)
    if checked_index is not None:
        header = bytes((_CHECKED_VERSION,)) + header[1:] + _CHECKED.pack(checked_index)
    # 0xdd: MessagePack's array with a 32-bit length
    return b"".join((header, b"\xdd", len(commands).to_bytes(4, "big"), *commands))


def stamped(batch: bytes, stamp: Stamp) -> bytes:
    """The same batch under the leader's stamp."""
    return batch[:1] + _header(stamp)[1:] + batch[_HEADER.size :]


def checked_index_of(batch: bytes) -> int:
    """Which entry had been applied where the commands of a valid batch were allowed; 0: none."""
    if batch[0] == _VERSION:
        return 0
    checked_index: int = _CHECKED.unpack_from(batch, _HEADER.size)[0]
    return checked_index


def decode_batch(batch: bytes) -> tuple[Stamp, list[Command]]:
    """Raises ``ValueError`` for a version or bytes that this release cannot read."""
    size_bytes = _HEADER.size
    if batch and batch[0] != _VERSION:
        if batch[0] != _CHECKED_VERSION:
            raise ValueError(
                f"batch version {batch[0]}: this release reads versions {_VERSION} and "
                f"{_CHECKED_VERSION}"
            )
        size_bytes += _CHECKED.size
    if len(batch) < size_bytes:
        raise ValueError(f"batch of {len(batch)} bytes: its header alone takes {size_bytes}")
    _, *numbers = _HEADER.unpack_from(batch)
    try:
        commands = _decode(memoryview(batch)[size_bytes:])
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise ValueError(f"batch is not a list of commands: {error}") from error
    return Stamp(*numbers), commands


def _header(stamp: Stamp) -> bytes:
    return _HEADER.pack(
        _VERSION,
        stamp.time_ms,
        stamp.outcomes_count_max,
        stamp.outcomes_age_s_max,
        stamp.history_revisions_max,
        stamp.history_age_s_max,
        stamp.history_bytes_max,
        stamp.quota_bytes,
    )
