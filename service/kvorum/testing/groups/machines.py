"""A common interface for the state machines of ranges and of the directory."""

from typing import Protocol

import msgspec
from msgspec import Struct

from kvorum.testing.groups.directory import DIRECTORY, Directory, decode_directory_command
from kvorum.testing.groups.ranges import Group, Outcome, Range, Split, decode_command, encode


class Born(Struct, frozen=True):
    """A new group that a split created on every replica of the parent group."""

    group: Group
    state: Range


class Applied(Struct, frozen=True):
    outcome: Outcome
    born: Born | None = None


class Machine(Protocol):
    def apply(self, data: bytes, *, may_split: bool) -> Applied:
        """Apply a committed log entry to the state machine.

        ``may_split`` must be the same on all replicas.
        """
        ...

    def dump(self) -> bytes: ...

    @property
    def size_kib(self) -> int:
        """The simulated size of a snapshot."""
        ...


class RangeMachine:
    def __init__(self, state: Range) -> None:
        self.state = state

    def apply(self, data: bytes, *, may_split: bool) -> Applied:
        command = decode_command.decode(data)
        if not isinstance(command, Split):
            return Applied(self.state.apply(command)[0])
        if not may_split:
            return Applied(Outcome.REFUSED)
        outcome, right = self.state.apply(command)
        return Applied(outcome, None if right is None else Born(command.group, right))

    def dump(self) -> bytes:
        return encode(self.state)

    @property
    def size_kib(self) -> int:
        return self.state.size_kib


class DirectoryMachine:
    def __init__(self, state: Directory) -> None:
        self.state = state

    def apply(self, data: bytes, *, may_split: bool) -> Applied:
        del may_split  # The directory is never split.
        return Applied(self.state.apply(decode_directory_command.decode(data)))

    def dump(self) -> bytes:
        return encode(self.state)

    @property
    def size_kib(self) -> int:
        return len(self.state.places) // 8  # About 128 bytes per range.


_ranges = msgspec.msgpack.Decoder(Range)
_directories = msgspec.msgpack.Decoder(Directory)


def load(group: Group, data: bytes) -> Machine:
    """Restore a group's state machine from the output of ``dump``."""
    if group == DIRECTORY:
        return DirectoryMachine(_directories.decode(data))
    return RangeMachine(_ranges.decode(data))
