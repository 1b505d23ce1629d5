"""Arguments and help of the commands for snapshots, scheduled backups and recovery."""

import re
from argparse import ArgumentTypeError
from pathlib import Path

from kvorum.backup.location import PREFIX, S3Location, is_s3, parse_location
from kvorum.cli.declarations import (
    Argument,
    Inherited,
    duration,
    flag,
    may_be_empty,
    number,
    optional,
    repeated,
    required,
)
from kvorum.cli.parsers.common import OUTPUT, ClientArguments, CommandArguments, Commands, switch
from kvorum.cli.parsers.times import time_ms
lazy from kvorum.restore.load import RestoreId, parse_restore_id  # not in kvorum-client

COMMANDS = Commands()

# --- Snapshots -------------------------------------------------------------------------------

SNAPSHOT = """\
Back up a running cluster to a file, and restore a new cluster from that file.
See docs/how-to/restore.md for the full procedure.

examples:
  kvorum snapshot save kvorum.snapshot
  kvorum snapshot status kvorum.snapshot
  kvorum snapshot restore kvorum.snapshot --env-file 1.env
"""

SAVE = """\
Download a backup of all keys and leases at one revision. FILE appears only after the backup has
been synced to disk and verified. If FILE is a directory, the node chooses the file name. --timeout
limits the wait for the first byte, during which the node takes a snapshot.

The backup has every write acknowledged before the command started, so the cluster needs a leader.
Without one, use --from to read a node's data directory, or --stale if the directory is gone.

examples:
  kvorum snapshot save kvorum.snapshot
  kvorum snapshot save backups/
  kvorum snapshot save /var/backups/kvorum.snapshot --force
  kvorum snapshot save undo.snapshot --from /var/lib/kvorum/before-restore-1
"""

STATUS = """\
Verify a backup by loading it as a node would, and show a summary. The exit code is 1 if the backup
is damaged.

For a data directory, replay its log, and report the entries that were not known to be committed.
Nothing is modified, and its node may be running. The exit code is 1 if damage hides the log's end.

For a continuous backup, list the periods that can be restored and the gaps between them, then
verify every file. The exit code is 1 if one is damaged or missing, or if a restore of the newest
state would fail.

examples:
  kvorum snapshot status kvorum.snapshot
  kvorum snapshot status /var/backups/kvorum --no-verify
  kvorum snapshot status /var/lib/kvorum/before-restore-1
  kvorum snapshot status kvorum.snapshot -o json
  kvorum snapshot status s3://backups/kvorum-20261123T030000Z-5d41402abc4b-r1234.snapshot
"""

RESTORE = """\
Create the data directory for one node of a NEW cluster from a backup. Run this once for each node,
with the same FILE and the same members, before you start any node. The first run prints a restore
ID; pass it to the other runs with --restore-id.

Settings are read as for `kvorum serve`, and the options below override them. Revisions continue
far above those in the backup, so that clients never see a revision number twice. Only retained
prefixes keep their history, and nodes of the old cluster cannot join the new one.

The data directory must be empty, unless you stop its node and pass --replace. The old data then
moves to DATA_DIR/before-restore-N, and revisions continue above that data's too. A read replica is
left empty, and copies the data when it starts.

Users, roles and tokens do not go back in time. They are the newest that are known: those of the
replaced data, or those at the end of the backup.

examples:
  kvorum snapshot restore kvorum.snapshot --env-file 1.env
  kvorum snapshot restore kvorum.snapshot --env-file 2.env --restore-id ID
  kvorum snapshot restore kvorum.snapshot --env-file 1.env --replace
  kvorum snapshot restore etcd.db.gz                 (a snapshot of etcd, with its users)
  kvorum snapshot restore s3://backups/kvorum --until '15m ago' --identity key.txt --env-file 1.env
  kvorum snapshot restore kvorum.snapshot            (a single node, for `kvorum serve`)
  kvorum snapshot restore kvorum.snapshot --self-id Node-1 --self-address a:8001 \\
      --other-nodes b:8001,c:8001 --data-dir /var/lib/kvorum
"""

_FILE = (
    "kvorum backup or etcd snapshot (plain, .gz or .zip): a file, or s3://bucket/path/NAME (see "
    "`kvorum backup --help` for S3 settings); the DEST of `kvorum backup --follow`; or a data "
    "directory"
)

BUMP = 1_000_000_000
BUMP_MAX = 10**15
"""The largest revision bump. It is far below 2^53, where JavaScript numbers lose precision."""


def _target(text: str) -> str:
    """Validate a backup's destination path, rejecting "-".

    It stays a string, because :class:`Path` drops a trailing slash.
    """
    if text == "-":
        raise ArgumentTypeError(
            "a backup cannot go to standard output, because it is verified by reading it "
            "back; use ./- for a file named -"
        )
    return text


