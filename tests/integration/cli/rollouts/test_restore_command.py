"""`kvorum rollout restore-job` and its Job, against real nodes with the chart's files."""

import re
import shutil
import signal
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from threading import Event, Thread
from unittest.mock import patch

import httpx
import pytest

from kvorum.client import Client, ClientError
from kvorum.restore.in_place import job
from kvorum.restore.in_place.advice import GUIDE
from kvorum.restore.in_place.participant import LEASE_S
from tests.support.cli.command_line import CommandLine, ended
from tests.support.processes.nodes import PodCluster
from tests.support.processes.ports import free_port
from tests.support.processes.restore_in_place import PASSWORDS, Release, save_backup
from tests.support.processes.restore_jobs import Jobs, arguments_of
from tests.support.wait import eventually
from tools.generated_files import ROOT


def jobs_of(size: int, directory: Path) -> Iterator[Jobs]:
    with PodCluster(directory, size) as pods:
        yield Jobs(Release(pods, directory, size))


@pytest.fixture
def three(tmp_path: Path) -> Iterator[Jobs]:
    yield from jobs_of(3, tmp_path)


@pytest.fixture
def single(tmp_path: Path) -> Iterator[Jobs]:
    yield from jobs_of(1, tmp_path)


def start_with_backup(jobs: Jobs) -> str:
    """Start all nodes, and return a backup in which the colour is green. It is then red."""
    release = jobs.release
    release.start(*range(release.size))
    with release.client(0) as client:
        client.put("colour", "green")
        backup = save_backup(release.pods[0], release.directory / "backup")
        client.put("colour", "red")
    jobs.await_data(0, "with 1 key")
    return backup


def colour(jobs: Jobs, number: int = 0, **access: str) -> str:
    with jobs.release.client(number, **access) as client:
        return client.value("colour")


def await_status(jobs: Jobs, number: int, text: str, within_s: float = 60) -> str:
    kvorum = CommandLine(jobs.release.pods.url(number))

    def status() -> str:
        output = kvorum.shown("status", "--once")[0]
        return output if text in output else ""

    return eventually(f"the status says {text}", status, within_s=within_s)


@contextmanager
def writing(url: str) -> Iterator[dict[str, int]]:
    """Write new keys until the block ends. Yield the revisions of the acknowledged ones."""
    acknowledged, stop = {}, Event()

    def write(client: Client) -> None:
        for key in (f"load/{number}" for number in count()):
            if stop.is_set():
                return
            try:
                acknowledged[key] = client.put(key, 1, timeout_s=2).revision
            except ClientError:
                continue  # Its outcome is unknown, or the node is restarting.

    with Client(url) as client:
        writer = Thread(target=write, args=(client,))
        writer.start()
        try:
            eventually("the first write", lambda: acknowledged)
            yield acknowledged
        finally:
            stop.set()
            writer.join()


@pytest.mark.timeout(300)
def test_an_undo_brings_back_every_write_and_can_be_undone(three: Jobs) -> None:
    backup, switch = start_with_backup(three), job._Agents.switch
    issued = three.issue(0, "--from", backup)
    assert "replaces:  cluster" in issued.err

    with writing(three.release.pods.url(2)) as acknowledged:

        def switch_and_write(agents: object, node: str, cluster_id: str) -> None:
            """Let the old majority acknowledge writes that the first voter's copy lacks."""
            switch(agents, node, cluster_id)
            if node == three.release.pods.peer(0):
                aside = three.release.pods.data(0) / "before-restore-1"
                eventually("the first voter has switched", aside.is_dir)
                before = len(acknowledged)
                eventually("more writes", lambda: len(acknowledged) > before + 2, within_s=60)

        with patch.object(job._Agents, "switch", switch_and_write):
            code, log = three.run(issued.json)
    assert (code, colour(three)) == (0, "green"), log
    assert f"with the backup {backup}" in await_status(three, 1, "the data was replaced at")
    info = httpx.get(f"{three.release.pods.url(1)}/cluster/info").json()["info"]
    assert info["restoreOrigin"]["backupRevision"] == 1
    code, output = three.run(issued.json)
    assert (code, "does not run again" in output) == (1, True), output

    undo_log = three.follow_advice(log)

    assert "warning" not in undo_log
    with three.release.client(0) as client:
        assert client.value("colour") == "red"
        old = {key for key, revision in acknowledged.items() if revision < 10**9}
        assert old <= {item.key for item in client.range(prefix="load/")}
    three.restore(1, "--undo")
    assert colour(three) == "green"


