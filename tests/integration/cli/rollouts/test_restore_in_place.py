"""What real nodes do during and after a restore by a Job: with lost volumes, users and keys."""

import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path
from shutil import copy, rmtree
from unittest.mock import patch

import httpx
import pyrage
import pytest

from kvorum.client import Client, Unavailable
from kvorum.restore.in_place import job
from kvorum.storage.layout import MISMATCH
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess, PodCluster
from tests.support.processes.restore_in_place import PASSWORDS, Release, save_backup
from tests.support.processes.restore_jobs import Jobs, arguments_of
from tests.support.wait import eventually

ETCD_SNAPSHOT = Path(__file__).parents[3] / "compat/etcd/snapshots/3.5.16.db.gz"


def release_of(size: int, directory: Path) -> Iterator[Release]:
    with PodCluster(directory, size) as pods:
        yield Release(pods, directory, size)


@pytest.fixture
def three(tmp_path: Path) -> Iterator[Release]:
    yield from release_of(3, tmp_path)


@pytest.fixture
def single(tmp_path: Path) -> Iterator[Release]:
    yield from release_of(1, tmp_path)


def cluster_uid(node: NodeProcess) -> str:
    return node.request("GET", "/keys").headers["kvorum-cluster"].partition(":")[2]


def await_status(pods: PodCluster, number: int, text: str) -> None:
    kvorum = CommandLine(pods.url(number))
    eventually(f"the status says {text}", lambda: text in kvorum.shown("status", "--once")[0])


@pytest.mark.timeout(300)
def test_a_cluster_is_restored_once_and_recovered_from_one_volume(
    three: Release, tmp_path: Path
) -> None:
    pods, jobs = three.pods, Jobs(three)
    three.start(0, 1, 2)
    with three.client(0) as client:
        client.put("colour", "green")
        backup = save_backup(pods[0], tmp_path / "backup")
        last_revision = client.put("colour", "mistake").revision

        jobs.await_data(0, "with 1 key")
        code, output = jobs.run(jobs.manifest(0, "--from-node", pods.peer(1)))
        assert (code, "has a leader" in output) == (1, True), output
        manifest = jobs.manifest(0, "--from", backup)
        code, output = jobs.run(manifest)
        assert (code, "is complete" in output) == (0, True), output
        pods.await_ready(range(3))
        assert client.value("colour") == "green"
        assert client.put("colour", "blue").revision > last_revision
    for number in range(3):
        assert (pods.data(number) / "before-restore-1" / "wal").is_dir()

    # A node that returns with its data from before the restore rejoins without a Job.
    pods[2].stop(signal.SIGKILL)
    (pods.data(2) / "before-restore-1").rename(tmp_path / "old volume")
    rmtree(pods.data(2))
    (tmp_path / "old volume").rename(pods.data(2))
    three.start(2)
    eventually("it has rejoined", (pods.data(2) / "before-restore-1").is_dir, within_s=60)
    with three.client(2) as client:
        assert client.value("colour") == "blue"

    # The saved manifest, with a new volume and without the backup, changes nothing.
    Path(backup).unlink()
    three.replace_volume(2)
    three.start(2)
    code, output = jobs.run(manifest)
    assert (code, "loading" in output, "does not run again" in output) == (1, False, True), output
    with three.client(2) as client:
        assert client.value("colour") == "blue"
        client.put("after", "the backup")

    # The two empty nodes are a majority, but form no cluster.
    three.replace_volume(0)
    three.replace_volume(1)
    three.start(0, 1)
    for number in range(3):
        await_status(pods, number, "restore-on-kubernetes")
    (pods.data(2) / MISMATCH).write_text("unreadable")
    output = jobs.restore(2, "--from-node", pods.peer(2))
    assert output.count("WRONG DATA") == 1, output
    with three.client(0) as client:
        assert (client.value("colour"), client.value("after")) == ("blue", "the backup")


