"""A sample of the sequences of accidents. `make accidents` runs all of them."""

import re
from functools import partial
from pathlib import Path

import pytest

from tests.faults.accidents.sample import (
    NO_SUSPECT_LEADS,
    SAMPLE,
    check_that_no_suspect_leads,
    steps_of,
)
from tests.faults.accidents.search import forked, needs_grown_cluster, run_sequence
from tests.faults.accidents.steps import KINDS, Step, next_steps
from tests.faults.accidents.trial import UNDETECTABLE, Trial

DESIGN = Path(__file__).parents[3] / "docs/internals/design.md"


@pytest.fixture(scope="module")
def trials():
    made = {grown: Trial(grown=grown) for grown in (False, True)}
    yield made
    for trial in made.values():
        trial.close()


@pytest.mark.filterwarnings("ignore:.*use of fork:DeprecationWarning")  # The child uses no thread.
@pytest.mark.parametrize(("text", "outcome"), SAMPLE.items())
def test_sequence(trials, text, outcome):
    sequence = steps_of(text)
    result = forked(partial(run_sequence, trials[needs_grown_cluster(sequence)], sequence))
    assert (result.error, result.outcome) == ("", outcome)


@pytest.mark.parametrize("text", NO_SUSPECT_LEADS)
def test_no_empty_or_outdated_node_leads_beside_a_peer_with_the_data(text):
    check_that_no_suspect_leads(text)


def test_the_sample_has_every_kind_of_step():
    assert {step.kind for text in SAMPLE for step in steps_of(text)} == set(KINDS)


def test_mirror_images_are_left_out_only_while_the_followers_are_alike(trials):
    def crashes(*sequence):
        steps = next_steps(trials[False].site, sequence)
        return {str(step).partition(":")[2] for step in steps if step.kind == "crash"}

    assert crashes() == crashes(Step.parse("clone:bc")) == {"a", "b", "ab", "bc", "abc"}
    assert len(crashes(Step.parse("clone:b"))) == 7


def test_the_manual_lists_exactly_the_outcomes_that_cannot_be_detected():
    section = DESIGN.read_text().partition("### What cannot be detected")[2].partition("\n#")[0]
    assert re.findall(r"^- \*\*(.+?)\.\*\*", section, re.MULTILINE) == list(UNDETECTABLE)
