"""Mutants of changesets, reverts and fingerprints, each with the check that must detect it."""

from kvorum.mvcc import fingerprints
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.kv import reverts
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, description: str, edit: Edit) -> Mutant:
    return Mutant(name, description, ("changesets",), (edit,))


CHANGESET_VERDICTS = (
    (
        _mutant(
            "revert-overwrites-later-write",
            "a revert restores a key that another client has changed since",
            Edit(reverts, "decide", "not _is_same(change.after, current)", "False"),
        ),
        "the revert of",
    ),
    (
        _mutant(
            "revert-without-guards",
            "a revert writes although another client has written since its plan",
            Edit(reverts.Reverts, "_write_page", "[_guard_of(item) for item in written]", "[]"),
        ),
        "the revert of",
    ),
    (
        _mutant(
            "continuation-starts-a-changeset",
            "a write may name a revision in the middle of another changeset",
            Edit(StateMachine, "_label_for", "label.changeset not in (0, number)", "False"),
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
