"""Mutants of deploys, and their kits."""

from pathlib import Path
from tempfile import TemporaryDirectory

from kvorum.bulk.deploys import three_way
from kvorum.bulk.deploys.merging import Deploy
from kvorum.bulk.planning.reconciling import Reconciler
from kvorum.bulk.writing.whole_check import WholeCheck
from kvorum.client import Client
from tests.faults.mutants.mutant import Edit, Mutant
from tests.integration.cli.deploys import sequences
from tests.integration.cli.deploys.rules import Run
from tests.integration.cli.deploys.workload import play
from tests.integration.client.interruptions.node import running_node
from tests.support.cli.command_line import CommandLine
from tests.support.cli.team import Team


def race_deploys(seed: int) -> None:
    Run(*play(seed)).check()


def predict_merges(seed: int) -> None:
    with TemporaryDirectory() as folder, running_node() as node, Client(node.url) as client:
        sequences.play(Team(CommandLine(node.url), client, "pay/", Path(folder, "app.json")), seed)


def _merge_mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("merges",), edits)


def _mutant(name: str, description: str, *edits: Edit) -> Mutant:
    return Mutant(name, description, ("deploys",), edits)


DEPLOYS = (
    _merge_mutant(
        "fix-after-revert-conflicts",
        "a merge does not write a key that is back at its replaced value",
        Edit(Deploy, "_base_after", "replaced_by(written)", "{}"),
    ),
    _merge_mutant(
        "replaced-values-last-one-deploy",
        "a deploy forgets the replaced values of the keys that it does not write",
        Edit(Deploy, "_base_after", "self._earlier.followed_by(", "NO_BASE.followed_by("),
    ),
    _merge_mutant(
        "advice-writes-other-keys",
        "the command that settles a conflict also selects keys with a longer name",
        Edit(Deploy, "_described", "if following.startswith(name)", "if False"),
    ),
    _merge_mutant(
        "first-merge-refuses-other-keys",
        "the first merge to a prefix conflicts on a key that the file lacks",
        Edit(three_way, "_base_of", 'change.kind == "changed"', 'change.kind != "added"'),
    ),
    _merge_mutant(
        "old-overlap-conflicts",
        "a merge conflicts on a name that already was a key and a folder",
        Edit(Deploy, "_check_overlaps", "plan.mod_revisions.keys() - locks", "()"),
    ),
    _mutant(
        "deploy-skips-check",
        "a deploy writes without having asked the applications",
        Edit(
            WholeCheck,
            "ask",
            "self._client.check(self._operations.values())",
            "CheckReport(CheckState.ACCEPTED)",
        ),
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
