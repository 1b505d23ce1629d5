"""`kvorum rollout restore` against real nodes, which follow a request file as pods do."""

import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path
from shutil import rmtree
from unittest.mock import patch

import httpx
import pyrage
import pytest

from kvorum.client import Client
from kvorum.restore import job
from kvorum.storage.layout import MISMATCH
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess, PodCluster
from tests.support.processes.restore_in_place import PASSWORDS, Release, save_backup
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
    pods = three.pods
    three.start(0, 1, 2)
    with three.client(0) as client:
        client.put("colour", "green")
        backup = save_backup(pods[0], tmp_path / "backup")
        last_revision = client.put("colour", "mistake").revision

        code, output = three.restore("1/a", "--from-node", pods.peer(1))
        assert (code, "has a leader" in output) == (1, True), output
        request = f"1@{three.token(0)}/b"
        code, output = three.restore(request, "--from", backup)
        assert (code, "is complete" in output, "deprecated" in output) == (0, True, True), output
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

    # A later sync, with a new volume and without the backup, changes nothing.
    Path(backup).unlink()
    three.replace_volume(2)
    three.start(2)
    code, output = three.restore(request, "--from", backup)
    assert (code, "loading" in output, "does not run again" in output) == (0, False, True), output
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
    code, output = three.restore(f"2@{three.token(2)}/c", "--from-node", pods.peer(2))
    assert (code, output.count("WRONG DATA")) == (0, 1), output
    with three.client(0) as client:
        assert (client.value("colour"), client.value("after")) == ("blue", "the backup")


def test_old_requests_never_replace_the_data_even_after_all_volumes_were_lost(
    single: Release, tmp_path: Path
) -> None:
    node, old = single.pods[0], str(tmp_path / "old")
    single.start(0)
    node.await_ready()
    assert single.restore("failed/a", "--from", old)[0] == 1
    save_backup(node, tmp_path / "old")
    assert single.restore("failed/a", "--from", old)[0] == 1, "a retry needs a new ID"
    assert single.restore("done/a", "--from", old)[0] == 0
    with single.client(0) as client:
        client.put("colour", "green")
    new = save_backup(node, tmp_path / "new")
    other_cluster = single.token(0)
    single.replace_volume(0)
    single.request_file.write_text("latest/b")
    single.start(0)
    assert single.restore("latest/b", "--from", new)[0] == 0

    for request, code in (("failed/a", 1), ("done/a", 0), ("unseen@0123456789abcdef/a", 1)):
        assert single.restore(request, "--from", old)[0] == code, request
    assert single.restore(f"unseen@{other_cluster}/a", "--from", old)[0] == 1
    with single.client(0) as client:
        assert client.value("colour") == "green"


@pytest.mark.long
@pytest.mark.timeout(300)
def test_a_voter_that_loses_its_staged_data_joins_the_restored_cluster(
    three: Release, tmp_path: Path
) -> None:
    three.start(0, 1, 2)
    with three.client(0) as client:
        client.put("colour", "green")
    backup, switch = save_backup(three.pods[0], tmp_path / "backup"), job._Agents.switch

    def switch_and_lose_a_volume(agents: object, node: str, cluster_id: str) -> None:
        switch(agents, node, cluster_id)
        if node == three.pods.peer(0):
            three.replace_volume(2)
            three.start(2)

    with patch.object(job._Agents, "switch", switch_and_lose_a_volume):
        code, output = three.restore("1/a", "--from", backup)

    assert (code, "do not expire" in output) == (0, True), output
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
    token = json.loads(owner.shown("status", "-o", "json")[0])["restoreReplaces"]
    assert not token.startswith("unknown")
    assert three.restore(f"1@{token}/a", "--from-node", three.pods.peer(2))[0] == 0


def test_a_new_release_waits_for_its_backup_and_gets_the_initial_users(
    single: Release, tmp_path: Path
) -> None:
    node = single.pods[0]
    single.start(0)
    with single.client(0) as client:
        client.put("colour", "green")
    backup = save_backup(node, tmp_path / "backup")
    (tmp_path / "damaged").write_bytes(Path(backup).read_bytes()[:-9])
    single.replace_volume(0)
    single.require_users(tmp_path / "users")
    single.request_file.write_text("1/a")
    single.start(0)

    code, output = single.restore("1/a", "--from", str(tmp_path / "damaged"))
    assert (code, "No data was changed" in output) == (1, True), output
    code, output = single.restore("1/a", "--wait")
    assert (code, "damaged" in output) == (1, True), output
    assert "waits for restore 1" in node.request("GET", "/readyz?verbose").text
    agent = f"http://{single.pods.host(0)}:{single.settings['RESTORE_PORT']}"
    assert httpx.get(f"{agent}/backup?request=1/a").status_code == 403, "no cluster secret"

    code, output = single.restore("2/a", "--from", backup)
    assert code == 0, output
    with single.client(0, user="root", password=PASSWORDS["root"]) as client:
        assert client.value("colour") == "green"
    assert node.request("GET", "/key/colour").status_code == 401
    assert node.request("GET", "/snapshot", auth=("jobs", PASSWORDS["jobs"])).status_code == 200


def test_a_node_that_cannot_start_is_restored_from_an_etcd_snapshot(single: Release) -> None:
    node, identity = single.pods[0], Path("identity.json")
    single.pods.data(0).mkdir()
    (single.pods.data(0) / identity).write_text("damaged")
    single.request_file.write_text("1/a")
    single.start(0)
    eventually("the node has failed", lambda: "waits to be restored" in node.log)

    code, output = single.restore("1/a", "--from", str(ETCD_SNAPSHOT))
    assert (code, "restore.users=none" in output) == (1, True), output
    code, output = single.restore("1/b", "--from", str(ETCD_SNAPSHOT), "--users", "none")

    assert code == 0, output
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
        options = ("--from", str(target), "--identity-dir", str(keys))
        options += ("--until-revision", str(revision))

        code, output = single.restore("1/a", *options)
        assert (code, "with restore.identitySecret" in output) == (1, True), output
        (keys / "key.txt").write_text(str(pyrage.x25519.Identity.generate()))
        code, output = single.restore("2/a", *options)
        assert (code, "another key" in output) == (1, True), output
        assert client.value("colour", None) is None
        (keys / "key.txt").write_text(str(key))
        code, output = single.restore("3/a", *options)

        assert (code, "can be deleted" in output) == (0, True), output
        assert client.value("colour") == "green"
        assert cluster_uid(single.pods[0]) == uid
        restorable(client, client.put("after", "the restore").revision)
        kvorum("snapshot", "status", str(target), "--identity", str(keys / "key.txt"))


@pytest.mark.long
def test_a_restore_frees_the_previous_store(single: Release, tmp_path: Path) -> None:
    node, store_mib = single.pods[0], 40
    single.start(0)
    node.await_ready()
    empty = save_backup(node, tmp_path / "empty")

    def resident_mib() -> int:
        pages = int(Path(f"/proc/{node.process.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE") >> 20

    limit_mib = resident_mib() + store_mib
    for number in range(store_mib):
        node.put(f"key{number}", "x" * 1_000_000).raise_for_status()

    assert single.restore("1/a", "--from", empty)[0] == 0
    eventually("the memory is free", lambda: resident_mib() < limit_mib, within_s=60)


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
