"""The transitions of the state machine that takes a node out of service."""

import pytest

from kvorum.errors import Stopped
from kvorum.node.fence import ALLOWED, Cause, Fence


def effects(fence):
    """Return whether the node serves, votes and leads."""
    return fence.reason is None, not fence.is_quarantined, fence.may_lead


@pytest.mark.parametrize("cause", Cause)
def test_each_cause_restricts_the_node_until_it_ends(cause):
    fence, allowed = Fence(), ALLOWED[cause]
    fence.raise_for(cause, "why")
    assert effects(fence) == (allowed.serve, allowed.vote, allowed.lead) != (True, True, True)
    fence.lower(cause)
    assert effects(fence) == (True, True, True)


def test_the_most_severe_cause_is_reported_and_the_others_outlast_it():
    fence = Fence()
    for cause in (Cause.DISK_STALLED, Cause.REMOVED, Cause.DIRECTORY_LOST):
        fence.raise_for(cause, "the same words")
    assert fence.cause is Cause.DIRECTORY_LOST
    fence.lower(Cause.DIRECTORY_LOST)
    with pytest.raises(Stopped):
        fence.check()
    fence.lower(Cause.REMOVED)
    assert effects(fence) == (True, True, False)
