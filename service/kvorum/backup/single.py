"""A single backup: download, verify, store, record, and delete old backups."""

from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager
from datetime import datetime

from msgspec import Struct
from msgspec.structs import asdict

from kvorum.backup.age import Keys
from kvorum.backup.files import SUFFIX
from kvorum.backup.location import PREFIX, Names, owner_of
from kvorum.backup.targets import Content, Target, VerifyingStream, store_download
from kvorum.client.errors import ClientError
from kvorum.client.sync.backup import Backup
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import Range
from kvorum.util.reporting import ClusterUnavailable, Reporter, ToolError
from kvorum.util.text import counted

LAST_KEY = "_backups/last"
"""The key with the last backup's time, revision, size and name, which nodes export as metrics."""

_TRIES = 4
_REST_S = 1.0
"""How long a lagging node is avoided before it is tried again."""


@contextmanager
def recent_backup(client: ToolClient, timeout_s: float | None) -> Iterator[Backup]:
    """Open the download of a backup that contains every write acknowledged so far.

    Any node can serve a backup, including one that lags. So read the current revision linearizably
    first (thesis §6.4), and reject older backups. Raises ClientError, or ClusterUnavailable if
    every node tried is lagging.
    """
    present = client.executor.run(Range(prefix="_backups/", keys_only=True).page("", 1)).revision
    revision, endpoint = 0, ""
    for _ in range(_TRIES):
        with client.cluster.snapshot(timeout_s=timeout_s) as backup:
            revision, endpoint = backup.head.revision, backup.head.endpoint
            if revision >= present:
                yield backup
                return
        client.executor.router.failed(endpoint, client.executor.clock(), _REST_S)
    raise ClusterUnavailable(
        f"{endpoint} offers a backup at revision {revision}, but the cluster was at {present} "
        "when the backup started: the node is lagging (see `kvorum status`)"
    )


class BackupOptions(Struct, frozen=True, kw_only=True):
    prefix: str = PREFIX
    keep: int | None = None
    recipients: Keys = ()
    reads_back: bool = True
    timeout_s: float | None = None  # for the first byte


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


def back_up(
    client: ToolClient,
    target: Target,
    options: BackupOptions,
    started: datetime,
    reporter: Reporter,
) -> Report:
    """Store one backup. Raises ClientError or ToolError only if none was stored."""
    names, keep = Names(options.prefix), options.keep

    def name_of(stream: VerifyingStream) -> str:
        owner = owner_of(stream.cluster_id, client.executor.router.cluster.uid)
        name = names.finished(started, owner, stream.head.revision)
        return name + SUFFIX * bool(options.recipients)

    target.check_usable(names, needs_names=keep is not None)
    earlier = frozenset(() if keep is None else target.names(names.beginning))
    with ExitStack() as stack:
        with reporter.progress("taking a snapshot", None):
            backup = stack.enter_context(recent_backup(client, options.timeout_s))
        name, content = store_download(backup, target, name_of, options.recipients, reporter)
    location, time = target.shown(name), started.isoformat()
    report = Report(name, location, time, **asdict(content), read_back=options.reads_back)
    if target.verification_warning:
        report.warn(target.verification_warning)
    try:
        client.put(LAST_KEY, record_of(int(started.timestamp()), name, content))
        report.recorded = True
    except ClientError as error:
        report.warn(f"{LAST_KEY}, which the metrics read, could not be written: {error}")
    if keep is not None:
        _remove_surplus(target, names, keep, earlier, report)
    return report


def record_of(started_s: int, name: str, content: Content) -> dict[str, object]:
    """Return the value of ``LAST_KEY``. Writes after the Unix time ``started_s`` may be missing."""
    revision, size = content.revision, content.size_bytes
    return {"time": started_s, "revision": revision, "bytes": size, "name": name}


def _remove_surplus(
    target: Target, names: Names, keep: int, earlier: Collection[str], report: Report
) -> None:
    """Delete this cluster's oldest backups in ``earlier``, so that ``keep`` of them remain.

    ``earlier`` was listed before this backup started. Otherwise two concurrent runs with --keep 1
    could delete each other's backups.
    """
    try:
        found = target.names(names.beginning)
    except ToolError as failure:
        report.warn(f"old backups were not removed: {failure}")
        return
    old = [name for name in found if name in earlier]
    for name in names.surplus(old, report.name, keep):
        try:
            target.remove(name)
            report.removed.append(name)
        except ToolError as failure:
            report.warn(f"an old backup was not removed: {failure}")
    report.kept = names.count(found) - len(report.removed)
    if report.kept > keep and (foreign := names.foreign(found, report.name)):
        report.warn(
            f"--keep leaves {counted(len(foreign), 'backup')} that may be another cluster's, or "
            f"from before a restore, up to {foreign[-1]}. Delete what you do not need before the "
            "space runs out, or give each cluster its own --prefix"
        )
