"""Continuous backups of real nodes, and restores from them."""

import shlex
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import count
from pathlib import Path

import httpx
import pyrage
import pytest
from msgspec import Struct

from kvorum.backup.files import File, files_of, time_text
from kvorum.client import Client
from tests.integration.cli.backups.conftest import PATIENT
from tests.support.backup.following import Follower, await_revision, exported, following, offline
from tests.support.backup.s3_server import Fault, TestBucket
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.storage.logs import flipped
from tests.support.wait import eventually

KEY = pyrage.x25519.Identity.generate()
ENCRYPT = ("--encrypt-to", str(KEY.to_public()))
FULL_BACKUP = "Z stored "


@pytest.fixture(scope="module")
def identity(tmp_path_factory: pytest.TempPathFactory) -> tuple[str, str]:
    path = tmp_path_factory.mktemp("key") / "key.txt"
    path.write_text(f"{KEY}\n")
    return "--identity", str(path)


def files_in(place: Path) -> list[File]:
    return files_of(path.name for path in place.iterdir())


@pytest.fixture
def fresh(tmp_path: Path) -> Iterator[NodeProcess]:
    with closing(NodeProcess(tmp_path)) as node:
        node.start(**PATIENT)
        yield node


# --- The whole procedure ---------------------------------------------------------------------


class Load:
    """Writes JSON values, leased raw values and deletes under ``acct/`` until it is closed."""

    def __init__(self, client: Client, lease: str) -> None:
        self.revision = 0
        self._stop = threading.Event()
        self._pool = ThreadPoolExecutor(1)
        self._writer = self._pool.submit(self._write, client, lease)

    def _write(self, client: Client, lease: str) -> None:
        for number in count():
            key = f"acct/{number % 80}"
            if number % 7 == 0:
                done = client.delete(key, missing_ok=True)
            elif number % 3 == 0:
                done = client.put(key, b"\xff%d" % number, lease=lease)
            else:
                done = client.put(key, {"n": number})
            self.revision = done.revision
            if self._stop.wait(0.005):  # This also leaves CPU time for the S3 server.
                return

    def await_writes(self) -> None:
        goal = self.revision + 50
        eventually("writes succeed", lambda: self.revision >= goal or self._writer.done())

    def close(self) -> None:
        self._stop.set()
        self._pool.shutdown()
        self._writer.result()


@pytest.mark.long  # In CI, the tests below cover outages and restores separately.
def test_a_deleted_prefix_is_restored_exactly_after_failures(
    tmp_path: Path, place: Path, bucket: TestBucket, identity: tuple[str, str]
) -> None:
    targets = {"directory": str(place), "s3": f"{bucket.url}/kv"}
    with ExitStack() as stack:
        cluster = stack.enter_context(ProcessCluster(tmp_path))
        cluster.start_all()
        client = stack.enter_context(Client(cluster.endpoints.split(","), timeout_s=60))
        lease = stack.enter_context(client.lease(600))

        def follow(first_line: str) -> list[Follower]:
            followers = [
                stack.enter_context(following(tmp_path / name, cluster.endpoints, target, *ENCRYPT))
                for name, target in targets.items()
            ]
            for follower in followers:
                follower.await_line(first_line)
            return followers

        load = stack.enter_context(closing(Load(client, lease.id)))
        followers = follow(FULL_BACKUP)
        load.await_writes()
        for target in targets.values():
            await_revision(target, load.revision)
        for follower in followers:
            follower.process.kill()
        load.await_writes()
        follow("resuming")
        cluster.kill(cluster.leader())
        load.await_writes()
        before = client.delete_range(prefix="acct/").revision - 1
        load.await_writes()
        load.close()
        expected = list(client.range(prefix="", revision=before))
        assert sum(item.key.startswith("acct/") for item in expected) > 50
        for target in targets.values():
            await_revision(target, before + 1)
    assert all(name.endswith((".age", ".unfinished")) for name in bucket.names())
    assert not any(b"acct/" in path.read_bytes() for path in place.iterdir())

    for name, target in targets.items():
        status = offline("snapshot", "status", target, *identity, "-o", "json").json
        assert (len(status["ranges"]), status["verified"]) == (1, True), "there is no gap"
        (directory := tmp_path / f"from-{name}").mkdir()
        with closing(NodeProcess(directory)) as node:
            env = directory / "node.env"
            env.write_text("".join(f"{key}={value}\n" for key, value in node.environ.items()))
            until = "--until-revision", str(before)
            ran = offline("snapshot", "restore", target, *until, *identity, "--env-file", str(env))
            assert ran.lines[0].startswith(f"Chose revision {before}, written at 20")
            node.start()
            with Client(node.url) as restored:
                assert list(restored.range(prefix="")) == expected
                assert restored.put("new", 1, lease=lease.id).revision > before


