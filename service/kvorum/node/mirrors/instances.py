"""The instances that this node holds: their streams, their access and their reports."""

import asyncio
import logging
import secrets
from collections import Counter, deque
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from functools import partial
from typing import Final

from msgspec.structs import replace

from kvorum.errors import InvalidRequest, Overloaded, Rejected, Stopped, UserLimited
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import prefix_range, single_key
from kvorum.net.shared_limits import SharedLimit
from kvorum.node.access import Permissions, holder_of
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.changes import Changes, PrefixChanges
from kvorum.node.mirrors.notes import Exchange, ForwardedReport, Note, Replaced
from kvorum.node.mirrors.records import name_of
from kvorum.node.mirrors.states import Standing, Times, standing_of
from kvorum.node.waiters import complete
from kvorum.raft.types import NodeId
from kvorum.schemas.checks import Question
from kvorum.schemas.instances import (
    HEARTBEAT_S,
    STUCK_STATES,
    Hello,
    InstanceState,
    Progress,
    Report,
    Ticket,
)
from kvorum.schemas.verdicts import Remark, parse_verdict_key
from kvorum.util.text import printable

INSTANCES_MAX: Final = 4000
USER_INSTANCES_MAX: Final = 3000
"""The most instances on one node, and the most that one user may have there."""
GROUPS_MAX: Final = 1024
USER_GROUPS_MAX: Final = 512
"""The same for the different prefixes and records of those instances, which peers must be sent."""
NO_ACCESS_S: Final = 300.0
"""How long an instance is listed after it has lost its access. It keeps its old settings."""
_RETRY_S: Final = 30.0

_log = logging.getLogger("kvorum.node")


class HeldInstance:
    """One instance, and the events that wait to be written to its stream."""

    def __init__(
        self,
        hello: Hello,
        ticket: str,
        permissions: Permissions,
        changes: PrefixChanges,
        now_s: float,
    ) -> None:
        self.ticket = ticket
        self.prefix, self.record, self.checks = hello.prefix, hello.record, hello.checks
        self.host, self.pid, self.file = printable(hello.host), hello.pid, printable(hello.file)
        self.permissions = permissions
        self.holder = holder_of(permissions, changes.prefix)
        self.changes = changes
        self.progress = hello.progress
        self.report_number = 0
        self.times = Times(now_s, now_s)
        self.denied_s: float | None = None
        self.is_open = True
        self._events: deque[Ticket | Question] = deque([Ticket(ticket)])
        self._arrival: asyncio.Future[None] | None = None

    @property
    def group(self) -> tuple[str, str]:
        return self.prefix, self.record

    @property
    def has_unsent_events(self) -> bool:
        return bool(self._events)

    def may_read(self) -> bool:
        return self.permissions.allows(Access.READ, prefix_range(self.changes.prefix))

    def is_allowed(self) -> bool:
        """Return whether its user still has the access with which it has opened the stream."""
        return self.may_read() and (not self.checks or _may_write(self.permissions, self.record))

    def standing(self, revision: int, now_s: float) -> Standing:
        if self.denied_s is not None:
            return Standing(InstanceState.NO_ACCESS, self.denied_s)
        return standing_of(self.progress, self.times, self.changes, revision, now_s)

    def send(self, event: Ticket | Question) -> None:
        self._events.append(event)
        self._wake()

    def end_stream(self) -> None:
        self.is_open = False
        self._events.clear()
        self._wake()

    async def next_event(self) -> Ticket | Question | None:
        """Return the next event, or None after a heartbeat's time or once the stream has ended."""
        if self.is_open and not self._events:
            self._arrival = asyncio.get_running_loop().create_future()
            with suppress(TimeoutError):
                async with asyncio.timeout(HEARTBEAT_S):
                    await self._arrival
        return self._events.popleft() if self._events else None

    def _wake(self) -> None:
        if self._arrival is not None:
            complete(self._arrival)


def _may_write(permissions: Permissions, record: str) -> bool:
    return permissions.allows(Access.WRITE, single_key(record.encode()))


