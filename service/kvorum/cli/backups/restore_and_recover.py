"""The `snapshot restore` and `recover` commands, which create a new cluster from old data."""

import os
import secrets
import time
from collections.abc import Iterable
from pathlib import Path

from msgspec import to_builtins
from msgspec.structs import replace

from kvorum.backup.archive import Users
from kvorum.backup.location import S3Location
from kvorum.cli.backups.point_in_time import Loaded, load
from kvorum.cli.backups.selection import BackupSelection, PointArguments
from kvorum.cli.declarations import CommandArguments
from kvorum.cli.node_setup import node_settings
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.parsers.backups import BUMP
from kvorum.cli.progress import ConsoleReporter, progress
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console, Exit
from kvorum.errors import KvorumError
from kvorum.mvcc.commands import Mode
from kvorum.restore import checks
from kvorum.restore.declarations import describe_declarations, lost_declarations
from kvorum.restore.load import (
    Backup,
    Restored,
    RestoreId,
    fingerprint_of,
    new_restore_id,
    restore_backup,
)
from kvorum.restore.stopped_node import OldData, RestoreRecord, StoppedNode, stopped_node
from kvorum.settings import Settings
from kvorum.storage.fs import ChownFileSystem, FileSystem
from kvorum.storage.layout import IDENTITY
from kvorum.storage.recover_cluster import RecoveryReport, force_new_cluster
from kvorum.util.reporting import InvalidOption
from kvorum.util.shell import option, path_word, shell_line

# --- snapshot restore ------------------------------------------------------------------------

_USERS = """\
Restored {}. Passwords and tokens that were revoked since the backup are valid again.
Once the cluster is running, you can revoke all tokens with `kvorum token revoke --all`."""
_SAME_DIRECTORY = """\
The other nodes need this very data, from which their own directories may differ. To give them one
file instead, run `kvorum snapshot save FILE --from DIR`, and restore FILE here and on them."""
_UNDO = """\
{kept} has {old}.
To undo the restore, save that data and restore the file in the same way:
  {save}"""
_UNDO_WHERE = """\
Save it on the machine whose old data has the highest term and, among those, the highest entry."""


class RestoreArguments(PointArguments):
    source: Path | S3Location
    env_file: Path | None
    data_dir: Path | None
    replace: bool
    self_id: str | None
    self_address: str | None
    other_nodes: str | None
    bump_revision: int
    restore_id: RestoreId | None
    allow_incomplete: bool
    latest_users: bool
    without_users: bool


@reports_errors
def run_restore(arguments: RestoreArguments, console: Console) -> None:
    settings = node_settings(arguments.env_file, _environ(arguments))
    path = settings.data_dir
    if not arguments.replace:
        restore = _Restore(arguments, settings, console, scratch=checks.check_data_dir(path))
        restore.report(restore.write(ChownFileSystem(), path))
        return
    fs, reporter = ChownFileSystem(like=path / IDENTITY), ConsoleReporter(console)
    with stopped_node(fs, path, reporter, allow_missing_log=arguments.allow_incomplete) as node:
        if settings.read_replica:
            _empty_read_replica(node, arguments, settings, console)
        else:
            _replace_voter(fs, node, arguments, settings, console)


def _replace_voter(
    fs: FileSystem,
    node: StoppedNode,
    arguments: RestoreArguments,
    settings: Settings,
    console: Console,
) -> None:
    path = settings.data_dir
    restore = _Restore(arguments, settings, console, scratch=path, replaced_revision=node.revision)
    _announce(node.current, path, console)
    with node.replacing() as staged:
        restored = restore.write(fs, staged)
        node.check(restore.id, restored.revision)
        record = RestoreRecord(
            restore_id=restored.restore_id,
            cluster_id=restored.cluster_id,
            revision=restored.revision,
            index=restore.backup.head.last.index,
            time_s=int(time.time()),
            source=printable(str(arguments.source)),
        )
        node.record(staged, record)
    _warn(console, lost_declarations(restore.backup, node.declarations))
    restore.report(replace(restored, data_dir=str(path)), node.last_served)