# --- Following -------------------------------------------------------------------------------


def test_compaction_and_a_new_cluster_at_the_same_address_start_new_chains(
    fresh: NodeProcess, tmp_path: Path, place: Path
) -> None:
    def follow(reason: str, *options: str) -> None:
        with following(tmp_path / "log", fresh.url, place, *options) as follower:
            follower.await_line(reason)
            follower.await_line(FULL_BACKUP)
            follower.stop()

    follow("")
    for number in range(3):
        fresh.put("k", number)
    assert fresh.request("POST", "/compact", json={"keepRevisions": 0}).status_code == 200
    fresh.stop()  # A running node would hold the changes for a few seconds.
    fresh.start(**PATIENT)
    follow("the history is compacted")
    assert "not verified" in offline("snapshot", "status", str(place), "--no-verify").out
    assert "none: a gap" in offline("snapshot", "status", str(place)).out
    lost = str(files_in(place)[-1].revision - 3)
    assert (
        "cannot be restored"
        in offline("export", "--from", str(place), "--until-revision", lost, code=1).err
    )

    fresh.stop()
    shutil.rmtree(fresh.environ["DATA_DIR"])
    fresh.start(**PATIENT)  # The same members give the same cluster ID.
    for number in range(20):
        fresh.put("other", number)
    before = set(files_in(place))
    follow("the cluster is a different one", "--keep", "1")
    assert before < set(files_in(place)), "nothing continues the first history"
    assert "choose one with --chain" in offline("snapshot", "status", str(place), code=1).err
    listed = offline("export", "--from", str(place), code=2).err.splitlines()[1:]
    assert [exported(place, *line.split()[:2]) for line in listed] == [{"k": 2}, {"other": 19}]


def test_two_processes_on_one_target_survive_its_outage(
    fresh: NodeProcess, tmp_path: Path, bucket: TestBucket
) -> None:
    options = fresh.url, bucket.url, "--keep", "2", "--full-every", "1s"
    with following(tmp_path / "a", *options) as first:
        first.await_line(FULL_BACKUP)
        await_revision(bucket.url, fresh.put("k0", 0).json()["revision"])
        with following(tmp_path / "b", *options) as second:
            second.await_line("resuming")
            bucket.server.faults = [Fault("PUT", status=507, code="XMinioStorageFull")]
            fresh.put("k1", 1)
            for follower in (first, second):
                follower.await_line("storing changes failed, and will be retried")
            fresh.put("k2", 2)
            bucket.server.faults = []
            for follower in (first, second):
                follower.await_line("storing changes works again")
            first.stop()
            fresh.put("k3", 3)
            second.stop()
    assert exported(bucket.url) == {"k0": 0, "k1": 1, "k2": 2, "k3": 3}
    assert len(offline("snapshot", "status", bucket.url, "-o", "json").json["ranges"]) == 1
    assert "kvorum_backup_restorable_timestamp_seconds 1" in fresh.request("GET", "/metrics").text


