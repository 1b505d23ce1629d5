"""An upgrade that skips a release stalls harmlessly, unless all nodes are stopped for it."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.cli.stdio import Exit
from tests.compat.released.answers import all_keys, ask
from tests.compat.released.kept import AFTER_0_7, PACKAGES, PEERS, Released
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import PodCluster
from tests.support.processes.restore_in_place import Release, save_backup
from tests.support.wait import eventually

pytestmark = pytest.mark.timeout(300)

PODS = (0, 1, 2)
UPGRADE_PATH = "must run release 0.8.0 or later"


def releases(*commits: Path, in_ci: Path | None = None):
    rows = [
        pytest.param(commit, id=commit.name, marks=() if commit == in_ci else pytest.mark.long)
        for commit in commits
    ]
    return pytest.mark.parametrize("old_release", rows, indirect=True)


@pytest.fixture
def pods(old_release: Released, tmp_path: Path) -> Iterator[PodCluster]:
    """Start a cluster of the old release, and write one key."""
    with PodCluster(tmp_path, len(PODS)) as cluster:
        for number in PODS:
            cluster.start(number, PYTHONPATH=str(old_release.path))
        cluster.await_ready(PODS)
        write(cluster, 2, "before")
        yield cluster


def write(pods: PodCluster, number: int, key: str) -> None:
    eventually(f"{key} is written", lambda: pods[number].put(key, 1).is_success)


def members(pods: PodCluster) -> list[tuple[str, str]]:
    return [(each["id"], each["role"]) for each in ask(pods[0], "/cluster/members")["members"]]


def await_rejection(pods: PodCluster, upgraded: int, old: int) -> None:
    """Wait until both pods have dialled each other, and logged the upgrade path."""
    for number in (upgraded, old):
        eventually(f"kv-{number} logs why", lambda node=pods[number]: UPGRADE_PATH in node.log)
    dialled = f"{pods.peer(old)}) {UPGRADE_PATH}"
    eventually(
        "the upgraded pod has dialled",
        lambda: any(
            dialled in line and "refused a peer" not in line
            for line in pods[upgraded].log.splitlines()
        ),
    )


@releases(*PACKAGES)
def test_status_shows_a_cluster_of_any_release(pods: PodCluster) -> None:
    status = CommandLine(pods.endpoints(PODS))
    eventually("status exits with 0", lambda: status("status", code=None).code == Exit.DONE)


@releases(*(commit for commit in PACKAGES if commit not in PEERS), in_ci=AFTER_0_7)
def test_a_rolling_upgrade_stalls_and_one_with_all_nodes_stopped_works(
    pods: PodCluster, old_release: Released, monkeypatch: pytest.MonkeyPatch
) -> None:
    founders = members(pods)
    assert pods[2].stop() == 0
    pods.start(2)
    await_rejection(pods, upgraded=2, old=0)
    probe = pods[2].request("GET", "/readyz")
    assert (probe.status_code, UPGRADE_PATH in probe.text) == (503, True), probe.text
    for endpoints in (pods.url(2), pods.endpoints(PODS)):
        status = CommandLine(endpoints)("status", "-o", "json", code=None)
        issues = {issue["kind"]: issue["text"] for issue in status.json["alarms"]}
        assert UPGRADE_PATH in issues["versions-differ"]
        assert "needs-recovery" not in issues
    write(pods, 0, "stalled")

    assert pods[2].stop() == 0
    pods[2].start(PYTHONPATH=str(old_release.path))
    assert (all_keys(pods[2]).keys(), members(pods)) == ({"before", "stalled"}, founders)

    monkeypatch.setenv("KVORUM_ROLLOUT_WANTED", "the chart's hook")
    monkeypatch.setattr(
        "kvorum.cli.rollouts.before_and_after.may_exist", lambda address: address == pods.peer(0)
    )
    place = ("--replicas", "3", "--members", pods.pattern, "--rest-port", str(pods.rest_port))
    hook = CommandLine(pods.url(0))("rollout", "before", *place, code=Exit.FAILED)
    assert UPGRADE_PATH in hook.err

    for number in PODS:
        assert pods[number].stop() == 0
    pods.start_founders()
    write(pods, 0, "after")
    assert members(pods) == founders
    for number in PODS:
        assert all_keys(pods[number]).keys() == {"before", "stalled", "after"}


@releases(AFTER_0_7)
def test_upgraded_pods_without_their_volumes_change_nothing(
    pods: PodCluster, old_release: Released, tmp_path: Path
) -> None:
    """The old leader replaces no member, and two empty pods form no second cluster."""
    founders = members(pods)
    for number in (2, 1):
        assert pods[number].stop() == 0
        pods.data(number).rename(tmp_path / f"volume-{number}")
        pods.start(number)
        await_rejection(pods, upgraded=number, old=0)
    for number in (2, 1):
        probe = pods[number].request("GET", "/readyz?startWaitMs=4000")
        assert probe.status_code == 503, probe.text
    for number in (2, 1):
        assert ask(pods[number], "/cluster/info")["info"]["lastIndex"] == 0
    for number in (2, 1):
        assert pods[number].stop() == 0
        shutil.rmtree(pods.data(number))
        (tmp_path / f"volume-{number}").rename(pods.data(number))
        pods.start(number, PYTHONPATH=str(old_release.path))
    pods.await_ready(PODS)
    assert (all_keys(pods[2]).keys(), members(pods)) == ({"before"}, founders)


@releases(AFTER_0_7)
def test_a_restore_job_leaves_an_old_pod_alone(old_release: Released, tmp_path: Path) -> None:
    with PodCluster(tmp_path, 1) as cluster:
        release = Release(cluster, tmp_path, 1)
        cluster[0].start(PYTHONPATH=str(old_release.path), **release.settings)
        backup = save_backup(cluster[0], tmp_path / "backup")
        write(cluster, 0, "since")
        code, output = release.restore("1/a", "--from", backup, "--timeout", "8s")
        assert (code, UPGRADE_PATH in output) == (1, True), output
        assert all_keys(cluster[0]).keys() == {"since"}
