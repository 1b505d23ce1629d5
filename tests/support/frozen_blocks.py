"""Convert a state machine to snapshot blocks and back."""

from collections.abc import Iterable

from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine


def blocks_of(machine: StateMachine) -> list[bytes]:
    frozen = machine.freeze()
    blocks = list(frozen.blocks())
    frozen.close()
    return blocks


def restored(blocks: Iterable[bytes]) -> StateMachine:
    restore = Restore()
    for block in blocks:
        restore.add(block)
    return restore.finish()
