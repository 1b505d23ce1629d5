"""Record random logs with the state hash after each entry, for ``test_same_state.py``.

python -m tests.compat.released.write_hashes tests/compat/released/NAME
"""

import json
import sys
from pathlib import Path
from random import Random

from msgspec.structs import replace

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangesetWrite,
    ChangeUsers,
    Command,
    CompactShared,
    CompareAndSet,
    Delete,
    DeleteUser,
    ForgetKey,
    GrantPermission,
    GrantRole,
    InChangeset,
    LeaseGrant,
    Mode,
    Permission,
    PinChangeset,
    Put,
    PutOp,
    RemoveQuota,
    RevertTxn,
    RevokeAllTokens,
    RevokeRole,
    RotateToken,
    SetMode,
    SetPassword,
    SetQuota,
    SetRetention,
    Stamp,
    Txn,
    UseTokens,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import NEWEST_LEVEL
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.types import Label, implicit_lease_id, prefix_range
from tests.compat.released.kept import compress
from tests.compat.released.state_hashes import hashes_of
from tests.faults.mutants import twin_kit

LOGS, ENTRIES = 60, 60
KEYS = (b"a", b"b")
FOLDERS = (b"a/", b"quiet/", b"/registry/", b"_locks/")
DEEP = b"[" * 101 + b"]" * 101
TEXTS = (
    b"1",
    b"1.0",
    b'"a"',
    b' "\\u0061"',
    b'{"a":1,"b":2}',
    b'{"b":2.0,"a":1e0}',
    DEEP,
    b'"' + DEEP,
)


def record(directory: Path) -> None:
    logs = [*(_log(Random(seed)) for seed in range(LOGS)), _log_of_empty_folders()]
    recorded = [
        {"level": NEWEST_LEVEL, "entries": log, "hashes": hashes_of(NEWEST_LEVEL, log)}
        for log in logs
    ]
    compress(directory / "state-hashes.json.xz", json.dumps(recorded).encode())


def _log(random: Random) -> list[str]:
    log, time_ms = [], 0
    revisions_max, bytes_max = random.choice((5, 1000)), random.choice((600, 16_000, 1 << 20))
    for number in range(ENTRIES):
        time_ms += random.choice((0, 10, 400, 700))
        stamp = Stamp(time_ms, 40, 1000, revisions_max, 3, bytes_max, random.choice((0, 1200)))
        stamp = replace(stamp, unix_ms=1_800_000_000_000 + time_ms)
        ids = [f"{number}-{each}" for each in range(random.choice((1, 4, 12)))]
        commands = [encode_command(_command(random, each)) for each in ids]
        checked_index = random.choice((None, number))
        log.append(encode_batch(commands, stamp, checked_index).hex())
    return log


def _log_of_empty_folders() -> list[str]:
    """Empty more folders than have a place for a history, some before and some after compaction."""
    log = []
    for number in range(ENTRIES):
        keys = [b"pr-%d/k" % (5 * number + each) for each in range(5)]
        writes = [Put(f"put-{key!r}", key, b"1") for key in keys]
        writes += [Delete(f"delete-{key!r}", key) for key in keys[1:]]
        stamp = Stamp(number, 40, 1000, 480, 3, 1 << 20, 0, unix_ms=1_800_000_000_000 + number)
        log.append(encode_batch([encode_command(write) for write in writes], stamp).hex())
    return log


def _command(random: Random, request_id: str) -> Command:
    if random.random() < 0.03:
        return SetRetention(request_id, random.choice(KEYS), random.choice((700, 5000)))
    if random.random() < 0.12:
        return _folder_command(random, request_id)
    if random.random() < 0.1:
        return _quota_command(random, request_id)
    if random.random() < 0.04:
        return PinChangeset(request_id, random.randrange(1, 80), random.random() < 0.3)
    command = _plain_command(random, request_id)
    if isinstance(command, ChangesetWrite) and random.random() < 0.4:
        number = random.choice((0, random.randrange(8), random.randrange(60)))
        return InChangeset(command, Label(number, random.choice(("", "deploy", "ключ"))))
    return command


def _quota_command(random: Random, request_id: str) -> Command:
    """Set or remove a quota, or write a lock or election that it limits."""
    prefix, folder = random.choice(KEYS), random.choice((b"_locks/", b"_elections/"))
    lock = Put(request_id, folder + prefix + b"/l", random.choice(TEXTS))
    return random.choice(
        (SetQuota(request_id, prefix, 300), RemoveQuota(request_id, prefix), lock, lock)
    )


def _folder_command(random: Random, request_id: str) -> Command:
    kind = random.random()
    if kind < 0.15:
        return CompactShared(request_id, random.randrange(120))
    if kind < 0.2:
        return ForgetKey(request_id, random.choice(FOLDERS) + b"k")
    folders = random.sample(FOLDERS, random.choice((1, 1, 2)))
    puts = tuple(PutOp(folder + b"k", random.choice(TEXTS)) for folder in folders)
    label = Label(random.choice((0, random.randrange(120))), random.choice(("", "ключ")))
    return InChangeset(Txn(request_id, (), puts), label)


def _plain_command(random: Random, request_id: str) -> Command:
    kind, key = random.randrange(6), random.choice(KEYS)
    if random.random() < 0.05:
        # No put creates this ID later, as none does with the past IDs that a node revives.
        lease = implicit_lease_id(random.randrange(1, 80), 99), 3000, random.randrange(20_000)
        return RevertTxn(request_id, (), (PutOp(key, b"1", lease[0]),), revived=(lease,))
    if random.random() < 0.05:  # from the admin socket, or one of the first users
        sender = prefix_of(random.randrange(3))
        return LeaseGrant(sender + request_id, random.choice(("o1", "o2")), 2000)
    if kind == 0:
        return Put(request_id, key, random.choice(TEXTS))
    if kind == 1:
        return CompareAndSet(request_id, key, random.choice(TEXTS), random.choice(TEXTS))
    if kind == 2:
        return ChangeUsers(request_id, _change(random), 0)
    return twin_kit.command(random, request_id)


def _change(random: Random) -> Change:
    user, role, token = random.choice(("root", "ann")), random.choice(("root", "r")), "0" * 16
    return random.choice(
        (
            SetMode(random.choice(tuple(Mode))),
            AddUser(user, "hash", (role,)),
            DeleteUser(user),
            SetPassword(user, "other"),
            AddRole("r"),
            GrantRole(user, role),
            RevokeRole(user, role),
            GrantPermission("r", Permission(Access.BOTH, prefix_range(b"a"))),
            AddToken(token, user, b"digest", "name", random.choice((0, 2000))),
            AddToken("1" * 16, user, b"digest", "login", 0, 1500),
            RotateToken(token, b"other", 800),
            RevokeAllTokens(random.choice(("", user))),
            UseTokens((token, "1" * 16)),
        )
    )


if __name__ == "__main__":
    record(Path(sys.argv[1]))
