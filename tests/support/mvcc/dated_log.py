"""A state machine at format level 10, and the stamped log that has been applied to it."""

from contextlib import closing

from msgspec.structs import replace

from kvorum.mvcc.commands import (
    AddUser,
    ChangeUsers,
    Command,
    Compact,
    Mode,
    SetMode,
    Stamp,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import RETENTION_LEVEL
from kvorum.mvcc.history.attribution import prefix_of
from kvorum.mvcc.history.history_sources import PageLimits, PastEvent
from kvorum.mvcc.restore import Restore
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.thresholds import THRESHOLDS, Thresholds
from kvorum.mvcc.types import KeyRange, Outcome

UNIX_MS = 1_800_000_000_000
STAMP = Stamp(1, 10_000, 3600, 10_000, 1 << 30, 64 << 20, 0, 0, 0, UNIX_MS)
NO_LIMITS = PageLimits(1 << 30, 1 << 40)
ADMIN_SOCKET, ROOT, ANN = map(prefix_of, range(3))
"""The prefixes of request IDs, once :meth:`DatedLog.enable_authentication` has been called."""


class DatedLog:
    """``entries`` has the data of each entry from index 1 on, and ``hashes`` the hash after it."""

    def __init__(self, thresholds: Thresholds = THRESHOLDS, level: int = RETENTION_LEVEL) -> None:
        self.machine = StateMachine(level=level)
        self.machine.use_thresholds(thresholds)
        self.stamp = STAMP
        self.entries: list[bytes] = []
        self.hashes: list[int] = []

    def batch(self, *commands: Command) -> bytes:
        """Encode the next entry, a second later. An ID that is empty or a prefix is completed."""
        index, encoded = self.machine.applied_index + 1, []
        for number, command in enumerate(commands):
            suffix = "" if command.request_id.strip("@0123456789 ") else f"r{index}-{number}"
            encoded.append(encode_command(replace(command, request_id=command.request_id + suffix)))
        self.wait(1000)
        return encode_batch(encoded, self.stamp, index - 1)

    def wait(self, duration_ms: int) -> None:
        stamp = self.stamp
        unix_ms = stamp.unix_ms and stamp.unix_ms + duration_ms
        self.stamp = replace(stamp, time_ms=stamp.time_ms + duration_ms, unix_ms=unix_ms)

    def apply(self, *commands: Command) -> list[Outcome]:
        self.entries.append(self.batch(*commands))
        outcomes = self.machine.apply(self.machine.applied_index + 1, self.entries[-1])
        self.hashes.append(self.machine.state_hash)
        return outcomes

    def compact(self) -> None:
        self.apply(Compact("", self.machine.revision))

    def enable_authentication(self) -> None:
        changes = AddUser("root", "", ("root",)), AddUser("ann", "", ("root",)), SetMode(Mode.ON)
        self.apply(*(ChangeUsers("", change) for change in changes))


def changes_of(machine: StateMachine, keys: KeyRange) -> list[PastEvent]:
    """Return the whole history of a range, newest revision first."""
    events, rest = [], (0, 0)
    while rest:
        page = machine.history_of(keys).changes(*rest, NO_LIMITS)
        events += page.events
        rest = page.rest
    return events


def blocks_of(machine: StateMachine, *, with_past: bool = True) -> list[bytes]:
    with closing(machine.freeze(with_past=with_past)) as frozen:
        return list(frozen.blocks())


def loaded(blocks: list[bytes]) -> StateMachine:
    restore = Restore()
    for block in blocks:
        restore.add(block)
    return restore.finish()
