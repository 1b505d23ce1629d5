"""The `snapshot restore` and `recover` commands, which create a new cluster from old data."""

import os
import secrets
import shlex
import time
from argparse import Namespace
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from kvorum.backup.archive import Users
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import failed, usage_error
from kvorum.cli.node_setup import node_settings
from kvorum.cli.output import counted, json_block, progress
from kvorum.cli.parsers.node import BUMP
from kvorum.cli.point_in_time import Loaded, load
from kvorum.cli.session import reports_errors
from kvorum.errors import ConfigurationError, DataDirectoryError, KvorumError, StartError
from kvorum.mvcc.commands import Mode
from kvorum.restore.load import (
    Backup,
    Restored,
    RestoreId,
    fingerprint_of,
    new_restore_id,
    restore_backup,
)
from kvorum.settings import Settings
from kvorum.storage.datadir import check_empty
from kvorum.storage.fs import ChownFileSystem, FileSystem
from kvorum.storage.layout import (
    IDENTITY,
    FormerIdentity,
    Identity,
    lock_directory,
    read_diverged_index,
    read_identity,
)
from kvorum.storage.recover_cluster import RecoveryReport, force_new_cluster

# --- snapshot restore ------------------------------------------------------------------------

_SAME_RESTORE_US = 3600 * 1_000_000
"""The age above which a restore ID is probably being reused by mistake."""
_OPTIONS = ("SELF_ID", "SELF_ADDRESS", "OTHER_NODES")
_USERS = """\
Restored {}. Passwords and tokens that were revoked since the backup are valid again.
Once the cluster is running, you can revoke all tokens with `kvorum token revoke --all`."""


@reports_errors
def run_restore(arguments: Namespace, console: Console) -> int:
    now_us = time.time_ns() // 1000
    try:
        settings = node_settings(arguments.env_file, _environ(arguments, os.environ))
        restore_id: RestoreId = arguments.restore_id or new_restore_id(now_us, secrets.randbits(32))
    except (ConfigurationError, ValueError) as error:
        raise usage_error(str(error)) from error
    age_us = now_us - restore_id.time_us
    if age_us > _SAME_RESTORE_US:
        console.warn(
            f"kvorum: restore ID {restore_id.text} is {age_us // 60_000_000} minutes old. Use it "
            "only for the other nodes of the same restore. To restore the backup again, run the "
            "first node without --restore-id; otherwise revision numbers repeat"
        )
    scratch = _check_data_dir(settings.data_dir)
    users = Users.LATEST if arguments.latest_users else Users.AT_POINT
    users = Users.NONE if arguments.without_users else users
    loaded = load(arguments, console, users, scratch=scratch, default_revision=restore_id.revision)
    backup, restore_id = loaded.backup, _pinned(restore_id, loaded, arguments)
    was_secured = backup.machine.users.mode is Mode.ON
    restored = _restored(backup, settings, arguments, restore_id, console)
    warn_of_limits(backup, settings, console)
    if was_secured and restored.is_open:
        console.warn(
            "kvorum: the backup has authentication enabled, but --without-users disables it. All "
            "clients have full access"
        )
    highest = max(restored.former_revision, restore_id.highest_revision)
    if restored.revision == highest + arguments.bump_revision:
        console.warn(
            f"kvorum: the backup's revision {highest} plus {arguments.bump_revision} exceeds the "
            "revision derived from the restore time. If you restore this backup again"
            f"{' before the new cluster is backed up to it' * bool(loaded.revisions)}, use a "
            "different --bump-revision; otherwise revision numbers repeat"
        )
    if restored.user_count and restored.is_open:
        console.warn(
            "kvorum: authentication is not enforced, as it was not when the backup was taken. "
            "All clients have full access until you run `kvorum auth enable`"
        )
    if arguments.output == "json":
        console.say(json_block({**_fields(restored, settings), **loaded.fields}))
    else:
        command = _command(loaded, arguments, restore_id)
        console.say(_summary(restored, settings, command))
    return Exit.DONE


def _pinned(restore_id: RestoreId, loaded: Loaded, arguments: Namespace) -> RestoreId:
    """Pin a new restore ID to the loaded state, or check that another node's is pinned to it."""
    fingerprint = fingerprint_of(
        loaded.backup, bump_revision=arguments.bump_revision, with_users=not arguments.without_users
    )
    if arguments.restore_id is None:
        return restore_id.pinned(fingerprint, loaded.revisions)
    if not restore_id.fingerprint:  # from an earlier release, or written by hand
        return replace(restore_id, highest_revision=loaded.revisions[1] if loaded.revisions else 0)
    if restore_id.fingerprint != fingerprint:
        point = (
            "" if restore_id.revision is None else f" It restored revision {restore_id.revision}."
        )
        raise failed(
            f"restore ID {restore_id.text} is for another backup, another point in it, or other "
            "options. Nothing was restored",
            hint=f"Run the command that the first node's restore printed.{point}",
        )
    return restore_id


