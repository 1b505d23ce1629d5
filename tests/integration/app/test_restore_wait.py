"""A node that cannot start waits for a restore, and starts as soon as the cause has passed."""

import os
import signal
import socket
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from pathlib import Path
from shutil import copytree

import pytest

from kvorum.restore.in_place.lineage import Opening
from kvorum.restore.in_place.request import RestoreRequest
from kvorum.storage.datadir import DataDirectory
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.layout import IDENTITY, LOCK, lock_directory
from kvorum.storage.staging import read_history, write_history
from kvorum.util.addresses import split_address
from tests.support.processes.nodes import PYTHON, NodeProcess, PodCluster
from tests.support.processes.ports import free_port
from tests.support.processes.restore_in_place import Release, save_backup
from tests.support.processes.restore_jobs import Jobs
from tests.support.wait import eventually

WAITING = "waits to be restored"
START_S_MAX = 40
"""Less than the minute after which the process exits, and Kubernetes would start it again."""

SIGNAL_IN_FINALIZER = """
import signal, sys
from kvorum.app import process
from kvorum.cli.main import main

class Garbage:
    def __del__(self):
        signal.raise_signal(signal.SIGTERM)
        for _ in range(100):
            pass

process._free_previous_run = Garbage
sys.exit(main(["serve"]))
"""

type Cause = Callable[[Release], AbstractContextManager[object]]


@pytest.fixture
def release(tmp_path: Path) -> Iterator[Release]:
    """Provide a stopped node with the chart's settings, and an outdated ``backup`` of it."""
    with PodCluster(tmp_path, 1) as pods:
        single = Release(pods, tmp_path, 1)
        Jobs(single)
        single.start(0)
        with single.client(0) as client:
            client.put("colour", "green")
            save_backup(pods[0], tmp_path / "backup")
            client.put("colour", "blue")
        pods[0].stop()
        yield single


def start_waiting(release: Release) -> NodeProcess:
    node = release.pods[0]
    release.start(0)
    eventually("the node waits", lambda: node.check_alive() or WAITING in node.log)
    return node


def colour(release: Release) -> object:
    release.pods[0].await_ready(within_s=START_S_MAX)
    with release.client(0) as client:
        return client.value("colour")


def await_attempts(release: Release, count: int) -> None:
    """Wait for further attempts to start, after each of which the node tests the lock."""
    lock = release.pods.data(0) / LOCK
    for _ in range(count):
        os.utime(lock, (0, 0))
        eventually("it has tried again", lambda: lock.stat().st_mtime)


def contents(directory: Path) -> dict[Path, bytes]:
    files = (path for path in directory.rglob("*") if path.is_file() and path.name != LOCK)
    return {file: file.read_bytes() for file in files}


# --- Causes that pass -----------------------------------------------------------------------------


def locked_directory(release: Release) -> AbstractContextManager[object]:
    return closing(lock_directory(OsFileSystem(), release.pods.data(0)))


def rest_port(release: Release) -> socket.socket:
    return socket.create_server((release.pods.host(0), release.pods.rest_port))


def peer_port(release: Release) -> socket.socket:
    return socket.create_server((release.pods.host(0), release.pods.peer_port))


def etcd_port(release: Release) -> socket.socket:
    release.settings["ETCD_ADDRESS"] = f"{release.pods.host(0)}:{free_port()}"
    return socket.create_server(split_address(release.settings["ETCD_ADDRESS"]))


@contextmanager
def not_mounted(path: Path) -> Iterator[None]:
    """Make ``path`` a link to a disk that appears afterwards."""
    hidden, disk = path.with_name("hidden"), path.with_name("disk")
    path.rename(hidden)
    path.symlink_to(disk)
    yield
    hidden.rename(disk)


def data_volume(release: Release) -> AbstractContextManager[None]:
    return not_mounted(release.pods.data(0))


@contextmanager
def log_volume(release: Release) -> Iterator[None]:
    wal, disk = release.pods.data(0) / "wal", release.directory / "disk"
    wal.rename(disk)
    wal.mkdir()
    yield
    if not any(wal.iterdir()):  # A restore fills it.
        disk.replace(wal)


def secret_volume(release: Release) -> AbstractContextManager[None]:
    return not_mounted(Path(release.settings["CLUSTER_SECRET_FILE"]))


def audit_volume(release: Release) -> AbstractContextManager[None]:
    (release.directory / "audit").mkdir()
    release.settings["AUDIT_LOG"] = str(release.directory / "audit" / "log")
    return not_mounted(release.directory / "audit")


@contextmanager
def locked_switch(release: Release) -> Iterator[None]:
    """Hold the directory like a previous process that has just committed a restore."""
    data = release.pods.data(0)
    copytree(data, release.directory / "copy").rename(data / "restore.committed")
    with locked_directory(release):
        yield


@contextmanager
def damaged_identity(release: Release) -> Iterator[None]:
    identity = release.pods.data(0) / IDENTITY
    content = identity.read_bytes()
    identity.write_text("damaged")
    yield
    if identity.read_text() == "damaged":  # A restore sets it aside.
        identity.write_bytes(content)


