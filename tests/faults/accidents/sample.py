"""The sequences that CI runs, with their outcomes. Most have exposed a fault, or a mutant."""

from contextlib import closing

from kvorum.testing.checks import require
from tests.faults.accidents.search import needs_grown_cluster
from tests.faults.accidents.steps import Step
from tests.faults.accidents.trial import Outcome, Trial, play

SAMPLE = {
    "away:b crash:c back:b": Outcome.OPERATOR,
    "away:abc back:abc": Outcome.RECOVERED,
    "crash:a old_image:bc restart:bc": Outcome.OPERATOR,
    "upgrade:a crash:c revert:a": Outcome.OPERATOR,
    "upgrade:b crash:c revert:b": Outcome.OPERATOR,
    "delete_snapshots:abc": Outcome.RECOVERED,
    "delete:abc restart:ab": Outcome.OPERATOR,
    "crash:abc delete:ab restart:ab": Outcome.OPERATOR,
    "image_before_scale_up:a": Outcome.RECOVERED,
    "crash:bc image_before_scale_up:a": Outcome.OPERATOR,
    "old_image:ab": Outcome.OPERATOR,
    "old_image:a damage_log:b": Outcome.RECOVERED,
    "revert:a add_member:abc": Outcome.RECOVERED,
    "damage_memory:ab damage_snapshot:c": Outcome.OPERATOR,
    "rehearsal_copy:ab damage_log:abc": Outcome.OPERATOR,
    "clone:b rehearsal_copy:a": Outcome.OPERATOR,
    "add_member:abc rehearsal_copy:ab": Outcome.OPERATOR,
    "old_image:bc rehearsal_copy:b": Outcome.OPERATOR,
    "clone:ab damage_log:abc": Outcome.OPERATOR,
    "delete:ab restart:ab damage_log:c": Outcome.OPERATOR,
    "away:ab rehearsal_copy:c revert:ab": Outcome.OPERATOR,
    "damage_log:a delete:ab rehearsal_copy:ac": Outcome.OPERATOR,
    "damage_log:a rehearsal_copy:bc delete_snapshots:a": Outcome.OPERATOR,
    "add_member:abc crash:a damage_log:ab": Outcome.OPERATOR,
    "crash:bc image_before_scale_up:a add_member:abc": Outcome.OPERATOR,
    "add_member:abc damage_log:abc old_image:ab": Outcome.OPERATOR,
    "crash:bc image_before_scale_up:a crash:a": Outcome.EVIDENCE_COMPACTED,
    "damage_log:bc image_before_scale_up:a": Outcome.NO_COPY_LEFT,
    "old_image:abc": Outcome.NO_COPY_LEFT,
    "crash:a old_image:bc compact:abc restart:bc": Outcome.EVIDENCE_COMPACTED,
    "damage_memory:a old_image:b damage_memory:b": Outcome.OPERATOR,
}
NO_SUSPECT_LEADS = {"delete:abc restart:ab": 0.3, "image_before_scale_up:a": 0.75}
"""Sequences in which peers must keep empty or outdated nodes from leading, and how late they call.

An empty node waits for at least the shortest election timeout, and a sole voter for the longest.
"""


def steps_of(text):
    return [Step.parse(word) for word in text.split()]


class _StepWithLatePeers(Step):
    """The other nodes react only after a pause, as when they wait to redial."""

    pause_s: float

    async def happen(self, site):
        hit = self.machines(site)
        gates = [machine.process.gate for machine in site.victims if machine not in hit]
        for gate in gates:
            gate.shut()
        await super().happen(site)
        await site.sleep(self.pause_s)
        for gate in gates:
            gate.open()


def check_that_no_suspect_leads(text):
    """Check what the four invariants allow, as long as the loss is reported."""
    sequence = steps_of(text)
    with closing(Trial(grown=needs_grown_cluster(sequence))) as trial:
        for step in sequence:
            trial.take(_StepWithLatePeers(step.kind, step.targets, NO_SUSPECT_LEADS[text]))
        leaders = [machine.name for machine in trial.site.victims if machine.has_led_as_suspect]
    require(not leaders, "no empty or outdated node leads beside a peer with the data", *leaders)


def play_one(seed):
    """Run the sequence that the seed selects. Raises ``InvariantBroken``."""
    text, expected = list(SAMPLE.items())[seed - 1]
    if text in NO_SUSPECT_LEADS:
        check_that_no_suspect_leads(text)
    sequence = steps_of(text)
    outcome = play(sequence, grown=needs_grown_cluster(sequence))
    require(outcome is expected, "the sequence ends as it did", text, outcome)
