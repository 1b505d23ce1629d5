"""Mutants of take-backs and deploys, and their kit."""

from kvorum.bulk.deploys.merging import Deploy
from kvorum.bulk.planning.reconciling import Reconciler
from kvorum.node.kv.take_backs import TakeBacks
from tests.faults.mutants.mutant import Edit, Mutant
from tests.integration.cli.deploys.rules import Run
from tests.integration.cli.deploys.workload import play


def race_deploys(seed: int) -> None:
    Run(*play(seed)).check()


def _mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("deploys",), edits)


DEPLOYS = (
    _mutant(
        "take-back-compares-values",
        "a take-back reverts a colleague's write of an equal value",
        Edit(TakeBacks, "__init__", "by_revision=True", "by_revision=False"),
    ),
    _mutant(
        "take-back-ignores-later-deploy",
        "a take-back resets a key that a later deploy relies on",
        Edit(TakeBacks, "_has_later_deploy", "return True", "return False"),
    ),
    _mutant(
        "unchanged-deploy-leaves-no-record",
        "a take-back resets the keys of a deploy that had nothing to write",
        Edit(Deploy, "_start_unchanged", "if not is_accepted_at(", "if False and is_accepted_at("),
    ),
    Mutant(
        "deploy-misses-take-back",
        "a deploy writes a plan that a take-back has outdated",
        ("take-backs",),
        (Edit(Deploy, "_start", "if has_gap and", "if False and"),),
    ),
    Mutant(
        "deploy-during-take-back",
        "a deploy relies on keys that a running take-back has yet to reset",
        ("take-backs",),
        (Edit(Deploy, "_check_no_take_back", "raise conflicts.", "conflicts."),),
    ),
    _mutant(
        "rejected-file-stays-the-base",
        "a merge keeps the values that a take-back has restored",
        Edit(Deploy, "_start", "is_resumed else self._base", "is_resumed else self._deployed"),
    ),
    _mutant(
        "expiry-counts-as-delete",
        "a merge leaves a key missing after its override has expired",
        Edit(Deploy, "plan_merge", "expired=self._expired(plan)", "expired=()"),
    ),
    _mutant(
        "merge-without-guards",
        "a merge overwrites a write that follows its plan",
        Edit(Reconciler, "_write_guarded", "[guard, *guards]", "[guard]"),
    ),
)
