"""Writes whose clients wait: by request id, by age, within bounds."""

from collections import OrderedDict, deque
from collections.abc import Callable, Iterable

from msgspec.structs import replace

from kvorum.errors import KvorumError, NoLeader, OutcomeUnknown, Overloaded, Rejected, Stopped
from kvorum.mvcc.commands import decode_command
from kvorum.mvcc.types import Outcome, Status
from kvorum.node.health.known_leader import KnownLeader
from kvorum.node.options import NodeOptions
from kvorum.node.ports import Clock
from kvorum.node.rights import NODE, Rights
from kvorum.node.waiter import Waiter
from kvorum.telemetry.metrics.raft import RaftMetrics

_EXPIRED = Status.EXPIRED  # looked up once: a member of an enum costs more than a name

IN_DOUBT_MIN = 10_000
"""So many request ids are remembered because their writes may yet be applied; the latest ones."""
IN_DOUBT_FACTOR = 4
"""Or more: a multiple of how many writes may wait, all of which can come to be in doubt at once."""

NEVER_S = float("-inf")


class Write:
    """One command and everyone who waits for its outcome.

    ``queued`` is true while no attempt is under way; ``unsure`` once an attempt
    ended without news, so that it may yet be applied.
    """

    __slots__ = (
        "_others",
        "_waiter",
        "command",
        "deadline_s",
        "queued",
        "request_id",
        "rights",
        "unsure",
        "weight",
    )

    def __init__(
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        deadline_s: float,
        weight: int,
        *,
        rights: Rights,
    ) -> None:
        """``weight``: see :mod:`kvorum.node.request_cost`."""
        self.request_id = request_id
        self.command = command
        self.deadline_s = deadline_s
        self.weight = weight
        self.rights = rights
        self.queued = True
        self.unsure = False
        self._waiter = waiter
        self._others: tuple[Waiter[Outcome], ...] = ()

    def join(self, waiter: Waiter[Outcome]) -> None:
        """One more waits for the same outcome."""
        self._others += (waiter,)

    def is_done(self) -> bool:
        """Answered, or everyone has gone away."""
        return self._waiter.done() and all(waiter.done() for waiter in self._others)

    def answer(self, outcome: Outcome) -> None:
        if outcome.status is _EXPIRED:
            self.fail(self.unknown_outcome())
            return
        if self.rights.prefix:
            outcome = replace(outcome, request_id=self._told_id())
        if not self._waiter.done():
            self._waiter.set_result(outcome)
        for waiter in self._others:
            if not waiter.done():
                waiter.set_result(outcome)

    def recheck(self) -> None:
        """A right was taken away since it was allowed: it is answered if it is not any more."""
        try:
            self.rights.check_command(decode_command(self.command))
        except KvorumError as error:
            self.fail(self.unknown_outcome() if self.unsure else error)

    def unknown_outcome(self) -> OutcomeUnknown:
        return OutcomeUnknown(
            "the outcome is unknown: the write was sent to the cluster but not confirmed in time",
            request_id=self._told_id(),
        )

    def _told_id(self) -> str:
        return self.request_id.removeprefix(self.rights.prefix)

    def fail(self, error: Exception) -> None:
        for waiter in (self._waiter, *self._others):
            if not waiter.done():
                waiter.set_exception(error)


