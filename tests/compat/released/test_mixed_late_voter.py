"""A fourth node of five starts late, in a cluster that release 0.12.0 has formed.

It votes only if it and a candidate run this version. Otherwise the nodes of this version say which
member to start. No combination loses the write.
"""

import pytest

from tests.compat.released.kept import V_0_12
from tests.support.processes.nodes import ProcessCluster
from tests.support.wait import eventually

pytestmark = [
    pytest.mark.long,  # tests/faults/simulation/test_late_voters.py covers the rule.
    pytest.mark.timeout(300),
    pytest.mark.parametrize("old_release", [V_0_12], indirect=True, ids=["0.12.0"]),
]

STOPPED, SURVIVORS, LATE = 1, (2, 3), 4


def members_of(node):
    return node.request("GET", "/cluster/members").json()


def have_registered(node, numbers):
    names = {member["name"] for member in members_of(node)["members"]}
    return names >= {f"Node-{number}" for number in numbers}


@pytest.mark.parametrize(
    ("upgraded", "is_elected"),
    [({2, 3, 4}, True), ({2, 4}, True), ({4}, False), ({2, 3}, False)],
    ids=["all-running-nodes", "one-survivor", "only-the-late-node", "only-the-survivors"],
)
def test_a_late_voter_in_a_mixed_cluster(old_release, tmp_path, upgraded, is_elected):
    with ProcessCluster(tmp_path, 5) as cluster:
        old = {"PYTHONPATH": str(old_release.path)}
        founders = (STOPPED, *SURVIVORS)
        for number in founders:
            cluster[number].launch(**old)
        cluster.await_ready(founders)
        eventually("the nodes register", lambda: have_registered(cluster[STOPPED], founders))
        cluster[STOPPED].put("greeting", "hello").raise_for_status()
        for number in upgraded & set(SURVIVORS):
            assert cluster[number].stop() == 0
            cluster[number].start()
        cluster.await_ready(founders)
        assert cluster[STOPPED].stop() == 0
        for number in SURVIVORS:
            eventually("no node leads", lambda n=number: "no leader" in cluster[n].readiness())

        cluster[LATE].launch(**({} if LATE in upgraded else old))
        if not is_elected:
            for number in upgraded:
                advice = f"start {'Node-1' if number in SURVIVORS else ''}"
                eventually(
                    "the node gives advice", lambda n=number, a=advice: a in said(cluster[n])
                )
            assert not cluster[LATE].is_ready()
            cluster[STOPPED].launch(**old)
        cluster.await_ready((*SURVIVORS, LATE))
        assert cluster[LATE].request("GET", "/key/greeting").json()["value"] == "hello"


def said(node):
    """Return the node's log lines about the late voter."""
    return "\n".join(line for line in node.log.splitlines() if "Node-4 has not joined" in line)