FAILURES = "reference/restore.md"


def test_a_deleted_job_cancels_the_restore_and_its_manifest(three: Jobs) -> None:
    manifest = three.issue(0, "--from", start_with_backup(three)).json
    three.release.pods[2].stop()

    with three.started(manifest, "first") as pod:
        symptom = "it is down or unreachable"
        assert symptom in pod.stdout.readline()
        assert f"{FAILURES}#failures" in (ROOT / GUIDE).read_text("utf-8")
        assert symptom in (ROOT / "docs" / FAILURES).read_text("utf-8")
        await_status(three, 1, f"delete job {manifest['metadata']['name']} ")
        pod.terminate()
        code, _, error = ended(pod)

    assert (code, "was cancelled" in error, "No data was changed" in error) == (143, True, True)
    three.release.start(2)
    await_status(three, 2, "was cancelled at")
    for uid in ("first", "second"):  # the next pod after an eviction, and the saved manifest
        code, output = three.run(manifest, uid)
        assert (code, "was cancelled" in output) == (1, True), output
    assert colour(three) == "red"


def test_a_job_that_is_deleted_after_the_first_switch_finishes(three: Jobs) -> None:
    manifest, switch = three.issue(0, "--from", start_with_backup(three)).json, job._Agents.switch

    def switch_and_delete(agents: object, node: str, cluster_id: str) -> None:
        switch(agents, node, cluster_id)
        signal.raise_signal(signal.SIGTERM)

    with patch.object(job._Agents, "switch", switch_and_delete):
        results = [three.run(manifest, "job")]
    results.append(three.run(manifest, "job"))  # Kubernetes may start another pod.

    for code, output in results:
        assert (code, "is complete" in output, "--undo" in output) == (0, True, True), output
    assert [colour(three, number) for number in range(3)] == ["green"] * 3


class Killed(BaseException):
    pass


def kill_job_halfway(three: Jobs) -> None:
    """Switch only the first voter. The others then change the colour to blue."""
    backup, switch = start_with_backup(three), job._Agents.switch

    def switch_and_die(agents: object, node: str, cluster_id: str) -> None:
        switch(agents, node, cluster_id)
        raise Killed

    with patch.object(job._Agents, "switch", switch_and_die), pytest.raises(Killed):
        three.run(three.issue(0, "--from", backup).json)
    Path(backup).unlink()
    with three.release.client(1) as client:
        client.put("colour", "blue")


@pytest.mark.long
@pytest.mark.timeout(400)
def test_the_guide_keeps_the_live_data_after_a_killed_job(three: Jobs) -> None:
    kill_job_halfway(three)
    await_status(three, 0, "#if-the-job-was-killed-halfway")

    await_status(three, 1, "the cluster kept its data", within_s=LEASE_S + 60)
    three.release.replace_volume(0)
    three.release.start(0)

    assert colour(three, 0) == "blue"


@pytest.mark.long
@pytest.mark.timeout(400)
def test_the_status_says_how_to_finish_the_restore_of_a_killed_job(three: Jobs) -> None:
    kill_job_halfway(three)

    await_status(three, 1, "`kvorum status` on kv-0 says how to finish it")
    log = three.follow_advice(await_status(three, 0, "finish the restore"))

    assert colour(three, 2) == "green"
    three.follow_advice(log)
    assert colour(three) == "blue"


