"""A restore during an upgrade replaces the data of all pods or of none, and only if it names it."""

import os
import subprocess
import sys
import time
from unittest.mock import patch

import pytest

from kvorum.restore import job
from kvorum.schemas.replace_token import LIFETIME_S, ReplaceToken
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.processes.restore_in_place import save_backup

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

OTHER = "0123456789abcdef"
"""The ID or UID of another cluster."""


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

    def assert_used(self) -> None:
        self._mixed.written = dict(self._keys)
        self._mixed.assert_intact()

    def assert_restored(self, request: str) -> str:
        """Run this version's Job, which must restore all pods, and only once. Return its output."""
        mixed = self._mixed
        code, output = mixed.restore(request, "--from", self.file)
        assert (code, "is complete" in output) == (0, True), output
        self.assert_used()
        code, again = mixed.restore(request, "--from", self.file)
        assert (code, "does not run again" in again) == (0, True), again
        mixed.assert_intact()
        for number in PODS:
            kept = mixed.pods.data(number).glob("before-restore-*")
            assert [directory.name for directory in kept] == ["before-restore-1"]
        return output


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


def test_a_bare_cluster_id_still_names_the_cluster(mixed: MixedCluster) -> None:
    mixed.start_upgrade((2,), leader=2)
    backup, cluster_id = Backup(mixed), mixed.status(0)["clusterId"]
    backup.assert_rejected(f"1@{OTHER}/a", f"but this is cluster {cluster_id}")
    assert "do not expire" in backup.assert_restored(f"2@{cluster_id}/a")


def test_the_job_restores_a_cluster_without_an_upgraded_pod(mixed: MixedCluster) -> None:
    mixed.start_upgrade((), leader=0)
    Backup(mixed).assert_restored(f"1@{mixed.token(0)}/a")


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


def test_the_job_of_the_release_restores_upgraded_pods_too(mixed: MixedCluster) -> None:
    mixed.start_upgrade((2,), leader=0)
    backup, request = Backup(mixed), f"1@{mixed.token(0)}/a"
    own = {"DATA_DIR": str(mixed.directory), "PYTHONPATH": str(mixed.released.path)}
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", *mixed.place(request), "--from", backup.file],
        env={**os.environ, **mixed.settings, **own},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    assert (done.returncode, "is complete" in done.stdout) == (0, True), done.stdout
    backup.assert_used()