def _empty_read_replica(
    node: StoppedNode, arguments: RestoreArguments, settings: Settings, console: Console
) -> None:
    path, old = settings.data_dir, node.current
    _announce(old, path, console)
    with node.replacing():
        pass  # It is no member of the new cluster yet.
    if arguments.output == "json":
        console.say(json_block({"node": settings.self_id, "dataDir": str(path), "replaced": old}))
        return
    console.say(
        f"{settings.self_id} is a read replica, and is now empty. Start it after the voters."
    )
    if old is not None:
        console.say(f"{path / old.directory} has {old}.")


def _announce(old: OldData | None, path: Path, console: Console) -> None:
    if old is None:
        console.warn(f"kvorum: {path} has no data to replace")
        return
    console.warn(f"kvorum: replacing the data in {path}: {old}")
    if old.damage:
        console.warn(
            f"kvorum: its last revision is unknown: {old.damage.removesuffix('.')}. If clients "
            "have seen revisions above the new one, restore again with a larger --bump-revision"
        )


class _Restore:
    """The backup that the options select, loaded and verified, and the ID of its restore."""

    def __init__(
        self,
        arguments: RestoreArguments,
        settings: Settings,
        console: Console,
        *,
        scratch: Path,
        replaced_revision: int = 0,
    ) -> None:
        self._arguments, self._settings, self._console = arguments, settings, console
        restore_id = _restore_id(arguments, console)
        users = Users.LATEST if arguments.latest_users else Users.AT_POINT
        users = Users.NONE if arguments.without_users else users
        self._loaded = loaded = load(
            BackupSelection.at_point(arguments.source, arguments),
            console,
            users,
            as_json=arguments.output == "json",
            scratch=scratch,
            default_revision=restore_id.revision,
            allow_incomplete=arguments.allow_incomplete,
        )
        self.backup = loaded.backup
        self._was_secured = self.backup.machine.users.mode is Mode.ON
        fingerprint = fingerprint_of(
            self.backup, bump_revision=arguments.bump_revision, with_users=users is not Users.NONE
        )
        if arguments.restore_id is None:
            self.id = restore_id.pinned(fingerprint, loaded.revisions, replaced_revision)
        else:
            self.id = checks.check_pin(restore_id, fingerprint, loaded.revisions)

    def write(self, fs: FileSystem, directory: Path) -> Restored:
        settings = self._settings
        with progress(self._console, "bytes written", None) as on_written:
            return restore_backup(
                fs,
                self.backup,
                directory,
                node_id=settings.self_id,
                address=settings.self_address,
                members=settings.members,
                uid=secrets.token_hex(8),
                bump_revision=self._arguments.bump_revision,
                restore_id=self.id,
                with_users=not self._arguments.without_users,
                segment_bytes=settings.wal_segment_bytes,
                on_written=on_written,
            )

    def report(self, restored: Restored, replaced: OldData | None = None) -> None:
        arguments, settings, console = self._arguments, self._settings, self._console
        _warn(console, checks.limit_warnings(self.backup, settings))
        _warn(console, checks.access_warnings(self.backup, was_secured=self._was_secured))
        if not arguments.replace:  # Otherwise, the next restore starts above this one anyway.
            _warn(console, checks.revision_warnings(restored, self.id, arguments.bump_revision))
        if arguments.output == "json":
            old = {"replaced": replaced} if arguments.replace else {}
            console.say(json_block(to_builtins(restored) | self._loaded.fields | old))
            return
        console.say(
            _summary(restored, self.backup, settings, _command(self._loaded, arguments, self.id))
        )
        if self.backup.log_end is not None and len(restored.members) > 1:
            console.say(_SAME_DIRECTORY)
        if replaced is not None:
            console.say(_undo_advice(replaced, settings))


def _restore_id(arguments: RestoreArguments, console: Console) -> RestoreId:
    now_us = time.time_ns() // 1000
    try:
        restore_id = arguments.restore_id or new_restore_id(now_us, secrets.randbits(32))
    except ValueError as error:
        raise InvalidOption(str(error)) from error
    _warn(console, checks.age_warnings(restore_id, now_us))
    return restore_id


def _undo_advice(old: OldData, settings: Settings) -> str:
    kept = settings.data_dir / old.directory
    if not old.index:
        return f"The old files are in {kept}."
    # The name differs for each restore, so that an undo cannot take the file of an earlier one.
    save = [
        "kvorum",
        "snapshot",
        "save",
        f"undo-{old.cluster_id}.snapshot",
        *option("--from", str(kept)),
    ]
    advice = _UNDO.format(kept=kept, old=old, save=shell_line(save))
    return f"{advice}\n{_UNDO_WHERE}" if len(settings.members) > 1 else advice


