"""Real nodes with cloned, rolled-back or damaged data stay out, and are repaired automatically."""

import json
import shutil
import signal
from contextlib import suppress
from pathlib import Path

import httpx
import pytest
from prometheus_client.parser import text_string_to_metric_families

from kvorum.mvcc.format_level import PROGRESS_LEVEL
from tests.support.cli.command_line import kvorum
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import free_port
from tests.support.wait import eventually


@pytest.fixture
def cluster(tmp_path):
    with ProcessCluster(tmp_path) as made:
        yield made


def start(cluster):
    """Start all nodes, and return the leader and the followers once progress is recorded."""
    cluster.start_all()
    leader = cluster.leader()
    eventually("the format is raised", lambda: metric(leader, "format_level") >= PROGRESS_LEVEL)
    return leader, *(node for node in cluster.nodes if node is not leader)


def data_of(node):
    return Path(node.environ["DATA_DIR"])


def copy_data(source, target):
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.sock"))


def metric(node, name):
    """Return a metric without labels, or -1 if the node does not report it."""
    with suppress(httpx.TransportError):
        families = text_string_to_metric_families(node.request("GET", "/metrics").text)
        found = [s.value for f in families for s in f.samples if s.name == f"kvorum_{name}"]
        return found[0] if found else -1
    return -1


def issues(node):
    found = node.request("GET", "/cluster/status").json()["findings"]
    return {each["kind"]: each["text"] for each in found}


def write(node, count):
    for number in range(count):
        assert node.put(f"order-{number}", number).status_code == 200


def damage_log(node):
    """Flip a bit in the first record of a stopped node's log, and return the file's content."""
    content = bytearray(node.wal.read_bytes())
    content[content.index(node.environ["SELF_ID"].encode())] ^= 1
    node.wal.write_bytes(content)
    return bytes(content)


def await_repair(node):
    eventually("the node is repaired", lambda: metric(node, "repairs_total") == 1, within_s=60)
    node.await_ready()
    (archive,) = data_of(node).glob("damaged-*")
    return archive


def test_a_clone_at_another_address_never_replaces_its_original(cluster, tmp_path):
    for number, node in enumerate(cluster.nodes, 2):
        # 127.2 resolves to 127.0.0.2 but is no IP literal, so peers accept address hints for it.
        port = node.environ["SELF_ADDRESS"].partition(":")[2]
        node.environ["SELF_ADDRESS"] = f"127.{number}:{port}"
        node.environ["LISTEN_ADDRESS"] = f"127.0.0.{number}:{port}"
    for node in cluster.nodes:
        node.environ["OTHER_NODES"] = ",".join(n.environ["SELF_ADDRESS"] for n in cluster.nodes)
    leader, original, third = start(cluster)
    port = original.environ["SELF_ADDRESS"].partition(":")[2]
    moved = {"LISTEN_ADDRESS": f"127.0.0.1:{port}", "REST_ADDRESS": f"localhost:{free_port()}"}
    clone = cluster.add(4, original.environ | moved | {"DATA_DIR": str(tmp_path / "clone")})
    copy_data(data_of(original), data_of(clone))
    clone.launch()

    eventually("the duplicate is reported", lambda: "duplicate-member" in issues(third))
    assert "old or cloned copy" in clone.readiness()
    assert 1 in (metric(leader, "duplicate_members"), metric(third, "duplicate_members"))
    status = kvorum("status", "--once", "--endpoint", third.url)
    assert status.returncode != 0
    assert f"two processes run as {original.environ['SELF_ID']}" in status.stdout

    original.stop()
    clone.stop()
    clone.launch()  # It is now the member's only process, and remembers its quarantine.
    eventually("the clone is reported", lambda: "not-serving" in issues(third))
    original.start()
    third.stop()
    write(leader, 3)
    assert (metric(original, "repairs_total"), metric(clone, "is_quarantined")) == (0, 1)
    assert not list(data_of(clone).glob("damaged-*"))


def test_an_old_disk_image_is_repaired_after_all_nodes_have_restarted(cluster, tmp_path):
    leader, member, third = start(cluster)
    copy_data(data_of(member), tmp_path / "image")
    write(member, 10)
    acknowledged = metric(leader, "last_index")
    member.stop(signal.SIGKILL)
    eventually("its progress is recorded", lambda: metric(third, "applied_index") > acknowledged)
    for node in (leader, third):
        node.stop(signal.SIGKILL)
    shutil.rmtree(data_of(member))
    copy_data(tmp_path / "image", data_of(member))
    for node in cluster.nodes:
        node.launch()

    archive = await_repair(member)
    assert "old or cloned copy" in json.loads((archive / "outdated.json").read_text())["reason"]
    assert "repairing this node" in member.log
    assert member.request("GET", "/key/order-9").json()["value"] == 9
    eventually("the cluster is healthy", lambda: not issues(third))


