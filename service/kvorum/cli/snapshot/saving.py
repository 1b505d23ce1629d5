"""`kvorum snapshot save`: a backup that is kept only if it can be read."""

from argparse import Namespace
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from msgspec import Struct, structs

from kvorum.cli.common.client_failures import is_nobody_there
from kvorum.cli.common.command_failed import CommandFailed, failed, no_directory
from kvorum.cli.common.console import Console
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.new_file import behind_links, cannot_write, written
from kvorum.cli.common.output import json_block
from kvorum.cli.common.session import asks
from kvorum.cli.common.signals import ending_in_order
from kvorum.cli.files.progress import Progress, made_by_node, progress
from kvorum.client import Client, calls
from kvorum.client.errors import ClientError, DeadlineExceeded
from kvorum.client.feeds import BEGINNING_S
from kvorum.client.retry import lone_router
from kvorum.client.sync.backup import Backup
from kvorum.errors import SnapshotDamaged
from kvorum.mvcc.snapshot import Head, decode_head
from kvorum.sizes import size_text
from kvorum.storage.files.file_system import FileSystem, OsFileSystem
from kvorum.storage.snapshots.file import SnapshotScan

_ANSWER_S = 2.0
"""For a node to show that it answers at all; less if --timeout is."""


class Saved(Struct, frozen=True, rename="camel"):
    """What a backup file holds, as its first block tells and all others bear out."""

    file: str
    size_bytes: int
    cluster_id: str
    index: int
    revision: int
    keys: int
    leases: int


@asks
def run_save(client: Client, arguments: Namespace, console: Console) -> int:
    given = _path(arguments.file)
    _refuse_early(given, force=arguments.force)
    with ending_in_order(), _download(client, arguments.timeout, console) as backup:
        path = _target(given, backup.head.name, force=arguments.force)
        with progress(console, "downloading", backup.head.size_bytes) as tell:
            try:
                saved = save(OsFileSystem(), behind_links(path), backup, tell)
            except OSError as error:
                raise cannot_write(path, error) from error
            except SnapshotDamaged as damage:
                raise failed(
                    f"the backup from {backup.head.endpoint} is damaged: {damage}"
                ) from damage
    console.say(
        json_block(saved)
        if arguments.output == "json"
        else f"{path}: {size_text(saved.size_bytes)}, {saved.keys} keys at revision "
        f"{saved.revision} of cluster {saved.cluster_id}; read back and sound"
    )
    return Exit.DONE


@contextmanager
def _download(client: Client, timeout_s: float | None, console: Console) -> Iterator[Backup]:
    """Without a leader it is what a node has: that may be all that can be saved."""
    _pass_over_silent(client, min(timeout_s or _ANSWER_S, _ANSWER_S))
    with ExitStack() as stack:
        newest = client.cluster.snapshot(timeout_s=timeout_s)
        try:
            backup = stack.enter_context(made_by_node(console, newest))
        except DeadlineExceeded as error:
            if is_nobody_there(error):
                raise
            there = client.cluster.snapshot(timeout_s=timeout_s, stale=True)
            backup = stack.enter_context(made_by_node(console, there))
            console.warn(
                f"kvorum: no node could tell what is newest ({error}). This is what "
                f"{backup.head.endpoint} has; other nodes may have later changes"
            )
        yield backup


def _path(name: str) -> Path:
    """A name that ends in a slash is a directory's."""
    path = Path(name)
    if name.endswith("/") and not path.is_dir():
        raise no_directory(path)
    return path


def _pass_over_silent(client: Client, answer_s: float) -> None:
    """A node may take minutes to make a backup: one that is frozen would be waited for as long."""

    def is_silent(endpoint: str) -> bool:
        try:
            client.run(calls.node_status(), answer_s, router=lone_router(endpoint))
        except DeadlineExceeded as error:
            return not error.reasons.get(endpoint, "").startswith("503 ")
        except ClientError:
            pass  # an answer, too
        return False

    usual, endpoints = client.limits, client.router.endpoints
    client.limits = structs.replace(usual, one_round=True)
    answers = zip(endpoints, client.each(is_silent, endpoints), strict=True)
    client.limits = usual
    silent = [endpoint for endpoint, is_so in answers if is_so]
    if len(silent) == len(endpoints):
        client.run(calls.node_status())  # one may have been slow; otherwise this says what is wrong
        return
    for endpoint in silent:
        client.router.failed(endpoint, client.clock(), BEGINNING_S)


def _refuse_early(path: Path, *, force: bool) -> None:
    """Before anything is downloaded."""
    if path.is_file() and not force:
        raise CommandFailed(Exit.CONFLICT, f"{path} exists: --force replaces it")
    if path.is_dir():
        return
    if path.exists() and not path.is_file():
        raise failed(f"{path} is not a regular file: the backup could not be read back from it")
    if not path.parent.is_dir():
        raise failed(f"{path.parent} is not a directory")


def _target(path: Path, proposed: str, *, force: bool) -> Path:
    if not path.is_dir():
        return path
    within = path / (Path(proposed).name or "kvorum.snapshot")
    _refuse_early(within, force=force)
    return within


def save(fs: FileSystem, path: Path, parts: Iterable[bytes], tell: Progress) -> Saved:
    """Write, sync, read back, and only then name it. Raises OSError, SnapshotDamaged."""
    with written(fs, path, _counted(parts, tell)) as unfinished:
        return _verified(fs, unfinished, path)


def _counted(parts: Iterable[bytes], tell: Progress) -> Iterator[bytes]:
    size_bytes = 0
    for part in parts:
        yield part
        size_bytes += len(part)
        tell(size_bytes)


def _verified(fs: FileSystem, unfinished: Path, path: Path) -> Saved:
    """Block by block, as a node reads it."""
    scan = SnapshotScan(fs, unfinished, None)
    try:
        head = _state_head(scan)
        while scan.next_block() is not None:
            pass
    finally:
        scan.close()
    return Saved(
        str(path),
        scan.size_bytes,
        scan.head.cluster_id,
        scan.head.last.index,
        head.revision,
        head.key_count,
        head.lease_count,
    )


def _state_head(scan: SnapshotScan) -> Head:
    first = scan.next_block()
    if first is None:
        raise SnapshotDamaged(f"{scan.path}: it holds no state")
    try:
        return decode_head(first)
    except ValueError as error:
        raise SnapshotDamaged(f"{scan.path}: {error}") from error