def test_old_requests_never_replace_the_data_even_after_all_volumes_were_lost(
    single: Release, tmp_path: Path
) -> None:
    node, old, jobs = single.pods[0], str(tmp_path / "old"), Jobs(single)
    single.start(0)
    jobs.await_data(0, "replaces:  cluster")
    failed, done, unseen = (jobs.manifest(0, "--from", old) for _ in range(3))
    assert jobs.run(failed)[0] == 1
    save_backup(node, tmp_path / "old")
    assert jobs.run(failed)[0] == 1, "a retry needs a new manifest"
    assert jobs.run(done)[0] == 0
    with single.client(0) as client:
        client.put("colour", "green")
    new = save_backup(node, tmp_path / "new")
    jobs.await_data(0, "with 1 key")
    of_lost_cluster = jobs.manifest(0, "--from", old)
    single.replace_volume(0)
    (tmp_path / "request-bootstrap").write_text("true")
    single.start(0)
    assert jobs.bootstrap("--from", new)[0] == 0

    for manifest in (failed, done, unseen, of_lost_cluster):
        code, output = jobs.run(manifest)
        assert (code, "loading" in output) == (1, False), output
    with single.client(0) as client:
        assert client.value("colour") == "green"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_voter_that_loses_its_staged_data_joins_the_restored_cluster(
    three: Release, tmp_path: Path
) -> None:
    jobs = Jobs(three)
    three.start(0, 1, 2)
    with three.client(0) as client:
        client.put("colour", "green")
    jobs.await_data(0, "with 1 key")
    backup, switch = save_backup(three.pods[0], tmp_path / "backup"), job._Agents.switch

    def switch_and_lose_a_volume(agents: object, node: str, cluster_id: str) -> None:
        switch(agents, node, cluster_id)
        if node == three.pods.peer(0):
            three.replace_volume(2)
            three.start(2)

    with patch.object(job._Agents, "switch", switch_and_lose_a_volume):
        jobs.restore(0, "--from", backup)

    with three.client(2) as client:
        assert client.value("colour") == "green"
    await_status(three.pods, 2, "3 of 3 voters healthy")


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_secured_cluster_that_lost_two_volumes_says_how_to_recover(
    three: Release, tmp_path: Path
) -> None:
    three.require_users(tmp_path / "users")
    three.start(0, 1, 2)
    with three.client(2, user="root", password=PASSWORDS["root"]) as client:
        client.put("colour", "green")
    three.pods[2].stop(signal.SIGKILL)
    three.replace_volume(0)
    three.replace_volume(1)
    three.start(0, 1, 2)
    names = [three.pods[number].environ["SELF_ID"] for number in range(3)]

    await_status(three.pods, 0, f"empty data directory: {names[0]}, {names[1]})")
    await_status(three.pods, 1, f"{names[2]} has the newest data")
    owner = CommandLine("")
    owner.environ = {"DATA_DIR": str(three.pods.data(2))}
    eventually("it advises", lambda: "restore-on-kubernetes" in owner.shown("status", "--once")[0])


def test_a_new_release_waits_for_its_backup_and_gets_the_initial_users(
    single: Release, tmp_path: Path
) -> None:
    node, jobs = single.pods[0], Jobs(single)
    single.start(0)
    with single.client(0) as client:
        client.put("colour", "green")
    backup = save_backup(node, tmp_path / "backup")
    (tmp_path / "damaged").write_bytes(Path(backup).read_bytes()[:-9])
    single.replace_volume(0)
    single.require_users(tmp_path / "users")
    (tmp_path / "request-bootstrap").write_text("true")
    single.start(0)

    code, output = jobs.bootstrap("--from", str(tmp_path / "damaged"))
    assert (code, "No data was changed" in output) == (1, True), output
    code, output = jobs.bootstrap("--wait", "--timeout=1s")
    assert (code, "no Job has restored the cluster yet" in output) == (1, True), output
    assert "waits for the bootstrap Job" in node.request("GET", "/readyz?verbose").text
    agent = f"http://{single.pods.host(0)}:{single.settings['RESTORE_PORT']}"
    assert httpx.get(f"{agent}/backup?request=1/command").status_code == 403, "no cluster secret"

    code, output = jobs.bootstrap("--from", backup)
    assert code == 0, output
    assert jobs.bootstrap("--wait")[0] == 0
    with single.client(0, user="root", password=PASSWORDS["root"]) as client:
        assert client.value("colour") == "green"
    assert node.request("GET", "/key/colour").status_code == 401
    assert node.request("GET", "/snapshot", auth=("jobs", PASSWORDS["jobs"])).status_code == 200


