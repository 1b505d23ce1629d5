"""What follows, on every node, when a right is taken away."""

import asyncio
from contextlib import suppress
from typing import Final

from kvorum.errors import InvalidRequest, UsersCountNow
from kvorum.mvcc.commands import Access
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.asked import ADDRESS
from kvorum.node.options import NodeOptions
from kvorum.node.rights import Rights
from kvorum.node.watches.hub import WatchHub
from kvorum.node.writes.proposals import Proposals
from kvorum.raft.types import Index

PAUSE_S_MAX: Final = 1.0
PAUSES_MAX: Final = 4
"""So many times as long as a pause a change waits at most."""


class Narrowing:
    """Told of each entry that is applied, before the watches are."""

    def __init__(
        self, options: NodeOptions, machine: StateMachine, proposals: Proposals, hub: WatchHub
    ) -> None:
        self._pause_s = min(options.election_timeout_s_min / 2, PAUSE_S_MAX)
        self._is_over = asyncio.Event()
        self._is_over.set()
        self._timer: asyncio.TimerHandle | None = None
        self._machine = machine
        self._proposals = proposals
        self._hub = hub
        self._seen = machine.users.counters

    def applied(self, _index: Index, _size_bytes: int, /) -> None:
        counters, former = self._machine.users.counters, self._seen
        if counters is former:
            return
        self._seen = counters
        if counters.narrowed_index != former.narrowed_index:
            if counters.mode:  # else no write is refused for it
                self._begin_pause()
            is_of_tokens = counters.allows_as(former)
            self._proposals.on_rights_narrowed(is_of_tokens)
            self._end_watches(is_of_tokens)

    async def pause(self) -> None:
        """Before the next right is taken away: at once, unless one was just now, on any node.

        A batch of writes is not done if its node did not know of the last one, but proposed again.
        Without pauses those of a distant follower would never be done. Whoever waits goes on
        together with all others, so their changes can share an entry.
        """
        with suppress(TimeoutError):  # what others take away may not keep anybody waiting for long
            async with asyncio.timeout(PAUSES_MAX * self._pause_s):
                await self._is_over.wait()

    def _begin_pause(self) -> None:
        self._is_over.clear()
        if self._timer is not None:
            self._timer.cancel()
        self._timer = asyncio.get_running_loop().call_later(self._pause_s, self._is_over.set)

    def _end_watches(self, is_of_tokens: bool) -> None:
        """They are never narrowed: their readers would take a part for the whole.

        ``is_of_tokens``: if one watch of a caller may go on, so may the others.
        """
        lasting = set[Rights]()
        for watch in tuple(self._hub.watches):
            if watch.rights in lasting:
                continue
            served = ADDRESS.set(watch.address)
            try:
                watch.rights.check_keys(Access.READ, watch.selector.keys)
            except UsersCountNow:
                self._hub.leave(watch, "stopping")  # its reader comes again, and is asked who it is
            except InvalidRequest:
                self._hub.leave(watch, "forbidden")
            else:
                if is_of_tokens:
                    lasting.add(watch.rights)
            finally:
                ADDRESS.reset(served)

    def restored(self) -> None:
        """A snapshot took the place of the state."""
        self.applied(Index(0), 0)