def backup_source(text: str) -> Path | S3Location:
    return parse_location(text) if is_s3(text) else Path(text)


def _bump(text: str) -> int:
    return number("number of revisions", 0, BUMP_MAX)(text.replace("_", "").replace(",", ""))


def _restore_id(text: str) -> RestoreId:
    try:
        return parse_restore_id(text)
    except ValueError as error:
        raise ArgumentTypeError(
            f"{error}; use the ID printed by the first node's restore"
        ) from error


_ENCRYPT_TO = repeated(
    "--encrypt-to RECIPIENT",
    "encrypt with age for this public key, age1… or 'ssh-ed25519 …' (repeatable)",
)
CHAIN = optional(
    "--chain NAME",
    "use only this timeline (one cluster's history since its creation or restore, as `kvorum "
    "snapshot status` lists it), or only the full backups whose names start with NAME",
)


class BackupArguments(CommandArguments):
    """The options of a command that reads a backup."""

    chain = CHAIN
    identity = repeated(
        "--identity FILE", "decrypt with the age or SSH private key in FILE (repeatable)", type=Path
    )
    skip_hash_check = flag(
        "--skip-hash-check",
        "accept an etcd database without a valid SHA-256, such as a copy of member/snap/db",
    )


class UntilArguments(CommandArguments):
    """The options that select a point of a continuous backup."""

    until = optional(
        "--until TIME",
        "use a continuous backup's state at TIME, such as '15m ago', 14:30 or "
        "2026-11-23T14:30:00Z; local time unless a zone is given (default: the newest state)",
        type=time_ms,
        one_of="point",
    )
    until_revision = optional(
        "--until-revision N",
        "use a continuous backup's state at revision N",
        type=number("revision", 0),
        one_of="point",
    )


class PointArguments(UntilArguments, BackupArguments):
    """The options of a command that can read a point of a continuous backup."""


_snapshot = COMMANDS.group("snapshot", "save, verify and restore backups", SNAPSHOT)


@_snapshot.add("save", "download a backup", SAVE, ".backups.save:run_save", timeout="10m")
class SaveArguments(ClientArguments):
    file = required("FILE", "destination file or directory", type=_target)
    force = flag("--force", "replace FILE if it exists")
    encrypt_to = _ENCRYPT_TO
    source = optional(
        "--from DIR", "save the data in this data directory", type=Path, one_of="from"
    )
    stale = flag(
        "--stale", "save one node's memory, which may lack acknowledged writes", one_of="from"
    )
    allow_incomplete = flag(
        "--allow-incomplete", "with --from, save the data up to the damage in its log"
    )


@_snapshot.add(
    "status", "verify a backup and show a summary", STATUS, ".backups.point_in_time:run_status"
)
class StatusArguments(BackupArguments):
    source = required("FILE", _FILE, type=backup_source)
    verify = switch(
        "--verify", "read and replay all of a continuous backup (default); otherwise only list it"
    )
    _backup = Inherited(BackupArguments)
    output = OUTPUT


@_snapshot.add(
    "restore",
    "restore one node of a new cluster from a backup",
    RESTORE,
    ".backups.restore_and_recover:run_restore",
)
class RestoreArguments(PointArguments):
    source = required("FILE", _FILE, type=backup_source)
    env_file = optional("--env-file FILE", "file with the node's settings", type=Path)
    data_dir = optional("--data-dir DIR", "DATA_DIR of the node", type=Path)
    replace = flag("--replace", "replace the stopped node's data, and keep it in before-restore-N")
    self_id = optional("--self-id NAME", "SELF_ID of the node")
    self_address = optional("--self-address HOST:PORT", "SELF_ADDRESS of the node")
    other_nodes = optional(
        "--other-nodes HOST:PORT,…",
        "OTHER_NODES: the other nodes of the new cluster",
        type=may_be_empty,
    )
    bump_revision = optional(
        "--bump-revision BUMP",
        f"raise revisions by at least BUMP, the same for all nodes (default: {BUMP:,})",
        type=_bump,
        default=BUMP,
    )
    restore_id = optional(
        "--restore-id ID",
        "ID printed by the first node's restore; without it, a separate cluster is created",
        type=_restore_id,
    )
    _point = Inherited(PointArguments)
    allow_incomplete = flag(
        "--allow-incomplete",
        "restore a data directory up to the damage in its log, or replace one without a log",
    )
    backup_users = flag(
        "--backup-users",
        "restore the backup's own users, roles and tokens, even if newer ones are known",
        one_of="users",
    )
    users_from = optional(
        "--users-from FILE",
        "take users, roles and tokens from this backup file or data directory",
        type=Path,
        one_of="users",
    )
    without_users = flag(
        "--without-users",
        "omit users, roles and tokens, which disables authentication",
        one_of="users",
    )
    output = OUTPUT


