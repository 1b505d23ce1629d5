"""A restore during an upgrade replaces the data of all pods or of none, and only if it names it."""

import os
import subprocess
import sys
import time
from pathlib import Path
from unittest.mock import patch

import pytest

from kvorum.restore import job
from kvorum.schemas.replace_token import LIFETIME_S, ReplaceToken
from tests.compat.released.kept import AFTER_0_7, V_0_6, Released
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.nodes import PodCluster
from tests.support.restore_in_place import Release, save_backup

pytestmark = pytest.mark.timeout(300)

OTHER = "0123456789abcdef"
"""The ID or UID of another cluster."""

each_release = pytest.mark.parametrize(
    "old_release", [V_0_6, AFTER_0_7], indirect=True, ids=lambda commit: commit.name
)


class Backup:
    """A backup of the cluster, which has received further writes since."""

    def __init__(self, mixed: MixedCluster) -> None:
        self._mixed, self._keys = mixed, dict(mixed.written)
        self.file = save_backup(mixed.pods[0], mixed.directory / "backup")
        mixed.write(0)

    def assert_rejected(self, request: str, reason: str) -> str:
        """Run this version's Job, which must fail and change nothing. Return its output."""
        code, output = self._mixed.restore(request, "--from", self.file)
        assert (code, reason in output, "No data was changed" in output) == (1, True, True), output
        self.assert_unused()
        return output

    def assert_unused(self) -> None:
        self._mixed.assert_intact()
        assert not list(self._mixed.directory.glob("node-*/data/before-restore-*"))

    def assert_restored(self, request: str) -> str:
        """Run this version's Job, which must restore all pods, and only once. Return its output."""
        mixed = self._mixed
        code, output = mixed.restore(request, "--from", self.file)
        assert (code, "is complete" in output) == (0, True), output
        mixed.written = dict(self._keys)
        mixed.assert_intact()
        code, again = mixed.restore(request, "--from", self.file)
        assert (code, "does not run again" in again) == (0, True), again
        mixed.assert_intact()
        for number in PODS:
            kept = mixed.pods.data(number).glob("before-restore-*")
            assert [directory.name for directory in kept] == ["before-restore-1"]
        return output


@pytest.mark.parametrize("old_release", [V_0_6], indirect=True, ids=[V_0_6.name])
def test_a_failure_that_a_pod_of_0_6_remembers_does_not_fail_the_next_request(
    old_release: Released, tmp_path: Path
) -> None:
    with PodCluster(tmp_path, 1) as pods:
        release = Release(pods, tmp_path, 1)
        pods[0].environ["PYTHONPATH"] = str(old_release.path)
        release.start(0)
        with release.client(0) as client:
            client.put("colour", "green")
            backup = save_backup(pods[0], tmp_path / "backup")
            client.put("colour", "mistake")
        code, output = release.restore(f"1@{OTHER}/a", "--from", backup)
        assert (code, "but this is cluster" in output) == (1, True), output
        code, output = release.restore("2/a", "--from", backup)
        assert code == 0, output
        with release.client(0) as client:
            assert client.value("colour") == "green"


@pytest.mark.long
@each_release
@pytest.mark.parametrize(
    ("upgraded", "leader"), [((2,), 0), ((0, 1), 0)], ids=["old-leader", "new-leader"]
)
def test_only_a_token_of_this_cluster_restores_it(
    mixed: MixedCluster, upgraded: tuple[int, ...], leader: int
) -> None:
    """The token comes from an old pod, and each request follows one that has failed."""
    mixed.start_upgrade(upgraded, leader=leader)
    backup, token = Backup(mixed), mixed.token(min(set(PODS) - set(upgraded)))
    own, now_s = ReplaceToken.parse(token), time.time()
    assert own is not None
    for replaces, reason in (
        (ReplaceToken.issue(OTHER, own.cluster_id, now_s), "is for another cluster"),
        (ReplaceToken.issue(own.cluster_uid, OTHER, now_s), f"is for cluster {OTHER}"),
        (ReplaceToken.issue(own.cluster_uid, own.cluster_id, now_s - LIFETIME_S - 60), "expired"),
    ):
        backup.assert_rejected(f"1@{replaces}/a", reason)
    assert "do not expire" not in backup.assert_restored(f"2@{token}/a")

    for number in sorted(set(PODS) - set(upgraded)):
        mixed.upgrade(number)
        mixed.assert_intact()
    code, output = mixed.restore(f"3@{token}/a", "--from", backup.file)
    assert (code, f"is for cluster {own.cluster_id}" in output) == (1, True), output
    mixed.assert_intact()


@pytest.mark.long
@each_release
def test_a_bare_cluster_id_still_names_the_cluster(mixed: MixedCluster) -> None:
    mixed.start_upgrade((2,), leader=2)
    backup, cluster_id = Backup(mixed), mixed.status(0)["clusterId"]
    backup.assert_rejected(f"1@{OTHER}/a", f"but this is cluster {cluster_id}")
    assert "do not expire" in backup.assert_restored(f"2@{cluster_id}/a")


@pytest.mark.long
@each_release
def test_without_an_upgraded_pod_only_a_token_without_a_uid_works(mixed: MixedCluster) -> None:
    mixed.start_upgrade((), leader=0)
    backup = Backup(mixed)
    backup.assert_rejected(f"1@{mixed.token(0)}/a", "no node reports the cluster's UID")
    token = ReplaceToken.issue("", mixed.status(0)["clusterId"], time.time())
    backup.assert_restored(f"2@{token}/a")


@pytest.mark.long
@each_release
def test_a_pod_that_is_upgraded_after_the_commit_point_uses_its_staged_data(
    mixed: MixedCluster,
) -> None:
    mixed.start_upgrade((2,), leader=0)
    backup, switch = Backup(mixed), job._Agents.switch

    def switch_and_upgrade(agents: job._Agents, node: str, cluster_id: str) -> None:
        switch(agents, node, cluster_id)
        if node == mixed.pods.peer(0):
            mixed.upgrade(1)

    with patch.object(job._Agents, "switch", switch_and_upgrade):
        backup.assert_restored(f"1@{mixed.token(2)}/a")


@pytest.mark.long
@each_release
def test_the_job_of_the_release_fails_without_changing_data(mixed: MixedCluster) -> None:
    """It stages data on the old pods, and the upgraded one does not accept it."""
    mixed.start_upgrade((2,), leader=0)
    backup = Backup(mixed)
    words = (*mixed.place("1/a"), "--from", backup.file, "--attempt", "1", "--timeout", "10s")
    own = {"DATA_DIR": str(mixed.directory), "PYTHONPATH": str(mixed.released.path)}
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", *words],
        env={**os.environ, **mixed.settings, **own},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 1, done.stdout
    for part in ("staged the data on", "runs an older release", "No data was changed"):
        assert part in done.stdout
    backup.assert_unused()
    backup.assert_restored(f"2@{mixed.token(2)}/a")
