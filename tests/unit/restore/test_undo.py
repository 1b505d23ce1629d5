"""Which data an undo brings back, and what the status says about a restore."""

import pytest
from msgspec.structs import replace

from kvorum.raft.types import EntryId
from kvorum.restore.advice import NOTICE_S, status_notice
from kvorum.restore.history import Replacement
from kvorum.restore.request import Copy, NodeState
from kvorum.restore.undo import cluster_to_bring_back, copy_to_bring_back
from kvorum.util.reporting import ToolError

RECORD = Replacement("third", "second", 1_800_000_000, 7, "job", "the backup /backups")
NODE = NodeState(cluster_id="third", history=frozenset({str(RECORD)}), keys=1, last_index=8)
KEPT = {"before-restore-1": "first"}
PODS = [f"kv-{number}.kv-headless.db.svc.cluster.local:8001" for number in range(3)]


def test_the_last_restore_is_undone_even_from_a_pod_that_has_a_new_volume() -> None:
    assert cluster_to_bring_back("last", NODE, KEPT) == "second"
    assert cluster_to_bring_back("before-restore-1", NODE, KEPT) == "first"
    assert cluster_to_bring_back("second", NODE, {}) == "second"
    assert cluster_to_bring_back("last", replace(NODE, history=frozenset()), KEPT) == "first"
    with pytest.raises(ToolError, match="neither a directory"):
        cluster_to_bring_back("third", NODE, KEPT)


def choose(*copies: Copy | None) -> tuple[str, bool]:
    """Return the voter whose copy is chosen, and whether writes may be missing."""
    by_voter = {voter: [copy] if copy else [] for voter, copy in zip("abc", copies, strict=True)}
    log: list[str] = []
    voter, _ = copy_to_bring_back("old", by_voter, "abc", log.append)
    return voter, any("may be missing" in line for line in log)


def test_the_most_up_to_date_trusted_log_is_chosen() -> None:
    longer, later = Copy("1", EntryId(2, 9)), Copy("1", EntryId(3, 5))
    forked = Copy("1", EntryId(9, 99), ("LOST WRITES",), is_trusted=False)
    damaged = Copy("1", None, ("damaged",))

    assert choose(longer, later, forked) == ("b", False)
    assert choose(longer, damaged, None) == ("a", True)
    with pytest.raises(ToolError, match="no node has a readable copy"):
        choose(None, damaged, None)


def test_the_copy_of_a_read_replica_is_used_but_does_not_count_towards_a_majority() -> None:
    copies = {"a": [Copy("1", EntryId(2, 8))], "b": [], "replica": [Copy("1", EntryId(2, 9))]}
    log: list[str] = []

    node, _ = copy_to_bring_back("old", copies, ("a", "b", "c"), log.append)

    assert node == "replica"
    assert "only 1 of the 3 voters have an intact copy" in log[0]


def test_the_status_notes_a_restore_for_a_week_and_an_unfinished_one_until_it_is_finished() -> None:
    def notice(node: NodeState, age_s: int) -> str:
        return status_notice(PODS[1], node, PODS, RECORD.time_s + age_s)

    assert notice(NODE, NOTICE_S - 1) == (
        "the data was replaced at 2027-01-15 08:00 UTC with the backup /backups. To undo that, run "
        "`kubectl -n db exec kv-0 -- kvorum rollout restore-job --undo-to second | "
        "kubectl -n db create -f -`"
    )
    assert notice(NODE, NOTICE_S) == ""
    unfinished = notice(replace(NODE, last_index=7), NOTICE_S)
    assert "exec kv-1 -- kvorum rollout restore-job --from-node kv-1 |" in unfinished
