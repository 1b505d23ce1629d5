"""A sample state machine to back up."""

from kvorum.mvcc.commands import Put, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine

STAMP = Stamp(1000, 1000, 3600, 1000, 3600, 1 << 20)


def a_machine(writes: int = 5) -> StateMachine:
    machine = StateMachine()
    for index in range(1, writes + 1):
        put = Put(f"r{index}", b"k%d" % index, b'"v%d"' % index, ttl_ms=60_000 * (index == 1))
        machine.apply(index, encode_batch([encode_command(put)], STAMP))
    return machine


def ignore(_done: int, _total: int) -> None:
    """Ignore a progress report."""
