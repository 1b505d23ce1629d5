"""Clients and the CLI recognize a real cluster after a restore or recovery, and no other."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum.cli.errors import Exit
from kvorum.client import Client, WrongCluster
from tests.support.cli.command_line import CommandLine
from tests.support.processes.nodes import NodeProcess


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    started = NodeProcess(tmp_path)
    try:
        started.start()
        yield started
    finally:
        started.close()


def test_a_restore_and_a_recovery_are_followed_but_not_a_new_cluster(node: NodeProcess) -> None:
    kvorum, data = CommandLine(node.url), node.environ["DATA_DIR"]
    backup, settings = str(node.directory / "backup"), node.directory / "node.env"
    settings.write_text("".join(f"{name}={value}\n" for name, value in node.environ.items()))
    uid = kvorum("status", "-o", "json", code=None).json["clusterUid"]
    with Client(node.url) as client, Client(node.url, cluster_uid=uid) as pinned:
        assert (client.increment("n"), pinned.increment("n")) == (1, 2)
        kvorum("snapshot", "save", backup)

        node.stop()
        shutil.rmtree(data)
        kvorum("snapshot", "restore", backup, "--env-file", str(settings))
        node.start()
        assert (client.increment("n"), pinned.increment("n")) == (3, 4)

        node.stop()
        kvorum("recover", "--data-dir", data, "--yes")
        node.start()
        assert (client.increment("n"), pinned.increment("n")) == (5, 6)
        kvorum("get", "n", "--cluster-uid", uid)

        node.stop()
        shutil.rmtree(data)
        node.start()
        for each in (client, pinned):
            with pytest.raises(WrongCluster, match="belongs to cluster"):
                each.increment("n")
    kvorum.environ["KVORUM_CLUSTER_UID"] = uid
    assert "KVORUM_CLUSTER_UID" in kvorum("put", "n", "1", code=Exit.UNAVAILABLE).err
    assert node.request("GET", "/key/n").status_code == 404