class Instances:
    """This node's instances.

    ``on_instance`` gets each one that opens its stream, reports, or ends its stream. ``on_change``
    is called when the prefixes or records of the streams and watches may have changed. ``on_stop``
    gets the record of a checking instance that has said that it stops, after its removal.
    """

    def __init__(
        self,
        context: NodeContext,
        exchange: Exchange,
        changes: Changes,
        on_instance: Callable[[HeldInstance], None],
        on_change: Callable[[], None],
        *,
        on_stop: Callable[[str], None],
    ) -> None:
        self._context = context
        self._exchange = exchange
        self._changes = changes
        self._on_instance = on_instance
        self._on_change = on_change
        self._on_stop = on_stop
        self._now_s = context.clock.monotonic_s
        self.by_ticket: dict[str, HeldInstance] = {}
        self.by_prefix: dict[str, dict[str, HeldInstance]] = {}
        self.watched = Counter[str]()
        """How many watches name each record."""
        self._groups = Counter[tuple[str, str]]()
        self._groups_by_user: dict[str, Counter[tuple[str, str]]] = {}
        self._denied: deque[HeldInstance] = deque()
        self._users_seen = context.machine.users.counters
        self._is_closed = False
        self.limit = SharedLimit(
            "instances", "running mirrors", lambda: (len(self.by_ticket), INSTANCES_MAX)
        )
        exchange.handle(ForwardedReport, self._on_report)
        exchange.handle(Replaced, self._on_replaced)

    # --- Streams -----------------------------------------------------------------------

    async def open(self, hello: Hello, permissions: Permissions) -> HeldInstance:
        """Register an instance, whose user may read its prefix. This node must have caught up.

        Raises ``InvalidRequest``, ``Stopped``, or ``Overloaded`` at a limit.
        """
        hello = self._validated(hello, permissions)
        if hello.previous:
            with suppress(Rejected):  # Its holder may be down, which is why it has come here.
                self.forward(hello.previous, Replaced(hello.previous))
        self._admit(hello, permissions)
        changes = self._changes.acquire(hello.prefix.encode())
        with ExitStack() as on_failure:
            on_failure.callback(self._changes.release, changes)
            await changes.find_last_write(self._context.machine)
            self._admit(hello, permissions)
            if changes.is_lost:
                raise Rejected("this node has just installed a snapshot")
            on_failure.pop_all()
        ticket = f"{secrets.token_hex(16)} {self._exchange.node}"
        instance = HeldInstance(hello, ticket, permissions, changes, self._now_s())
        self._add(instance)
        return instance

    def _validated(self, hello: Hello, permissions: Permissions) -> Hello:
        name = parse_verdict_key(hello.record)
        if hello.record and (name is None or name.prefix != hello.prefix):
            raise InvalidRequest("record must be the key of a verdict on the mirrored prefix")
        progress = _bounded(hello.progress)
        if progress.received > self._context.machine.revision:  # It has read another history.
            progress = Progress()
        checks = hello.checks and bool(hello.record) and _may_write(permissions, hello.record)
        return replace(hello, progress=progress, checks=checks)

    def _admit(self, hello: Hello, permissions: Permissions) -> None:
        if self._is_closed:
            raise Stopped("this node is stopping; use another node")
        group = hello.prefix, hello.record
        if excess := _excess(self._groups, group, INSTANCES_MAX, GROUPS_MAX):
            self.limit.rejections += 1
            reason = f"this node has reached its limit of {excess}; use another node"
            raise Overloaded(reason, retry_after_s=_RETRY_S)
        own = self._groups_by_user.get(permissions.user, Counter())
        if permissions.user and (
            excess := _excess(own, group, USER_INSTANCES_MAX, USER_GROUPS_MAX)
        ):
            self.limit.rejections += 1
            reason = f"user {permissions.user!r} has {excess} on this node; use another node"
            raise UserLimited(reason, retry_after_s=_RETRY_S)
        if (holder := holder_of(permissions, hello.prefix.encode())) is not None:
            self.limit.check(holder)

    def _add(self, instance: HeldInstance) -> None:
        self.by_ticket[instance.ticket] = instance
        self.by_prefix.setdefault(instance.prefix, {})[instance.ticket] = instance
        self._groups[instance.group] += 1
        self._groups_by_user.setdefault(instance.permissions.user, Counter())[instance.group] += 1
        if instance.holder is not None:
            self.limit.add(instance.holder)
        self._on_instance(instance)
        self._on_change()

    def close(self, instance: HeldInstance) -> None:
        """End an instance's stream. If its user has lost access, it stays listed for a while."""
        if not instance.is_open:
            return
        if instance.may_read():
            self._remove(instance)
            return
        instance.end_stream()
        instance.denied_s = self._now_s()
        self._denied.append(instance)
        self._on_instance(instance)
        self._on_change()
        _log.warning(
            "a mirror has lost its access, and keeps its old settings",
            extra={"user": instance.permissions.user, "host": instance.host, "pid": instance.pid},
        )

    def _remove(self, instance: HeldInstance) -> None:
        if self.by_ticket.pop(instance.ticket, None) is None:
            return
        instance.end_stream()
        del self.by_prefix[instance.prefix][instance.ticket]
        if not self.by_prefix[instance.prefix]:
            del self.by_prefix[instance.prefix]
        user = instance.permissions.user
        _count_down(self._groups, instance.group)
        _count_down(self._groups_by_user[user], instance.group)
        if not self._groups_by_user[user]:
            del self._groups_by_user[user]
        if instance.holder is not None:
            self.limit.remove(instance.holder)
        self._changes.release(instance.changes)
        self._on_instance(instance)
        self._on_change()

    async def next_event(self, instance: HeldInstance) -> Ticket | Question | None:
        """Return the next event of a stream, or None for a heartbeat or at the stream's end."""
        event = await instance.next_event()
        if event is not None or not instance.is_open:
            return event
        if not instance.is_allowed():  # No log entry marks the expiry of an OIDC token.
            self.close(instance)
        elif instance.standing(0, self._now_s()).state is not InstanceState.IN_FORCE:
            return Ticket(instance.ticket)  # Its report may have been lost.
        return None

    def close_all(self, instances: Iterable[HeldInstance] | None = None) -> None:
        """End streams, by default all, so that their instances open new ones."""
        for instance in list(self.by_ticket.values() if instances is None else instances):
            self.close(instance)

    def stop(self) -> None:
        """End all streams and reject new ones, until :meth:`resume`."""
        self._is_closed = True
        self.close_all()

    def resume(self) -> None:
        self._is_closed = False

    def check_access(self) -> None:
        """End the streams whose users have lost their access since the last call."""
        counters = self._context.machine.users.counters
        if counters is not self._users_seen:
            self._users_seen = counters
            self.close_all(each for each in self.by_ticket.values() if not each.is_allowed())

    def tick(self) -> None:
        while self._denied and self._now_s() - (self._denied[0].denied_s or 0) > NO_ACCESS_S:
            self._remove(self._denied.popleft())

    def add_watch(self, record: str) -> Callable[[], None]:
        """Count a watch that names a record, and return the function to call when it ends."""
        if record not in self.watched and len(self.watched) >= GROUPS_MAX:
            return lambda: None
        self.watched[record] += 1
        self._on_change()
        return partial(self._remove_watch, record)

    def _remove_watch(self, record: str) -> None:
        _count_down(self.watched, record)
        self._on_change()

    # --- Reports -----------------------------------------------------------------------

    def forward(self, ticket: str, note: Note) -> None:
        """Pass a note to the holder that a ticket names, or raise ``Rejected``."""
        holder = NodeId(ticket.partition(" ")[2])
        if not self._exchange.reaches(holder):
            raise Rejected("this node does not reach the node that has the mirror's stream")
        self._exchange.send(holder, note)

    def report(self, report: Report) -> None:
        """Accept a report on any node. Only the instance knows its ticket."""
        bounded = replace(report, progress=_bounded(report.progress))
        self.forward(report.ticket, ForwardedReport(bounded))

    def _on_report(self, _: NodeId, note: ForwardedReport) -> None:
        report = note.report
        instance = self.by_ticket.get(report.ticket)
        if instance is None or not instance.is_open or report.number <= instance.report_number:
            return
        if report.is_last:
            self._remove(instance)
            if instance.checks:
                self._on_stop(instance.record)
            return
        old, new, now_s = instance.progress, report.progress, self._now_s()
        instance.report_number, instance.progress = report.number, new
        instance.changes.note_finished(old.revision, new.revision, now_s)
        if new.stuck is not None and (old.stuck is None or old.stuck.state is not new.stuck.state):
            instance.times = instance.times._replace(stuck_s=now_s)
        self._on_instance(instance)

    def _on_replaced(self, _: NodeId, note: Replaced) -> None:
        if (instance := self.by_ticket.get(note.ticket)) is not None:
            self._remove(instance)

    def count_beside(self, ticket: str) -> int:
        """Return how many instances here share the prefix and record of one, or 0 if it is not."""
        instance = self.by_ticket.get(ticket)
        return 0 if instance is None else self._groups[instance.group]

    def count_problems(self) -> Counter[tuple[str, str, str]]:
        """Count the instances that are stuck or stale, by prefix, name and state."""
        now_s, counts = self._now_s(), Counter[tuple[str, str, str]]()
        for instance in self.by_ticket.values():
            state, since_s = instance.standing(0, now_s)
            if since_s is not None:
                name = name_of(instance.record) if instance.record else "plain mirror"
                counts[instance.prefix, name, state] += 1
        return counts


def _excess(
    groups: Counter[tuple[str, str]], group: tuple[str, str], instances_max: int, groups_max: int
) -> str:
    """Name the limit that one more instance of ``group`` would exceed, or return ""."""
    if groups.total() >= instances_max:
        return f"{instances_max} running mirrors"
    if group not in groups and len(groups) >= groups_max:
        return f"{groups_max} different mirrored prefixes and releases"
    return ""


def _count_down[K](counts: Counter[K], key: K) -> None:
    counts[key] -= 1
    if not counts[key]:
        del counts[key]


def _bounded(progress: Progress) -> Progress:
    """Validate a reported progress, and make its texts short and harmless in a terminal."""
    stuck = progress.stuck
    if stuck is not None:
        if stuck.state not in STUCK_STATES:
            raise InvalidRequest(f"an instance cannot be stuck with the state {stuck.state}")
        stuck = replace(stuck, text=printable(stuck.text), problems=_shown(stuck.problems))
    return replace(progress, stuck=stuck, warnings=_shown(progress.warnings))


def _shown(remarks: list[Remark]) -> list[Remark]:
    return [remark.shortened() for remark in remarks]
