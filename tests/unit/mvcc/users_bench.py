"""A state machine for testing user changes, with one log entry per change."""

from kvorum.mvcc.commands import (
    Access,
    AddRole,
    AddToken,
    AddUser,
    Change,
    ChangeUsers,
    Command,
    GrantPermission,
    Mode,
    Permission,
    SetMode,
    Stamp,
    encode_batch,
    encode_command,
)
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange, Outcome, Status, single_key
from kvorum.mvcc.users.auth import AuthReason, AuthState
from tests.support.mvcc import frozen_blocks

ALL = KeyRange(b"", None)
READ_A = Permission(Access.READ, single_key(b"a"))
ROOT = AddUser("root", "hash", ("root",))


class UsersBench:
    def __init__(self, machine: StateMachine | None = None) -> None:
        self.machine = machine or StateMachine(level=USERS_LEVEL)
        self.now_ms = machine.time_ms if machine else 1000

    @property
    def table(self) -> AuthState:
        return self.machine.users

    def apply(self, *commands: Command, checked_index: int | None = None) -> list[Outcome]:
        """Apply a batch that was authorized at ``checked_index`` (default: the applied index)."""
        index = self.machine.applied_index
        if checked_index is None:
            checked_index = index
        stamp = Stamp(self.now_ms, 10_000, 3600, 10_000, 3600, 1 << 30)
        encoded = [encode_command(command) for command in commands]
        return self.machine.apply(index + 1, encode_batch(encoded, stamp, checked_index))

    def change(self, change: Change) -> AuthReason | None:
        [outcome] = self.apply(ChangeUsers(f"r{self.machine.applied_index}", change))
        if outcome.status is Status.USERS_REFUSED:
            return AuthReason(outcome.message)
        assert outcome.success
        return None

    def do(self, *changes: Change) -> None:
        for change in changes:
            assert self.change(change) is None, change

    def enable(self, mode: Mode = Mode.ON) -> None:
        self.do(ROOT, SetMode(mode))

    def login(self, name: str, user: str = "root", idle_ms: int = 5000) -> None:
        self.do(AddToken(name, user, name.encode(), idle_ms=idle_ms))

    def blocks(self, *, with_past: bool = True) -> list[bytes]:
        return frozen_blocks.blocks_of(self.machine, with_past=with_past)


def restored(blocks: list[bytes]) -> UsersBench:
    return UsersBench(frozen_blocks.restored(blocks))


def full_bench() -> UsersBench:
    """Return a bench with one user, role, permission, service token and login."""
    bench = UsersBench()
    bench.enable()
    bench.do(AddRole("reader"), GrantPermission("reader", READ_A))
    bench.do(AddUser("ann", "hash", ("reader",)), AddToken("ci", "ann", b"digest", "ci", 9000))
    bench.login("t1", "ann")
    return bench
