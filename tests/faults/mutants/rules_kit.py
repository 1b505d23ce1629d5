"""A kit that runs the unit tests of rules that only one exact situation exercises."""

import pytest

from tests.integration.node import test_early_commit as early_nodes
from tests.integration.node.test_watches import (
    test_a_watch_ends_as_compacted_when_a_snapshot_skips_its_revisions,
)
from tests.unit.raft.paper import test_early_commit as early_cores
from tests.unit.raft.paper.test_lost_disk import (
    test_a_node_with_empty_state_rejects_candidates_that_have_a_log,
)
from tests.unit.raft.paper.test_membership import (
    test_a_truncated_membership_is_reverted,
)
from tests.unit.raft.paper.test_reads import (
    test_a_follower_read_request_does_not_confirm_other_reads,
    test_a_read_request_from_a_later_term_confirms_nothing,
)
from tests.unit.raft.paper.test_snapshots import (
    test_only_applied_durable_entries_covered_by_a_snapshot_are_compacted,
)
from tests.unit.transport.test_members import (
    test_an_empty_caller_waits_while_another_registration_is_pending,
)

RULES = (
    test_a_node_with_empty_state_rejects_candidates_that_have_a_log,
    test_a_read_request_from_a_later_term_confirms_nothing,
    test_a_follower_read_request_does_not_confirm_other_reads,
    test_an_empty_caller_waits_while_another_registration_is_pending,
    test_a_watch_ends_as_compacted_when_a_snapshot_skips_its_revisions,
    test_a_truncated_membership_is_reverted,
    test_only_applied_durable_entries_covered_by_a_snapshot_are_compacted,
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
        RULES[(seed - 1) % len(RULES)]()
    except pytest.fail.Exception as failure:  # It is not an ``Exception`` subclass.
        raise AssertionError(str(failure)) from failure
