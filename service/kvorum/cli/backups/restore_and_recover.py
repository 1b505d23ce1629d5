"""The `snapshot restore` and `recover` commands, which create a new cluster from old data."""

import os
import secrets
import time
from collections.abc import Iterable
from pathlib import Path

from msgspec import to_builtins
from msgspec.structs import replace

from kvorum.backup.archive import Users
from kvorum.cli.backups.point_in_time import Loaded, load, load_single
from kvorum.cli.node_setup import node_settings
from kvorum.cli.output import Result, counted, printable
from kvorum.cli.parsers.backup_selection import BackupSelection
from kvorum.cli.parsers.backups import BUMP, RecoverArguments, RestoreArguments
from kvorum.cli.progress import ConsoleReporter, progress
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console, Exit
from kvorum.errors import KvorumError
from kvorum.mvcc.commands import Mode
from kvorum.restore import checks
from kvorum.restore.checks import describe_declarations, lost_declarations, lost_quotas
from kvorum.restore.load import (
    Backup,
    Restored,
    RestoreId,
    fingerprint_of,
    new_restore_id,
    restore_backup,
)
from kvorum.restore.stopped_node import (
    START_HERE,
    OldData,
    Recovery,
    RestoreRecord,
    StoppedNode,
    recover_directory,
    stopped_node,
)
from kvorum.restore.users import KnownUsers, check_stays_secured, newer_users, with_users_of
from kvorum.settings import Settings
from kvorum.storage import staging
from kvorum.storage.fs import ChownFileSystem, FileSystem
from kvorum.storage.layout import IDENTITY
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.shell import option, path_word, shell_line

# --- snapshot restore ------------------------------------------------------------------------

_REVIVED = """\
Restored {} from the backup. Passwords and tokens that were revoked since then are valid again.
Once the cluster is running, you can revoke all tokens with `kvorum token revoke --all`."""
_KEPT = "Kept {} from {}, with their roles and tokens."
_SAME_USERS = """\
A node that lacks these users needs --users-from FILE, with a copy of the undo file below."""
_SAME_DIRECTORY = """\
The other nodes need this very data, from which their own directories may differ. To give them one
file instead, run `kvorum snapshot save FILE --from DIR`, and restore FILE here and on them."""
_UNDO = """\
{kept} has {old}.
To undo the restore, save that data and restore the file in the same way:
  {save}"""
_UNDO_WHERE = """\
Save it on the machine whose old data has the highest term and, among those, the highest entry."""


@reports_errors
def run_restore(arguments: RestoreArguments, console: Console) -> Result:
    settings = node_settings(arguments.env_file, _environ(arguments))
    path = settings.data_dir
    if not arguments.replace:
        restore = _Restore(arguments, settings, console, scratch=checks.check_data_dir(path))
        return restore.report(restore.write(ChownFileSystem(), path))
    fs, reporter = ChownFileSystem(like=path / IDENTITY), ConsoleReporter(console)
    with stopped_node(fs, path, reporter, allow_missing_log=arguments.allow_incomplete) as node:
        if settings.read_replica:
            return _empty_read_replica(node, settings, console)
        return _replace_voter(fs, node, arguments, settings, console)


def _replace_voter(
    fs: FileSystem,
    node: StoppedNode,
    arguments: RestoreArguments,
    settings: Settings,
    console: Console,
) -> Result:
    path = settings.data_dir
    restore = _Restore(arguments, settings, console, scratch=path, node=node)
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
    _warn(console, lost_declarations(restore.backup, node.limits.retained))
    _warn(console, lost_quotas(restore.backup, node.limits.quotas))
    return restore.report(replace(restored, data_dir=str(path)), node.last_served)