# --- Scheduled backups -----------------------------------------------------------------------

BACKUP = """\
Back up a cluster to a directory or an S3-compatible object store. This command is meant to run on
a schedule. It names the backup by its time and cluster, verifies it by loading it and reading it
back, and only then deletes old backups (--keep). A backup that fails verification is not kept.

The command needs as much memory as a node, but no scratch space. --timeout limits the wait for the
first byte, during which the node takes a snapshot.

The backup contains every write acknowledged before it started; lagging nodes are skipped. It is
recorded in the key _backups/last, which the nodes export as metrics. If that key cannot be written
or an old backup cannot be deleted, the command prints a warning and still exits with 0.

With --follow, the command keeps running, and stores every change after the full backup. Any
revision or time can then be restored; see docs/how-to/restore.md.

examples:
  kvorum backup s3://backups/kvorum --follow --keep 7 --encrypt-to "$(age-keygen -y key.txt)"
  kvorum backup /var/backups/kvorum --keep 14
  kvorum backup s3://backups/kvorum/production --keep 30
  kvorum backup s3://backups --prefix staging -o json

environment for s3://
  AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN   static credentials
  the same names followed by _FILE                              files with them, read on each use
  AWS_WEB_IDENTITY_TOKEN_FILE, AWS_CONTAINER_CREDENTIALS_*      IAM role, set by the platform
  AWS_REGION     region of the bucket (default: detected)
  S3_ENDPOINT    http:// or https:// URL of the object store (default: AWS)
  SSL_CERT_FILE  CA certificates to trust

See docs/how-to/back-up.md for permissions, sizing and restores.
"""

KEEP_MAX = 100_000
MAX_LAG_S = 10.0
FULL_EVERY_S = 86_400.0
_PREFIX = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def _destination(text: str) -> Path | S3Location:
    if is_s3(text):
        return parse_location(text)
    if "://" in text or text.lower().startswith("s3:"):
        shown = "the URL" if "@" in text else repr(text)  # it may contain a password
        raise ArgumentTypeError(f"{shown} is neither a directory nor s3://bucket/path")
    return Path(text)


def _prefix(text: str) -> str:
    if not _PREFIX.fullmatch(text):
        raise ArgumentTypeError(
            f"{text!r} is not a valid prefix: use 1 to 64 letters, digits, '.', '_' or '-', "
            "starting with a letter or digit"
        )
    return text


@COMMANDS.add(
    "backup",
    "back up to a directory or S3, with retention",
    BACKUP,
    ".backups.scheduled:run_backup",
    timeout="10m",
)
class ScheduledArguments(ClientArguments):
    destination = required("DEST", "a directory, or s3://bucket/path", type=_destination)
    keep = optional(
        "--keep N",
        "delete this cluster's backups with this --prefix, except the N newest",
        type=number("number of backups", 1, KEEP_MAX),
    )
    prefix = optional(
        "--prefix NAME",
        f"prefix of the backup names (default: {PREFIX})",
        type=_prefix,
        default=PREFIX,
    )
    read_back = switch(
        "--read-back",
        "verify an S3 upload by downloading it again (default); otherwise compare only its "
        "ETag or size",
    )
    encrypt_to = _ENCRYPT_TO
    run = Argument[str](
        "--follow",
        "keep running, and store all changes for point-in-time restores",
        action="store_const",
        const=".backups.scheduled:run_follow",
        default=".backups.scheduled:run_backup",
    )
    max_lag = duration(
        "--max-lag DURATION",
        f"with --follow, store each write within this time (default: {MAX_LAG_S:.0f}s)",
    )
    full_every = duration(
        "--full-every DURATION", "with --follow, take a full backup at this interval (default: 1d)"
    )
    probe_port = optional(
        "--probe-port PORT",
        "with --follow, serve /livez and /readyz on this port",
        type=number("port", 1, 65535),
    )


# --- Recovery --------------------------------------------------------------------------------

RECOVER = """\
UNSAFE. Create a new cluster from the data directory of one surviving node, after a majority of the
voters is permanently lost. Acknowledged writes may be lost. As in a restore, the revision is
raised, only retained prefixes keep their history, and the old data moves to
DATA_DIR/before-restore-N. Stop the node first. The command asks you to confirm by typing the node's
name. See docs/how-to/restore.md.

examples:
  kvorum recover --data-dir data/Node-1
  kvorum recover --data-dir data/Node-1 --yes
"""


@COMMANDS.add(
    "recover",
    "UNSAFE: recover from quorum loss using one node's data",
    RECOVER,
    ".backups.restore_and_recover:run_recover",
)
class RecoverArguments(CommandArguments):
    data_dir = required("--data-dir DIR", "DATA_DIR of the surviving node", type=Path)
    yes = flag("--yes", "do not ask for confirmation")
