"""The current program restores and continues the continuous backups of released commits."""

from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from kvorum.backup.files import time_text
from kvorum.cli.stdio import Exit
from kvorum.client import Client
from kvorum.mvcc.format_level import RETENTION_LEVEL
from tests.compat.released.answers import all_keys, ask
from tests.compat.released.kept import HERE, LAST_RELEASE, read, unpack
from tests.support.backup.following import await_revision, exported, following, offline
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess, ProcessCluster
from tests.support.processes.ports import shipped_ports
from tests.support.sampling import sampled

WITH_A_BACKUP = sorted(file.parent for file in HERE.glob("*/continuous-data.tar.xz"))
IN_CI = (HERE / "after-0.5.0", LAST_RELEASE)
"""One release for each format of the backup."""


@pytest.fixture(
    params=sampled(WITH_A_BACKUP, IN_CI, others=pytest.mark.long), ids=lambda commit: commit.name
)
def commit(request: pytest.FixtureRequest) -> Path:
    found: Path = request.param
    return found


@pytest.fixture
def expected(commit: Path) -> Any:
    return read(commit / "continuous-expected.json.xz")


@pytest.fixture
def target(commit: Path, tmp_path: Path) -> Path:
    return unpack(commit / "continuous.tar.xz", tmp_path) / "continuous"


def assert_has_keys(node: NodeProcess, expected: Any) -> None:
    found = all_keys(node)
    assert found.keys() == {item["key"] for item in expected["keys"]}
    assert all(found[item["key"]] | item == found[item["key"]] for item in expected["keys"])


def assert_has_history(node: NodeProcess, expected: Any) -> None:
    """Compare the changes of the settings, which are recorded from 0.10.0 on."""
    if "history" in expected:
        found = ask(node, "/history/changes?prefix=shop/settings/")["items"]
        for now, then in zip(found, expected["history"], strict=True):
            assert {name: now[name] for name in then} == then


def assert_retains_history(node: NodeProcess, expected: Any) -> None:
    """Check the declaration of the settings, which is recorded from 0.11.0 on."""
    store = expected["info"]["store"]
    if store["formatLevel"] >= RETENTION_LEVEL:
        [declared] = ask(node, "/retention")["items"]
        assert (declared["prefix"], declared["startReason"]) == ("shop/settings/", "declared")
        assert declared["changes"] == len(expected["history"])
        compacted = ask(node, "/cluster/info")["store"]["compactedRevision"]
        assert compacted >= expected["history"][0]["revision"], "only retention has these changes"


def assert_has_changesets(node: NodeProcess, expected: Any) -> None:
    """Compare the changesets of the deployments, which are recorded from 0.15.0 on."""
    if "changesets" in expected:
        arguments = ("history", "--prefix", "deploy/", "--changesets", "-o", "json")
        found = CommandLine(node.url)(*arguments).json["changesets"]
        for now, then in zip(found, expected["changesets"]["changesets"], strict=True):
            assert {name: now[name] for name in then} == then


def assert_has_team(node: NodeProcess, expected: Any) -> None:
    """Compare a folder's quota and its own history, which are recorded from 0.16.0 on."""
    if "team" in expected:
        arguments = ("history", "--prefix", "team/", "--changesets", "-o", "json")
        changesets = CommandLine(node.url)(*arguments).json["changesets"]
        for name, found in (("changesets", changesets), ("quotas", ask(node, "/quotas")["items"])):
            for now, then in zip(found, expected["team"][name], strict=True):
                assert {field: now[field] for field in then} == then


def ranges(target: Path) -> Any:
    return offline("snapshot", "status", str(target), "-o", "json").json["ranges"]


def test_a_released_backup_is_restored(target: Path, expected: Any, tmp_path: Path) -> None:
    assert "verified" in offline("snapshot", "status", str(target)).out
    with closing(NodeProcess(tmp_path)) as node:
        node.environ["DATA_DIR"] = str(tmp_path / "restored")
        ran = offline(
            *("snapshot", "restore", str(target), "--data-dir", node.environ["DATA_DIR"]),
            *("--self-id", "Node-1", "--self-address", node.environ["SELF_ADDRESS"]),
            *("--other-nodes", ""),
        )
        assert "changed" not in ran.err, "the users are the latest"
        node.start()
        assert_has_keys(node, expected)
        with following(tmp_path / "log", node.url, target) as follower:
            follower.await_line("the cluster was restored from the timeline c00365f7b5af0469")
            await_revision(target, node.put("today", 1).json()["revision"])
            follower.stop()
    assert exported(target, "--prefix", "today") == {"today": 1}


def test_a_released_backup_is_continued_without_a_new_full_backup(
    commit: Path, target: Path, expected: Any, tmp_path: Path
) -> None:
    data = unpack(commit / "continuous-data.tar.xz", tmp_path) / "data"
    members = expected["members"]["members"]
    first = [member["address"] for member in members if member["id"] == member["address"]]
    active = [member for member in members if member["active"] is not False]
    revision, first_backup = (
        expected["info"]["store"]["revision"],
        ranges(target)[0]["fromRevision"],
    )
    before = exported(target, "--prefix", "idem")
    with shipped_ports(), closing(ProcessCluster(tmp_path, len(active))) as cluster:
        for node, member in zip(cluster.nodes, active, strict=True):
            others = ",".join(each for each in first if each != member["address"])
            node.environ |= {"SELF_ADDRESS": member["address"], "OTHER_NODES": others}
            node.environ |= {"SELF_ID": member["name"], "DATA_DIR": str(data / member["name"])}
        cluster.start_all()
        for node in cluster.nodes:
            assert_has_keys(node, expected)
            assert_has_history(node, expected)
            assert_retains_history(node, expected)
            assert_has_changesets(node, expected)
            assert_has_team(node, expected)
        with (
            Client(cluster.endpoints.split(",")) as client,
            following(tmp_path / "log", cluster.endpoints, target, "--full-every", "3650d") as job,
        ):
            job.await_line(f"resuming after revision {revision}")
            await_revision(target, client.put("idem", "today").revision)
            job.stop()
    [one] = ranges(target)
    assert (one["fromRevision"], len(one["fullBackups"])) == (first_backup, 1)
    assert exported(target, "--prefix", "idem") == {"idem": "today"}
    assert exported(target, "--prefix", "idem", "--until-revision", str(revision)) == before


def test_format_2_with_gaps_merges_and_restores_is_read(tmp_path: Path) -> None:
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


def test_a_supplement_makes_a_restore_supersede_a_late_segment(tmp_path: Path) -> None:
    target = unpack(HERE / "backup-2" / "supplement.tar.xz", tmp_path) / "continuous"
    status = offline("snapshot", "status", str(target), "-o", "json").json
    assert (status["verified"], status["problems"]) == (True, [])
    old, new = status["ranges"]
    assert new["restoredFrom"] == old["timeline"]
    assert exported(target, "--prefix", "k") == {"k": "restored"}
    assert exported(target, "--chain", old["timeline"], "--prefix", "k") == {"k": "stored late"}

    for supplement in target.glob("*-timeline-*-*.origin"):
        supplement.unlink()
    offline("export", "--from", str(target), code=Exit.USAGE)  # It now requires --chain.
