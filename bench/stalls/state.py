"""A backup whose state is at the documented limits, less the room that the operations need."""

from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from argon2 import PasswordHasher

from kvorum.etcd.convert import lease_id
from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    Command,
    LeaseGrant,
    Mode,
    Permission,
    PutOp,
    SetMode,
    Stamp,
    Txn,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.mvcc.users import auth
from kvorum.node.auth.security import digest_of, token_text
from kvorum.raft.membership import Membership
from kvorum.raft.types import EntryId, Index, NodeId, Term
from kvorum.schemas import conventions
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.snapshot_file import Head, SnapshotWriter

PASSWORD = "correct horse battery"
ROOT_TOKEN_ID = "f" * 16
LARGE_LEASE = 1 << 40
"""The number of the first of two leases with many keys. The others are numbered from 1."""
_SECRET = bytes(32)
_DAY_MS = 86_400_000
_BATCH = 500


class Sizes(NamedTuple):
    """How much of everything the node has. ``burst`` is the number of requests in a burst."""

    burst: int
    keys: int
    leases: int
    keys_per_large_lease: int
    waiters: int
    watches: int
    users: int
    roles: int
    wide_roles: int
    """The roles that have the most permissions, but for one."""
    tokens: int


def sizes_at(scale: float, burst: int) -> Sizes:
    """Return a fraction of the limits. One client can use only 90 % of the watches and waiters.

    Half of the watches are left for the waiters' requests, each of which needs one.
    """
    room = burst + 2

    def scaled(limit: int, least: int = 4 * room) -> int:
        return max(least, int(limit * scale))

    return Sizes(
        burst=burst,
        keys=scaled(1_000_000),
        leases=scaled(900_000 - 2 * room, least=8 * room),
        keys_per_large_lease=scaled(100_000),
        waiters=scaled(9000 - room, least=room),
        watches=scaled(9000 - 2 * room),
        users=scaled(conventions.USERS_MAX - 2 * room),
        roles=scaled(conventions.ROLES_MAX - 110, least=10),
        wide_roles=scaled(100, least=1),
        tokens=scaled(auth.TOKENS_MAX - 3 * room),
    )


def key(number: int) -> str:
    return f"keys/{number:07}"


def token_id(number: int) -> str:
    return f"{number:016x}"


def token(identifier: str) -> str:
    return token_text(identifier, 1, _SECRET)


def write_backup(path: Path, sizes: Sizes) -> None:
    machine = StateMachine(level=NEWEST_LEVEL)
    changes = (ChangeUsers(f"u{number}", change) for number, change in enumerate(_users(sizes)))
    _apply(machine, changes, _BATCH)
    for number in range(sizes.wide_roles):  # Granting them one at a time would take minutes.
        ranges = (prefix_range(b"p/%04d/" % at) for at in range(conventions.PERMISSIONS_MAX - 1))
        permissions = tuple(Permission(Access.BOTH, keys) for keys in ranges)
        machine.users.put_role(auth.Role(f"role{number}", permissions))
    leases = (*range(1, sizes.leases + 1), LARGE_LEASE, LARGE_LEASE + 1)
    _apply(machine, (LeaseGrant(f"l{n}", lease_id(n), _DAY_MS) for n in leases), _BATCH)
    puts = _puts(sizes)
    branches = iter(lambda: tuple(islice(puts, _BATCH)), ())
    _apply(machine, (Txn(f"t{n}", (), branch) for n, branch in enumerate(branches)), 1)

    last = EntryId(Term(1), Index(machine.applied_index))
    writer = SnapshotWriter(OsFileSystem(), path, Head("0" * 16, last, Membership((NodeId("n"),))))
    frozen = machine.freeze(with_past=False)
    for block in frozen.blocks():
        writer.write(block)
    frozen.close()
    writer.finish()


def _users(sizes: Sizes) -> Iterator[Change]:
    """Yield the users, who all have the role ``role0``. The first ones have all the tokens."""
    password_hash = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1).hash(PASSWORD)
    yield AddUser("root", password_hash, ("root",))
    yield AddToken(ROOT_TOKEN_ID, "root", digest_of(_SECRET), "bench")
    yield from (AddRole(f"role{number}") for number in range(sizes.roles))
    yield from (AddUser(f"user{n}", password_hash, ("role0",)) for n in range(sizes.users))
    yield AddUser("app", password_hash, ("role0",))
    for number in range(sizes.tokens):
        user = f"user{number // auth.SERVICE_TOKENS_MAX}"
        yield AddToken(token_id(number), user, digest_of(_SECRET), f"t{number}", 90 * _DAY_MS)
    yield SetMode(Mode.ON)


def _puts(sizes: Sizes) -> Iterator[PutOp]:
    yield from (PutOp(key(number).encode(), b"1") for number in range(sizes.keys))
    for lease in map(lease_id, (LARGE_LEASE, LARGE_LEASE + 1)):
        for number in range(sizes.keys_per_large_lease):
            yield PutOp(f"leased/{lease}/{number:07}".encode(), b"1", lease)
    for queue in ("_locks/crowded", "_elections/crowded", "crowded"):
        for number in range(1, sizes.waiters + 1):
            name = f"{number:x}" if queue == "crowded" else lease_id(number)  # etcd's layout
            yield PutOp(f"{queue}/{name}".encode(), b"null", lease_id(number))


def _apply(machine: StateMachine, commands: Iterable[Command], per_batch: int) -> None:
    encoded = map(encode_command, commands)
    while batch := list(islice(encoded, per_batch)):
        data = encode_batch(batch, Stamp(1000, 1000, 1, 1, 1, 1 << 20), machine.applied_index)
        for outcome in machine.apply(machine.applied_index + 1, data):
            if not outcome.success:
                raise RuntimeError(f"cannot build the state: {outcome.message}")
