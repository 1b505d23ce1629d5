"""A sample of the sequences of accidents. `make accidents` runs all of them."""

import re
from functools import partial
from pathlib import Path

import pytest

from tests.faults.accidents.continuity import KEEPS_THE_STATE
from tests.faults.accidents.correlated import CORRELATED
from tests.faults.accidents.forking import forked, forked_side_by_side
from tests.faults.accidents.operator import HARMLESS_FIRST
from tests.faults.accidents.sample import NO_SUSPECT_LEADS, SAMPLE, check_that_no_suspect_leads
from tests.faults.accidents.search import run_sequence
from tests.faults.accidents.site import DEFAULT_SETUP, SETUPS
from tests.faults.accidents.steps import KINDS, STAGES, Step, next_steps, parse_sequence
from tests.faults.accidents.trial import ADVICE_WORKS, UNDETECTABLE, Trial
from tests.faults.mutants.catalogue import MUTANTS
from tests.faults.mutants.mutant import planted
from tests.support.sampling import sampled

DESIGN = Path(__file__).parents[3] / "docs/internals/design.md"

IN_CI = (
    "away:b crash:c back:b",
    "delete_snapshots:abc",
    "revert:a add_member:abc",
    "damage_memory:ab damage_snapshot:c",
    "clone:b rehearsal_copy:a",
    "old_image:abc",
    "crash:a old_image:bc compact:abc restart:bc",
    "log_unmounted:abc",
    "unreadable:abc restart:a",
    "no_wait damage_memory:abc rehearsal_copy:ab late_mount:bc",
    "damage_log:b@1 rehearsal_copy:ac",
    "restored empty_disk:a@1 delete:bc",
    "five empty_disk:b@3 rehearsal_copy:ac",
    "no_wait damage_log:b@2 away:ab empty_disk:ac",
    "grown upgrade:ab start_unmounted:bc image_before_scale_up:a",
    "foreign_log:b",
    "old_copy:abc",
)
"""Together they have every set-up, every searched kind and stage, and every outcome of SAMPLE."""

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")  # no threads


@pytest.fixture(scope="module")
def trials():
    made = {setup: Trial(setup) for setup in SETUPS}
    yield made
    for trial in made.values():
        trial.close()


def run(trials, text):
    setup, sequence = parse_sequence(text)
    return forked(partial(run_sequence, trials[setup], sequence))


@pytest.mark.parametrize("text", sampled(SAMPLE, IN_CI, others=pytest.mark.long))
def test_sequence(trials, text):
    result = run(trials, text)
    assert (result.error, result.outcome) == ("", SAMPLE[text])


@pytest.mark.parametrize("name", CORRELATED)
def test_correlated_fault(trials, name):
    text, outcome = CORRELATED[name]
    result = run(trials, text)
    assert (result.error, result.outcome) == ("", outcome)


@pytest.mark.parametrize(
    ("mutant", "text", "rule"),
    [
        ("late-mount-restored-from-memory", "away:abc restart:abc back:abc", HARMLESS_FIRST),
        ("late-mount-restored-from-memory", "crash:c late_mount:ab", HARMLESS_FIRST),
        ("recovery-before-mount", "crash:c start_unmounted:ab", ADVICE_WORKS),
        ("other-cluster-not-reported", "grown crash:c empty_disk:ab", ADVICE_WORKS),
    ],
)
def test_harmful_or_useless_advice_breaks_a_rule(trials, mutant, text, rule):
    with planted(MUTANTS[mutant]):
        assert rule in run(trials, text).error


@pytest.mark.parametrize(
    ("mutant", "text", "rule"),
    [
        ("restart-on-an-older-copy", "old_copy:abc", KEEPS_THE_STATE),
        ("foreign-log-replayed", "restored foreign_log:abc", "InvariantBroken"),
    ],
)
def test_starting_on_outdated_or_foreign_data_breaks_a_rule(trials, mutant, text, rule):
    with planted(MUTANTS[mutant]):
        assert rule in run(trials, text).error


@pytest.mark.parametrize("text", NO_SUSPECT_LEADS)
def test_no_empty_or_outdated_node_leads_beside_a_peer_with_the_data(text):
    check_that_no_suspect_leads(text)


def test_the_sample_has_every_set_up_and_every_kind_and_stage_of_step():
    texts = (*IN_CI, *(text for text, _ in CORRELATED.values()))
    setups, sequences = zip(*map(parse_sequence, texts), strict=True)
    steps = [step for sequence in sequences for step in sequence]
    assert set(setups) == set(SETUPS)
    assert {step.kind for step in steps} == set(KINDS)
    assert {step.stage for step in steps} == {0, *STAGES}
    assert {SAMPLE[text] for text in IN_CI} == set(SAMPLE.values())


def test_mirror_images_are_left_out_only_while_the_followers_are_alike(trials):
    def crashes(*sequence):
        steps = next_steps(trials[DEFAULT_SETUP].site, sequence)
        return {str(step).partition(":")[2] for step in steps if step.kind == "crash"}

    assert crashes() == crashes(Step.parse("clone:bc")) == {"a", "b", "ab", "bc", "abc"}
    assert len(crashes(Step.parse("clone:b"))) == 7


@pytest.mark.parametrize("jobs", [1, 3, 20])
def test_every_work_that_runs_side_by_side_returns_its_result(jobs):
    sizes = [0, 1 << 20, *range(1, 8)]  # One is larger than a pipe's buffer.
    results = forked_side_by_side((partial(bytes, size) for size in sizes), jobs)
    assert sorted(map(len, results)) == sorted(sizes)


def test_the_manual_lists_exactly_the_outcomes_that_cannot_be_detected():
    section = DESIGN.read_text().partition("### What cannot be detected")[2].partition("\n#")[0]
    assert re.findall(r"^- \*\*(.+?)\.\*\*", section, re.MULTILINE) == list(UNDETECTABLE)