def test_a_changed_password_is_read_again_and_the_probes_report_the_target(
    fresh: NodeProcess, tmp_path: Path, place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    root, password, port = "a long enough password", tmp_path / "password", free_port()
    password.write_text("the first password")
    with Client(fresh.url) as client:
        client.users.add("root", root, roles=["root"])
        client.users.add("job", password.read_text(), roles=["kvorum:backup"])
        client.users.set_mode("on", root_password=root)
    monkeypatch.setenv("KVORUM_PASSWORD_FILE", str(password))

    def probe(path: str) -> int:
        return httpx.get(f"http://127.0.0.1:{port}{path}", trust_env=False).status_code

    options = "--user", "job", "--probe-port", str(port)
    with (
        following(tmp_path / "log", fresh.url, place, *options) as follower,
        Client(fresh.url, user="root", password=root) as client,
    ):
        follower.await_line(FULL_BACKUP)
        eventually("the process is ready", lambda: probe("/readyz") == 200)
        assert (probe("/livez"), probe("/other")) == (200, 404)
        password.write_text("the second password")
        client.users.set_password("job", password.read_text())
        await_revision(place, client.put("k", 1).revision)


def test_a_process_that_starts_before_its_node_finds_the_admin_socket(
    tmp_path: Path, place: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (users := tmp_path / "users").mkdir()
    (users / "root").write_text("a long enough password")
    with closing(NodeProcess(tmp_path)) as node:
        monkeypatch.setenv("DATA_DIR", node.environ["DATA_DIR"])
        monkeypatch.setenv("REST_ADDRESS", node.environ["REST_ADDRESS"])
        monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
        with following(tmp_path / "log", None, place) as follower:
            follower.await_line("waiting for the cluster")
            node.start(AUTH_SETUP_DIR=str(users), **PATIENT)
            follower.await_line(FULL_BACKUP)
            node.stop()
            node.start(AUTH_SETUP_DIR=str(users), **PATIENT)
            with Client(node.url, user="root", password="a long enough password") as client:
                await_revision(place, client.put("k", 1).revision)


def test_options_that_need_follow_and_a_missing_directory(kvorum: CommandLine, place: Path) -> None:
    assert "require --follow" in kvorum("backup", str(place), "--max-lag", "5", code=2).err
    assert "is not a directory" in kvorum("backup", str(place / "no"), "--follow", code=1).err
    assert "require --from" in kvorum("export", "--until", "1m ago", code=2).err


def test_single_backups_can_be_encrypted(
    kvorum: CommandLine, place: Path, bucket: TestBucket, identity: tuple[str, str]
) -> None:
    files = [
        kvorum("snapshot", "save", str(place), *ENCRYPT, "-o", "json").json["file"],
        kvorum("backup", str(place), *ENCRYPT, "-o", "raw").out.strip(),
        kvorum("backup", bucket.url, *ENCRYPT, "--no-read-back", "-o", "raw").out.strip(),
    ]
    for file in files:
        assert file.endswith(".snapshot.age")
        assert "--identity" in offline("snapshot", "status", file, code=2).err
        assert "verified" in offline("snapshot", "status", file, *identity).out
        assert exported(file, *identity, "--prefix", "k1") == {"k1": 1}
    assert kvorum("backup", str(place), "--keep", "1", "-o", "json").json["removed"]


# --- Restoring -------------------------------------------------------------------------------


class Recording(Struct):
    """A continuous backup of writes of 0 to 2 to ``k``, after which authentication was enabled."""

    place: Path
    revisions: list[int]
    times: list[str]  # when the backup had each write


@pytest.fixture(scope="module")
def recorded(tmp_path_factory: pytest.TempPathFactory) -> Recording:
    directory = tmp_path_factory.mktemp("recorded")
    recording = Recording(directory / "backups", [], [])
    recording.place.mkdir()
    (password := directory / "password").write_text("a long enough password")
    with (
        closing(NodeProcess(directory)) as node,
        Client(node.url) as client,
        pytest.MonkeyPatch.context() as patch,
    ):
        node.start(**PATIENT)
        client.users.add("root", password.read_text(), roles=["root"])
        client.users.add("eve")
        client.users.add("job", password.read_text(), roles=["kvorum:backup"])
        patch.setenv("KVORUM_PASSWORD_FILE", str(password))
        login = "--user", "job"
        with following(directory / "log", node.url, recording.place, *login) as follower:
            follower.await_line(FULL_BACKUP)
            for number in range(3):
                recording.revisions.append(client.put("k", number).revision)
                await_revision(recording.place, recording.revisions[-1])
                recording.times.append(time_text(time.time_ns() // 10**6 - 1))
            client.put("later", 0)
            client.users.delete("eve")
            client.users.set_mode("on", root_password=password.read_text())
            follower.stop()
    return recording


@pytest.fixture
def copy(recorded: Recording, tmp_path: Path) -> Path:
    return shutil.copytree(recorded.place, tmp_path / "copy")


def restore(place: Path, data: Path, *options: str, code: int = 0) -> Ran:
    return offline("snapshot", "restore", str(place), "--data-dir", str(data), *options, code=code)


def test_a_time_selects_the_last_write_before_it(recorded: Recording) -> None:
    for number, until in enumerate(recorded.times):
        assert exported(recorded.place, "--until", until) == {"k": number}
    for until in ("2020-01-01", "2100-01-01"):
        ran = offline("export", "--from", str(recorded.place), "--until", until, code=1)
        assert "cannot be restored" in ran.err
        assert "REVISIONS" in ran.err
        assert ("omit --until" in ran.err) == (until == "2100-01-01")
    ran = offline("export", "--from", f"{recorded.place}-typo", "--until", "1m ago", code=1)
    assert "does not exist" in ran.err


def test_a_restore_never_opens_a_secured_cluster(recorded: Recording, tmp_path: Path) -> None:
    until = "--until-revision", str(recorded.revisions[0]), "-o", "json"
    assert restore(recorded.place, tmp_path / "a", *until, "--backup-users").json["users"] == 3
    for data, options in (("b", until), ("c", ("-o", "json"))):
        ran = restore(recorded.place, tmp_path / data, *options)
        assert (ran.json["users"], ran.err) == (2, ""), "eve stays deleted"


def test_the_printed_command_restores_the_same_cluster(recorded: Recording, tmp_path: Path) -> None:
    def member(own: int) -> tuple[str, ...]:
        addresses = f"--self-address=localhost:{own}", f"--other-nodes=localhost:{3 - own}"
        return f"--self-id=n{own}", *addresses

    until = "--until", recorded.times[1]
    first = restore(recorded.place, tmp_path / "1", *until, *member(1))
    [line] = (line for line in first.lines if "--restore-id" in line)
    second = offline(*shlex.split(line)[1:-2], "--data-dir", str(tmp_path / "2"), *member(2))
    assert first.lines[0] == second.lines[0]
    assert first.lines[1].split()[-1] == second.lines[1].split()[-1], "the cluster ID"


def test_a_restore_id_pins_the_point(recorded: Recording, tmp_path: Path) -> None:
    options = "--without-users", "-o", "json"
    wanted, mistake = (f"--until-revision={revision}" for revision in recorded.revisions[:2])
    first = restore(recorded.place, tmp_path / "1", wanted, *options).json
    options += "--restore-id", first["restoreId"]
    assert restore(recorded.place, tmp_path / "2", *options).json["clusterId"] == first["clusterId"]
    assert "another point" in restore(recorded.place, tmp_path / "3", mistake, *options, code=1).err


def test_a_copy_that_ends_before_the_pinned_point_must_be_copied_again(
    recorded: Recording, copy: Path, tmp_path: Path
) -> None:
    first = restore(recorded.place, tmp_path / "1", "-o", "json").json
    for file in files_in(copy):
        if file.revision >= first["formerRevision"]:
            (copy / file.name).unlink()
    for chain in ((), ("--chain", "a-later-full-backup")):
        ran = restore(copy, tmp_path / "2", *chain, "--restore-id", first["restoreId"], code=1)
        assert "Copy the backup from its machine again" in ran.err
        assert "omit --until" not in ran.err


def test_the_advice_for_an_abandoned_timeline_saves_its_writes(
    fresh: NodeProcess, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    place = tmp_path / "backups"
    place.mkdir()
    with following(tmp_path / "first.log", fresh.url, place):
        await_revision(place, fresh.put("precious", 1).json()["revision"])
    fresh.stop()
    shutil.rmtree(fresh.environ["DATA_DIR"])
    fresh.start(**PATIENT)
    with following(tmp_path / "second.log", fresh.url, place) as follower:
        follower.await_line("does not continue")
    log = (tmp_path / "second.log").read_text()
    [advice, *_] = (line for line in log.splitlines() if "does not continue" in line)
    assert "delete" not in advice
    monkeypatch.chdir(tmp_path)
    CommandLine(fresh.url)(*shlex.split(advice.split("`")[1])[1:])
    assert (tmp_path / "lost.jsonl").read_text() == '{"key":"precious","value":1}\n'


def test_credentials_for_one_path_of_a_bucket_can_restore(
    recorded: Recording, bucket: TestBucket
) -> None:
    for path in recorded.place.iterdir():
        bucket.put(f"prod/{path.name}", path.read_bytes())
    bucket.server.faults = [Fault("HEAD", "/prod?", status=403, code="AccessDenied")]
    assert exported(f"{bucket.url}/prod") == exported(recorded.place)


def flip(path: Path) -> None:
    path.write_bytes(flipped(path.read_bytes(), 30))


@pytest.mark.parametrize(("harm", "cause"), [(Path.unlink, "is missing"), (flip, "is damaged")])
def test_a_missing_or_damaged_segment_is_reported(
    recorded: Recording, copy: Path, harm: Callable[[Path], None], cause: str
) -> None:
    first, second, third = recorded.revisions
    harm(copy / next(file.name for file in files_in(copy) if file.revision >= second))
    assert cause in offline("snapshot", "status", str(copy), code=1).err
    for until in ((), ("--until-revision", str(third)), ("--until", recorded.times[2])):
        ran = offline("export", "--from", str(copy), *until, code=1)
        assert (cause in ran.err, ran.out) == (True, "")
    assert exported(copy, "--until-revision", str(first)) == {"k": 0}


def test_the_backups_of_two_clusters_are_not_confused(recorded: Recording, copy: Path) -> None:
    [full] = copy.glob("*.snapshot")
    shutil.copy(full, copy / f"other{full.name}")
    assert "choose one with --chain" in offline("export", "--from", str(copy), code=2).err
    assert exported(copy, "--chain", "kvorum-") == exported(recorded.place)
