"""The same log produces the same states in the current and in released programs.

Members apply the same entries with different programs, during an upgrade or in the replay after it.
A member that reached a different state would be quarantined by the hash comparison.
"""

import json
import subprocess
import sys
from pathlib import Path
from random import Random

import pytest

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    Command,
    CompareAndSet,
    DeleteUser,
    GrantPermission,
    GrantRole,
    Mode,
    Permission,
    Put,
    RevokeAllTokens,
    RevokeRole,
    RotateToken,
    SetMode,
    SetPassword,
    Stamp,
    UseTokens,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.types import prefix_range
from tests.compat.released import state_hashes
from tests.compat.released.kept import PACKAGES, Unpacker
from tests.faults.mutants import twin_kit
from tests.support.sampling import sampled

IN_CI = (PACKAGES[0], *PACKAGES[-2:])
"""The first release and the last two."""
LOGS, ENTRIES = 60, 60
KEYS = (b"a", b"b")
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


@pytest.mark.parametrize(
    "commit", sampled(PACKAGES, IN_CI, others=pytest.mark.long), ids=lambda commit: commit.name
)
def test_a_log_gives_the_same_state_hashes_as_in_each_release(
    commit: Path, unpacked: Unpacker
) -> None:
    released = unpacked(commit)
    logs = [_log(Random(seed), released.level) for seed in range(LOGS)]
    found = subprocess.run(
        [sys.executable, state_hashes.__file__],
        env={"PYTHONPATH": str(released.path)},
        input=json.dumps(logs).encode(),
        capture_output=True,
        check=True,
    )
    for seed, (log, hashes) in enumerate(zip(logs, json.loads(found.stdout), strict=True)):
        assert state_hashes.hashes_of(log) == hashes, f"log {seed}"


def _log(random: Random, level: int) -> list[str]:
    log, time_ms = [f"{level:x}"], 0
    revisions_max, bytes_max = random.choice((5, 1000)), random.choice((600, 1 << 20))
    for number in range(ENTRIES):
        time_ms += random.choice((0, 10, 400, 700))
        stamp = Stamp(time_ms, 40, 1000, revisions_max, 3, bytes_max, random.choice((0, 1200)))
        ids = [f"{number}-{each}" for each in range(random.choice((1, 4, 12)))]
        commands = [encode_command(_command(random, each, level)) for each in ids]
        checked_index = random.choice((None, number)) if level >= USERS_LEVEL else None
        log.append(encode_batch(commands, stamp, checked_index).hex())
    return log


def _command(random: Random, request_id: str, level: int) -> Command:
    kind, key = random.randrange(6), random.choice(KEYS)
    if kind == 0:
        return Put(request_id, key, random.choice(TEXTS))
    if kind == 1:
        return CompareAndSet(request_id, key, random.choice(TEXTS), random.choice(TEXTS))
    if kind == 2 and level >= USERS_LEVEL:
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
