"""Applies etcd transactions to a state machine."""

from kvorum.mvcc.commands import Command, Stamp, encode_batch, encode_command
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import Outcome


def batch(*commands: Command, time_ms: int = 0, revisions: int = 10**6, quota: int = 0) -> bytes:
    stamp = Stamp(time_ms, 10**6, 10**6, revisions, 10**6, 1 << 30, quota)
    return encode_batch(list(map(encode_command, commands)), stamp)


def run(machine: StateMachine, *commands: Command, **stamp: int) -> list[Outcome]:
    return machine.apply(machine.applied_index + 1, batch(*commands, **stamp))
