"""The arguments of `kvorum serve`, `dev`, `variables` and `recover`."""

import re
from argparse import ArgumentTypeError, BooleanOptionalAction
from pathlib import Path
from typing import TYPE_CHECKING

from kvorum.cli.backup_location import PREFIX, S3Location, is_s3, parse_location
from kvorum.cli.parsers.common import (
    Commands,
    add_asking_command,
    add_command,
    add_group,
    add_output,
    named_path,
    number,
)

if TYPE_CHECKING:
    from kvorum.app.restore_backup import RestoreId


# --- parsers

SERVE = """\
Start one node in the foreground; Ctrl-C or SIGTERM stops it. Settings come from the env file;
variables of the same name in the environment win. `kvorum variables` lists them. Without
settings, the node forms a cluster of its own: clients use localhost:8081, and its data is in
kvorum-data.

examples:
  kvorum serve
  kvorum serve --env-file 1.env
  LOG_LEVEL=debug kvorum serve --env-file 1.env
"""

DEV = """\
Start all nodes of a cluster on this machine, to try things out. With N, it creates N nodes, and
keeps their env files and data in kvorum-dev for the next time. Without N, each env file describes
one node; if there is a script runN.sh beside N.env, that starts the node. The command waits for a
leader, prints what to do next, reports nodes that stop, and stops all nodes on Ctrl-C.

examples:
  kvorum dev 3
  kvorum dev 3 --tls --users
  kvorum dev
  kvorum dev --env-file 1.env --env-file 2.env --env-file 3.env
"""

VARIABLES = """\
List the settings of a node, in the form of an env file.

examples:
  kvorum variables
"""

RECOVER = """\
UNSAFE. Create a new cluster from the data directory of one surviving node, when a majority of the
voters is lost for good. Acknowledged writes may be lost; the command explains this, and asks for
the node's name. The node must be stopped. docs/membership.md describes the whole procedure.

examples:
  kvorum recover --data-dir data/Node-1
  kvorum recover --data-dir data/Node-1 --yes
"""

WAL_DUMP = """\
Show what a data directory contains: whose it is, its snapshots, and every record and entry of its
log, decoded. Nothing is changed; damaged parts are reported and skipped. At the end it
says whether a node would start from it: the exit code is 0 if so, otherwise 1. -o json prints one
JSON object per line.

examples:
  kvorum wal-dump data/Node-1
  kvorum wal-dump data/Node-1 --from 1000 --to 1010
  kvorum wal-dump data/Node-1 -o json | jq 'select(.found == "damage")'
"""


def add_node_commands(commands: Commands) -> None:
    """The commands that need no running cluster."""
    one = add_command(commands, "serve", "start one node", SERVE, run=".serve:run_serve")
    one.add_argument("--env-file", type=Path, metavar="FILE", help="settings of the node")
    every = add_command(commands, "dev", "start a whole cluster here", DEV, run=".dev:run_dev")
    every.add_argument(
        "--env-file",
        type=Path,
        metavar="FILE",
        action="append",
        help="default: all [0-9]*.env here",
    )
    every.add_argument(
        "size",
        nargs="?",
        type=number("number of nodes", 1, 9),
        metavar="N",
        help="create N nodes, 1 to 9",
    )
    every.add_argument("--dir", type=Path, help="where to keep created nodes (default: kvorum-dev)")
    every.add_argument("--tls", action="store_true", help="create them with certificates, for TLS")
    every.add_argument(
        "--users", action="store_true", help="create them closed, with a password for root"
    )
    add_command(
        commands,
        "variables",
        "list the settings of a node",
        VARIABLES,
        run=".serve:run_variables",
    )
    rescue = add_command(
        commands,
        "recover",
        "UNSAFE: new cluster from one survivor's data",
        RECOVER,
        run=".recovery:run_recover",
    )
    rescue.add_argument(
        "--data-dir", type=Path, metavar="DIR", required=True, help="DATA_DIR of the survivor"
    )
    rescue.add_argument("--yes", action="store_true", help="do not ask for the node's name")
    _add_wal_dump(commands)


def _add_wal_dump(commands: Commands) -> None:
    dump = add_command(
        commands,
        "wal-dump",
        "show what a data directory contains",
        WAL_DUMP,
        run=".wal_dump:run_wal_dump",
    )
    dump.add_argument(
        "data_dir", type=Path, metavar="DATA_DIR", help="of a node, running or stopped"
    )
    dump.add_argument(
        "--from",
        type=number("index of an entry"),
        default=1,
        metavar="INDEX",
        help="first entry to show",
    )
    dump.add_argument(
        "--to", type=number("index of an entry"), metavar="INDEX", help="last entry to show"
    )
    add_output(dump)


# --- parsers:
# The arguments of `kvorum snapshot`.

SNAPSHOT = """\
Back up a whole cluster into one file while it runs, and create a new cluster from such a file.
docs/backup.md describes the whole procedure.

examples:
  kvorum snapshot save kvorum.snapshot
  kvorum snapshot status kvorum.snapshot
  kvorum snapshot restore kvorum.snapshot --env-file 1.env
"""