def test_a_node_that_cannot_start_is_restored_from_an_etcd_snapshot(single: Release) -> None:
    node, identity = single.pods[0], Path("identity.json")
    single.pods.data(0).mkdir()
    (single.pods.data(0) / identity).write_text("damaged")
    jobs, snapshot = Jobs(single), copy(ETCD_SNAPSHOT, single.directory)
    single.start(0)
    eventually("the node has failed", lambda: "waits to be restored" in node.log)

    code, output = jobs.run(jobs.manifest(0, "--from", snapshot))
    assert (code, "--users none" in output) == (1, True), output
    jobs.restore(0, "--from", snapshot, "--users", "none")

    with single.client(0) as client:
        assert client.count(prefix="")
    assert (single.pods.data(0) / "before-restore-1" / identity).read_text() == "damaged"


@pytest.mark.long
def test_a_delete_is_undone_from_an_encrypted_backup_that_keeps_running(
    single: Release, tmp_path: Path
) -> None:
    key, keys, target = pyrage.x25519.Identity.generate(), tmp_path / "keys", tmp_path / "backups"
    keys.mkdir()
    target.mkdir()
    jobs = Jobs(single)
    single.start(0)
    follow = ("backup", str(target), "--follow", "--max-lag", "1s")
    kvorum = CommandLine(single.pods.url(0))

    def restorable(client: Client, revision: int) -> None:
        def is_stored() -> bool:
            return client.value("_backups/continuous", {"revision": 0})["revision"] >= revision

        eventually(f"revision {revision} is backed up", is_stored, within_s=90)

    with single.client(0) as client, kvorum.started(*follow, "--encrypt-to", str(key.to_public())):
        restorable(client, 1)
        uid = cluster_uid(single.pods[0])
        revision = client.put("colour", "green").revision
        client.delete("colour")
        restorable(client, revision + 1)

        def restore() -> tuple[int, str]:
            manifest = jobs.manifest(0, "--from", str(target), "--until-revision", str(revision))
            arguments_of(manifest).extend(["--identity-dir", str(keys)])
            return jobs.run(manifest)

        code, output = restore()
        assert (code, "with --identity-secret" in output) == (1, True), output
        (keys / "key.txt").write_text(str(pyrage.x25519.Identity.generate()))
        code, output = restore()
        assert (code, "another key" in output) == (1, True), output
        assert client.value("colour", None) is None
        (keys / "key.txt").write_text(str(key))
        code, output = restore()

        assert (code, "can be deleted" in output) == (0, True), output
        assert client.value("colour") == "green"
        assert cluster_uid(single.pods[0]) == uid
        restorable(client, client.put("after", "the restore").revision)
        kvorum("snapshot", "status", str(target), "--identity", str(keys / "key.txt"))


