"""One node's recent requests and its open watches and leases, by client and key."""

from asyncio import Future
from collections import OrderedDict
from collections.abc import Collection, Hashable, Iterator
from operator import add
from random import Random
from typing import Final

from kvorum.mvcc.types import Outcome, single_key
from kvorum.net.shared_limits import Holder
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.timeline import Path
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.status.load.sampler import Sampler
from kvorum.node.status.load.slow_log import SlowLog
from kvorum.node.status.load.types import Row, Served, Source, Usage, source_of, total_of
from kvorum.telemetry.metrics.requests import UserSample

WINDOW_S: Final = 5.0
"""Rates cover the current window and the one before it."""
SOURCES_MAX: Final = 1024
"""The size of a window's table."""
USERS_MAX: Final = 32
"""The most users that have metrics."""
LEASES_MAX: Final = 100_000
"""The most leases whose clients are remembered. The oldest are dropped first."""
EXAMINED_MAX: Final = 1000
"""If there are more watches or leases than this, a report examines a random sample of them."""
_BYTES_PER_REQUEST: Final = 4096
"""The transfer that costs about as much as a small request."""
_PRUNED_PER_GRANT: Final = 2
_USER_DECAY: Final = 0.9


class Accounts:
    """The load of one node. Front ends weigh each request with ``sampler``, and then record it."""

    def __init__(self, context: NodeContext, watches: Collection[Watch]) -> None:
        self._clock = context.clock
        self._machine = context.machine
        self._watches = watches
        self._random = Random(context.options.incarnation)  # noqa: S311 - only for sampling
        self._slow_log = SlowLog(context.options, context.clock, context.timeline)
        self.sampler = Sampler(self._slow_log, self._random)
        self._previous, self._current = TopK[Source](SOURCES_MAX), TopK[Source](SOURCES_MAX)
        self._previous_since_s = self._current_since_s = context.clock.monotonic_s()
        self._users = TopK[str](USERS_MAX)
        self._lease_owners: OrderedDict[str, tuple[str, str]] = OrderedDict()
        context.metrics.users.sample_from(self._user_samples)

    def record(self, served: Served, weight: float) -> None:
        """Account a request or message that stands for ``weight`` like it."""
        if self._slow_log.is_reserved:
            self._slow_log.write(served)
        self._rotate()
        requests = weight * served.requests
        usage = Usage(
            requests,
            requests if served.operation.path is Path.WRITE else 0,
            weight * served.received_bytes,
            weight * served.sent_bytes,
            weight * served.seconds,
            requests if served.error else 0,
            sampled=float(weight != 1),
        )
        cost = weight + (usage.received_bytes + usage.sent_bytes) / _BYTES_PER_REQUEST
        source = source_of(served.user, served.address, served.operation.keys)
        self._current.add(source, usage, cost)
        self._users.add(served.user, usage, cost)

    def track_lease(self, lease: str, holder: Holder | None, granting: Future[Outcome]) -> None:
        """Account a lease to ``holder`` for as long as it lives, if its grant succeeds."""

        def on_done(_: object) -> None:
            has_outcome = not granting.cancelled() and granting.exception() is None
            if holder is not None and has_outcome and granting.result().success:
                self._lease_granted(lease, holder.user, holder.address)

        granting.add_done_callback(on_done)

    def _lease_granted(self, lease: str, user: str, address: str) -> None:
        """Remember the client of a lease, and forget some leases that have ended."""
        owners = self._lease_owners
        for _ in range(min(len(owners), _PRUNED_PER_GRANT)):
            oldest, owner = owners.popitem(last=False)
            if self._machine.lease(oldest) is not None and len(owners) < LEASES_MAX - 1:
                owners[oldest] = owner
        owners[lease] = user, address

    def rates(self) -> tuple[float, list[Row], Usage]:
        """Return the seconds covered, the load per second by source, and the total."""
        self._rotate()
        window_s = max(1.0, self._clock.monotonic_s() - self._previous_since_s)
        windows = self._previous, self._current
        recent = [row for window in windows for row in window.usages.items()]
        total = total_of((*(window.evicted for window in windows), *(usage for _, usage in recent)))

        def rate(usage: Usage) -> Usage:
            # Once any request was skipped or evicted, every row may lack some.
            return Usage._make([*(amount / window_s for amount in usage[:-1]), total.sampled])

        held = list(self._held())
        rows = [(source, rate(usage)) for source, usage in recent]
        return window_s, rows + held, total_of((rate(total), *(usage for _, usage in held)))

    def _rotate(self) -> None:
        windows = int((self._clock.monotonic_s() - self._current_since_s) / WINDOW_S)
        if windows:
            self._previous = self._current if windows == 1 else TopK(SOURCES_MAX)
            self._current = TopK(SOURCES_MAX)
            self._current_since_s += windows * WINDOW_S
            self._previous_since_s = self._current_since_s - WINDOW_S
            self._users.decay(_USER_DECAY**windows)

    def _held(self) -> Iterator[Row]:
        watches, weight = self._sample(self._watches)
        usage = Usage(watches=weight, sampled=float(weight != 1))
        for watch in watches:
            address = "" if watch.holder is None else watch.holder.address
            yield source_of(watch.permissions.user, address, watch.selector.keys), usage
        leases, weight = self._sample(self._lease_owners)
        usage = Usage(leases=weight, sampled=float(weight != 1))
        for lease_id in leases:
            if (lease := self._machine.lease(lease_id)) is not None:
                keys = next(map(single_key, lease), None)
                yield source_of(*self._lease_owners[lease_id], keys)._replace(key=b""), usage

    def _sample[Held](self, held: Collection[Held]) -> tuple[list[Held], float]:
        if len(held) <= EXAMINED_MAX:
            return list(held), 1
        return self._random.sample(list(held), EXAMINED_MAX), len(held) / EXAMINED_MAX

    def _user_samples(self) -> list[UserSample]:
        return [
            UserSample(user, usage.requests, usage.seconds, usage.received_bytes, usage.sent_bytes)
            for user, usage in self._users.usages.items()
        ]


class TopK[Item: Hashable]:
    """The Space-Saving algorithm (Metwally et al., 2005), evicting half of the table at a time.

    A new item inherits the highest cost that was ever evicted, so a steady item displaces those
    that came only once. ``usages`` has what was added since each item last entered the table, and
    ``evicted`` the rest.
    """

    def __init__(self, items_max: int) -> None:
        self.usages: dict[Item, Usage] = {}
        self.evicted = Usage()
        self._items_max = items_max
        self._costs: dict[Item, float] = {}
        self._floor = 0.0

    def add(self, item: Item, usage: Usage, cost: float) -> None:
        known = self.usages.get(item)
        if known is not None:
            self.usages[item] = Usage(*map(add, known, usage, strict=False))
            self._costs[item] += cost
            return
        if len(self.usages) >= self._items_max:
            self._evict()
        self.usages[item] = usage._replace(sampled=1) if self._floor else usage
        self._costs[item] = self._floor + cost

    def decay(self, factor: float) -> None:
        """Scale all costs, so that recent items can displace those that were heavy long ago."""
        self._costs = {item: cost * factor for item, cost in self._costs.items()}
        self._floor *= factor

    def _evict(self) -> None:
        lightest = sorted(self._costs, key=self._costs.__getitem__)[: self._items_max // 2]
        self._floor = max(self._costs.pop(item) for item in lightest)
        self.evicted = total_of((self.evicted, *map(self.usages.pop, lightest)))
