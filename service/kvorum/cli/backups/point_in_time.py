"""Loading the backup that a command's options select, and the `snapshot status` command."""

import os
from collections.abc import Mapping, Sequence
from pathlib import Path

from msgspec import Struct

from kvorum.backup.age import identities_of
from kvorum.backup.archive import Archive, Users
from kvorum.backup.choice import (
    TOLERANCE_MS,
    OutOfRange,
    Range,
    Request,
    missing_files,
    ranges_of,
    selected,
)
from kvorum.backup.files import time_text
from kvorum.backup.location import S3Location, newest_backups
from kvorum.backup.source import (
    BackupKeys,
    is_data_directory,
    is_target,
    load_data_directory,
    load_file,
    open_target,
)
from kvorum.cli.output import Result, columns, counted, json_block
from kvorum.cli.parsers.backup_selection import BackupSelection
from kvorum.cli.parsers.backups import StatusArguments
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.session import reports_errors
from kvorum.cli.stdio import Console, Exit
from kvorum.mvcc.changes import UNKNOWN_TTL_MS
from kvorum.restore.load import Backup
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.shell import shell_line
from kvorum.util.sizes import size_text

_OUTDATED_COPY = (
    "The first node restored revision {revision}. Copy the backup from its machine again, and "
    "repeat the command that it printed."
)


class Loaded(Struct, frozen=True):
    """A backup. The other fields describe the point that was chosen from a continuous one."""

    backup: Backup
    fields: dict[str, str] = {}  # for JSON output
    options: Sequence[str] = ()  # the arguments that select it again
    revisions: tuple[int, int] | None = None  # its own, and the highest in the target


def load_single(
    selection: BackupSelection, console: Console, scratch: Path | None = None
) -> Backup:
    identities, reporter = identities_of(selection.identity_files), ConsoleReporter(console)
    if is_data_directory(selection.source):
        return load_data_directory(selection.source, reporter)
    check_hash = selection.checks_hash
    return load_file(
        selection.source, os.environ, identities, reporter, scratch=scratch, check_hash=check_hash
    )


def _archive(selection: BackupSelection, console: Console, hint: str = "") -> Archive:
    where, chain = selection.source, selection.chain
    identities = identities_of(selection.identity_files)
    target = open_target(where, os.environ)
    archive = Archive(target, identities, ConsoleReporter(console))
    if any(timeline.fulls for timeline in selected(archive.timelines, chain)):
        return archive
    names = target.names("")
    if isinstance(where, S3Location) and not names:
        raise ToolError(f"object not found: {where}")
    advice = ["To use a single backup, give the path of its file."]
    advice += [f"Newest: {shell_line([target.shown(name)])}" for name in newest_backups(names)]
    which = f" whose name starts with {chain}" if chain else ""
    raise ToolError(
        f"{where} has no full backup of `kvorum backup --follow`{which}",
        hint=hint or "\n  ".join(advice),
    )


def load(
    selection: BackupSelection,
    console: Console,
    users: Users,
    *,
    as_json: bool,
    takes_only_keys: bool = False,
    scratch: Path | None = None,
    default_revision: int | None = None,
    allow_incomplete: bool = False,
) -> Loaded:
    """Load a backup file, a data directory or a point of a continuous backup. Raises ToolError.

    ``takes_only_keys`` is for `export` and `rollback`, which omit leased keys.
    """
    where = selection.source
    revision, time_ms = selection.revision, selection.time_ms
    if is_target(where, os.environ):
        if time_ms is None and revision is None:
            revision = default_revision
        request = Request(revision, time_ms, selection.chain)
        return _load_point(
            selection,
            console,
            request,
            users,
            default_revision,
            as_json=as_json,
            takes_only_keys=takes_only_keys,
        )
    if (revision, time_ms) != (None, None) or selection.chain:
        if isinstance(where, Path) and not where.exists():
            raise ToolError(f"{where} does not exist")
        if selection.uses_to:
            raise InvalidOption(f"{where} is not a continuous backup. To use its state, omit --to")
        raise InvalidOption(
            f"{where} is not a continuous backup (`kvorum backup --follow`), which --until, "
            "--until-revision and --chain require"
        )
    backup = load_single(selection, console, scratch)
    if backup.damage and not allow_incomplete:
        raise ToolError(
            f"{where} is damaged, and may lack acknowledged writes. Nothing was restored",
            hint="Use another node's directory or a backup if one is newer than revision "
            f"{backup.machine.revision}. Otherwise, run `kvorum snapshot restore` with "
            "--allow-incomplete.",
        )
    return Loaded(backup, options=["--allow-incomplete"] if backup.damage else [])


