"""Named sequences in which one fault hits several or all members at once, with their outcomes."""

from tests.faults.accidents.steps import parse_sequence
from tests.faults.accidents.trial import Outcome, play
from tests.simulator.checks import require

CORRELATED = {
    "spare snapshots on full disks": ("full_disk_spare_snapshot:abc", Outcome.RECOVERED),
    "newest snapshots on full disks": (
        "full_disk_newest_snapshot:abc restart:abc",
        Outcome.RECOVERED,
    ),
    "log segments on full disks": ("full_disk_log_segment:abc restart:abc", Outcome.RECOVERED),
    # The last restart shows that the proof of the lost writes outlasts the processes.
    "images that have voted": (
        "crash:a old_image:bc restart:bc restart:a restart:abc",
        Outcome.OPERATOR,
    ),
    "images that have voted and compacted": (
        "crash:a old_image:bc restart:bc compact:abc restart:a restart:abc",
        Outcome.OPERATOR,
    ),
    "images of different times": (
        "crash:abc older_image:b old_image:c restart:a",
        Outcome.OPERATOR,
    ),
    "an image in a cold start": ("crash:abc older_image:b restart:ac", Outcome.RECOVERED),
    "deleted directories of a majority": ("delete:ab", Outcome.OPERATOR),
    "deleted directories of all": ("delete:abc", Outcome.OPERATOR),
    "moved directories": ("away:abc compact:abc back:abc restart:abc", Outcome.RECOVERED),
    "a stray copy that calls": ("rehearsal_clone:c", Outcome.OPERATOR),
    "a stray copy beside a stopped member": (
        "crash:c rehearsal_clone:c restart:c",
        Outcome.OPERATOR,
    ),
    "a stray copy beside a cold start": (
        "crash:abc rehearsal_clone:c restart:abc",
        Outcome.OPERATOR,
    ),
    "a stray copy in place of a member": ("rehearsal_copy:c", Outcome.OPERATOR),
    "a stray copy in a cold start": ("crash:abc rehearsal_copy:c restart:ab", Outcome.OPERATOR),
}


def play_one(seed):
    """Run the sequence that the seed selects. Raises ``InvariantBroken``."""
    name, (text, expected) = list(CORRELATED.items())[seed - 1]
    outcome = play(*parse_sequence(text))
    require(outcome is expected, "the sequence ends as it did", name, outcome)
