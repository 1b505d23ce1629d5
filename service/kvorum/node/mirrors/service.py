"""The operations on running mirrors, on behalf of one caller."""

from collections.abc import Awaitable, Callable
from contextlib import ExitStack

from kvorum.errors import FutureRevision, TooLarge
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import EVERYTHING, KeyRange, prefix_range, single_key
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.instances import HeldInstance
from kvorum.node.mirrors.listing import MirrorsQuery
from kvorum.node.mirrors.verdicts import find_verdicts
from kvorum.node.mirrors.wiring import RunningMirrors
from kvorum.schemas.checks import Answer, Question
from kvorum.schemas.instances import Hello, Mirrors, Report, Ticket
from kvorum.schemas.verdicts import Verdict, parse_verdict_key


class MirrorService:
    """``catch_up`` waits until this node has every acknowledged write.

    ``check_age`` raises if the node's permissions may be too old for a request that does not wait.
    ``connected`` returns a test of whether a record's mirror is connected to any member.
    """

    def __init__(
        self,
        context: NodeContext,
        mirrors: RunningMirrors,
        permissions: Permissions,
        catch_up: Callable[[], Awaitable[None]],
        check_age: Callable[[], object],
        *,
        connected: Callable[[], Awaitable[Callable[[str], bool | None]]],
    ) -> None:
        self._context = context
        self._mirrors = mirrors
        self._permissions = permissions
        self._catch_up = catch_up
        self._check_age = check_age
        self._connected = connected

    async def find(self, query: MirrorsQuery) -> Mirrors:
        """Return the running mirrors of some keys. This needs no leader if the revision is here."""
        machine = self._context.machine
        self._context.restrictions.check()
        self._check_age()
        if query.keys != EVERYTHING and not self._permissions.allows_some(query.keys):
            self._permissions.check_keys(Access.READ, query.keys)  # No mirrors would mean success.
        if query.revision > machine.revision:
            await self._catch_up()
        if query.revision > machine.revision:
            raise FutureRevision(
                f"cannot wait for revision {query.revision}: the newest one is {machine.revision}"
            )
        return await self._mirrors.listing.collect(query, self._permissions)

    async def verdicts(self, keys: KeyRange, *, stale: bool = False) -> list[Verdict]:
        """Return the applications' verdicts on a range, as far as the caller may read it."""
        is_connected = await self._connected()
        if stale:
            self._check_age()
        else:
            await self._catch_up()
        permissions = self._permissions
        verdicts = await find_verdicts(
            self._context.machine, keys, permissions.may_read, is_connected, permissions.allows_some
        )
        self._context.restrictions.check()
        return verdicts

    # --- For the mirrors themselves ----------------------------------------------------

    async def open_stream(self, hello: Hello) -> HeldInstance:
        """Register the caller as an instance, until :meth:`close_stream`.

        On return, the writes through every reachable member are checked.
        """
        prefix, bytes_max = hello.prefix.encode(), self._context.options.key_bytes_max
        if max(len(prefix), len(hello.record.encode())) > bytes_max:
            raise TooLarge("the prefix or the record exceeds KEY_BYTES_MAX")
        await self._catch_up()
        self._permissions.check_keys(Access.READ, prefix_range(prefix))
        instance = await self._mirrors.instances.open(hello, self._permissions)
        with ExitStack() as on_failure:
            on_failure.callback(self.close_stream, instance)
            await self._mirrors.directory.spread()
            on_failure.pop_all()
        return instance

    async def next_event(self, instance: HeldInstance) -> Ticket | Question | None:
        """Return the next event of a stream, or None for a heartbeat or at the stream's end."""
        return await self._mirrors.instances.next_event(instance)

    def close_stream(self, instance: HeldInstance) -> None:
        self._mirrors.instances.close(instance)

    def answer(self, answer: Answer) -> None:
        self._mirrors.questions.answer(answer)

    def report(self, report: Report) -> None:
        self._mirrors.instances.report(report)

    def count_beside(self, ticket: str) -> int:
        """Return how many of this node's instances share the record of one, or 0 if unknown."""
        return self._mirrors.instances.count_beside(ticket)

    def add_watch(self, record: str) -> Callable[[], None]:
        """Count the caller as a running mirror of a record, until it calls the returned function.

        A caller that may not write the verdict is not counted, because writers would wait in vain.
        """
        key = record.encode()
        is_valid = len(key) <= self._context.options.key_bytes_max and parse_verdict_key(record)
        if is_valid and self._permissions.allows(Access.WRITE, single_key(key)):
            return self._mirrors.instances.add_watch(record)
        return lambda: None
