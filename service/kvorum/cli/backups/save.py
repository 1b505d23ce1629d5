"""The `snapshot save` command.

A plain download imports no code that loads a backup, because that would take longer than the
download itself.
"""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack, closing, contextmanager
from itertools import compress
from pathlib import Path

from msgspec import Struct
from msgspec.structs import astuple, replace

from kvorum.backup.age import recipients_of
from kvorum.backup.files import SUFFIX
from kvorum.cli.errors import CommandFailed, is_unreachable
from kvorum.cli.output import Result
from kvorum.cli.parsers.backups import SaveArguments
from kvorum.cli.progress import ConsoleReporter, progress
from kvorum.cli.session import reports_errors, with_client
from kvorum.cli.signals import graceful_termination
from kvorum.cli.stdio import Console, Exit
from kvorum.client.errors import ClientError, DeadlineExceeded
from kvorum.client.sync.backup import Backup as SavedBackup
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from kvorum.client.wire.feeds import BACKUP_START_TIMEOUT_S
from kvorum.client.wire.retry import Cause, causes_of, single_endpoint_router
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.head import decode_head
from kvorum.storage.fs import FileSystem, OsFileSystem
from kvorum.storage.new_file import rename_unless_taken, resolve_links, write_advice, written
from kvorum.storage.snapshot_file import SnapshotScan
from kvorum.util.reporting import ClusterUnavailable, InvalidOption, Progress, ToolError, reporting
from kvorum.util.sizes import size_text
lazy from kvorum.backup.source import is_data_directory, load_data_directory
lazy from kvorum.backup.targets import Directory, store_download
lazy from kvorum.restore.load import write_snapshot

_PROBE_S = 2.0
"""The timeout of the liveness probe before a download. A shorter --timeout overrides it."""


class SaveResult(Struct, frozen=True, rename="camel"):
    """The summary of a saved and verified backup file."""

    file: str
    size_bytes: int
    cluster_id: str
    index: int
    revision: int
    keys: int
    leases: int


@reports_errors
def run_save(arguments: SaveArguments, console: Console) -> Result | int:
    given = Path(arguments.file)
    if arguments.file.endswith("/") and not given.is_dir():
        raise ToolError(f"{given} is not a directory: create it, or mount a volume there")
    _check_destination(given, force=arguments.force)
    if arguments.source is not None:
        return _save_directory(arguments.source, arguments, console)
    if arguments.allow_incomplete:
        raise InvalidOption("--allow-incomplete requires --from")
    return _save_cluster(arguments, console)


def _save_directory(source: Path, arguments: SaveArguments, console: Console) -> Result:
    path = Path(arguments.file)
    if arguments.encrypt_to:
        raise InvalidOption("--from cannot be used with --encrypt-to; encrypt the file with `age`")
    if not is_data_directory(source):
        raise ToolError(f"{source} is not a data directory")
    backup = load_data_directory(source, ConsoleReporter(console))
    revision = backup.machine.revision
    if backup.damage and not arguments.allow_incomplete:
        raise ToolError(
            f"{source} is damaged, and may lack acknowledged writes. Nothing was saved",
            hint=f"Use another node's directory if one is newer than revision {revision}. "
            "Otherwise, add --allow-incomplete.",
        )
    if path.is_dir():
        path /= f"kvorum-{backup.head.cluster_id}-r{revision}.snapshot"
        _check_destination(path, force=arguments.force)
    with graceful_termination(), _explaining_errors(path, source):
        fs, file = _destination_fs(force=arguments.force), resolve_links(path)
        with progress(console, "writing", None), written(fs, file, ()) as unfinished:
            write_snapshot(fs, unfinished, backup.head, backup.machine, with_past=True)
            saved = _verify(fs, unfinished, file)
    return _result(path, saved)


@with_client
def _save_cluster(client: ToolClient, arguments: SaveArguments, console: Console) -> Result:
    given, recipients = Path(arguments.file), recipients_of(arguments.encrypt_to)
    with (
        graceful_termination(),
        _download(client, arguments, console) as backup,
    ):
        proposed = (backup.head.name or "kvorum.snapshot") + (SUFFIX if recipients else "")
        path = given
        if given.is_dir():
            path = given / (Path(proposed).name or "kvorum.snapshot")
            _check_destination(path, force=arguments.force)
        with _explaining_errors(path, backup.head.endpoint):
            fs, file = _destination_fs(force=arguments.force), resolve_links(path)
            if recipients:  # It cannot be verified afterwards, so it is loaded on its way.
                directory = Directory(fs, file.parent)
                reporter = ConsoleReporter(console)
                _, got = store_download(
                    backup, directory, lambda _: file.name, recipients, reporter
                )
                saved = SaveResult(str(file), got.size_bytes, *astuple(got)[2:])
            else:
                with progress(console, "downloading", backup.head.size_bytes) as on_progress:
                    saved = save(fs, file, backup, on_progress)
    return _result(path, saved)


