"""`kvorum recover` turns the data of a real node into a new single-node cluster."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cli.command_line import kvorum
from tests.support.processes.nodes import NodeProcess
from tests.support.processes.ports import free_port


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    one = NodeProcess(tmp_path)
    try:
        yield one
    finally:
        one.close()


def test_a_recovered_survivor_serves_all_its_data_alone(node: NodeProcess) -> None:
    node.start()
    assert node.put("colour", "green").status_code == 200
    data_dir = node.environ["DATA_DIR"]
    running = kvorum("recover", "--data-dir", data_dir, "--yes")
    assert (running.returncode, running.stdout) == (1, "")
    assert "is in use by process" in running.stderr
    before = node.request("GET", "/cluster/members").json()
    assert node.stop() == 0

    done = kvorum("recover", "--data-dir", data_dir, "--yes")
    assert done.returncode == 0, done.stderr
    assert done.stderr.startswith("kvorum: UNSAFE")
    node.start(OTHER_NODES=f"localhost:{free_port()},localhost:{free_port()}")
    listed = kvorum("member", "list", "--endpoint", node.environ["REST_ADDRESS"], "-o", "json")
    after = json.loads(listed.stdout)
    assert after["clusterId"] != before["clusterId"]
    (member,) = after["members"]
    assert (member["name"], member["role"], member["isLeader"]) == ("Node-1", "voter", True)
    assert member["id"] == node.environ["SELF_ADDRESS"]
    assert node.request("GET", "/key/colour").json()["value"] == "green"
    assert node.put("colour", "red").json()["revision"] > 10**9


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can write for others")
@pytest.mark.deploy
def test_files_written_by_root_belong_to_the_user_of_the_node(
    node: NodeProcess, tmp_path: Path
) -> None:
    node.start()
    backup, restored = str(tmp_path / "backup"), tmp_path / "restored"
    saved = kvorum("snapshot", "save", backup, "--endpoint", node.environ["REST_ADDRESS"])
    assert saved.returncode == 0, saved.stderr
    assert node.stop() == 0
    data = Path(node.environ["DATA_DIR"])
    restored.mkdir()
    for path in (restored, data, *data.rglob("*")):
        os.chown(path, 12_345, 12_345)
    for command in (
        ("recover", "--data-dir", str(data), "--yes"),
        ("snapshot", "restore", backup, "--data-dir", str(restored)),
    ):
        done = kvorum(*command)
        assert done.returncode == 0, done.stderr
    made = [*data.rglob("*"), *restored.rglob("*")]
    assert {path.stat().st_uid for path in made} == {12_345}
