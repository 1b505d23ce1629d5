"""The transitions of the state machine that takes a node out of service."""

import pytest

from kvorum.errors import Stopped
from kvorum.node.restrictions import ALLOWED, Cause, Restrictions


def effects(restrictions):
    """Return whether the node serves, votes and leads."""
    return restrictions.reason is None, not restrictions.is_quarantined, restrictions.may_lead


@pytest.mark.parametrize("cause", Cause)
def test_each_cause_restricts_the_node_until_it_ends(cause):
    restrictions, allowed = Restrictions(), ALLOWED[cause]
    restrictions.add(cause, "why")
    assert (
        effects(restrictions) == (allowed.serve, allowed.vote, allowed.lead) != (True, True, True)
    )
    restrictions.clear(cause)
    assert effects(restrictions) == (True, True, True)


def test_the_most_severe_cause_is_reported_and_the_others_outlast_it():
    restrictions = Restrictions()
    for cause in (Cause.DISK_STALLED, Cause.REMOVED, Cause.DIRECTORY_LOST):
        restrictions.add(cause, "the same words")
    assert restrictions.cause is Cause.DIRECTORY_LOST
    restrictions.clear(Cause.DIRECTORY_LOST)
    with pytest.raises(Stopped):
        restrictions.check()
    restrictions.clear(Cause.REMOVED)
    assert effects(restrictions) == (True, True, False)
