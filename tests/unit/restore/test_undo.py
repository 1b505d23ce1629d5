"""Which data an undo brings back, and what the status says about a restore."""

import pytest
from msgspec.structs import replace

from kvorum.raft.types import EntryId
from kvorum.restore.in_place.advice import NOTICE_S, Notices
from kvorum.restore.in_place.lineage import Failure, NodeSwitch, Replacement, parse_history
from kvorum.restore.in_place.node_state import Copy, NodeState
from kvorum.restore.in_place.request import RestoreRequest
from kvorum.restore.in_place.undo import (
    cluster_to_bring_back,
    copy_to_bring_back,
    describe_replaced,
)
from kvorum.util.reporting import ToolError

RECORD = Replacement("third", "second", 1_800_000_000, 7, "job", "the backup /backups")
NODE = NodeState(
    cluster_id="third", history=parse_history(frozenset({str(RECORD)})), keys=1, last_index=8
)
KEPT = {"before-restore-1": "first"}
PODS = [f"kv-{number}.kv-headless.db.svc.cluster.local:8001" for number in range(3)]


def test_the_last_restore_is_undone_even_from_a_pod_that_has_a_new_volume() -> None:
    assert cluster_to_bring_back("last", NODE, KEPT) == "second"
    assert cluster_to_bring_back("before-restore-1", NODE, KEPT) == "first"
    assert cluster_to_bring_back("second", NODE, {}) == "second"
    assert (
        cluster_to_bring_back("last", replace(NODE, history=parse_history(frozenset())), KEPT)
        == "first"
    )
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
        return Notices(PODS[1], PODS, "kv-restore-").status(node, (), RECORD.time_s + age_s)

    assert notice(NODE, NOTICE_S - 1) == (
        "the data was replaced at 2027-01-15 08:00 UTC with the backup /backups. To undo that, run "
        "`kubectl -n db exec kv-0 -- kvorum rollout restore-job --undo-to second | "
        "kubectl -n db create -f -`"
    )
    assert notice(NODE, NOTICE_S) == ""
    unfinished = notice(replace(NODE, last_index=7), NOTICE_S)
    assert "exec kv-1 -- kvorum rollout restore-job --from-node kv-1 |" in unfinished


def knowing(*records: object) -> NodeState:
    return replace(
        NODE, history=NODE.history | parse_history(frozenset(map(str, records))), has_leader=True
    )


def note(node: NodeState, *waiting: str, age_s: int = 0) -> str:
    requests = [*map(RestoreRequest.parse, waiting)]
    return Notices(PODS[1], PODS, "kv-restore-").status(node, requests, RECORD.time_s + age_s)


FAILED = Failure(
    "third", RECORD.time_s + 60, is_cancelled=False, request=RestoreRequest.parse("1a2b@x/command")
)
CANCELLED = Failure(
    "third", RECORD.time_s + 120, is_cancelled=True, request=RestoreRequest.parse("3c4d@x/command")
)


def test_the_status_says_how_to_cancel_a_waiting_restore() -> None:
    assert "`kubectl -n db delete job kv-restore-5e6f " in note(knowing(FAILED), "5e6f@x/command")


def test_the_status_says_how_the_last_restore_ended() -> None:
    assert note(knowing(FAILED)).startswith(
        "the last restore, 1a2b, failed at 2027-01-15 08:01 UTC, and the cluster kept its data. "
        "For the reason, run `kubectl -n db logs job/kv-restore-1a2b`. Before that, the data was"
    )
    closed_late = replace(FAILED, time_s=RECORD.time_s + 600)
    assert "3c4d, was cancelled at" in note(knowing(FAILED, CANCELLED, closed_late))
    assert "kept its data" not in note(replace(knowing(FAILED), has_leader=False))
    assert "failed" not in note(knowing(replace(FAILED, cluster_id="second")))
    assert note(knowing(FAILED), age_s=NOTICE_S + 60) == ""


@pytest.mark.parametrize("later", [FAILED, CANCELLED, "requested-third"], ids=str)
def test_a_restore_before_the_last_one_is_undone_only_by_name(later: object) -> None:
    with pytest.raises(ToolError, match="nothing to undo") as raised:
        cluster_to_bring_back("last", knowing(later), KEPT)

    assert "--undo-to second" in raised.value.hint
    assert "2027-01-15 08:00 UTC" in raised.value.hint
    assert cluster_to_bring_back("second", knowing(later), KEPT) == "second"


def test_data_is_dated_by_the_first_switch_and_has_the_highest_revision() -> None:
    node = knowing(
        NodeSwitch("abandoned", "second", RECORD.time_s - 600, 5),
        NodeSwitch("third", "second", RECORD.time_s + 1800, 40),
        NodeSwitch("third", "second", RECORD.time_s + 1860, 42),
    )

    assert "replaced at 2027-01-15 08:30 UTC" in note(node)
    assert describe_replaced(node.history, "second").endswith(
        "at 2027-01-15 08:30 UTC, when it had reached revision 42"
    )
    assert "at an unknown time" in describe_replaced(node.history, "first")
