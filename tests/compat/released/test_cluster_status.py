"""A current node reports on members that run a released program, without disturbing them."""

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

from tests.compat.released.kept import Released
from tests.support.nodes import LocalCluster, NodeProcess
from tests.support.wait import eventually


def states_in_status(node: NodeProcess) -> dict[str, str]:
    """Return each member's state as the current `kvorum status` reports it through ``node``."""
    endpoint = f"http://{node.environ['REST_ADDRESS']}"
    words = ("-m", "kvorum.cli.main", "status", "-o", "json", "--endpoint", endpoint)
    done = subprocess.run([sys.executable, *words], capture_output=True, text=True, check=False)
    return {each["name"]: each["state"] for each in json.loads(done.stdout)["nodes"]}


def test_members_of_the_released_program_are_named(first_release: Released, tmp_path: Path) -> None:
    cluster = LocalCluster(tmp_path)
    today, *others = cluster.nodes
    for node in others:
        node.environ["PYTHONPATH"] = str(first_release.path)
    try:
        cluster.start_all()

        def seen() -> dict[str, Any] | None:
            reported: dict[str, Any] = today.request("GET", "/cluster/status").json()
            return reported if all(each["answers"] for each in reported["members"]) else None

        for _ in range(3):
            reported = eventually("all members respond", seen)
            tells = {member["name"]: bool(member["release"]) for member in reported["members"]}
            assert tells == {"Node-1": True, "Node-2": False, "Node-3": False}
            assert [finding["kind"] for finding in reported["findings"]] == ["versions-differ"]
            for node in cluster.nodes:
                assert node.request("PUT", "/key/a", json={"value": 1}).status_code == 200
        for malformed in ("broke off", "malformed stream"):  # The released and the current message.
            assert all(malformed not in node.log for node in cluster.nodes)
        assert set(states_in_status(today).values()) == {"ok"}
        for node in cluster.nodes:
            told_states = states_in_status(node)
            assert told_states.keys() == {"Node-1", "Node-2", "Node-3"}
            assert told_states[node.environ["SELF_ID"]] == "ok"
    finally:
        cluster.close()