SAVE = """\
Download a backup: all keys and leases as of one revision. FILE appears only when the backup is
complete, on the disk, and was read back without errors. If FILE is a directory, the node names
the file in it. --timeout is for the first byte, because a node makes a snapshot before it.

examples:
  kvorum snapshot save kvorum.snapshot
  kvorum snapshot save backups/
  kvorum snapshot save /var/backups/kvorum.snapshot --force
"""

STATUS = """\
Load a backup as a node would, check everything in it, and show what it contains. The exit code
is 1 if it is damaged.

examples:
  kvorum snapshot status kvorum.snapshot
  kvorum snapshot status kvorum.snapshot -o json
  kvorum snapshot status s3://backups/kvorum-20261123T030000Z-r1234.snapshot
"""

RESTORE = """\
Create the data directory of one node of a NEW cluster from a backup. Run it once for each node,
with the same FILE and the same members, before you start any of them; then start them as usual.
The first run prints a restore id: pass it to all others with --restore-id.

Settings are those of `kvorum serve`: an env file, the environment, and the options here, which
win. The data directory must be empty. Revisions continue far above those of the backup, so that
clients never see a revision number twice. The new cluster has neither the history nor the members
of the old one, and nodes of the old cluster cannot join it.

examples:
  kvorum snapshot restore kvorum.snapshot --env-file 1.env
  kvorum snapshot restore kvorum.snapshot --env-file 2.env --restore-id ID
  kvorum snapshot restore kvorum.snapshot            (a single node, for `kvorum serve`)
  kvorum snapshot restore kvorum.snapshot --self-id Node-1 --self-address a:8001 \\
      --other-nodes b:8001,c:8001 --data-dir /var/lib/kvorum
"""

_FILE = "a backup, or s3://bucket/path/NAME (see `kvorum backup --help` for its environment)"

BUMP = 1_000_000_000
BUMP_MAX = 10**15
"""Far below 2^53, above which JavaScript miscounts."""


def add_snapshot_commands(commands: Commands) -> None:
    ones = add_group(commands, "snapshot", "back up a cluster, and restore it", SNAPSHOT)
    save = add_asking_command(
        ones, "save", "download a backup", SAVE, ".snapshot:run_save", timeout="10m"
    )
    save.add_argument(
        "file", type=_target, metavar="FILE", help="where to store it: a file or a directory"
    )
    save.add_argument("--force", action="store_true", help="replace FILE if it exists")
    status = add_command(
        ones,
        "status",
        "check a backup, and show what it contains",
        STATUS,
        run=".snapshot:run_status",
    )
    status.add_argument("file", type=_backup, metavar="FILE", help=_FILE)
    add_output(status)
    _add_restore(ones)


def _target(text: str) -> str:
    """A :class:`Path` would tell neither ``backups/`` from ``backups`` nor ``./-`` from ``-``."""
    named_path(text)
    if text == "-":
        raise ArgumentTypeError("a backup is read back, so it needs a file; ./- names one called -")
    return text


def _add_restore(ones: Commands) -> None:
    restore = add_command(
        ones,
        "restore",
        "create a node of a new cluster from a backup",
        RESTORE,
        run=".recovery:run_restore",
    )
    restore.add_argument("file", type=_backup, metavar="FILE", help=_FILE)
    restore.add_argument("--env-file", type=named_path, metavar="FILE", help="settings of the node")
    restore.add_argument("--data-dir", type=named_path, metavar="DIR", help="DATA_DIR of the node")
    restore.add_argument("--self-id", metavar="NAME", help="SELF_ID of the node")
    restore.add_argument("--self-address", metavar="HOST:PORT", help="SELF_ADDRESS of the node")
    restore.add_argument(
        "--other-nodes",
        metavar="HOST:PORT,…",
        help="OTHER_NODES: the other nodes of the new cluster",
    )
    restore.add_argument(
        "--bump-revision",
        type=_bump,
        default=BUMP,
        metavar="BUMP",
        help=f"raise revisions by at least BUMP, the same for all nodes (default: {BUMP:,})",
    )
    restore.add_argument(
        "--restore-id",
        type=_restore_id,
        metavar="ID",
        help="printed by the restore of the first node; without it, another cluster is created",
    )
    restore.add_argument(
        "--without-users",
        action="store_true",
        help="leave out users, roles and tokens: the new cluster serves everybody",
    )
    add_output(restore)


def _backup(text: str) -> Path | S3Location:
    if not is_s3(text):
        return Path(text)
    location = parse_location(text)
    if not location.path:
        raise ArgumentTypeError(f"{text!r} names no object, as s3://bucket/path/NAME does")
    return location


def _bump(text: str) -> int:
    return number("number of revisions", 0, BUMP_MAX)(text.replace("_", "").replace(",", ""))


