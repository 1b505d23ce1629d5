"""Writes backups, and runs commands on them."""

from pathlib import Path

from kvorum.mvcc.state_machine import StateMachine
from kvorum.raft.membership import Membership
from kvorum.raft.types import NodeId
from kvorum.storage.fs import OsFileSystem
from kvorum.storage.snapshot_file import Head, SnapshotWriter
from tests.support.cli.command_line import CommandLine, Ran
from tests.support.storage.snaps import at


def kvorum(line: str) -> Ran:
    return CommandLine("")(*line.split(), code=None)


def write_backup(path: Path, machine: StateMachine) -> Path:
    frozen = machine.freeze()
    head = Head("old", at(machine.applied_index), Membership((NodeId("x:1"),)))
    writer = SnapshotWriter(OsFileSystem(), path, head)
    for block in frozen.blocks():
        writer.write(block)
    writer.finish()
    frozen.close()
    return path