class PendingWrites:
    def __init__(
        self,
        options: NodeOptions,
        clock: Clock,
        leadership: KnownLeader,
        metrics: RaftMetrics,
    ) -> None:
        self._options = options
        self._clock = clock
        self._leadership = leadership
        self._metrics = metrics
        self._by_id: dict[str, Write] = {}
        self._by_age: deque[Write] = deque()  # all have the same timeout: oldest first
        # Since when nobody waits for them, oldest first. In a plain dict that is emptied from its
        # front, finding the first one takes longer with every one removed.
        self._in_doubt: OrderedDict[str, float] = OrderedDict()
        self._in_doubt_max = max(IN_DOUBT_MIN, IN_DOUBT_FACTOR * options.pending_writes_max)
        self.is_closed = False
        self.size_bytes = 0  # of the commands in _by_id
        self.refused_s = NEVER_S  # when the present leader last took no more

    def __len__(self) -> int:
        return len(self._by_id)

    def find(self, request_id: str) -> Write | None:
        return self._by_id.get(request_id)

    def admit(
        self,
        request_id: str,
        command: bytes,
        waiter: Waiter[Outcome],
        weight: int = 1,
        rights: Rights = NODE,
    ) -> Write:
        """Raises :class:`Rejected`: certainly not applied.

        :class:`OutcomeUnknown` instead, if an earlier write under the same id may yet be.
        """
        deadline_s = self._clock.monotonic_s() + self._options.request_timeout_s
        write = Write(request_id, command, waiter, deadline_s, weight, rights=rights)
        write.unsure = request_id in self._in_doubt
        try:
            self._check_room(len(command))
        except Rejected as refusal:
            if write.unsure:
                raise write.unknown_outcome() from refusal
            raise
        self._by_id[request_id] = write
        self._by_age.append(write)
        self.size_bytes += len(command)
        return write

    def _check_room(self, size_bytes: int) -> None:
        options = self._options
        if self.is_closed:
            raise Stopped("this node is stopping; nothing was applied, ask another one")
        if self._leadership.is_leaderless():
            self._metrics.proposals_failed("no_leader")
            raise NoLeader(self._leadership.no_leader_message())
        full = ""
        if len(self._by_id) >= options.pending_writes_max:
            full = f"{len(self._by_id)} writes are waiting on this node (PENDING_WRITES_MAX)"
        elif self.size_bytes + size_bytes > options.pending_bytes_max:
            full = f"{self.size_bytes} bytes of writes are waiting on this node (PENDING_BYTES_MAX)"
        if full:
            self._metrics.proposals_failed("overloaded")
            raise Overloaded(f"{full}; nothing was applied, try again shortly")

    def answer(self, outcomes: Iterable[Outcome]) -> int:
        """Hand outcomes to those who wait for them; how many writes got one."""
        by_id, in_doubt, answered = self._by_id, self._in_doubt, 0
        if not by_id and not in_doubt:
            return 0
        for outcome in outcomes:
            if in_doubt:
                in_doubt.pop(outcome.request_id, None)
            write = by_id.pop(outcome.request_id, None)
            if write is None:
                continue
            self.size_bytes -= len(write.command)
            write.command = b""
            write.answer(outcome)
            if outcome.status is _EXPIRED:
                self._metrics.proposals_failed("unknown")
            else:
                answered += 1
        return answered

    def answer_known(self, outcome_of: Callable[[str], Outcome | None]) -> None:
        """Answer everyone whose outcome is known without having been applied here."""
        for request_id in list(self._by_id):
            outcome = outcome_of(request_id)
            if outcome is not None:
                self.answer((outcome,))

    def forget(self, write: Write) -> None:
        """Nobody waits any more: free what it holds, and remember if it may yet be applied."""
        if self._by_id.get(write.request_id) is write:
            del self._by_id[write.request_id]
            self.size_bytes -= len(write.command)
            write.command = b""
            if write.unsure or not write.queued:
                self._doubt(write.request_id)

    def _doubt(self, request_id: str) -> None:
        self._in_doubt.pop(request_id, None)
        self._in_doubt[request_id] = self._clock.monotonic_s()
        if len(self._in_doubt) > self._in_doubt_max:
            del self._in_doubt[next(iter(self._in_doubt))]

    def _trust(self, now_s: float) -> None:
        """Forget what is in doubt for as long as outcomes are kept."""
        last_s = now_s - self._options.outcomes_age_s_max
        while self._in_doubt:
            request_id, since_s = next(iter(self._in_doubt.items()))
            if since_s > last_s:
                return
            del self._in_doubt[request_id]

    def expire(self) -> None:
        """Give up on those who waited too long, or on all while no leader is in sight."""
        now_s = self._clock.monotonic_s()
        self._trust(now_s)
        is_leaderless = self._leadership.is_leaderless()
        late_s = now_s - self._leadership.latency.extra_request_s()
        while self._by_age:
            oldest = self._by_age[0]
            if oldest.is_done():
                if oldest.queued:
                    self.forget(oldest)
            elif oldest.deadline_s > late_s and not is_leaderless:
                break
            else:
                self._give_up(oldest)
            self._by_age.popleft()

    def _give_up(self, write: Write) -> None:
        self.forget(write)
        if write.unsure or not write.queued:
            self._metrics.proposals_failed("unknown")
            write.fail(write.unknown_outcome())
        elif self._waited_for_room(write):
            self._metrics.proposals_failed("overloaded")
            write.fail(
                Overloaded(
                    f"the leader ({self._leadership.leader}) took no more writes: too many wait "
                    "there for its disk or for a majority; nothing was applied, try again shortly"
                )
            )
        else:
            self._metrics.proposals_failed("no_leader")
            write.fail(NoLeader(self._leadership.no_leader_message()))

    def _waited_for_room(self, write: Write) -> bool:
        """The leader refused it, or what was ahead of it."""
        waits_since_s = write.deadline_s - self._options.request_timeout_s
        return self._leadership.leader is not None and self.refused_s >= waits_since_s

    def close(self) -> None:
        """The node stops: nobody may be left waiting, or begin to."""
        self.is_closed = True
        for write in self._by_age:
            if not write.is_done():
                self._give_up(write)
        self._by_age.clear()
