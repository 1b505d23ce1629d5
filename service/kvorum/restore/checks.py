"""The checks before a restore or a recovery, and the warnings that an operator must see."""

from collections.abc import Iterable, Iterator
from pathlib import Path

from kvorum.errors import StartError
from kvorum.mvcc.commands import Mode
from kvorum.mvcc.format_level import TEAMS_LEVEL
from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.types import RetentionDeclaration
from kvorum.restore.load import Backup, Restored, RestoreId
from kvorum.schemas.retention import set_command
from kvorum.settings import Settings
from kvorum.storage.datadir import check_empty
from kvorum.storage.fs import ChownFileSystem, FileSystem
from kvorum.storage.layout import (
    IDENTITY,
    Identity,
    lock_directory,
    read_diverged_index,
    read_identity,
)
from kvorum.storage.ownership import check_parts
from kvorum.storage.repair import read_outdated
from kvorum.util.reporting import ToolError
from kvorum.util.shell import option_text, path_word, positional, shell_line
from kvorum.util.sizes import duration_text, size_text
from kvorum.util.text import printable

_SAME_RESTORE_US = 3600 * 1_000_000
"""The age above which a restore ID is probably being reused by mistake."""


def check_data_dir(data_dir: Path) -> Path:
    """Reject an unusable data directory before the backup is loaded, which is slow.

    Return the nearest existing directory. Its volume has room for the data, unlike a small /tmp.
    """
    try:
        check_empty(ChownFileSystem(), data_dir)
        return next(path for path in (data_dir, *data_dir.absolute().parents) if path.exists())
    except OSError as error:
        raise ToolError(f"{data_dir}: {error.strerror}") from error


def check_pin(restore_id: RestoreId, fingerprint: str) -> None:
    """Check that another node's restore ID is pinned to the loaded state."""
    if restore_id.fingerprint != fingerprint and restore_id.users_ms is not None:
        raise ToolError(
            f"restore ID {restore_id.text} is for the users of the data that the first node has "
            "replaced. This node has other ones or none, or the backup or the options differ. "
            "Nothing was restored",
            hint="On the first node, run the `kvorum snapshot save` command that its restore has "
            "printed. Copy that file here, and add --users-from FILE. But if this node has the "
            "newest data, restore it first, without --restore-id.",
        )
    if restore_id.fingerprint != fingerprint:
        its = "" if restore_id.revision is None else f" It restored revision {restore_id.revision}."
        raise ToolError(
            f"restore ID {restore_id.text} is for another backup, another point in it, or other "
            "options. Nothing was restored",
            hint=f"Run the command that the first node's restore printed.{its}",
        )


def check_stopped(fs: FileSystem, data_dir: Path) -> Identity:
    """Return the identity of a data directory. Raises StartError if it is unusable or in use."""
    try:
        identity = read_identity(fs, data_dir)
    except OSError as error:
        raise StartError(
            f"{data_dir} is not a kvorum data directory: {IDENTITY}: {error.strerror}"
        ) from error
    check_parts(fs, data_dir, identity)
    lock_directory(fs, data_dir).close()
    return identity


def survivor_warnings(fs: FileSystem, data_dir: Path) -> Iterator[str]:
    """Say why a cluster should not be recovered from this data directory."""
    identity = read_identity(fs, data_dir)
    wrong_at = read_diverged_index(fs, data_dir, identity.member_id)
    if wrong_at is not None:
        yield (
            f"WRONG DATA: the state of {identity.node_id} differed from the majority's at "
            f"entry {wrong_at}. Use another node's data if you can.\n"
        )
    mark = read_outdated(fs, data_dir, identity.member_id)
    if mark is not None and mark.has_lost_writes:
        yield (
            f"LOST WRITES: {identity.node_id} was quarantined, because {mark.reason}. It lacks "
            f"the cluster's later writes. To save the lost ones, run `{rescue_command(data_dir)}` "
            "with the URL of a node that serves.\n"
        )
    elif mark is not None:
        yield (
            f"OUTDATED DATA: {identity.node_id} was quarantined, because {mark.reason}. It may "
            "lack acknowledged writes. Use it only if no other node has a newer log.\n"
        )


def was_quarantined(fs: FileSystem, data_dir: Path) -> bool:
    """Return whether a data directory is marked as differing from a majority's data."""
    return any(survivor_warnings(fs, data_dir))


def rescue_command(data_dir: Path) -> str:
    """Return the command that saves the writes that a directory has, and the cluster lacks."""
    source = option_text("--from", str(data_dir))
    return f"kvorum export lost.jsonl {source} --changes --endpoint URL"


def log_warnings(backup: Backup, data_dir: Path) -> Iterator[str]:
    """Say where the log of a data directory ends early, and which entries may be uncommitted."""
    end = backup.log_end
    last = backup.head.last.index
    assert end is not None, "the backup is a data directory"
    if end.damage:
        yield (
            f"INCOMPLETE: reading stopped after entry {last}, at revision "
            f"{backup.machine.revision}, so later writes may be missing: {end.damage}"
        )
    if (first := end.committed_index + 1) <= last:
        entries = f"entry {last} was" if first == last else f"entries {first} to {last} were"
        yield (
            f"{entries} included, although not known to be committed; see "
            f"`kvorum wal-dump {shell_line([path_word(str(data_dir))])} --from {first}`"
        )


