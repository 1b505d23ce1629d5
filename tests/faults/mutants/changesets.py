"""Mutants of changesets, reverts and fingerprints, each with the check that must detect it."""

from kvorum.mvcc.history.histories import Histories
from kvorum.mvcc.requests import fingerprints
from kvorum.node.kv import revert_plans, revert_rules, reverts
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, description: str, edit: Edit, kit: str = "changesets") -> Mutant:
    return Mutant(name, description, (kit,), (edit,))


CHANGESET_VERDICTS = (
    (
        _mutant(
            "revert-overwrites-later-write",
            "a revert restores a key that another client has changed since",
            Edit(revert_rules, "_has_changed_since", "not change.has_left(state)", "False"),
            "reverts",
        ),
        "the revert of",
    ),
    (
        _mutant(
            "revert-without-guards",
            "a revert writes although another client has written since its plan",
            Edit(reverts.Reverts, "_write_page", "[_guard_of(item) for item in written]", "[]"),
            "reverts",
        ),
        "the revert of",
    ),
    (
        _mutant(
            "revert-writes-a-lock",
            "a revert deletes or recreates the entry of a lock",
            Edit(revert_rules, "is_lock_change", "is_lock_entry(change.key, side.lease)", "False"),
            "reverts",
        ),
        "wrote b'undo/lock/",
    ),
    (
        _mutant(
            "revert-restarts-a-ttl",
            "a key comes back with more time than it would have left",
            Edit(
                revert_plans.RevertPlanner,
                "ended_ttls",
                "row.deadline_ms",
                "machine.time_ms + row.ttl_ms",
            ),
            "reverts",
        ),
        "is revived",
    ),
    (
        _mutant(
            "continuation-starts-a-changeset",
            "a write may name a revision in the middle of another changeset",
            Edit(Histories, "label_for", "label.changeset not in (0, number)", "False"),
        ),
        "CHANGESET_REFUSED|changeset|revision",
    ),
    (
        _mutant(
            "reused-request-id-acknowledged",
            "a request gets the outcome of another one with the same ID",
            Edit(fingerprints, "are_different", "outline_of(stored) != own", "False"),
        ),
        "another request with a used ID",
    ),
)
CHANGESETS = tuple(mutant for mutant, _ in CHANGESET_VERDICTS)