def _restore_id(text: str) -> "RestoreId":
    from kvorum.app.restore_backup import parse_restore_id  # noqa: PLC0415  # the client has it not

    try:
        return parse_restore_id(text)
    except ValueError as error:
        raise ArgumentTypeError(f"{error}; the restore of the first node prints it") from error


# --- parsers:
# The arguments of `kvorum backup`.

BACKUP = """\
Back up a cluster into a directory or an S3-compatible object store, for use on a schedule. The
backup is named by its time, loaded as a node would load it, and read back; only then are the
oldest backups removed (--keep). A backup that could not be verified is not kept. The command
needs as much memory as a node, but no scratch space; for s3:// the data is uploaded and then
downloaded again. --timeout is for the first byte, because a node makes a snapshot before it
(default: 10m).

The backup holds everything that was acknowledged when it began: nodes that lag behind are not
used. The key _backups/last then describes it, for the nodes' metrics. If that key cannot be
written, or an older backup cannot be removed, a warning is printed, and the exit code is still 0,
because the backup itself is good.

examples:
  kvorum backup /var/backups/kvorum --keep 14
  kvorum backup s3://backups/kvorum/production --keep 30
  kvorum backup s3://backups --prefix staging -o json

environment for s3://
  AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN   or the role of the pod:
  AWS_WEB_IDENTITY_TOKEN_FILE, AWS_CONTAINER_CREDENTIALS_…      set by the platform
  AWS_REGION     of the bucket (default: the store is asked)
  S3_ENDPOINT    http://… or https://… of the store (default: AWS)
  SSL_CERT_FILE  the certificate authorities to trust

docs/backup.md describes permissions, sizing and restore.
"""

KEEP_MAX = 100_000
_PREFIX = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")


def add_backup_command(commands: Commands) -> None:
    backup = add_asking_command(
        commands,
        "backup",
        "back up into a directory or s3://, for use on a schedule",
        BACKUP,
        ".backup:run_backup",
        timeout="10m",
    )
    backup.add_argument(
        "destination", type=_destination, metavar="DEST", help="a directory, or s3://bucket/path"
    )
    backup.add_argument(
        "--keep",
        type=number("number of backups", 1, KEEP_MAX),
        metavar="N",
        help="keep the N newest backups with this --prefix, remove the others (default: keep all)",
    )
    backup.add_argument(
        "--prefix",
        type=_prefix,
        default=PREFIX,
        metavar="NAME",
        help=f"how the names begin; give each cluster its own (default: {PREFIX})",
    )
    backup.add_argument(
        "--read-back",
        action=BooleanOptionalAction,
        default=True,
        help="download the backup from s3:// again and compare it (default); otherwise "
        "compare only the checksum that the store reports, or else the size",
    )


def _destination(text: str) -> Path | S3Location:
    if is_s3(text):
        return parse_location(text)
    if "://" in text or text.lower().startswith("s3:"):
        shown = "this" if "@" in text else repr(text)  # what stands before an @ may be a password
        raise ArgumentTypeError(f"{shown} is neither a directory nor s3://bucket/path")
    if not text:
        raise ArgumentTypeError("it is empty: name a directory, or s3://bucket/path")
    return Path(text)


def _prefix(text: str) -> str:
    if not _PREFIX.fullmatch(text):
        raise ArgumentTypeError(
            f"{text!r} cannot begin a name: 1 to 64 of A–Z, a–z, 0–9, '.', '_' and '-', the first "
            "a letter or digit"
        )
    return text


# --- parsers:
# The arguments of `kvorum certs`.

CERTS = """\
Make certificates for a test or a small installation: an authority (ca.crt, ca.key), and a
certificate for the nodes that it signs (tls.crt, tls.key). All nodes may share it. Called again,
the command uses the same authority and renews the certificate, for the same hosts unless --host
names others; nodes take it up while they run. Keep the keys secret: whoever has ca.key can pretend
to be a node.

With --user it makes certificates for users of their own instead, which another authority signs
(users-ca.crt, the TLS_CLIENT_CA_FILE of nodes).

examples:
  kvorum certs                                  # for localhost and this host's name, in certs/
  kvorum certs --host kv1.example,kv2.example   # copy tls.crt, tls.key and ca.crt to the nodes
  kvorum certs --user alice                     # alice.crt, alice.key
"""


def add_certs_command(commands: Commands) -> None:
    certs = add_command(
        commands, "certs", "make certificates for TLS", CERTS, run=".certs:run_certs"
    )
    certs.add_argument(
        "directory",
        nargs="?",
        type=named_path,
        default="certs",
        metavar="DIR",
        help="where to keep them (default: certs)",
    )
    certs.add_argument(
        "--host",
        action="append",
        default=[],
        metavar="NAME,…",
        help="names and IP addresses under which the nodes are reached, by clients and by each "
        "other; may begin with *.",
    )
    certs.add_argument(
        "--user", action="append", default=[], metavar="NAME", help="make one for this user"
    )
    certs.add_argument(
        "--days",
        type=number("number of days", 1, 3650),
        default=365,
        metavar="N",
        help="how long they are valid (default: 365)",
    )
