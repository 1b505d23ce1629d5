"""Groups load by client, prefix and key, and finds the heaviest of each.

A member ranks its own sources, and the same functions then merge the rankings of all members.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from operator import attrgetter, itemgetter, truediv
from typing import Final

from msgspec import Struct

from kvorum.node.status.load.types import Row, Source, Usage, folder_of, total_of
from kvorum.schemas.load_report import ROWS_MAX

_LIGHT: Final = Usage(100, 100, 1 << 20, 1 << 20, seconds=1, watches=1000, leases=1000)
"""Shares refer to at least this load, so that the only watch of a cluster does not rank first."""
_RESOURCES: Final = {
    "requests": "requestsPerSecond",
    "writes": "writesPerSecond",
    "received_bytes": "receivedBytesPerSecond",
    "sent_bytes": "sentBytesPerSecond",
    "seconds": "secondsPerSecond",
    "watches": "watches",
    "leases": "leases",
}
_resources: Final = attrgetter(*_RESOURCES)
UNKNOWN_ADDRESS: Final = "unknown"
_DOMINANT: Final = 0.9
"""A folder is omitted if one of its subfolders has this much of its share."""


class Ranking(Struct, frozen=True):
    """The heaviest rows of one member or of all. Members exchange it as JSON."""

    window_s: float
    total: Usage
    clients: list[Row]
    prefixes: list[Row]
    keys: list[Row]


class Shares:
    """Compares load with a total."""

    def __init__(self, total: Usage) -> None:
        self._totals = tuple(map(max, _resources(total), _resources(_LIGHT), strict=False))

    def of(self, usage: Usage) -> float:
        """Return the largest share that ``usage`` has of any resource."""
        return max(self._shares(usage))

    def heaviest(self, usage: Usage) -> str:
        """Return the JSON name of the resource of which ``usage`` has the largest share."""
        return max(zip(self._shares(usage), _RESOURCES.values(), strict=True))[1]

    def _shares(self, usage: Usage) -> Iterator[float]:
        return map(truediv, _resources(usage), self._totals, strict=False)


def rank(window_s: float, rows: Sequence[Row], total: Usage) -> Ranking:
    """Rank the load of one member."""
    shares = Shares(total)
    folders = _summed((Source(*source[:3]), usage) for source, usage in rows)
    with_parents = _summed((*folders, *_parents(folders)))
    clients = _summed((Source(source.user, source.address), usage) for source, usage in folders)
    prefix_of = _heaviest_prefixes(with_parents, shares)
    return Ranking(
        window_s,
        total,
        _top([(Source(*who[:2], prefix_of[who[:2]]), usage) for who, usage in clients], shares),
        _top(_grouped(with_parents, _prefix, shares), shares),
        _top(_grouped((row for row in rows if row[0].key), _key, shares), shares),
    )


def rank_other_leases(by_owner: Mapping[str, int], rankings: Sequence[Ranking]) -> Ranking:
    """Rank the leases that no member reports, as after a restart. Only their owners are known."""
    reported = Counter[str]()
    for ranking in rankings:
        for source, usage in ranking.clients:
            reported[source.user] += round(usage.leases)
    total = total_of(ranking.total for ranking in rankings)
    left = sum(by_owner.values()) - round(total.leases)
    rows: list[Row] = []
    # Those without an owner come last, because a member may know the user of an old lease.
    for owner in sorted(by_owner, reverse=True):
        if (count := min(left, by_owner[owner] - reported[owner])) > 0:
            rows.append((Source(owner, UNKNOWN_ADDRESS), Usage(leases=count)))
            left -= count
    return rank(0, rows, total_of((Usage(), *(usage for _, usage in rows))))


def merge(rankings: Sequence[Ranking]) -> Ranking:
    """Combine the rankings of members. A row lacks the members on which it did not rank."""
    total = total_of(ranking.total for ranking in rankings)
    shares = Shares(total)
    clients = _grouped((row for ranking in rankings for row in ranking.clients), _client, shares)
    prefixes = _grouped((row for ranking in rankings for row in ranking.prefixes), _prefix, shares)
    keys = _grouped((row for ranking in rankings for row in ranking.keys), _key, shares)
    largest_child: dict[bytes, float] = defaultdict(float)
    for source, usage in _parents(prefixes):
        largest_child[source.prefix] = max(largest_child[source.prefix], shares.of(usage))
    prefixes = [
        (source, usage)
        for source, usage in prefixes
        if largest_child[source.prefix] < _DOMINANT * shares.of(usage)
    ]
    window_s = max(ranking.window_s for ranking in rankings)
    return Ranking(window_s, total, *(_top(rows, shares) for rows in (clients, prefixes, keys)))


_client: Final = itemgetter(0, 1)
_prefix: Final = itemgetter(2)
_key: Final = itemgetter(3)


def _parents(rows: Iterable[Row]) -> Iterator[Row]:
    """Yield the rows of subfolders again, under their top-level folders."""
    for source, usage in rows:
        parent = folder_of(source.prefix, 1)
        if parent and parent != source.prefix:
            yield source._replace(prefix=parent), usage


def _summed(rows: Iterable[Row]) -> list[Row]:
    usages: dict[Source, list[Usage]] = defaultdict(list)
    for source, usage in rows:
        usages[source].append(usage)
    return [
        (source, total_of(parts) if len(parts) > 1 else parts[0])
        for source, parts in usages.items()
    ]


def _grouped(rows: Iterable[Row], name: Callable[[Source], Hashable], shares: Shares) -> list[Row]:
    """Sum the rows of each name, and label the sum with its heaviest source."""
    groups: dict[Hashable, list[Row]] = defaultdict(list)
    for row in _summed(rows):
        groups[name(row[0])].append(row)
    return [
        (max(group, key=lambda row: shares.of(row[1]))[0], total_of(row[1] for row in group))
        if len(group) > 1
        else group[0]
        for group in groups.values()
    ]


def _heaviest_prefixes(rows: Iterable[Row], shares: Shares) -> dict[tuple[str, str], bytes]:
    """Return each client's heaviest prefix. A subfolder with half of its folder's load wins."""

    def weight(row: Row) -> float:
        prefix = row[0].prefix
        return shares.of(row[1]) * (2 if folder_of(prefix, 1) not in (prefix, b"") else 1)

    return {(source.user, source.address): source.prefix for source, _ in sorted(rows, key=weight)}


def _top(rows: list[Row], shares: Shares) -> list[Row]:
    return sorted(rows, key=lambda row: shares.of(row[1]), reverse=True)[:ROWS_MAX]
