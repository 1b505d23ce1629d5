"""Applies commands to the state machine of a test service."""

from kvorum.mvcc.commands import Command, Stamp, encode_batch, encode_command
from tests.support.node.fakes import entry
from tests.unit.node.service_bench import ServiceBench

ROOMY = Stamp(1_000, 100_000, 3600, 100_000, 3600, 1 << 30, 1 << 30)


def apply(bench: ServiceBench, *commands: Command, stamp: Stamp = ROOMY) -> None:
    data = encode_batch([encode_command(command) for command in commands], stamp)
    bench.apply(entry(1, bench.machine.applied_index + 1, data))
