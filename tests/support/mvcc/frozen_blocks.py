"""Convert a state machine to snapshot blocks and back."""

from collections.abc import Iterable

from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine


def blocks_of(machine: StateMachine, *, with_past: bool = True) -> list[bytes]:
    frozen = machine.freeze(with_past=with_past)
    blocks = list(frozen.blocks())
    frozen.close()
    return blocks


def restored(blocks: Iterable[bytes]) -> StateMachine:
    restore = Restore()
    for block in blocks:
        restore.add(block)
    return restore.finish()


def copy_of(machine: StateMachine, *, with_past: bool = True) -> StateMachine:
    """Load a snapshot of the machine, which also verifies its hash."""
    return restored(blocks_of(machine, with_past=with_past))
