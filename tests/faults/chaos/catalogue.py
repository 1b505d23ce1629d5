"""All scenarios, and which of them this host can run."""

import os
from collections.abc import Iterable
from pathlib import Path

from tests.faults.chaos.arena import Need, Scenario
from tests.faults.chaos.commands import DIRECTORY_PREFIX
from tests.faults.chaos.damage import DAMAGED_FILES
from tests.faults.chaos.disk_faults import FULL_DISK, SLOW_DISK
from tests.faults.chaos.member_faults import MEMBERSHIP, SNAPSHOTS, TRANSFER
from tests.faults.chaos.network_faults import BAD_NETWORK, PARTITIONS
from tests.faults.chaos.places import why_no_namespaces, why_no_tmpfs
from tests.faults.chaos.process_faults import KILLS, PAUSES, ROLLING_RESTART
from tests.faults.chaos.refused_writes import REFUSED_WRITES
from tests.faults.chaos.slow_disk import why_no_slow_disk
from tests.faults.chaos.storm import STORM
from tests.faults.chaos.volume import why_no_volume

SCENARIOS = (
    KILLS,
    PAUSES,
    PARTITIONS,
    BAD_NETWORK,
    FULL_DISK,
    SLOW_DISK,
    REFUSED_WRITES,
    DAMAGED_FILES,
    SNAPSHOTS,
    MEMBERSHIP,
    TRANSFER,
    ROLLING_RESTART,
    STORM,
)


def possible(
    scenarios: Iterable[Scenario], temporary: Path
) -> tuple[list[Scenario], dict[str, str]]:
    """Return the scenarios that this host can run, and the reason for each that it cannot."""
    problems = {
        Need.NAMESPACES: why_no_namespaces(),
        Need.TMPFS: why_no_tmpfs(temporary / f"{DIRECTORY_PREFIX}trial"),
        Need.SLOW_DISK: why_no_slow_disk(),
        Need.VOLUME: why_no_volume(temporary / f"{DIRECTORY_PREFIX}{os.getpid()}-volume"),
    }
    playable, reasons = [], {}
    for scenario in scenarios:
        missing = [f"{need.value}: {problems[need]}" for need in scenario.needs if problems[need]]
        if missing:
            reasons[scenario.name] = "; ".join(missing)
        else:
            playable.append(scenario)
    return playable, reasons
