"""The `kvorum backup` command: download, verify, store, record, and delete old backups."""

import os
from argparse import Namespace
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from msgspec import Struct
from msgspec.structs import asdict

from kvorum.cli.backup_location import Names, S3Location
from kvorum.cli.backup_targets import Content, Directory, Target, VerifyingStream
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, failed, usage_error
from kvorum.cli.output import json_block, opening_backup, progress
from kvorum.cli.session import with_client
from kvorum.cli.signals import graceful_termination
from kvorum.cli.snapshot import open_bucket
from kvorum.client import Client
from kvorum.client.calls import Range
from kvorum.client.errors import ClientError
from kvorum.client.model import Json
from kvorum.client.sync.backup import Backup
from kvorum.client.sync.shell import shell_of
from kvorum.errors import SnapshotDamaged
from kvorum.sizes import size_text
from kvorum.storage.fs import OsFileSystem

_TRIES = 4
_REST_S = 1.0
"""How long a lagging node is avoided before it is tried again."""


@contextmanager
def recent_backup(client: Client, timeout_s: float | None) -> Iterator[Backup]:
    """Open the download of a backup that contains every write acknowledged so far.

    Any node can serve a backup, including one that lags. So read the current revision linearizably
    first (thesis §6.4), and reject older backups. Raises ClientError, or CommandFailed if every
    node tried is lagging.
    """
    present = shell_of(client).run(Range(prefix="_backups/", keys_only=True).page("", 1)).revision
    revision, endpoint = 0, ""
    for _ in range(_TRIES):
        with client.cluster.snapshot(timeout_s=timeout_s) as backup:
            revision, endpoint = backup.head.revision, backup.head.endpoint
            if revision >= present:
                yield backup
                return
        shell_of(client).router.failed(endpoint, shell_of(client).clock(), _REST_S)
    raise CommandFailed(
        Exit.UNAVAILABLE,
        f"{endpoint} offers a backup at revision {revision}, but the cluster was at {present} "
        "when the backup started: the node is lagging (see `kvorum status`). To accept such a "
        "backup, use `kvorum snapshot save`",
    )


RECORD_KEY = "_backups/last"
"""The key with the last backup's time, revision, size and name, which nodes export as metrics."""


class Report(Struct, rename="camel"):
    """The JSON result of a backup. ``warnings`` lists follow-up steps that failed."""

    name: str
    location: str
    time: str
    size_bytes: int
    sha256: str
    cluster_id: str
    index: int
    revision: int
    keys: int
    leases: int
    read_back: bool
    recorded: bool = False
    removed: list[str] = []
    kept: int | None = None
    warnings: list[str] = []

    def warn(self, text: str) -> None:
        self.warnings.append(f"the backup succeeded, but {text}")


@with_client
def run_backup(client: Client, arguments: Namespace, console: Console) -> int:
    began = datetime.now(UTC).replace(microsecond=0)
    names = Names(arguments.prefix)
    target = _target(arguments, names, began)
    with graceful_termination():
        target.check_usable(names, needs_names=arguments.keep is not None)
        earlier = frozenset(() if arguments.keep is None else target.names(names))
        download = recent_backup(client, arguments.timeout)
        with opening_backup(console, download) as backup:
            name, content = _keep(backup, target, names, began, console)
        report = Report(
            name=name,
            location=target.shown(name),
            time=began.isoformat(),
            **asdict(content),
            read_back=arguments.read_back,
        )
        if target.doubt:
            report.warn(target.doubt)
        _record(client, began, report)
        if arguments.keep is not None:
            _remove_surplus(target, names, arguments.keep, earlier, report)
    for warning in report.warnings:
        console.warn(f"kvorum: {warning}")
    proof = "read back" if report.read_back else "not read back"
    kept = (
        f"{report.location}: {size_text(report.size_bytes)}, {report.keys} keys at revision "
        f"{report.revision} of cluster {report.cluster_id}; verified, stored, {proof}"
    )
    console.print_result(
        arguments.output,
        json=json_block(report),
        raw=report.location,
        text="\n".join([kept, *(f"removed {name}" for name in report.removed)]),
    )
    return Exit.DONE


def _target(arguments: Namespace, names: Names, began: datetime) -> Target:
    where: Path | S3Location = arguments.destination
    if isinstance(where, S3Location):
        bucket = open_bucket(where, os.environ)
        from kvorum.cli.backup_s3 import S3Target  # noqa: PLC0415  # needs the s3 extra

        return S3Target(bucket, reads_back=arguments.read_back)
    if not arguments.read_back:
        raise usage_error(
            "--no-read-back is only for s3://: backups in a directory are always read back"
        )
    return Directory(OsFileSystem(), where, names.unfinished(began))


def _keep(
    backup: Backup, target: Target, names: Names, began: datetime, console: Console
) -> tuple[str, Content]:
    head = backup.head
    if head.size_bytes is None:
        raise failed(
            f"{head.endpoint} did not send the backup's length; connect to a node directly, not "
            "through a proxy that removes Content-Length"
        )
    size_bytes = head.size_bytes
    try:
        with (
            progress(console, "backing up and reading back", 2 * size_bytes) as on_progress,
            VerifyingStream(head.name or "the backup", backup, size_bytes, on_progress) as stream,
        ):
            name = names.finished(began, stream.revision)
            return name, target.keep(stream, name, lambda done: on_progress(size_bytes + done))
    except SnapshotDamaged as damage:
        raise failed(f"the backup from {head.endpoint} is damaged: {damage}") from damage


# --- Follow-up steps, whose failures are only warnings ---------------------------------------


def _record(client: Client, began: datetime, report: Report) -> None:
    """Write a finished backup's start time, revision, size and name to the key RECORD_KEY.

    The backup metrics read this key. Writes after the start time may be missing from the backup.
    """
    record: Json = {
        "time": int(began.timestamp()),
        "revision": report.revision,
        "bytes": report.size_bytes,
        "name": report.name,
    }
    try:
        client.put(RECORD_KEY, record)
        report.recorded = True
    except ClientError as error:
        report.warn(f"{RECORD_KEY}, which the metrics read, could not be written: {error}")


def _remove_surplus(
    target: Target, names: Names, keep: int, earlier: Collection[str], report: Report
) -> None:
    """Delete the oldest backups in ``earlier``, so that ``keep`` backups remain.

    ``earlier`` was listed before this backup started. Otherwise two concurrent runs with --keep 1
    could delete each other's backups.
    """
    try:
        found = target.names(names)
    except CommandFailed as failure:
        report.warn(f"old backups were not removed: {failure}")
        return
    old = [name for name in found if name in earlier]
    if fall := names.last_revision_drop(old, report.name):
        before, lower = fall
        report.warn(
            f"{lower} has a lower revision than its predecessor {before}. They may come from "
            "different clusters or overlapping runs, or a clock was wrong. These two and all "
            "older backups were kept. Give each cluster its own --prefix, or delete unneeded "
            "backups manually"
        )
    for name in names.surplus(old, report.name, keep):
        try:
            target.remove(name)
            report.removed.append(name)
        except CommandFailed as failure:
            report.warn(f"an old backup was not removed: {failure}")
    report.kept = names.count(found) - len(report.removed)
