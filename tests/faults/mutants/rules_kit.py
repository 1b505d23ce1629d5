"""A kit that runs the unit tests of rules that only one exact situation exercises."""

import asyncio

import pytest

from tests.integration.node.consensus import test_early_commit as early_nodes
from tests.integration.node.kv import test_watches
from tests.support.node.fakes import Bench
from tests.unit.mvcc import test_snapshot
from tests.unit.node import test_health
from tests.unit.node.consensus import test_linearizable
from tests.unit.raft.paper import (
    test_disruption,
    test_late_voters,
    test_lost_disk,
    test_membership,
    test_reads,
    test_received_snapshots,
    test_snapshots,
    test_transfer,
)
from tests.unit.raft.paper import test_early_commit as early_cores
from tests.unit.transport import test_members

RULES = (
    test_disruption.test_a_leader_without_a_majority_steps_down,
    test_disruption.test_an_isolated_node_does_not_inflate_its_term,
    lambda: test_linearizable.test_a_read_waits_until_its_index_is_applied(Bench()),
    lambda: test_linearizable.test_the_response_to_one_batch_never_serves_a_later_one(Bench()),
    test_lost_disk.test_a_node_with_empty_state_rejects_candidates_that_have_a_log,
    test_members.test_an_empty_caller_waits_while_another_registration_is_pending,
    test_membership.test_a_truncated_membership_is_reverted,
    test_reads.test_a_follower_read_request_does_not_confirm_other_reads,
    test_reads.test_a_late_ack_of_an_earlier_round_confirms_nothing,
    test_reads.test_a_read_request_from_a_later_term_confirms_nothing,
    test_received_snapshots.test_a_snapshot_overtaken_by_the_log_is_not_installed,
    test_snapshot.test_writes_do_not_show_in_what_was_frozen,
    test_received_snapshots.test_an_installed_snapshot_takes_the_place_of_the_log,
    test_snapshots.test_only_applied_durable_entries_covered_by_a_snapshot_are_compacted,
    test_transfer.test_a_target_first_gets_what_it_lacks,
    test_transfer.test_nothing_is_proposed_meanwhile,
    test_health.test_a_replica_that_differs_from_the_majority_stops_serving,
    test_watches.test_a_watch_ends_as_compacted_when_a_snapshot_skips_its_revisions,
    test_late_voters.test_a_voter_with_a_registration_is_never_called_new,
    test_late_voters.test_uncommitted_registrations_confirm_nothing,
)
EARLY_RULES = tuple(
    test
    for module in (early_cores, early_nodes)
    for name, test in vars(module).items()
    if name.startswith("test_")
)


def keep_to(seed: int) -> None:
    """Run the test that the seed selects."""
    try:
        if asyncio.iscoroutine(running := RULES[(seed - 1) % len(RULES)]()):
            asyncio.run(running)
    except pytest.fail.Exception as failure:  # It is not an ``Exception`` subclass.
        raise AssertionError(str(failure)) from failure
