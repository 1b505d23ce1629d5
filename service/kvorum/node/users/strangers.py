"""Rights of whoever does not say who they are: all, until users count."""

from typing import Final, NoReturn

from kvorum.errors import Unauthenticated, UsersCountNow
from kvorum.mvcc.commands import Access, Change, ChangeUsers, Command, Mode
from kvorum.mvcc.leases import Lease
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import KeyRange
from kvorum.node.asked import Asked
from kvorum.node.rights import Rights

SIGN_IN: Final = (
    "this cluster serves its users only: send a token or a user's name and password in the header "
    "Authorization"
)
_ON: Final = Mode.ON  # fetching a member of an enum costs more than a name


class StrangersRights(Rights):
    """Also of those who were let in before this node knew that users count.

    They may have brought credentials at which nobody looked: they are asked to come again.
    """

    __slots__ = ("_machine", "_mode")

    def __init__(self, machine: StateMachine, mode: Mode = Mode.OFF) -> None:
        """``mode`` is the one in which they are let in."""
        super().__init__()
        self._machine = machine
        self._mode = mode

    def check_command(self, command: Command) -> None:
        if self._machine.users.counters.mode:
            self.check_key(b"")
            if isinstance(command, ChangeUsers):
                self.check_change(command.change)

    def check_key(self, _key: bytes) -> None:
        if self._machine.users.counters.mode is _ON:
            self._refuse()

    def check_keys(self, _access: Access, _keys: KeyRange) -> None:
        self.check_key(b"")

    def check_lease(self, _access: Access, _lease: Lease | None) -> None:
        self.check_key(b"")

    def check_role(self, _role: str, _asked: Asked) -> None:
        self.check_key(b"")

    def check_change(self, _change: Change) -> None:
        """Also while users are optional: or anybody could make themselves ``root`` until then."""
        if self._machine.users.mode:
            self._refuse()

    def check_view(self, _user: str | None, _role: str | None) -> None:
        if self._machine.users.mode:
            self._refuse()

    def _refuse(self) -> NoReturn:
        if self._machine.users.mode is self._mode:
            raise Unauthenticated(SIGN_IN)
        raise UsersCountNow(
            "this node has just learned that the cluster has users; send the request again"
        )
