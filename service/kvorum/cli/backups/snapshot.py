"""The `snapshot status` command, which loads and describes a single backup."""

import os
from collections.abc import Mapping
from pathlib import Path

from kvorum.backup.age import identities_of
from kvorum.backup.source import is_data_directory, load_data_directory, load_file
from kvorum.cli.backups.selection import BackupSelection
from kvorum.cli.output import columns, json_block
from kvorum.cli.progress import ConsoleReporter
from kvorum.cli.stdio import Console, Exit
from kvorum.restore.load import Backup
from kvorum.util.sizes import size_text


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


def show_status(selection: BackupSelection, console: Console, *, as_json: bool) -> int:
    backup = load_single(selection, console)
    fields = contents(str(selection.source), backup)
    if as_json:
        console.say(json_block(fields))
    else:
        console.say(
            "\n".join(columns((_label(name), _text(name, fields[name])) for name in fields))
        )
        console.say(_verdict(backup))
    return Exit.FAILED if backup.damage else Exit.DONE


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