def test_a_manifest_does_nothing_on_a_cluster_that_was_created_again(single: Jobs) -> None:
    manifest = single.issue(0, "--from", start_with_backup(single)).json
    single.release.replace_volume(0)
    start_with_backup(single)

    code, output = single.run(manifest)

    assert (code, "the manifest was made for" in output, colour(single)) == (1, True, "red")
    assert "knows of no restore" in single.issue(0, "--undo", code=1).err
    assert "has no old data" in single.issue(0, "--undo-to=before-restore-1", code=2).err


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_secured_cluster_is_recovered_from_one_volume(three: Jobs, tmp_path: Path) -> None:
    release, root = three.release, {"user": "root", "password": PASSWORDS["root"]}
    release.require_users(tmp_path / "users")
    release.start(0, 1, 2)
    with release.client(2, **root) as client:
        client.put("colour", "green")
    release.pods[2].stop(signal.SIGKILL)
    release.replace_volume(0)
    release.replace_volume(1)
    release.start(0, 1, 2)
    three.await_data(0, "is empty")
    three.await_data(2, "which has no leader")
    survivor = f"--from-node={release.pods.peer(2)}"

    assert "Run this command in" in three.issue(0, survivor, code=1).err
    three.restore(2, survivor)

    with release.client(0, **root) as client:
        assert client.value("colour") == "green"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_secured_pod_that_holds_lost_writes_is_restored_from_a_file(
    three: Jobs, tmp_path: Path
) -> None:
    release, pods = three.release, three.release.pods
    root = {"user": "root", "password": PASSWORDS["root"]}
    release.require_users(tmp_path / "users")
    release.start(0, 1, 2)
    with release.client(0, **root) as client:
        client.put("colour", "red")
    for number in (1, 2):
        pods[number].stop()
        shutil.copytree(pods.data(number), tmp_path / f"image-{number}")
    release.start(1, 2)
    assert [colour(three, number, **root) for number in range(3)] == ["red"] * 3
    with release.client(0, **root) as client:
        client.put("colour", "blue")
    pods[0].stop()
    for number in (1, 2):
        release.replace_volume(number)
        (tmp_path / f"image-{number}").rename(pods.data(number))
    release.start(1, 2)
    assert colour(three, 1, **root) == "red"
    release.start(0)
    kvorum = CommandLine(pods.url(1))
    kvorum.environ |= {"KVORUM_USER": "root", "KVORUM_PASSWORD_FILE": str(tmp_path / "users/root")}
    advice = "restore that copy on all nodes"
    eventually(advice, lambda: advice in kvorum("status", "--once", code=None).out)
    export = kvorum("export", "-", "--from", str(pods.data(0)), "--changes")
    assert "The histories parted after revision 1." in export.err

    backup = str(tmp_path / "lost.snapshot")
    CommandLine("")("snapshot", "save", backup, "--from", str(pods.data(0)))
    three.restore(1, "--from", backup)

    assert [colour(three, number, **root) for number in range(3)] == ["blue"] * 3


def test_a_node_that_cannot_start_waits_for_a_command(single: Jobs) -> None:
    release, backup = single.release, start_with_backup(single)
    release.pods[0].stop()
    (release.pods.data(0) / "identity.json").write_text("damaged")
    release.start(0)
    single.await_data(0, "cannot read")

    single.restore(0, "--from", backup)

    assert colour(single) == "green"


def test_an_open_peer_port_does_not_let_every_client_restore(single: Jobs, tmp_path: Path) -> None:
    release = single.release
    del release.settings["CLUSTER_SECRET_FILE"]
    release.require_users(tmp_path / "users")
    release.start(0)
    single.await_data(0, "replaces:  cluster")
    words = arguments_of(single.issue(0, f"--from={tmp_path}/any").json)
    query = {"request": words[words.index("--request") + 1], "attempt": "client"}

    host, port = release.pods.host(0), int(release.settings["RESTORE_PORT"])
    with socket.create_connection((host, port)) as connection:
        connection.sendall(b"GET http://[ HTTP/1.0\r\n\r\n")
        assert connection.recv(1) == b""

    assert httpx.post(f"http://{host}:{port}/claim", params=query).status_code == 403


def test_a_bootstrap_can_be_retried_and_fills_only_empty_nodes(single: Jobs) -> None:
    release, backup = single.release, start_with_backup(single)
    (release.directory / "request-bootstrap").write_text("true")
    code, output = single.bootstrap("--from", backup)
    assert (code, "a node has data" in output, colour(single)) == (0, True, "red"), output

    release.replace_volume(0)
    release.start(0)
    code, output = single.bootstrap("--from", f"{backup}.missing")
    assert (code, "delete this Job" in output) == (1, True), output
    assert "waits for the bootstrap Job" in release.pods[0].request("GET", "/readyz?verbose").text
    code, output = single.bootstrap("--from", backup)
    assert (code, "--undo" in output, colour(single)) == (0, False, "green"), output


