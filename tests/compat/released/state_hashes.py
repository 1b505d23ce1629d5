"""Apply a log to an empty state machine, and return the state hash after each entry."""

from kvorum.mvcc.format_level import FIRST_LEVEL
from kvorum.mvcc.state_machine import StateMachine


def hashes_of(level: int, entries: list[str]) -> list[int]:
    """Raise the format level to ``level``, and apply the hex-encoded entries."""
    machine, hashes = StateMachine(), []
    if level == FIRST_LEVEL:
        machine.apply_noop(1)
    else:
        machine.apply_level(1, level)
    for index, data in enumerate(entries, 2):
        machine.apply(index, bytes.fromhex(data))
        hashes.append(machine.state_hash)
    return hashes