def test_a_damaged_log_is_repaired_once_a_day_and_only_with_a_majority(cluster):
    leader, member, third = start(cluster)
    write(leader, 3)
    third.stop()
    member.stop()
    segment, damaged = member.wal, damage_log(member)
    member.launch()

    eventually("the damage is reported", lambda: "damaged" in issues(leader).get("not-serving", ""))
    status = kvorum("status", "--once", "--endpoint", member.url)
    assert "its log is damaged" in status.stdout
    assert segment.name not in status.stdout
    assert segment.name in member.log
    assert "docs/runbooks/quarantined.md" in member.readiness()
    assert member.request("GET", "/key/order-0", params={"consistency": "stale"}).status_code == 503
    assert segment.read_bytes() == damaged

    third.launch()
    archive = await_repair(member)
    assert (archive / "wal" / segment.name).read_bytes() == damaged
    assert member.request("GET", "/key/order-2").json()["value"] == 2
    [notice] = member.request("GET", "/cluster/status").json()["notices"]
    assert (notice["kind"], notice["member"]) == ("repaired", member.environ["SELF_ID"])

    member.stop()
    damage_log(member)
    assert "damaged at byte" in member.refuses_to_start(AUTO_REPAIR="false")
    member.launch()
    reason = "repaired less than a day ago"
    eventually("the limit is reported", lambda: reason in issues(third).get("not-serving", ""))

    # The operator's replacement is not limited, and deletes no archive.
    leader, address = cluster.leader(), member.environ["SELF_ADDRESS"]
    for change in (("remove", member.environ["SELF_ID"], "--yes"), ("add", address)):
        changed = kvorum("member", *change, "--endpoint", leader.url)
        assert changed.returncode == 0, changed
    eventually("it starts over", lambda: metric(member, "repairs_total") == 2)
    assert len(list(data_of(member).glob("damaged-*"))) == 2


def test_a_damaged_node_without_peers_exits(tmp_path):
    node = NodeProcess(tmp_path)
    try:
        node.start()
        write(node, 3)
        node.stop()
        damaged = damage_log(node)
        assert "damaged at byte" in node.refuses_to_start()
        assert node.wal.read_bytes() == damaged
    finally:
        node.close()


def test_a_directory_that_is_away_costs_neither_the_process_nor_the_vote(cluster, tmp_path):
    leader, member, third = start(cluster)
    data_of(member).rename(tmp_path / "away")
    eventually(
        "it is reported", lambda: "put the directory back" in issues(leader).get("not-serving", "")
    )
    third.stop(signal.SIGKILL)
    (tmp_path / "away").rename(data_of(member))
    member.await_ready()
    write(member, 1)
    assert metric(member, "repairs_total") == 0


def test_the_last_copy_in_memory_holds_formation_and_is_saved_as_the_status_says(cluster, tmp_path):
    keeper, *others = start(cluster)
    write(keeper, 3)
    for node in cluster.nodes:
        shutil.rmtree(data_of(node))
    eventually("all stop", lambda: all(metric(n, "is_quarantined") == 1 for n in cluster.nodes))
    for node in others:
        node.stop()
        node.launch()

    name = keeper.environ["SELF_ID"]
    advice = f"{name} has it only in memory, so do not stop it"
    for node in cluster.nodes:
        eventually(
            "it advises",
            lambda node=node: (
                metric(node, "term") >= 0 and advice in issues(node).get("needs-recovery", "")
            ),
        )
    saved = kvorum(
        "snapshot",
        "save",
        str(tmp_path / "rescue"),
        "--stale",
        "--endpoint",
        keeper.url,
        "-o",
        "json",
    )
    assert json.loads(saved.stdout)["keys"] == 3
    assert [metric(node, "last_index") for node in others] == [0, 0]


def test_a_log_disk_that_is_not_mounted_is_neither_called_damaged_nor_repaired(cluster, tmp_path):
    _, member, _ = start(cluster)
    member.stop()
    wal = member.wal.parent
    wal.rename(tmp_path / "log-disk")
    wal.mkdir()
    member.launch()

    eventually("it is quarantined", lambda: metric(member, "is_quarantined") == 1)
    assert "its wal/ is empty or missing" in member.readiness()
    assert "log is damaged" not in member.log
    assert "It is not repaired, because its own files may be on a disk" in member.log

    member.stop()
    (tmp_path / "log-disk").replace(wal)
    member.start()
    assert metric(member, "repairs_total") == 0
