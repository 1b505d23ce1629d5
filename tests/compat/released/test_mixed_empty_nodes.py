"""Empty nodes join a cluster that mixes this version with the last release.

A founder must run that release. Otherwise the cluster could start at a level that it lacks.
"""

import shutil

import pytest

from tests.support.processes.nodes import ProcessCluster
from tests.support.wait import eventually

pytestmark = [
    pytest.mark.long,  # tests/faults/simulation/test_late_voters.py covers the rule.
    pytest.mark.timeout(300),
    pytest.mark.parametrize(
        "upgraded",
        [{1, 2}, {4, 5}, {2, 4}, {1, 3, 5}],
        ids=["two-founders", "the-late-nodes", "even-nodes", "odd-nodes"],
    ),
]

FOUNDERS = (1, 2, 3)


def voters_of(node):
    """Return the member IDs of the voters that have registered, by name."""
    members = node.request("GET", "/cluster/members").json()["members"]
    return {
        each["name"]: each["id"] for each in members if each["name"] and each["role"] == "voter"
    }


def test_empty_nodes_join_and_an_emptied_one_is_replaced(latest_release, tmp_path, upgraded):
    with ProcessCluster(tmp_path, 5) as cluster:

        def launch(number):
            old = {"PYTHONPATH": str(latest_release.path)}
            cluster[number].launch(**({} if number in upgraded else old))

        for number in FOUNDERS:
            launch(number)
        cluster.await_ready(FOUNDERS)
        eventually("the founders register", lambda: len(voters_of(cluster[2])) == 3)
        cluster[1].put("greeting", "hello").raise_for_status()

        launch(4)
        launch(5)
        cluster.await_ready((4, 5))
        eventually("the late nodes register", lambda: len(voters_of(cluster[2])) == 5)

        lost = voters_of(cluster[2])["Node-4"]
        assert cluster[4].stop() == 0
        shutil.rmtree(cluster[4].environ["DATA_DIR"])
        launch(4)
        eventually("it is replaced", lambda: voters_of(cluster[2]).get("Node-4", lost) != lost)
        cluster.await_ready((4,))
        assert cluster[4].request("GET", "/key/greeting").json()["value"] == "hello"
