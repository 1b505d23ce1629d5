"""A restore during an upgrade replaces the data of all pods or of none, and only if it names it."""

import os
import subprocess
import sys
from unittest.mock import patch

import pytest

from kvorum.restore.in_place import job
from tests.compat.released.mixed import PODS, MixedCluster
from tests.support.processes.restore_in_place import save_backup
from tests.support.processes.restore_jobs import Jobs, Manifest, arguments_of

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


class Backup:
    """A backup of the cluster, which has received further writes since."""

    def __init__(self, mixed: MixedCluster) -> None:
        self._mixed, self._keys = mixed, dict(mixed.written)
        self.file = save_backup(mixed.pods[0], mixed.directory / "backup")
        mixed.write(0)
        self.jobs = Jobs(mixed)

    def manifest(self, number: int) -> Manifest:
        self.jobs.await_data(number, "replaces:  cluster")
        return self.jobs.manifest(number, "--from", self.file)

    def assert_used(self) -> None:
        self._mixed.written = dict(self._keys)
        self._mixed.assert_intact()

    def assert_restored(self, manifest: Manifest) -> None:
        """Run this version's Job, which must restore all pods, and only once."""
        mixed = self._mixed
        code, output = self.jobs.run(manifest)
        assert (code, "is complete" in output) == (0, True), output
        self.assert_used()
        code, again = self.jobs.run(manifest)
        assert (code, "does not run again" in again) == (1, True), again
        mixed.assert_intact()
        for number in PODS:
            kept = mixed.pods.data(number).glob("before-restore-*")
            assert [directory.name for directory in kept] == ["before-restore-1"]


@pytest.mark.parametrize(
    ("upgraded", "leader"), [((2,), 0), ((0, 1), 0)], ids=["old-leader", "new-leader"]
)
def test_a_manifest_replaces_only_the_data_that_it_names(
    mixed: MixedCluster, upgraded: tuple[int, ...], leader: int
) -> None:
    """An old pod names the data."""
    mixed.start_upgrade(upgraded, leader=leader)
    backup, old = Backup(mixed), sorted(set(PODS) - set(upgraded))
    first, outdated = backup.manifest(old[0]), backup.manifest(old[0])
    backup.assert_restored(first)

    for number in old:
        mixed.upgrade(number)
        mixed.assert_intact()
    code, output = backup.jobs.run(outdated)
    assert (code, "the manifest was made for" in output) == (1, True), output
    mixed.assert_intact()


def test_the_job_restores_a_cluster_without_an_upgraded_pod(mixed: MixedCluster) -> None:
    mixed.start_upgrade((), leader=0)
    backup = Backup(mixed)
    backup.assert_restored(backup.manifest(0))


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
        backup.assert_restored(backup.manifest(2))


def test_the_job_of_the_release_restores_upgraded_pods_too(mixed: MixedCluster) -> None:
    mixed.start_upgrade((2,), leader=0)
    backup = Backup(mixed)
    own = {"DATA_DIR": str(mixed.directory), "PYTHONPATH": str(mixed.released.path)}
    arguments = arguments_of(backup.manifest(0))
    done = subprocess.run(
        [sys.executable, "-m", "kvorum.cli.main", *arguments],
        env={**os.environ, **mixed.settings, **own},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    assert (done.returncode, "is complete" in done.stdout) == (0, True), done.stdout
    backup.assert_used()