def _load_point(
    selection: BackupSelection,
    console: Console,
    request: Request,
    users: Users,
    pinned: int | None,
    *,
    as_json: bool,
    takes_only_keys: bool,
) -> Loaded:
    """Load a point of a continuous backup. ``pinned`` is the revision in the restore ID."""
    outdated_copy = "" if pinned is None else _OUTDATED_COPY.format(revision=pinned)
    archive = _archive(selection, console, hint=outdated_copy)
    try:
        point = archive.restore(request, users)
    except OutOfRange as error:
        timelines = selected(archive.timelines, request.chain)
        lines = _table(ranges_of(timelines)) + (missing := missing_files(timelines))
        if outdated_copy:
            lines.append(outdated_copy)
        elif error.is_later and not missing:
            given = "--to" if selection.uses_to else "--until and --until-revision"
            lines.append(f"For the newest state, omit {given}.")
        text = f"{error} from {selection.source}, which has:"
        raise ToolError(text, hint="\n  ".join(lines)) from error
    revision, time = point.backup.machine.revision, time_text(point.time_ms)
    options = ["--chain", point.full.name]
    if request.time_ms is None:
        options += ["--until-revision", str(revision)]
    else:
        options += ["--until", time_text(request.time_ms)]
    if not as_json:
        is_exact = point.time_ms - point.earliest_ms <= 5 * TOLERANCE_MS
        when = f"at {time}" if is_exact else f"between {time_text(point.earliest_ms)} and {time}"
        say = console.warn if takes_only_keys else console.say
        say(f"Chose revision {revision}, written {when}.")
    if point.guessed_leases and not takes_only_keys:
        console.warn(
            f"kvorum: the backup lacks the TTL of {counted(len(point.guessed_leases), 'lease')}, "
            f"such as {point.guessed_leases[0]}, which ended before it could be recorded. Their "
            f"keys expire {UNKNOWN_TTL_MS // 60_000} minutes after the cluster starts, unless you "
            "write them again"
        )
    fields = {"chain": point.full.name, "time": time, "earliestTime": time_text(point.earliest_ms)}
    return Loaded(point.backup, fields, options, (revision, archive.highest_revision))


def keys_of(
    selection: BackupSelection, prefix: str, console: Console, *, as_json: bool
) -> BackupKeys:
    """Load the keys of a backup that start with ``prefix``."""
    loaded = load(
        selection, console, Users.NONE, as_json=as_json, takes_only_keys=True, allow_incomplete=True
    )
    return BackupKeys(loaded.backup, prefix)


# --- snapshot status -------------------------------------------------------------------------


@reports_errors
def run_status(arguments: StatusArguments, console: Console) -> Result | int:
    console = console.outliving_reader()
    selection = BackupSelection.of(arguments.source, arguments)
    is_json = arguments.output == "json"
    if not is_target(arguments.source, os.environ):
        return _status_of_single(selection, console)
    archive, chain = _archive(selection, console), selection.chain
    ranges = ranges_of(selected(archive.timelines, chain))
    if not is_json:
        console.log("\n".join(_table(ranges)))
    is_locked = not arguments.identity and any(file.is_encrypted for file in archive.files)
    verifies = arguments.verify and not is_locked
    problems = archive.problems(chain, reads_files=verifies)
    if is_json:
        console.say(json_block({"ranges": ranges, "verified": verifies, "problems": problems}))
    elif problems:
        console.warn("\n".join(f"kvorum: {problem}" for problem in problems))
    elif verifies:
        console.say("verified: every file was read, and all changes replayed")
    else:
        console.say(
            "not verified: that requires --identity" if arguments.verify else "not verified"
        )
    return Exit.FAILED if problems else Exit.DONE


def _table(ranges: Sequence[Range]) -> list[str]:
    rows, notes = [("FROM", "TO", "REVISIONS", "TIMELINE", "FULL BACKUPS")], {}
    for before, span in zip((None, *ranges), ranges, strict=False):
        if before is not None and before.timeline == span.timeline:
            rows.append((before.to_time, span.from_time, "none: a gap", "", ""))
        revisions, fulls = f"{span.from_revision} to {span.to_revision}", len(span.full_backups)
        rows.append((span.from_time, span.to_time, revisions, span.timeline, str(fulls)))
        if span.restored_from:
            notes[span.timeline] = f"{span.timeline} was restored from {span.restored_from}"
    return [*columns(rows), *notes.values()]


def _status_of_single(selection: BackupSelection, console: Console) -> Result:
    backup = load_single(selection, console)
    fields = contents(str(selection.source), backup)
    table = columns((_label(name), _text(name, fields[name])) for name in fields)
    text = "\n".join([*table, _verdict(backup)])
    return Result(fields, text, code=Exit.FAILED if backup.damage else Exit.DONE)


def _verdict(backup: Backup) -> str:
    if backup.log_end is None:
        return "verified: every block was read and loaded"
    if backup.damage:
        return f"incomplete: the log can be read only up to entry {backup.head.last.index}"
    return "verified: the log was replayed to its end"


def contents(file: str, backup: Backup) -> Mapping[str, object]:
    """Return the JSON fields that summarize a backup."""
    head, machine = backup.head, backup.machine
    origin = {
        "clusterId": head.cluster_id,
        "index": head.last.index,
        "term": head.last.term,
        "voters": list(head.membership.voters),
        "learners": list(head.membership.learners),
    }
    form = "etcd" if backup.is_from_etcd else "kvorum"
    if (end := backup.log_end) is not None:
        form = "data directory"
        origin |= {"committedIndex": end.committed_index, "damage": end.damage or None}
    return {
        "file": file,
        "format": form,
        "sizeBytes": backup.size_bytes,
        "fingerprint": backup.digest,
        **({} if backup.is_from_etcd else origin),
        "revision": machine.revision,
        "compactedRevision": machine.compacted_revision,
        "keys": machine.key_count,
        "storeBytes": machine.size_bytes,
        "historyRevisions": machine.history_revisions,
        "historyBytes": machine.history_bytes,
        "leases": machine.lease_count,
        "users": len(machine.users.users),
        "roles": len(machine.users.roles),
        "authentication": machine.users.mode.name.lower(),
        "isFull": machine.is_full,
    }


def _label(name: str) -> str:
    return "".join(f" {char.lower()}" if char.isupper() else char for char in name)


def _text(name: str, value: object) -> str:
    if value is None or isinstance(value, list):
        return ", ".join(value or ()) or "none"
    if name.endswith("Bytes") and isinstance(value, int):
        return size_text(value)
    return {True: "yes", False: "no"}[value] if isinstance(value, bool) else str(value)