@pytest.mark.parametrize(
    ("cause", "reason"),
    [
        (locked_directory, "is in use by process"),
        (locked_switch, "is in use by process"),
        (rest_port, "REST_ADDRESS"),
        (peer_port, "SELF_ADDRESS"),
        (etcd_port, "ETCD_ADDRESS"),
        (data_volume, "cannot be the data directory"),
        (log_volume, "wal"),
        (secret_volume, "CLUSTER_SECRET_FILE"),
        (audit_volume, "AUDIT_LOG"),
        (damaged_identity, IDENTITY),
    ],
)
def test_a_node_starts_once_the_cause_has_passed(
    release: Release, cause: Cause, reason: str
) -> None:
    with cause(release):
        node = start_waiting(release)
        [line] = (line for line in node.log.splitlines() if "cannot start" in line)
        assert reason in line
    assert colour(release) == "blue"
    assert '"started"' in node.log.partition(WAITING)[2]
    assert node.stop() == 0


def test_a_node_that_failed_after_its_start_runs_again_while_a_restore_is_requested(
    release: Release,
) -> None:
    release.pods[0].environ["DATA_DIR"] = str(release.directory / "new")
    release.require_users(release.directory / "users")
    with not_mounted(release.directory / "users"):
        release.start(0)
        node = release.pods[0]
        assert node.exit_code() == 1, "without a request, Kubernetes restarts it"
        request = RestoreRequest.bootstrap("job")
        claim = Opening(request.digest, request, "job")
        write_history(OsFileSystem(), release.directory / "new", [str(claim)])
        assert "AUTH_SETUP_DIR" in start_waiting(release).log
    eventually("it has read the users", lambda: "authentication is enabled" in node.log)


def test_the_right_volume_gets_no_records_of_a_wrong_one(release: Release) -> None:
    data = release.pods.data(0)
    right, wrong = data.rename(data.with_name("right")), data.with_name("wrong")
    DataDirectory.open(
        OsFileSystem(), wrong, node_id="other", address="a:1", cluster_id="c", members=(), uid="u"
    ).close()
    write_history(OsFileSystem(), wrong, ["0123456789abcdef"])
    data.symlink_to(wrong)
    assert "belongs to node 'other'" in start_waiting(release).log
    data.with_name("link").symlink_to(right)
    data.with_name("link").replace(data)

    assert colour(release) == "blue"
    issue_restore(release)  # The node adds a record for that.
    eventually("it is stored", lambda: len(read_history(OsFileSystem(), right)) > 1)
    assert not read_history(OsFileSystem(), right) & {"0123456789abcdef", "c"}


# --- During the wait ------------------------------------------------------------------------------


@pytest.mark.parametrize("cause", [peer_port, audit_volume])
def test_attempts_leave_no_log_lines_files_or_descriptors(release: Release, cause: Cause) -> None:
    with cause(release):
        node = start_waiting(release)
        await_attempts(release, 2)
        log, files = node.log, contents(release.pods.data(0))
        descriptors = Path(f"/proc/{node.process.pid}/fd")
        count = len(list(descriptors.iterdir()))
        await_attempts(release, 12)
        assert node.log == log
        eventually("no file has changed", lambda: contents(release.pods.data(0)) == files)
        # The agent's port may have opened since. Each attempt would leak at least one.
        eventually("none has leaked", lambda: len(list(descriptors.iterdir())) <= count + 1)


def test_a_node_without_its_log_repeats_no_log_lines(release: Release) -> None:
    """Each attempt runs for a few seconds, in which a peer could call."""
    with log_volume(release):
        node = start_waiting(release)
        log = node.log
        await_attempts(release, 3)
        assert node.log == log


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
@pytest.mark.parametrize("cause", [locked_directory, peer_port])
def test_a_signal_ends_the_wait(release: Release, cause: Cause, number: signal.Signals) -> None:
    with cause(release):
        assert start_waiting(release).stop(number) == 130


def test_a_signal_that_interrupts_a_finalizer_ends_the_wait(release: Release) -> None:
    release.pods[0].command = (PYTHON, "-c", SIGNAL_IN_FINALIZER)
    with locked_directory(release):
        release.start(0)
        assert release.pods[0].exit_code() == 130


def issue_restore(release: Release) -> dict[str, object]:
    jobs, options = Jobs(release), ("--from", str(release.directory / "backup"), "--timeout=90s")
    eventually("its port is open", lambda: not jobs.issue(0, *options, code=None).code)
    return jobs.issue(0, *options).json


@pytest.mark.parametrize("cause", [damaged_identity, log_volume])
def test_a_node_is_restored_between_its_attempts(release: Release, cause: Cause) -> None:
    with cause(release):
        start_waiting(release)
        code, output = Jobs(release).run(issue_restore(release))
        assert code == 0, output
        assert colour(release) == "green"


def test_a_restore_changes_nothing_while_another_process_has_the_directory(
    release: Release,
) -> None:
    data = release.pods.data(0)
    (data / "restore.partial").mkdir()
    (data / "restore.partial" / "file").write_text("the other process is staging this")
    before = contents(data)
    with ExitStack() as stack:
        with locked_directory(release):
            start_waiting(release)
            job = stack.enter_context(Jobs(release).started(issue_restore(release), "uid"))
            assert any("is in use by process" in line for line in job.stdout)
            assert contents(data) == before
        assert job.wait(90) == 0
    assert colour(release) == "green"
