"""A cluster of three pods in the middle of an upgrade, which remembers its acknowledged writes."""

import shutil
from collections.abc import Collection
from pathlib import Path
from typing import Any

from kvorum.client import Client
from kvorum.mvcc.format_level import PROGRESS_LEVEL
from tests.compat.released.answers import all_keys, level
from tests.compat.released.kept import Released
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import PodCluster
from tests.support.processes.restore_in_place import Release
from tests.support.wait import eventually

PODS = (0, 1, 2)


class MixedCluster(Release):
    """Pods that run ``released`` until they are upgraded. Commands are those of this version."""

    def __init__(self, pods: PodCluster, directory: Path, released: Released) -> None:
        super().__init__(pods, directory, len(PODS))
        self.released = released
        self.written: dict[str, int] = {}
        # The leader's version matters, so a busy machine must not cause an election.
        self.settings |= {"MIN_ELECTION_TIMEOUT_MS": "2000", "MAX_ELECTION_TIMEOUT_MS": "3000"}
        for number in PODS:
            pods[number].environ["PYTHONPATH"] = str(released.path)

    def start_upgrade(self, upgraded: Collection[int], *, leader: int) -> None:
        """Form a cluster of the release, write to it, upgrade some pods and choose the leader."""
        self.start(*PODS)
        self.pods.await_ready(PODS)
        eventually("the format is raised", lambda: level(self.pods[leader]) >= PROGRESS_LEVEL)
        self.write(leader)
        for number in upgraded:
            self.upgrade(number)
            self.pods.await_ready(PODS)
        self.await_health(leader)
        if self.status(leader)["leaderId"] != f"kv-{leader}":
            CommandLine(self.pods.url(leader))("transfer", f"kv-{leader}")
        assert self.status(leader)["leaderId"] == f"kv-{leader}"
        self.write(leader)

    def upgrade(self, number: int) -> None:
        """Restart a pod with this version, without waiting until it is ready."""
        assert self.pods[number].stop() == 0
        del self.pods[number].environ["PYTHONPATH"]
        self.start(number)

    def copy_data(self, number: int, target: Path) -> None:
        shutil.copytree(self.pods.data(number), target, ignore=shutil.ignore_patterns("*.sock"))

    def write(self, number: int) -> None:
        """Write some new keys through a pod."""
        with Client(self.pods.url(number), timeout_s=60) as client:
            for value in range(len(self.written), len(self.written) + 3):
                client.put(f"order-{value}", value)
                self.written[f"order-{value}"] = value

    def status(self, number: int) -> Any:
        """Return the output of `kvorum status` through a pod."""
        return CommandLine(self.pods.url(number))("status", "-o", "json", code=None).json

    def await_health(self, number: int) -> None:
        """Wait until the status has three healthy voters, and no issue but the mixed versions."""

        def is_healthy() -> bool:
            status = self.status(number)
            kinds = {issue["kind"] for issue in status["alarms"]} - {"versions-differ"}
            return (status["voters"], status["votersWell"], kinds) == (3, 3, set())

        eventually(f"kv-{number} reports a healthy cluster", is_healthy)

    def assert_intact(self) -> None:
        """Check that all pods form one healthy cluster, with exactly the keys in ``written``."""
        self.pods.await_ready(PODS)
        for number in PODS:
            self.await_health(number)
        self.write(PODS[0])
        for number in PODS:
            found = all_keys(self.pods[number])
            assert {key: item["value"] for key, item in found.items()} == self.written