def _warn(console: Console, warnings: Iterable[str]) -> None:
    for warning in warnings:
        console.warn(f"kvorum: {warning}")


def _environ(arguments: RestoreArguments) -> dict[str, str]:
    """Return the environment with the settings given as options applied."""
    options = {
        "SELF_ID": arguments.self_id,
        "SELF_ADDRESS": arguments.self_address,
        "OTHER_NODES": arguments.other_nodes,
    }
    given = {name: value for name, value in options.items() if value is not None}
    if arguments.data_dir is not None:
        given["DATA_DIR"] = str(arguments.data_dir.absolute())
    return {**os.environ, **given}


def _command(loaded: Loaded, arguments: RestoreArguments, restore_id: RestoreId) -> str:
    """Return the `kvorum snapshot restore` command line to run on each of the other nodes."""
    bump = arguments.bump_revision
    options = [] if bump == BUMP else ["--bump-revision", str(bump)]
    options += ["--replace"] if arguments.replace else []
    options += ["--without-users"] if arguments.without_users else []
    options += ["--skip-hash-check"] if arguments.skip_hash_check else []
    options += [word for file in arguments.identity for word in option("--identity", str(file))]
    options += [*loaded.options, "--restore-id", restore_id.text]
    return shell_line(["kvorum", "snapshot", "restore", path_word(str(arguments.source)), *options])


def _summary(restored: Restored, backup: Backup, settings: Settings, command: str) -> str:
    whose = f"{settings.data_dir} now holds the data of {settings.self_id}"
    was, now = restored.former_revision, restored.revision
    lines = [
        f"{whose}, a member of the new cluster {restored.cluster_id}.",
        f"{restored.keys} keys; revision {was} of the backup is now revision {now}.",
        *describe_declarations(backup),
    ]
    if restored.users:
        lines.append(_USERS.format(counted(restored.users, "user")))
    if others := [member for member in restored.members if member != settings.self_address]:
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
See docs/how-to/restore.md for the procedure.
"""

_AFTERWARDS = """\
Start this node as usual: it will lead a single-node cluster. Keep the others stopped for now,
because with empty data directories they could form a separate cluster. Then add each of them:
  kvorum member add HOST:PORT       (its SELF_ADDRESS)
  set its data aside (see docs/how-to/manage-members.md), and only then start it
  kvorum member promote HOST:PORT
If clients rely on revisions (ETags, fencing tokens, watches), keep them disconnected for now. Start
this node, run `kvorum snapshot save`, stop it, and run `kvorum snapshot restore` for all nodes.
The restored cluster's revisions are higher than any earlier ones."""

_AFTER_QUARANTINE = """\
This data differed from a majority's. If those nodes or their disks still exist, keep them as they
are, and do not start this node. Save the keys that differ from theirs, and import those you need:
  {rescue}
Only if they are permanently lost, continue with "Recover from quorum loss" in
docs/how-to/restore.md."""


class RecoverArguments(CommandArguments):
    data_dir: Path
    yes: bool


def run_recover(arguments: RecoverArguments, console: Console) -> int:
    return recover(ChownFileSystem(), arguments.data_dir, confirmed=arguments.yes, console=console)


def recover(fs: FileSystem, data_dir: Path, *, confirmed: bool, console: Console) -> int:
    """Turn a data directory into a single-node cluster. Return 0, 1 (failed) or 2 (declined)."""
    try:
        identity = checks.check_stopped(fs, data_dir)
        console.warn(
            _WARNING.format(node=identity.node_id, directory=data_dir, cluster=identity.cluster_id)
        )
        _warn(console, checks.survivor_warnings(fs, data_dir))
        afterwards = _AFTERWARDS
        if checks.was_quarantined(fs, data_dir):
            afterwards = _AFTER_QUARANTINE.format(rescue=checks.rescue_command(data_dir))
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
    _warn(console, report.warnings)
    console.say(f"{_described(identity.node_id, report)}\n{afterwards}")
    return Exit.DONE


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
