"""Check that a sample of the mutants is detected. `make mutants` runs all of them."""

import builtins
import dis
import re
from collections.abc import Iterator
from types import CodeType

import pytest

from kvorum.raft import membership, replication, state
from tests.faults.mutants.__main__ import main, row
from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.hunt import SEEDS_MAX, Endless, Verdict, fails, hunt, limited
from tests.faults.mutants.mutant import Edit, Mutant, planted
from tests.faults.simulation.late_voter_scenarios import (
    SCENARIOS,
    deposed_leader_beside_a_returning_directory,
    deposed_leader_beside_an_emptied_voter,
    voters_joined_while_another_was_down,
    voters_promoted_while_another_was_down,
)
from tests.support.sampling import sampled

SAMPLE = (
    "latest-timeline-by-clock",
    "status-skips-latest-state",
    "two-votes-in-a-term",
    "own-vote-not-synced",
    "unmatched-entries-committed",
    "match-from-sent",
    "learner-counted",
    "pre-vote-off",
    "check-quorum-off",
    "transfer-without-catching-up",
    "state-hash-not-compared",
    "lock-queue-ordered-by-key",
    "empty-node-votes",
    "directory-checked-too-early",
    "missed-copy-not-repaired",
    "slow-cluster-not-awaited",
    "lost-revision-trusted",
    "fixed-settings-not-reread",
)
IN_CI = (
    "latest-timeline-by-clock",
    "own-vote-not-synced",
    "learner-counted",
    "transfer-without-catching-up",
    "missed-copy-not-repaired",
)
"""Each is hunted by another kit. ``test_sabotage.py`` shows that the simulator detects bugs."""
HARMLESS = Mutant(
    "harmless",
    "nothing is different",
    ("rules",),
    (Edit(membership, "majority", "return voters // 2 + 1", "return 1 + voters // 2"),),
)


@pytest.mark.parametrize("name", sampled(SAMPLE, IN_CI, others=pytest.mark.long))
def test_a_mutant_is_found(name: str) -> None:
    verdict = hunt(MUTANTS[name])
    assert verdict.kit
    assert verdict.seeds <= SEEDS_MAX


def test_the_simulator_detects_a_client_that_does_not_read_its_own_write() -> None:
    mutant = MUTANTS["reads-ignore-report"]
    failures = (fails(mutant, "busy client", seed) for seed in range(1, 11))
    assert any(re.search(r"c1: get.*before it .* c1: ", failure) for failure in failures)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("fault", ["leader completeness", "a stale read|not linearizable"])
def test_random_runs_detect_a_deposed_leader_that_reaches_an_empty_node(fault: str) -> None:
    mutant = MUTANTS["deposed-leader-reaches-empty-node"]
    failures = (fails(mutant, "late starts", seed) for seed in range(1, 501))
    assert any(re.search(fault, failure) for failure in failures)


@pytest.mark.parametrize(
    ("name", "scenario", "verdict"),
    [
        (
            "deposed-leader-reaches-empty-node",
            deposed_leader_beside_an_emptied_voter,
            "leader completeness",
        ),
        (
            "returning-directory-admitted",
            deposed_leader_beside_a_returning_directory,
            "leader completeness",
        ),
        ("promoted-voters-are-late", voters_promoted_while_another_was_down, "a majority serves"),
        (
            "commit-of-registrations-not-saved",
            voters_joined_while_another_was_down,
            "a majority serves",
        ),
    ],
)
def test_a_scenario_detects_a_broken_rule_for_late_voters(
    name: str, scenario: object, verdict: str
) -> None:
    assert verdict in fails(MUTANTS[name], "late voters", SCENARIOS.index(scenario) + 1)


@pytest.mark.parametrize("name", MUTANTS)
def test_every_mutant_applies_and_is_reverted(name: str) -> None:
    """The text to replace exists in the package, and is restored afterwards."""
    before = [vars(edit.owner)[edit.name] for edit in MUTANTS[name].edits]
    with planted(MUTANTS[name]):
        during = [vars(edit.owner)[edit.name] for edit in MUTANTS[name].edits]
    after = [vars(edit.owner)[edit.name] for edit in MUTANTS[name].edits]
    assert before == after
    assert not set(map(id, before)) & set(map(id, during))


@pytest.mark.parametrize("name", MUTANTS)
def test_every_mutant_uses_only_defined_names(name: str) -> None:
    """Any kit would report a NameError, even one that cannot detect the intended bug."""
    with planted(MUTANTS[name]):
        for edit in MUTANTS[name].edits:
            member = vars(edit.owner)[edit.name]
            function = member.fget if isinstance(member, property) else member
            defined = function.__globals__.keys() | vars(builtins).keys()
            assert not set(_global_names(function.__code__)) - defined


def _global_names(code: CodeType) -> Iterator[str]:
    for instruction in dis.get_instructions(code):
        if instruction.opname == "LOAD_GLOBAL":
            yield instruction.argval
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _global_names(constant)


def test_a_mutant_also_patches_modules_that_imported_the_function() -> None:
    original = membership.quorums_of
    assert vars(state)["quorums_of"] is original
    with planted(MUTANTS["joint-ignores-outgoing-voters"]):
        assert vars(state)["quorums_of"] is membership.quorums_of is not original
    assert vars(state)["quorums_of"] is original


def test_text_that_is_not_there_is_an_error() -> None:
    wrong = Mutant("wrong", "", (), (Edit(replication, "become_leader", "no such text", ""),))
    with pytest.raises(ValueError, match="0 times"), planted(wrong):
        pass


def test_a_mutant_that_changes_nothing_survives() -> None:
    verdict = Verdict("harmless")
    assert [fails(HARMLESS, "rules", seed) for seed in range(1, 7)] == [""] * 6
    assert "SURVIVES" in row(verdict)


def test_a_run_without_end_is_detected() -> None:
    with pytest.raises(Endless), limited(1):
        _never_end()


def _never_end() -> None:
    while True:
        pass


def test_the_names_of_mutants_are_checked() -> None:
    with pytest.raises(SystemExit, match="no such mutant: nobody"):
        main(["nobody"])
