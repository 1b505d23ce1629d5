"""How a write asks for its check, and what a tool learns from the responses. No I/O.

:mod:`kvorum.schemas.checks` has the protocol. This module repeats the names of its headers, because
importing it would slow the start of every command.
"""

from collections.abc import Callable
from typing import Any, Literal

from msgspec.structs import replace

from kvorum.client.request import Call, Response

STARTED_CHECK_S = 90.0
_HEADER = "x-kvorum-check"
_SKIP = (_HEADER, "skip")
_CHECKED_OPERATIONS = frozenset(
    ("put", "delete", "cas", "increment", "delete_range", "txn", "batch", "revert")
)


def without_check[T](call: Call[T]) -> Call[T]:
    """Return a write that the node stores without asking any application."""
    return replace(call, headers=(*call.headers, _SKIP))


class WriteChecks:
    """The mode in which a tool writes keys, and the results of the checks so far.

    Attributes:
        mode: "wait" allows a slow check to finish, and "skip" asks no application. With None, the
            tool writes like any client, and nothing is recorded.
        wait_s: With "wait", how long a write waits for a node that is still ready, whatever its
            timeout is.
        on_wait: Called with the seconds so far whenever a write continues to wait.
        states: The values of ``CheckState`` that the responses have had.
        has_old_node: Whether a write was stored by a node of 0.17.0, which checks nothing.
    """

    def __init__(self) -> None:
        self.mode: Literal["skip", "wait"] | None = None
        self.wait_s = STARTED_CHECK_S
        self.on_wait: Callable[[float], None] = lambda _waited_s: None
        self.states: set[str] = set()
        self.has_old_node = False
        self._followers: set[str] = set()

    @property
    def followers(self) -> str:
        """The mirrors of all written keys, for ``GET /mirrors``. Empty if there are none."""
        return ",".join(sorted(self._followers))

    def note(self, state: str, followers: str) -> None:
        self.states.add(state)
        self._followers.update(filter(None, map(str.strip, followers.split(","))))

    def applies_to(self, call: Call[Any]) -> bool:
        return self.mode is not None and call.operation in _CHECKED_OPERATIONS

    def recorded[T](self, write: Call[T]) -> Call[T]:
        """Return a write whose response is noted here."""

        def read(response: Response) -> T:
            if (state := response.headers.get("kvorum-check")) is None:
                self.has_old_node = True
            else:
                self.note(state, response.headers.get("kvorum-followers", ""))
            return write.read(response)

        return replace(write, read=read)

    def in_mode[T](self, call: Call[T], is_worth_waiting: Callable[[str], bool]) -> Call[T]:
        """Return a call with the current mode, unless it skips the check itself."""
        if self.mode is None or _SKIP in call.headers:
            return call
        if self.mode == "skip":
            return without_check(call)
        headers = (*call.headers, (_HEADER, "wait"))
        return replace(call, headers=headers, is_joinable=False, is_worth_waiting=is_worth_waiting)
