"""Append user changes to the log of a stopped node.

Authentication stays optional, so that the node keeps serving all clients.
"""

from pathlib import Path

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    GrantPermission,
    Mode,
    Permission,
    RotateToken,
    SetMode,
    decode_batch,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.types import prefix_range
from kvorum.raft.types import ORIGIN, Entry, EntryKind, Index
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import SNAPSHOTS, WAL, read_identity
from kvorum.storage.recovery import recover
from kvorum.storage.segment import SEGMENT_BYTES
from kvorum.storage.snapshot_store import SnapshotFiles
from kvorum.storage.wal import continue_log

HASH = "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHRzYWx0$aGFzaGhhc2hoYXNoaGFzaA"
TOKEN_ID = "0123456789abcdef"

FIRST: tuple[Change, ...] = (
    AddUser("root", HASH, ("root",)),
    AddRole("jobs"),
    GrantPermission("jobs", Permission(Access.BOTH, prefix_range(b"jobs/"))),
    AddUser("ann", "", ("jobs", "kvorum:backup")),
    AddToken(TOKEN_ID, "ann", b"\1" * 32, "ci"),
    AddToken("f" * 16, "ann", b"\2" * 32, idle_ms=1 << 40),
    SetMode(Mode.OPTIONAL),
)
LATER: tuple[Change, ...] = (RotateToken(TOKEN_ID, b"\3" * 32, 1 << 40), AddUser("later"))
"""Changes that are only in the log, whereas the earlier ones are in snapshots."""


def change_users(data_dir: Path, changes: tuple[Change, ...]) -> None:
    """Append the changes as one entry to the log of a stopped single-node cluster."""
    fs = OsFileSystem()
    identity = read_identity(fs, data_dir)
    kept = SnapshotFiles(fs, data_dir / SNAPSHOTS, identity.cluster_id).kept
    found = recover(fs, data_dir / WAL, kept[-1].last if kept else ORIGIN)
    stamp = next(
        decode_batch(entry.data)[0]
        for entry in reversed(found.entries)
        if entry.kind is EntryKind.COMMANDS
    )
    last = found.entries[-1]
    commands = [
        encode_command(ChangeUsers(f"users-{last.index}-{number}", change))
        for number, change in enumerate(changes)
    ]
    batch = encode_batch(commands, stamp, last.index)
    entry = Entry(last.term, Index(last.index + 1), EntryKind.COMMANDS, batch)
    writer = continue_log(fs, found, segment_bytes=SEGMENT_BYTES)
    try:
        writer.write(writer.frame(found.hard_state, [entry]))
    finally:
        writer.close()
