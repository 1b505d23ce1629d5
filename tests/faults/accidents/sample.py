"""The sequences that pytest runs, with their outcomes. Most have exposed a fault, or a mutant."""

from contextlib import closing

from tests.faults.accidents.steps import Step, parse_sequence
from tests.faults.accidents.trial import Outcome, Trial, play
from tests.simulator.checks import require

SAMPLE = {
    "away:b crash:c back:b": Outcome.OPERATOR,
    "away:abc back:abc": Outcome.RECOVERED,
    "crash:a old_image:bc restart:bc": Outcome.OPERATOR,
    "upgrade:a crash:c revert:a": Outcome.OPERATOR,
    "upgrade:b crash:c revert:b": Outcome.OPERATOR,
    "delete_snapshots:abc": Outcome.RECOVERED,
    "restored rehearsal_copy:ab": Outcome.OPERATOR,
    "no_wait delete:abc restart:ab": Outcome.OPERATOR,
    "no_wait crash:abc delete:ab restart:ab": Outcome.OPERATOR,
    "grown image_before_scale_up:a": Outcome.RECOVERED,
    "grown crash:bc image_before_scale_up:a": Outcome.OPERATOR,
    "old_image:ab": Outcome.OPERATOR,
    "old_image:a damage_log:b": Outcome.RECOVERED,
    "revert:a add_member:abc": Outcome.RECOVERED,
    "damage_memory:ab damage_snapshot:c": Outcome.OPERATOR,
    "rehearsal_copy:ab damage_log:abc": Outcome.OPERATOR,
    "clone:b rehearsal_copy:a": Outcome.OPERATOR,
    "add_member:abc rehearsal_copy:ab": Outcome.OPERATOR,
    "old_image:bc rehearsal_copy:b": Outcome.OPERATOR,
    "clone:ab damage_log:abc": Outcome.OPERATOR,
    "no_wait delete:ab restart:ab damage_log:c": Outcome.OPERATOR,
    "away:ab rehearsal_copy:c revert:ab": Outcome.OPERATOR,
    "no_wait damage_log:a delete:ab rehearsal_copy:ac": Outcome.OPERATOR,
    "damage_log:a rehearsal_copy:bc delete_snapshots:a": Outcome.OPERATOR,
    "add_member:abc crash:a damage_log:ab": Outcome.OPERATOR,
    "grown crash:bc image_before_scale_up:a add_member:abc": Outcome.OPERATOR,
    "add_member:abc damage_log:abc old_image:ab": Outcome.OPERATOR,
    "grown crash:bc image_before_scale_up:a crash:a": Outcome.OPERATOR,
    "grown damage_log:bc image_before_scale_up:a": Outcome.OPERATOR,
    "old_image:abc": Outcome.NO_COPY_LEFT,
    "crash:a old_image:bc compact:abc restart:bc": Outcome.EVIDENCE_COMPACTED,
    "damage_memory:a old_image:b damage_memory:b": Outcome.OPERATOR,
    "away:abc restart:abc back:abc": Outcome.OPERATOR,
    "crash:c away:ab restart:abc back:ab": Outcome.OPERATOR,
    "late_mount:abc": Outcome.OPERATOR,
    "crash:c start_unmounted:ab": Outcome.OPERATOR,
    "restored start_unmounted:abc": Outcome.OPERATOR,
    "log_unmounted:abc": Outcome.OPERATOR,
    "unreadable:abc restart:a": Outcome.OPERATOR,
    "grown crash:c empty_disk:ab": Outcome.OPERATOR,
    "old_image:b@2 crash:a": Outcome.OPERATOR,
    "damage_log:a@3 restart:abc": Outcome.RECOVERED,
    "restored start_unmounted:ab empty_disk:ac": Outcome.OPERATOR,
    "restored empty_disk:a@2 empty_disk:bc": Outcome.NO_COPY_LEFT,
    "grown damage_log:b@2 unreadable:ac": Outcome.OPERATOR,
    "no_wait damage_memory:abc rehearsal_copy:ab late_mount:bc": Outcome.OPERATOR,
    "log_unmounted:abc old_image:bc": Outcome.OPERATOR,
    "damage_log:b@1 rehearsal_copy:ac": Outcome.LOG_UNREADABLE,
    "start_unmounted:abc damage_log:abc": Outcome.NO_COPY_LEFT,
    "empty_disk:b@3 rehearsal_copy:a": Outcome.OPERATOR,
    "five empty_disk:b@1 damage_log:ac": Outcome.OPERATOR,
    "five revert:bc late_mount:ab": Outcome.OPERATOR,
    "restored empty_disk:a@1 delete:bc": Outcome.OPERATOR,
    "restored empty_disk:a@1 compact:abc": Outcome.RECOVERED,
    "grown old_image:a@2 image_before_scale_up:a": Outcome.RECOVERED,
    "late_mount:abc damage_snapshot:abc": Outcome.OPERATOR,
    "five empty_disk:b@3 rehearsal_copy:ac": Outcome.OPERATOR,
    "damage_log:b@3 start_unmounted:bc damage_log:ac": Outcome.OPERATOR,
    "restored old_image:a@2 away:a empty_disk:bc": Outcome.NO_COPY_LEFT,
    "no_wait empty_disk:b@3 damage_memory:ab old_image:ab": Outcome.OPERATOR,
    "restored start_unmounted:b damage_memory:b empty_disk:ac": Outcome.OPERATOR,
    "grown add_member:abc old_image:b@2 start_unmounted:ac": Outcome.OPERATOR,
    "grown add_member:abc old_image:b@2 late_mount:ab": Outcome.OPERATOR,
    "grown add_member:abc old_image:b@2 rehearsal_copy:ab": Outcome.OPERATOR,
    "no_wait damage_log:b@2 away:ab empty_disk:ac": Outcome.OPERATOR,
    "restored empty_disk:a old_image:b@2 old_image:ac": Outcome.NO_COPY_LEFT,
    "restored empty_disk:b@2 late_mount:ab damage_log:ac": Outcome.OPERATOR,
    "grown upgrade:ab start_unmounted:bc image_before_scale_up:a": Outcome.OPERATOR,
    "empty_disk:b old_image:c@3 revert:bc": Outcome.OPERATOR,
    "no_wait empty_disk:abc log_unmounted:a damage_log:bc": Outcome.OPERATOR,
    "restored delete_snapshots:bc crash:bc revert:ab": Outcome.OPERATOR,
    "grown empty_disk:abc image_before_scale_up:a": Outcome.OPERATOR,
    "grown add_member:abc crash:b empty_disk:ac": Outcome.OPERATOR,
    "no_wait late_mount:bc start_unmounted:ab rehearsal_copy:a": Outcome.OPERATOR,
    "restored damage_log:abc unreadable:ab old_image:ac": Outcome.OPERATOR,
    "restored start_unmounted:b upgrade:ac damage_log:abc": Outcome.OPERATOR,
    "old_image:a@2 old_image:ab": Outcome.OPERATOR,
    "log_unmounted:b": Outcome.OPERATOR,
    "foreign_log:b": Outcome.OPERATOR,
    "restored foreign_log:abc": Outcome.OPERATOR,
    "old_copy:abc": Outcome.OPERATOR,
    "damage_log:abc old_copy:bc": Outcome.OPERATOR,
    "no_wait late_mount:a old_copy:bc": Outcome.OPERATOR,
    "damage_log:b old_copy:abc": Outcome.OPERATOR,
    "grown start_unmounted:abc old_image:bc": Outcome.OPERATOR,
    "grown revert:ab late_mount:abc unreadable:c": Outcome.OPERATOR,
    "restart:ab revert:ab": Outcome.OPERATOR,
    "no_wait old_image:bc start_unmounted:a crash:abc": Outcome.OPERATOR,
    "grown delete:ab start_unmounted:c crash:abc": Outcome.OPERATOR,
}
NO_SUSPECT_LEADS = {"no_wait delete:abc restart:ab": 0.3, "grown image_before_scale_up:a": 0.75}
"""Sequences in which peers must keep empty or outdated nodes from leading, and how late they call.

An empty node waits for at least the shortest election timeout, and a sole voter for the longest.
"""


class _StepWithLatePeers(Step):
    """The other nodes react only after a pause, as when they wait to redial."""

    pause_s: float = 0.0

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
    setup, sequence = parse_sequence(text)
    with closing(Trial(setup)) as trial:
        for step in sequence:
            trial.take(_StepWithLatePeers(step.kind, step.targets, pause_s=NO_SUSPECT_LEADS[text]))
        leaders = [machine.name for machine in trial.site.victims if machine.has_led_as_suspect]
    require(not leaders, "no empty or outdated node leads beside a peer with the data", *leaders)


def play_one(seed):
    """Run the sequence that the seed selects. Raises ``InvariantBroken``."""
    text, expected = list(SAMPLE.items())[seed - 1]
    if text in NO_SUSPECT_LEADS:
        check_that_no_suspect_leads(text)
    outcome = play(*parse_sequence(text))
    require(outcome is expected, "the sequence ends as it did", text, outcome)