@pytest.mark.parametrize("is_secured", [False, True])
def test_the_status_says_what_to_do_after_the_loss_of_all_volumes(
    single: Jobs, tmp_path: Path, *, is_secured: bool
) -> None:
    release, backup = single.release, start_with_backup(single)
    (release.directory / "request-bootstrap").write_text("true")
    if is_secured:
        release.require_users(tmp_path / "users")
    release.replace_volume(0)
    release.start(0)

    status = await_status(single, 0, "this node is empty")
    single.await_data(0, "is empty")
    single.follow_advice(status.replace("BACKUP", backup))

    assert "initial users" not in status
    access = {"user": "root", "password": PASSWORDS["root"]} if is_secured else {}
    with release.client(0, **access) as client:
        assert client.value("colour") == "green"


def test_an_undo_does_not_go_past_a_restore_that_replaced_nothing(single: Jobs) -> None:
    backup = start_with_backup(single)
    with single.release.client(0) as client:
        revision = client.put("colour", "blue").revision
    single.await_data(0, f"at revision {revision}")
    single.restore(0, "--from", backup)
    assert f"UTC, when it had reached revision {revision}\n" in single.issue(0, "--undo").err

    manifest = single.issue(0, "--from", f"{backup}.missing").json
    assert "has not run" in single.issue(0, "--undo", code=1).err
    assert single.run(manifest)[0] == 1
    single.release.pods[0].stop(signal.SIGKILL)
    single.release.start(0)
    single.await_data(0, "with 1 key")

    await_status(single, 0, f"logs job/{manifest['metadata']['name']}")
    rejection = single.issue(0, "--undo", code=1).err
    assert "failed at" in rejection
    single.restore(0, *re.search(r"--undo-to \w+", rejection)[0].split())
    assert colour(single) == "blue"
    assert "the last restore" not in await_status(single, 0, "the data was replaced")


@pytest.mark.parametrize("is_damaged", [False, True])
def test_an_undo_does_not_lower_a_revision_that_is_ahead_of_the_clock(
    single: Jobs, *, is_damaged: bool
) -> None:
    release, backup = single.release, start_with_backup(single)
    with patch("kvorum.cli.rollouts.restore.BUMP", 7 * 10**15):
        single.restore(0, "--from", backup)
    with release.client(0) as client:
        before = client.put("colour", "blue").revision
    if is_damaged:
        release.pods[0].stop()
        (release.pods.data(0) / "identity.json").write_text("damaged")
        release.start(0)
        single.await_data(0, "cannot read")

    single.restore(0, "--undo-to=before-restore-1")

    with release.client(0) as client:
        assert client.put("other", 1).revision > before


def test_the_restore_port_changes_without_a_restart(single: Jobs) -> None:
    release, backup = single.release, start_with_backup(single)

    (release.directory / "request-port").write_text(str(free_port()))
    single.await_data(0, "with 1 key")

    with socket.create_server((release.pods.host(0), int(release.settings["RESTORE_PORT"]))):
        single.restore(0, "--from", backup)
    assert colour(single) == "green"


@pytest.mark.timeout(300)
def test_a_repeated_upgrade_adds_the_members_that_a_restore_dropped(
    single: Jobs, monkeypatch: pytest.MonkeyPatch
) -> None:
    pods, backup = single.release.pods, start_with_backup(single)
    kvorum = CommandLine(pods.url(0))
    options = ("--replicas=3", "--members", pods.pattern, f"--rest-port={pods.rest_port}")
    kvorum("rollout", "before", *options)
    single.restore(0, "--from", backup)
    single.release.start(1, 2)

    monkeypatch.setenv("KVORUM_ROLLOUT_WANTED", "the same")
    monkeypatch.setenv("KVORUM_ROLLOUT_APPLIED", "the same")
    monkeypatch.setattr(
        "kvorum.cli.rollouts.before_and_after.may_exist", lambda address: address != pods.peer(3)
    )
    kvorum("rollout", "before", *options)

    assert [colour(single, number) for number in (1, 2)] == ["green"] * 2