def _empty_read_replica(node: StoppedNode, settings: Settings, console: Console) -> Result:
    path, old = settings.data_dir, node.current
    _announce(old, path, console)
    with node.replacing():
        pass  # It is no member of the new cluster yet.
    text = f"{settings.self_id} is a read replica, and is now empty. Start it after the voters."
    if old is not None:
        text += f"\n{path / old.directory} has {old}."
    return Result({"node": settings.self_id, "dataDir": str(path), "replaced": old}, text)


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
        node: StoppedNode | None = None,
    ) -> None:
        self._arguments, self._settings, self._console = arguments, settings, console
        restore_id = _restore_id(arguments, console)
        users = Users.AT_POINT if arguments.backup_users or arguments.users_from else Users.LATEST
        users = Users.NONE if arguments.without_users else users
        known = self._known_users(node) if users is Users.LATEST or arguments.users_from else None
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
        is_ahead = False  # whether this node's data is later than the source of the pinned users
        if restore_id.users_ms is not None:
            is_ahead = known is not None and known.time_ms > restore_id.users_ms
            known = known and replace(known, time_ms=restore_id.users_ms)
        elif users is Users.LATEST:
            known = self._newer_users(known)
        self._keeps_users = known is not None
        if known is not None:
            self.backup = with_users_of(self.backup, known)
        fingerprint = fingerprint_of(
            self.backup, bump_revision=arguments.bump_revision, with_users=users is not Users.NONE
        )
        if arguments.restore_id is None:
            replaced_revision = node.revision if node else 0
            users_ms = known.time_ms if known else None
            self.id = restore_id.pinned(fingerprint, loaded.revisions, replaced_revision, users_ms)
        else:
            if is_ahead and not arguments.users_from and fingerprint != restore_id.fingerprint:
                raise ToolError(
                    f"{settings.data_dir} has newer users than the first node has kept, or the "
                    "backup or the options differ. Its data is unchanged",
                    hint=START_HERE,
                )
            checks.check_pin(restore_id, fingerprint)
            self.id = restore_id

    def _known_users(self, node: StoppedNode | None) -> KnownUsers | None:
        """Read the users of --users-from, or else those of the replaced data."""
        if (source := self._arguments.users_from) is not None:
            selection = BackupSelection.of(source, self._arguments)
            return KnownUsers.in_backup(load_single(selection, self._console))
        return node.last_users(ConsoleReporter(self._console)) if node else None

    def _newer_users(self, replaced: KnownUsers | None) -> KnownUsers | None:
        has_setup_dir = self._was_secured and self._settings.auth_setup_dir is not None
        kept = newer_users(self.backup, replaced, has_setup_dir=has_setup_dir)
        if kept is not None and self._arguments.restore_id is not None:
            raise ToolError(
                f"{self._settings.data_dir} has newer users than the first node has restored. Its "
                "data is unchanged",
                hint=START_HERE,
            )
        check_stays_secured(self.backup, replaced, keeps=kept is not None)
        return kept

    def _users_text(self, restored: Restored) -> str:
        users, source = counted(restored.users, "user"), self._arguments.users_from
        if not self._keeps_users:
            is_end = self._loaded.revisions and not self._arguments.backup_users
            if is_end:
                return _KEPT.format(users, "the end of the backup")
            return _REVIVED.format(users)
        kept = _KEPT.format(users, source or "the replaced data")
        return f"{kept}\n{_SAME_USERS}" if len(restored.members) > 1 and not source else kept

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

    def report(self, restored: Restored, replaced: OldData | None = None) -> Result:
        arguments, settings, console = self._arguments, self._settings, self._console
        _warn(console, checks.limit_warnings(self.backup, settings))
        _warn(console, checks.access_warnings(self.backup, was_secured=self._was_secured))
        if not arguments.replace:  # Otherwise, the next restore starts above this one anyway.
            _warn(console, checks.revision_warnings(restored, self.id, arguments.bump_revision))
        command = _command(self._loaded, arguments, self.id)
        lines = [_summary(restored, self.backup, settings, command)]
        if restored.users or self._keeps_users:
            lines.append(self._users_text(restored))
        if self.backup.log_end is not None and len(restored.members) > 1:
            lines.append(_SAME_DIRECTORY)
        if replaced is not None:
            lines.append(_undo_advice(replaced, settings))
        old = {"replaced": replaced} if arguments.replace else {}
        return Result(to_builtins(restored) | self._loaded.fields | old, "\n".join(lines))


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
    file = f"undo-{old.cluster_id}.snapshot"
    save = ["kvorum", "snapshot", "save", file, *option("--from", str(kept))]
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
    options += ["--backup-users"] if arguments.backup_users else []
    options += option("--users-from", str(arguments.users_from)) if arguments.users_from else []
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
  Ends               every login, and the history of keys outside retained prefixes
                     (below format level 12, also inside them)
  Must stay stopped  all other nodes of the old cluster: their data cannot be merged

