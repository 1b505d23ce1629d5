"""Folder histories and retained histories on random logs, against the simulator's model.

Each log starts at format level 11 and is upgraded twice. One replica applies it in the smallest
steps, and another is replaced by its own snapshot now and then. In the end, it is backed up and
restored.
"""

from random import Random

import pytest
from msgspec.structs import replace

from kvorum.mvcc import changes
from kvorum.mvcc.format_level import CHANGESETS_LEVEL, FAIR_SHARING_LEVEL, TEAMS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from tests.simulator.history_checks import CheckedReplica, check_changesets, check_restored
from tests.simulator.oracle import Oracle
from tests.support.mvcc.dated_log import blocks_of, loaded
from tests.support.mvcc.folder_logs import SELECTIONS, RandomLog

ENTRIES = 120
NO_LIMIT = 1 << 62


@pytest.mark.parametrize("seed", range(20))
def test_histories_agree_with_the_model_across_snapshots_and_restores(seed: int) -> None:
    random = Random(seed)
    log = RandomLog(random)
    log.upgrade(CHANGESETS_LEVEL)
    upgrade_at, backup_at = random.choice((0, 15)), random.randrange(20, 80)
    upgrades = {upgrade_at: TEAMS_LEVEL, upgrade_at + random.choice((0, 30)): FAIR_SHARING_LEVEL}
    hashes, feed, base, fed = {}, b"", StateMachine(), 0
    for number in range(ENTRIES):
        if number in upgrades:
            log.upgrade(upgrades[number])
        log.write()
        machine = log.machine
        hashes[machine.applied_index] = machine.state_hash
        if number == backup_at:
            base, fed = loaded(blocks_of(machine, with_past=False)), machine.revision
        elif number > backup_at and (random.random() < 0.3 or number == ENTRIES - 1):
            frames = changes.encode_batch(machine, fed, None, cluster_id="c", now_ms=0)
            feed += changes.encode_frame(changes.Received(0, 0)) + b"".join(frames)
            fed = machine.revision
        elif number < backup_at and random.random() < 0.2:
            machine.adopt(loaded(blocks_of(machine)))
        if number >= backup_at:
            machine.hold_history(fed)

    oracle = Oracle(log.entries, log.thresholds)
    replica = CheckedReplica(oracle, random, replace(log.thresholds, step_keys=2), SELECTIONS)
    for entry in log.entries:
        replica.apply(entry)
        assert hashes.get(entry.index, replica.machine.state_hash) == replica.machine.state_hash
    machine = loaded(blocks_of(log.machine))
    check_changesets(oracle, machine, range(1, machine.revision + 1))

    for restored in (machine, loaded(blocks_of(log.machine, with_past=False))):
        restored.rebase(1000)
        check_restored(oracle, loaded(blocks_of(restored)), log.machine.revision, len(log.entries))
    for until in (random.randint(base.revision, fed), fed):
        replay = changes.Replay(base, 0, until, NO_LIMIT)
        replay.add(memoryview(feed))
        restored = replay.finish()
        restored.rebase(1000)
        index = len(log.entries) if until == fed else None
        check_restored(oracle, loaded(blocks_of(restored)), until, index)