def age_warnings(restore_id: RestoreId, now_us: int) -> Iterator[str]:
    if (age_us := now_us - restore_id.time_us) > _SAME_RESTORE_US:
        yield (
            f"restore ID {restore_id.text} is {age_us // 60_000_000} minutes old. Use it "
            "only for the other nodes of the same restore. To restore the backup again, run the "
            "first node without --restore-id; otherwise revision numbers repeat"
        )


def limit_warnings(backup: Backup, settings: Settings) -> Iterator[str]:
    """Name the settings that would make the node reject writes to the restored data."""
    key_bytes = 0
    value_bytes = 0
    for key, record in backup.machine.store:
        key_bytes = max(key_bytes, len(key))
        value_bytes = max(value_bytes, len(record.value))
    for what, size_bytes, name, limit_bytes in (
        ("the longest key", key_bytes, "KEY_BYTES_MAX", settings.key_bytes_max),
        ("the largest value", value_bytes, "VALUE_BYTES_MAX", settings.value_bytes_max),
        ("the store", backup.machine.size_bytes, "QUOTA_BYTES", settings.quota_bytes),
    ):
        if 0 < limit_bytes < size_bytes:
            yield (
                f"{what} has {size_bytes} bytes, but {name} is {limit_bytes}. Everything "
                "was restored; raise this setting on all nodes, or writes will be rejected"
            )


def access_warnings(restored: Backup, *, was_secured: bool) -> Iterator[str]:
    table = restored.machine.users
    if table.mode is Mode.ON:
        return
    if was_secured:
        yield (
            "the backup has authentication enabled, but --without-users disables it. All "
            "clients have full access"
        )
    if table.users:
        yield (
            "authentication is not enforced, as it was not for the restored users. To enforce it, "
            "run `kvorum auth enable`"
        )


def revision_warnings(restored: Restored, restore_id: RestoreId, bump: int) -> Iterator[str]:
    highest = max(restored.former_revision, restore_id.highest_revision)
    if restored.revision == highest + bump:
        when = " before the new cluster is backed up to it" if restore_id.highest_revision else ""
        yield (
            f"the backup's revision {highest} plus {bump} exceeds the revision derived from the "
            f"restore time. If you restore this backup again{when}, use a different "
            "--bump-revision; otherwise revision numbers repeat"
        )


def describe_declarations(backup: Backup) -> Iterator[str]:
    """Say which declarations a restore keeps, and whether they may be older than its keys."""
    if declarations := backup.machine.declarations:
        names = ", ".join(map(_with_limits, declarations))
        has_rows = backup.machine.level >= TEAMS_LEVEL
        state = "is restored with the keys" if has_rows else "starts empty"
        yield f"These prefixes retain their history, which {state}: {names}."
    if quotas := backup.machine.table(DECLARATIONS).quotas:
        names = ", ".join(f"{_name(prefix)} ({size_text(size)})" for prefix, size in quotas)
        yield f"These prefixes have a quota: {names}."
    if backup.full_revision is not None and backup.machine.level < TEAMS_LEVEL:
        state = "Retention is" if declarations else "No prefix retains its history,"
        yield (
            f"{state} as in the full backup at revision {backup.full_revision}. "
            "Repeat any later `kvorum retention set` or `remove`."
        )


def lost_declarations(backup: Backup, replaced: Iterable[RetentionDeclaration]) -> Iterator[str]:
    """Warn about each declaration of the replaced data that the backup lacks or has otherwise."""
    kept = backup.machine.declarations
    for declaration in replaced:
        if declaration not in kept:
            prefix = _name(declaration.prefix)
            age = f"{declaration.age_s_max}s" if declaration.age_s_max else "unlimited"
            limits = ["--age", age, "--bytes", str(declaration.bytes_max)]
            command = set_command(declaration.prefix.decode(errors="surrogateescape"), limits)
            yield (
                f"the backup lacks the replaced data's retention of {prefix}. Once the cluster "
                f"runs, declare it again: {shell_line(command)}"
            )


def lost_quotas(backup: Backup, replaced: Iterable[tuple[bytes, int]]) -> Iterator[str]:
    """Warn about each quota of the replaced data that the backup lacks or has otherwise."""
    kept = backup.machine.table(DECLARATIONS).quotas
    for prefix, quota_bytes in replaced:
        if (prefix, quota_bytes) not in kept:
            # A NUL would end the argument, which would then name another prefix.
            argument = "PREFIX" if b"\0" in prefix else prefix.decode(errors="surrogateescape")
            words = positional(argument, ["--bytes", str(quota_bytes)])
            yield (
                f"the backup lacks the replaced data's quota of {_name(prefix)}. Once the cluster "
                f"runs, set it again: {shell_line(['kvorum', 'quota', 'set', *words])}"
            )


def _name(prefix: bytes) -> str:
    return printable(prefix.decode(errors="backslashreplace"))


def _with_limits(declaration: RetentionDeclaration) -> str:
    age = duration_text(declaration.age_s_max) if declaration.age_s_max else "any age"
    return f"{_name(declaration.prefix)} ({age}, {size_text(declaration.bytes_max)})"
