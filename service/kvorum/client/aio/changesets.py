"""Writes that the cluster records as one changeset."""

import asyncio

from kvorum.client.aio.executor import Executor
from kvorum.client.errors import InvalidRequest, Refused, Unavailable
from kvorum.client.model import Duration
from kvorum.client.request import Call
from kvorum.client.wire.changeset_state import ChangesetState
from kvorum.client.wire.write_checks import without_check


class Changeset:
    """Several writes that the history shows as one change. Pass it to each as ``changeset``.

    Writes can run concurrently. They are sent one at a time until one has changed a key, because
    that write determines the number.
    """

    def __init__(self, executor: Executor, message: str, number: int) -> None:
        self._executor = executor
        self._state = ChangesetState(message, number)
        self._starting = asyncio.Lock()

    @property
    def number(self) -> int:
        """The revision of the first write, or 0 until a write has changed a key."""
        return self._state.number

    @property
    def is_whole(self) -> bool:
        """Whether the changeset has all of its writes so far.

        It is false if one was recorded separately, after the history had lost the changeset. It is
        also false while the outcome of a write that may have started the changeset is unknown.
        """
        return self._state.is_whole

    @property
    def is_recorded(self) -> bool:
        """Whether the cluster has confirmed ``number``, so that later writes will join it."""
        return self._state.is_recorded

    async def run[T](self, call: Call[T], timeout_s: Duration | None = None) -> T:
        """Execute a write as a part of this changeset. This is not part of the public API."""
        if not self.number:
            async with self._starting:
                if not self.number:
                    return await self._send(call, timeout_s)
        return await self._send(call, timeout_s)

    async def _send[T](self, call: Call[T], timeout_s: Duration | None) -> T:
        try:
            return await self._executor.run(self._state.labelled(call), timeout_s)
        except Refused, Unavailable:
            raise
        except BaseException:
            self._state.note_unknown_outcome(call)
            raise


async def run_write[T](
    executor: Executor,
    call: Call[T],
    message: str,
    changeset: Changeset | None,
    timeout_s: Duration | None,
    *,
    skip_check: bool = False,
) -> T:
    """Execute a write with the options that all public methods for writes have."""
    if skip_check:
        call = without_check(call)
    if changeset is None:
        if message:
            call = ChangesetState(message, 0).labelled(call)
        return await executor.run(call, timeout_s)
    if not isinstance(changeset, Changeset):
        raise InvalidRequest(
            f"changeset must be a Changeset, not {type(changeset).__name__}; to continue changeset "
            "N, pass client.changeset(number=N)"
        )
    if changeset._executor is not executor:  # noqa: SLF001  # the same module
        raise InvalidRequest(
            "the changeset belongs to another client, which may have another user or cluster; "
            "create it with this client's changeset()"
        )
    if message:
        raise InvalidRequest("a changeset has one message: pass it to client.changeset() instead")
    return await changeset.run(call, timeout_s)