@pytest.mark.long
def test_a_restore_frees_the_previous_store(single: Release, tmp_path: Path) -> None:
    node, store_mib, jobs = single.pods[0], 40, Jobs(single)
    single.start(0)
    node.await_ready()
    empty = save_backup(node, tmp_path / "empty")

    def resident_mib() -> int:
        pages = int(Path(f"/proc/{node.process.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") >> 20

    limit_mib = resident_mib() + store_mib
    for number in range(store_mib):
        node.put(f"key{number}", "x" * 1_000_000).raise_for_status()

    jobs.restore(0, "--from", empty)
    eventually("the memory is free", lambda: resident_mib() < limit_mib, within_s=60)


def test_a_node_takes_no_request_that_is_not_a_command(single: Release) -> None:
    jobs = Jobs(single)
    single.start(0)
    jobs.await_data(0, "replaces:  cluster")
    manifest = jobs.manifest(0, "--from", save_backup(single.pods[0], single.directory / "backup"))
    words = [word.replace("/command", "/point") for word in arguments_of(manifest)]
    arguments_of(manifest)[:] = [re.sub("^--timeout=.*", "--timeout=1s", word) for word in words]

    code, output = jobs.run(manifest)

    assert (code, "is not from `kvorum rollout restore-job`" in output) == (1, True), output


def test_a_majority_of_new_nodes_waits_for_the_rest(three: Release) -> None:
    fast = {"BROADCAST_TIME_MS": "20", "MIN_ELECTION_TIMEOUT_MS": "100"}
    three.settings |= {**fast, "MAX_ELECTION_TIMEOUT_MS": "200"}
    three.start(1, 2)
    for number in (1, 2):
        node = three.pods[number]
        eventually("the two are connected", lambda node=node: "connected to peer" in node.log)

    response = three.pods[1].request("GET", "/readyz?verbose&startWaitMs=1500")

    assert response.status_code == 503
    assert f"waiting for {three.pods.peer(0)}" in response.text
    three.start(0)
    three.pods.await_ready(range(3))


def test_a_token_that_is_revoked_during_a_restore_stays_revoked(
    single: Release, tmp_path: Path
) -> None:
    jobs, backup, stage = Jobs(single), tmp_path / "backup", job._Agents.stage
    single.require_users(tmp_path / "users")
    single.start(0)
    with single.client(0, user="root", password=PASSWORDS["root"]) as root:
        leaked = [root.users.tokens.create("leaked")]
        with root.cluster.snapshot() as download:
            backup.write_bytes(b"".join(download))

        def revoke_and_stage(agents: job._Agents, node: str) -> None:
            if leaked:
                root.users.tokens.revoke(leaked.pop().id)
            stage(agents, node)

        with patch.object(job._Agents, "stage", revoke_and_stage):
            log = jobs.restore(0, "--from", str(backup))

    with single.client(0, user="root", password=PASSWORDS["root"]) as root:
        assert "leaked" not in [token.name for token in root.users.tokens.list()]
    assert log.count("loading the data") == 2


def test_no_change_of_users_is_acknowledged_while_the_voters_switch(
    three: Release, tmp_path: Path
) -> None:
    backup, switch = tmp_path / "backup", job._Agents.switch
    three.require_users(tmp_path / "users")
    three.start(0, 1, 2)
    with three.client(2, user="root", password=PASSWORDS["root"]) as root:
        leaked = [root.users.tokens.create("leaked")]
        with root.cluster.snapshot() as download:
            backup.write_bytes(b"".join(download))

        def revoke_and_switch(agents: job._Agents, node: str, cluster_id: str) -> None:
            if leaked:
                with pytest.raises(Unavailable, match="a restore is replacing"):
                    root.users.tokens.revoke(leaked.pop().id, timeout_s=3)
                assert root.users.tokens.login("root", PASSWORDS["root"]).text
            switch(agents, node, cluster_id)

        with patch.object(job._Agents, "switch", revoke_and_switch):
            Jobs(three).restore(0, "--from", str(backup))

    assert not leaked
    with three.client(2, user="root", password=PASSWORDS["root"]) as root:
        assert root.users.tokens.revoke_all("root").ended


@pytest.mark.parametrize("is_running", [True, False])
def test_a_restore_keeps_the_users_of_the_cluster(
    single: Release, tmp_path: Path, is_running: bool
) -> None:
    node, jobs, backup = single.pods[0], Jobs(single), tmp_path / "backup"
    single.require_users(tmp_path / "users")
    single.start(0)
    with single.client(0, user="root", password=PASSWORDS["root"]) as root:
        root.put("colour", "green")
        leaked = root.users.tokens.create("leaked")
        with root.cluster.snapshot() as download:
            backup.write_bytes(b"".join(download))
        root.users.tokens.revoke(leaked.id)
        new = root.users.tokens.create("new")
        root.delete("colour")
    if not is_running:
        node.stop()
        node.environ["SELF_ID"] = "another"  # The directory is readable, but not its own.
        single.start(0)
        eventually("the node has failed", lambda: "waits to be restored" in node.log)

    jobs.restore(0, "--from", str(backup))

    with single.client(0, token=new.text) as client:
        assert client.value("colour") == "green"
        assert [token.name for token in client.users.tokens.list()] == ["new"]
