"""The `kvorum backup` command: download, verify, store, record, and delete old backups."""

import os
from argparse import Namespace
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path

from msgspec import Struct
from msgspec.structs import asdict

from kvorum.cli.backup_age import SUFFIX, recipients_of
from kvorum.cli.backup_location import Names, S3Location
from kvorum.cli.backup_targets import Content, Directory, Target, store_download
from kvorum.cli.console import Console, Exit
from kvorum.cli.errors import CommandFailed, usage_error
from kvorum.cli.output import json_block, opening_backup
from kvorum.cli.session import with_client
from kvorum.cli.signals import graceful_termination
from kvorum.cli.snapshot import open_bucket
from kvorum.client import Client
from kvorum.client.calls import Range
from kvorum.client.errors import ClientError
from kvorum.client.sync.backup import Backup
from kvorum.client.sync.shell import shell_of
from kvorum.mvcc.snapshot import Head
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
    if arguments.max_lag or arguments.full_every:
        raise usage_error("--max-lag and --full-every require --follow")
    started = datetime.now(UTC).replace(microsecond=0)
    names, recipients = Names(arguments.prefix), recipients_of(arguments.encrypt_to)
    unfinished = names.unfinished(started)
    target = open_target(arguments.destination, unfinished, reads_back=arguments.read_back)

    def name_of(head: Head) -> str:
        return names.finished(started, head.revision) + (SUFFIX if recipients else "")

    with graceful_termination():
        target.check_usable(names, needs_names=arguments.keep is not None)
        earlier = frozenset(() if arguments.keep is None else target.names(names.beginning))
        with opening_backup(console, recent_backup(client, arguments.timeout)) as backup:
            name, content = store_download(backup, target, name_of, recipients, console)
        location, time = target.shown(name), started.isoformat()
        report = Report(name, location, time, **asdict(content), read_back=arguments.read_back)
        if target.doubt:
            report.warn(target.doubt)
        try:
            record_backup(client, started, name, content)
            report.recorded = True
        except ClientError as error:
            report.warn(f"{RECORD_KEY}, which the metrics read, could not be written: {error}")
        if arguments.keep is not None:
            _remove_surplus(target, names, arguments.keep, earlier, report)
    for warning in report.warnings:
        console.warn(f"kvorum: {warning}")
    proof = "read back" if report.read_back else "not read back"
    kept = (
        f"{report.location}: {size_text(report.size_bytes)}, {report.keys} keys at revision "
        f"{report.revision} of cluster {report.cluster_id}; verified, stored, {proof}"
    )
    text = "\n".join([kept, *(f"removed {name}" for name in report.removed)])
    console.print_result(arguments.output, json=json_block(report), raw=report.location, text=text)
    return Exit.DONE


def open_target(
    where: Path | S3Location, unfinished: str = "", *, reads_back: bool = True
) -> Target:
    """Return the target at a location. ``unfinished`` names a directory's temporary file."""
    if isinstance(where, S3Location):
        bucket = open_bucket(where, os.environ)
        from kvorum.cli.backup_s3 import S3Target  # noqa: PLC0415  # needs the s3 extra

        return S3Target(bucket, reads_back=reads_back)
    if not reads_back:
        raise usage_error(
            "--no-read-back is only for s3://: backups in a directory are always read back"
        )
    return Directory(OsFileSystem(), where, unfinished)


def record_backup(client: Client, started: datetime, name: str, content: Content) -> None:
    """Write a finished backup's start time, revision, size and name to the key RECORD_KEY.

    The backup metrics read this key. Writes after the start time may be missing from the backup.
    """
    revision, size = content.revision, content.size_bytes
    time = int(started.timestamp())
    client.put(RECORD_KEY, {"time": time, "revision": revision, "bytes": size, "name": name})


def _remove_surplus(
    target: Target, names: Names, keep: int, earlier: Collection[str], report: Report
) -> None:
    """Delete the oldest backups in ``earlier``, so that ``keep`` backups remain.

    ``earlier`` was listed before this backup started. Otherwise two concurrent runs with --keep 1
    could delete each other's backups.
    """
    try:
        found = target.names(names.beginning)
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
