"""The transitions of the state machine that takes a node out of service."""

from pathlib import Path

import pytest

from kvorum.errors import Stopped
from kvorum.node import fence as module
from kvorum.node.fence import Cause, Fence

SOURCE = Path(module.__file__).with_name("fence.py").read_text()  # Compiling drops docstrings.
VOTERS = ("self", "a", "b")
EFFECTS = {  # whether the node serves, votes and leads
    "quarantine": (False, False, False),
    "serve, lead": (False, True, False),
    "serve": (False, True, True),
    "lead": (True, True, False),
}


def effects(fence):
    return fence.reason is None, not fence.is_quarantined, fence.may_lead


@pytest.mark.parametrize("cause", Cause)
def test_each_cause_has_the_effect_in_the_table_until_it_ends(cause):
    (row,) = (line for line in SOURCE.splitlines() if line.startswith(f"{cause.name} "))
    fence = Fence()
    fence.raise_for(cause, "why")
    assert effects(fence) == EFFECTS[row[16:27].strip()]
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
    assert effects(fence) == EFFECTS["lead"]


def test_a_backup_needs_sound_memory_and_either_the_last_copy_or_consent_to_stale_data():
    fence = Fence()
    fence.raise_for(Cause.DIRECTORY_LOST, "why")
    assert (fence.allows_backup(stale=False), fence.allows_backup(stale=True)) == (False, True)
    fence.is_last_copy = True
    assert fence.allows_backup(stale=False)
    fence.raise_for(Cause.MEMORY_DAMAGED, "why")
    assert not fence.allows_backup(stale=True)


def reviewed(fence, now_s=0.0, *, has_taken_part=False):
    fence.review(now_s, VOTERS, has_taken_part=has_taken_part)
    return fence.cause is Cause.OUTDATED, fence.is_known_outdated


def test_the_word_of_callers_lapses_and_is_never_a_confirmation():
    fence = Fence()
    for peer in ("a", "b"):
        fence.accuse(peer, "why", until_s=10.0)
    assert reviewed(fence, 9.0) == (True, False)
    assert reviewed(fence, 10.0) == (False, False)


def test_the_word_of_a_dialled_member_stands_until_it_is_withdrawn():
    fence = Fence()
    fence.accuse("a", "why")
    fence.accuse("a", "why", until_s=10.0)
    assert reviewed(fence, 1e9) == (True, False)
    fence.accuse("a", "")
    assert reviewed(fence) == (False, False)


def test_a_process_that_has_taken_part_yields_only_to_a_majority_of_the_voters():
    fence = Fence()
    for peer in ("a", "a learner"):
        fence.accuse(peer, "why")
    assert reviewed(fence, has_taken_part=True) == (False, False)
    fence.accuse("b", "why")
    assert reviewed(fence, has_taken_part=True) == (True, True)
    for peer in ("a", "b", "a learner"):
        fence.accuse(peer, "")
    assert reviewed(fence) == (True, True)