def _environ(arguments: Namespace, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment with the settings given as options applied."""
    options = {name: getattr(arguments, name.lower()) for name in _OPTIONS}
    given = {name: value for name, value in options.items() if value is not None}
    if arguments.data_dir is not None:
        given["DATA_DIR"] = str(arguments.data_dir.absolute())
    return {**environ, **given}


def _check_data_dir(data_dir: Path) -> Path:
    """Reject an unusable data directory before the backup is loaded, which is slow.

    Return the nearest existing directory. Its volume has room for the data, unlike a small /tmp.
    """
    try:
        check_empty(ChownFileSystem(), data_dir)
        return next(path for path in (data_dir, *data_dir.absolute().parents) if path.exists())
    except DataDirectoryError as error:
        raise failed(str(error)) from error
    except OSError as error:
        raise failed(f"{data_dir}: {error.strerror}") from error


def _restored(
    backup: Backup,
    settings: Settings,
    arguments: Namespace,
    restore_id: RestoreId,
    console: Console,
) -> Restored:
    """Restore the backup into the data directory. After a failure, no node can start from it."""
    try:
        with progress(console, "bytes written", None) as on_written:
            return restore_backup(
                ChownFileSystem(),
                backup,
                settings.data_dir,
                node_id=settings.self_id,
                address=settings.self_address,
                members=settings.members,
                uid=secrets.token_hex(8),
                bump_revision=arguments.bump_revision,
                restore_id=restore_id,
                with_users=not arguments.without_users,
                segment_bytes=settings.wal_segment_bytes,
                on_written=on_written,
            )
    except DataDirectoryError as error:
        raise failed(str(error)) from error


def warn_of_limits(backup: Backup, settings: Settings, console: Console) -> None:
    """Name the settings that would make the node reject writes to the restored data."""
    key_bytes = value_bytes = 0
    for key, record in backup.machine.store:
        key_bytes, value_bytes = max(key_bytes, len(key)), max(value_bytes, len(record.value))
    for what, size_bytes, name, limit_bytes in (
        ("the longest key", key_bytes, "KEY_BYTES_MAX", settings.key_bytes_max),
        ("the largest value", value_bytes, "VALUE_BYTES_MAX", settings.value_bytes_max),
        ("the store", backup.machine.size_bytes, "QUOTA_BYTES", settings.quota_bytes),
    ):
        if 0 < limit_bytes < size_bytes:
            console.warn(
                f"kvorum: {what} has {size_bytes} bytes, but {name} is {limit_bytes}. Everything "
                "was restored; raise this setting on all nodes, or writes will be rejected"
            )


def _command(loaded: Loaded, arguments: Namespace, restore_id: RestoreId) -> str:
    """Return the `kvorum snapshot restore` command line to run on each of the other nodes."""
    bump = arguments.bump_revision
    options = [] if bump == BUMP else ["--bump-revision", str(bump)]
    options += ["--without-users"] if arguments.without_users else []
    options += ["--skip-hash-check"] if arguments.skip_hash_check else []
    options += [word for file in arguments.identity for word in ("--identity", str(file))]
    options += [*loaded.options, "--restore-id", restore_id.text]
    return shlex.join(["kvorum", "snapshot", "restore", str(arguments.source), *options])


def _fields(restored: Restored, settings: Settings) -> Mapping[str, object]:
    return {
        "node": settings.self_id,
        "dataDir": str(settings.data_dir),
        "clusterId": restored.cluster_id,
        "restoreId": restored.restore_id,
        "formerClusterId": restored.former_cluster_id,
        "members": list(restored.members),
        "keys": restored.key_count,
        "users": restored.user_count,
        "revision": restored.revision,
        "formerRevision": restored.former_revision,
    }


def _summary(restored: Restored, settings: Settings, command: str) -> str:
    whose = f"{settings.data_dir} now holds the data of {settings.self_id}"
    was, now = restored.former_revision, restored.revision
    lines = [
        f"{whose}, a member of the new cluster {restored.cluster_id}.",
        f"{restored.key_count} keys; revision {was} of the backup is now revision {now}.",
    ]
    if restored.user_count:
        lines.append(_USERS.format(counted(restored.user_count, "user")))
    if others := [member for member in restored.members if member != restored.member_id]:
        lines += [
            f"Before you start any node, restore {', '.join(others)} too, with their own settings:",
            f"  {command} --env-file …",
            f"Each must print the same cluster, {restored.cluster_id}.",
        ]
    lines.append(
        "Keep the nodes of the old cluster stopped: clients cannot tell the two clusters apart."
    )
    return "\n".join(lines)


# --- recover ---------------------------------------------------------------------------------
#
# Recovery is inherently unsafe, because it cannot know which writes the lost nodes acknowledged.
# The command prints the risks, and changes nothing until the operator confirms.

_WARNING = """\
kvorum: UNSAFE. This creates a new single-node cluster from only the data of {node}:
  {directory}

Continue only if a majority of the voters of cluster {cluster} is permanently lost,
so that the cluster can never accept a write again.

  May be lost        acknowledged writes that {node} had not received
  May be applied     writes that got a 504 response, or no response
  May be reused      the revisions of lost writes, which can invalidate clients' ETags,
                     fencing tokens and watches
  Must stay stopped  all other nodes of the old cluster: their data cannot be merged

If several nodes survived, use the one with the most up-to-date log, and copy its directory first.
See docs/how-to/recover-from-quorum-loss.md for the procedure.
"""

_AFTERWARDS = """\
Start this node as usual: it will lead a single-node cluster. Keep the others stopped for now,
because with empty data directories they could form a separate cluster. Then add each of them:
  kvorum member add HOST:PORT       (its SELF_ADDRESS)
  empty its data directory, and only then start it
  kvorum member promote HOST:PORT
If clients rely on revisions (ETags, fencing tokens, watches), keep them disconnected for now. Start
this node, run `kvorum snapshot save`, stop it, and run `kvorum snapshot restore` for all nodes.
The restored cluster's revisions are higher than any earlier ones."""


def run_recover(arguments: Namespace, console: Console) -> int:
    return recover(ChownFileSystem(), arguments.data_dir, confirmed=arguments.yes, console=console)


def recover(fs: FileSystem, data_dir: Path, *, confirmed: bool, console: Console) -> int:
    """Turn a data directory into a single-node cluster. Return 0, 1 (failed) or 2 (declined)."""
    try:
        identity = _identity(fs, data_dir)
        lock_directory(fs, data_dir).close()  # fail before prompting if the node is running
        console.warn(
            _WARNING.format(node=identity.node_id, directory=data_dir, cluster=identity.cluster_id)
        )
        _warn_of_divergence(fs, data_dir, identity, console)
        if not confirmed and not _confirms(identity.node_id, console):
            return Exit.USAGE
        report = force_new_cluster(
            fs, data_dir, cluster_id=secrets.token_hex(8), uid=secrets.token_hex(8)
        )
    except KvorumError as error:
        console.warn(f"kvorum: {error}")
        return Exit.FAILED
    except OSError as error:
        file = error.filename or data_dir
        console.warn(
            f"kvorum: {file} cannot be used: {error.strerror}. Fix that and run the command again."
        )
        return Exit.FAILED
    for warning in report.warnings:
        console.warn(f"kvorum: {warning}")
    console.say(f"{_described(identity.node_id, report)}\n{_AFTERWARDS}")
    return Exit.DONE


def _identity(fs: FileSystem, data_dir: Path) -> Identity | FormerIdentity:
    try:
        return read_identity(fs, data_dir)
    except OSError as error:
        raise StartError(
            f"{data_dir} is not a kvorum data directory: {IDENTITY}: {error.strerror}"
        ) from error


def _warn_of_divergence(
    fs: FileSystem, data_dir: Path, identity: Identity | FormerIdentity, console: Console
) -> None:
    if not isinstance(identity, Identity):
        return
    wrong_at = read_diverged_index(fs, data_dir, identity.member_id)
    if wrong_at is not None:
        console.warn(
            f"kvorum: WRONG DATA: the state of {identity.node_id} differed from the majority's at "
            f"entry {wrong_at}. Use another node's data if you can.\n"
        )


def _confirms(name: str, console: Console) -> bool:
    if not console.stdin.isatty():
        console.warn("kvorum: nothing was changed; without a terminal, confirm with --yes")
        return False
    if console.ask(f"Type the node's name, {name}, to continue:") != name:
        console.warn("kvorum: nothing was changed: that is not the name of the node")
        return False
    return True


def _described(name: str, report: RecoveryReport) -> str:
    snapshot = report.snapshot
    base = "" if snapshot is None else f"the snapshot up to entry {snapshot.index}, and "
    return (
        f"{name} is the only voter of the new cluster {report.cluster_id}, as {report.member_id}.\n"
        f"Kept: {base}the log up to entry {report.last.index} of term {report.last.term}. "
        f"Entries that may not have been committed before, but are now: {report.unconfirmed}."
    )
