"""The current program restores and continues the continuous backups of released commits."""

from contextlib import closing
from pathlib import Path

import pytest

from kvorum.backup.files import time_text
from kvorum.client import Client
from tests.compat.released.answers import all_keys
from tests.compat.released.kept import AFTER_0_5, HERE, read, unpack
from tests.support.backup.following import await_revision, exported, following, offline
from tests.support.nodes import LocalCluster, NodeProcess
from tests.support.ports import shipped_ports

EXPECTED = read(AFTER_0_5 / "continuous-expected.json.xz")


@pytest.fixture
def format_1(tmp_path: Path) -> Path:
    return unpack(AFTER_0_5 / "continuous.tar.xz", tmp_path) / "continuous"


def test_format_1_is_restored(format_1: Path, tmp_path: Path) -> None:
    assert "verified" in offline("snapshot", "status", str(format_1)).out
    with closing(NodeProcess(tmp_path)) as node:
        node.environ["DATA_DIR"] = str(tmp_path / "restored")
        ran = offline(
            *("snapshot", "restore", str(format_1), "--data-dir", node.environ["DATA_DIR"]),
            *("--self-id", "Node-1", "--self-address", node.environ["SELF_ADDRESS"]),
            *("--other-nodes", ""),
        )
        assert "changed" not in ran.err, "the users are the latest"
        node.start()
        found = all_keys(node)
        assert found.keys() == {item["key"] for item in EXPECTED["keys"]}
        assert all(found[item["key"]] | item == found[item["key"]] for item in EXPECTED["keys"])
        with following(tmp_path / "log", node.url, format_1) as follower:
            follower.await_line("the cluster was restored from the timeline c00365f7b5af0469")
            await_revision(format_1, node.put("today", 1).json()["revision"])
            follower.stop()
    assert exported(format_1, "--prefix", "today") == {"today": 1}


def test_format_1_is_continued_without_a_new_full_backup(format_1: Path, tmp_path: Path) -> None:
    data = unpack(AFTER_0_5 / "continuous-data.tar.xz", tmp_path) / "data"
    members = EXPECTED["members"]["members"]
    first = [member["address"] for member in members if member["id"] == member["address"]]
    active = [member for member in members if member["active"]]
    before = exported(format_1, "--prefix", "idem")
    with shipped_ports(), closing(LocalCluster(tmp_path, len(active))) as cluster:
        for node, member in zip(cluster.nodes, active, strict=True):
            others = ",".join(each for each in first if each != member["address"])
            node.environ |= {"SELF_ADDRESS": member["address"], "OTHER_NODES": others}
            node.environ |= {"SELF_ID": member["name"], "DATA_DIR": str(data / member["name"])}
        cluster.start_all()
        with (
            Client(cluster.endpoints.split(",")) as client,
            following(
                tmp_path / "log", cluster.endpoints, format_1, "--full-every", "3650d"
            ) as job,
        ):
            job.await_line("resuming after revision 797")
            await_revision(format_1, client.put("idem", "today").revision)
            job.stop()
    [one] = offline("snapshot", "status", str(format_1), "-o", "json").json["ranges"]
    assert (one["fromRevision"], len(one["fullBackups"])) == (730, 1)
    assert exported(format_1, "--prefix", "idem") == {"idem": "today"}
    assert exported(format_1, "--prefix", "idem", "--until-revision", "797") == before


def test_format_2_is_restored(tmp_path: Path) -> None:
    target = unpack(HERE / "backup-2" / "continuous.tar.xz", tmp_path) / "continuous"
    assert {path.suffix for path in target.iterdir()} == {
        ".snapshot",
        ".changes",
        ".merged",
        ".origin",
    }
    status = offline("snapshot", "status", str(target)).out
    assert all(part in status for part in ("none: a gap", "was restored from", "verified"))
    for point in read(HERE / "backup-2" / "points.json.xz"):
        for until in (
            f"--until-revision={point['revision']}",
            f"--until={time_text(point['timeMs'])}",
        ):
            assert exported(target, until, "--prefix", "k") == {"k": point["value"]}
    assert exported(target, "--prefix", "k") == {"k": "after a restore"}