@contextmanager
def _explaining_errors(path: Path, source: Path | str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        text = f"{path} cannot be written: {error.strerror or error}"
        raise ToolError(text, hint=write_advice(path, error)) from error
    except SnapshotDamaged as damage:
        raise ToolError(f"the backup from {source} is damaged: {damage}") from damage


def _result(path: Path, saved: SaveResult) -> Result:
    contents = f"{saved.keys} keys at revision {saved.revision} of cluster {saved.cluster_id}"
    return Result(saved, f"{path}: {size_text(saved.size_bytes)}, {contents}; verified")


@contextmanager
def _download(
    client: ToolClient, arguments: SaveArguments, console: Console
) -> Iterator[SavedBackup]:
    timeout_s = arguments.connection.timeout_s
    _avoid_unresponsive(client, timeout_s or BACKUP_START_TIMEOUT_S)
    with ExitStack() as stack:
        try:
            with progress(console, "taking a snapshot", None):
                backup = client.cluster.snapshot(timeout_s=timeout_s, stale=arguments.stale)
                backup.__enter__()  # `enter_context` would import `inspect`, which is slow.
                stack.callback(backup.__exit__, None, None, None)
        except DeadlineExceeded as error:
            if arguments.stale or is_unreachable(error):
                raise
            raise ClusterUnavailable(
                f"no node could confirm that it has every acknowledged write: {error}",
                hint="Nothing was saved. To save one node's data, which may lack the last writes, "
                "add --from DIR with its DATA_DIR. If that directory is gone, add --stale.",
            ) from error
        yield backup


def _avoid_unresponsive(client: ToolClient, timeout_s: float) -> None:
    """Probe all endpoints, and make the client avoid those that do not respond.

    A backup can take minutes to start, so a frozen node would otherwise block for that long. If
    none responds, wait for one as long as for the backup.
    """
    executor, probe_s = client.executor, min(timeout_s, _PROBE_S)

    def is_silent(endpoint: str) -> bool:
        try:
            executor.run(calls.node_status(), probe_s, router=single_endpoint_router(endpoint))
        except DeadlineExceeded as error:
            return Cause.BUSY not in causes_of(error).values()
        except ClientError:
            pass  # an error response also shows that the node is alive
        return False

    usual, endpoints = executor.limits, executor.router.endpoints
    silent = list(endpoints)  # With one endpoint, there is no choice to make.
    if len(endpoints) > 1:
        executor.limits = replace(usual, one_round=True)
        silent = list(compress(endpoints, executor.query_each(is_silent, endpoints)))
        executor.limits = usual
    if len(silent) == len(endpoints):
        try:
            executor.run(replace(calls.node_status(), first_byte_s=timeout_s))
        except DeadlineExceeded as error:
            if Cause.BUSY not in causes_of(error).values():
                raise
        return
    for endpoint in silent:
        executor.router.failed(endpoint, executor.clock(), BACKUP_START_TIMEOUT_S)


def _already_exists(path: Path) -> CommandFailed:
    return CommandFailed(Exit.CONFLICT, f"{path} already exists; use --force to replace it")


class _KeepingFileSystem(OsFileSystem):
    """Keeps a file that has appeared at the destination while the backup was being written."""

    def rename(self, old: Path, new: Path) -> None:
        if not rename_unless_taken(old, new):
            raise _already_exists(new)


def _destination_fs(*, force: bool) -> FileSystem:
    return OsFileSystem() if force else _KeepingFileSystem()


def _check_destination(path: Path, *, force: bool) -> None:
    """Reject an unusable destination before anything is downloaded."""
    if path.is_file() and not force:
        raise _already_exists(path)
    if path.is_dir():
        return
    if path.exists() and not path.is_file():
        raise ToolError(f"{path} is not a regular file: the backup could not be read back from it")
    if not path.parent.is_dir():
        raise ToolError(f"{path.parent} is not a directory")


def save(fs: FileSystem, path: Path, parts: Iterable[bytes], on_progress: Progress) -> SaveResult:
    """Write, sync and verify a backup, then rename it. Raises OSError or SnapshotDamaged."""
    with written(fs, path, reporting(parts, on_progress)) as unfinished:
        return _verify(fs, unfinished, path)


def _verify(fs: FileSystem, unfinished: Path, path: Path) -> SaveResult:
    """Read a new backup back from the disk, and summarize it under its final name."""
    with closing(SnapshotScan(fs, unfinished, None)) as scan:
        first = scan.next_block()
        if first is None:
            raise SnapshotDamaged(f"{scan.path}: it contains no state")
        try:
            head = decode_head(first)
        except ValueError as error:
            raise SnapshotDamaged(f"{scan.path}: {error}") from error
        while scan.next_block() is not None:  # verifies each block's checksum, as a node does
            pass
    counts = head.revision, head.key_count, head.lease_count
    return SaveResult(
        str(path), scan.size_bytes, scan.head.cluster_id, scan.head.last.index, *counts
    )