If several nodes survived, use the one with the most up-to-date log.
See docs/how-to/restore.md for the procedure.
"""

_AFTERWARDS = """\
Start this node as usual: it will lead a single-node cluster. Keep the others stopped for now,
because with empty data directories they could form a separate cluster. Then add each of them:
  kvorum member add HOST:PORT       (its SELF_ADDRESS)
  set its data aside (see docs/how-to/manage-members.md), and only then start it
  kvorum member promote HOST:PORT"""

_AFTER_QUARANTINE = """\
This data differed from a majority's. If those nodes or their disks still exist, keep them as they
are, and do not start this node. Save the keys that differ from theirs, and import those you need:
  {rescue}
Only if they are permanently lost, continue with "Recover from quorum loss" in
docs/how-to/restore.md."""


def run_recover(arguments: RecoverArguments, console: Console) -> int:
    fs = ChownFileSystem(like=arguments.data_dir / IDENTITY)
    return recover(fs, arguments.data_dir, confirmed=arguments.yes, console=console)


def recover(fs: FileSystem, data_dir: Path, *, confirmed: bool, console: Console) -> int:
    """Turn a data directory into a single-node cluster. Return 0, 1 (failed) or 2 (declined)."""
    try:
        staging.finish_switch(fs, data_dir)
        identity = checks.check_stopped(fs, data_dir)
        console.warn(
            _WARNING.format(node=identity.node_id, directory=data_dir, cluster=identity.cluster_id)
        )
        _warn(console, checks.survivor_warnings(fs, data_dir))
        was_quarantined = checks.was_quarantined(fs, data_dir)
        if not confirmed and not _confirms(identity.node_id, console):
            return Exit.USAGE
        restore_id = new_restore_id(time.time_ns() // 1000, secrets.randbits(32))
        done = recover_directory(
            fs, data_dir, restore_id, uid=secrets.token_hex(8), bump_revision=BUMP
        )
    except (KvorumError, ValueError) as error:  # The latter is for a clock that is far off.
        console.warn(f"kvorum: {error}")
        return Exit.FAILED
    except OSError as error:
        file = error.filename or data_dir
        console.warn(
            f"kvorum: {file} cannot be used: {error.strerror}. Fix that and run the command again."
        )
        return Exit.FAILED
    _warn(console, (*done.source.warnings, *checks.log_warnings(done.source, done.kept)))
    rescue = _AFTER_QUARANTINE.format(rescue=checks.rescue_command(done.kept))
    console.say(f"{_described(done)}\n{rescue if was_quarantined else _AFTERWARDS}")
    return Exit.DONE


def _confirms(name: str, console: Console) -> bool:
    if not console.stdin.isatty():
        console.warn("kvorum: nothing was changed; without a terminal, confirm with --yes")
        return False
    if console.ask(f"Type the node's name, {name}, to continue:") != name:
        console.warn("kvorum: nothing was changed: that is not the name of the node")
        return False
    return True


def _described(done: Recovery) -> str:
    new, last = done.restored, done.source.head.last
    return (
        f"{new.node} is the only voter of the new cluster {new.cluster_id}.\n"
        f"Kept: the log up to entry {last.index} of term {last.term}, with {new.keys} keys; "
        f"revision {new.former_revision} is now revision {new.revision}.\n"
        f"The old data is in {done.kept}."
    )
