"""What a node remembers about restores, and the text records in which it stores and sends that.

==========================  =====================================================================
a cluster ID                a cluster that this one continues; its ID shows which request made it
``open-H.O``                this node has seen the request with the hash H in the operation O
``open-H.O+ATTEMPT``        that attempt holds the request on this node
``closed-H``                the request has ended
``replaced-ID,OLD,…``       when the cluster ID replaced the cluster OLD, and with which data
==========================  =====================================================================

A history only grows. Each node keeps it in a file, which needs no quorum, and copies it to and from
the replicated state, which reaches new volumes and backups. A restore carries over all of them.
``open`` records stay on their node, because nodes notice a new request at different times. Every
release passes on records that it does not know, as if they were cluster IDs.
"""

import re
from datetime import UTC, datetime
from functools import lru_cache
from typing import Self
from urllib.parse import quote, unquote

from msgspec import Struct
from msgspec.structs import replace

_OPENING = re.compile(r"open-([0-9a-f]+)(?:\.([^+]+))?(?:\+(.+))?")
_CLOSED = "closed-"
_REPLACEMENT = re.compile(r"replaced-([^,]+),([^,]*),(\d{1,11}),(\d{1,20}),([^,]*),([^,]*)")


class Opening(Struct, frozen=True):
    """A node has seen a request or, if there is an ``attempt``, has let that attempt claim it."""

    digest: str
    operation: str = ""
    attempt: str = ""

    def __str__(self) -> str:
        operation = f".{self.operation}" if self.operation else ""
        attempt = f"+{self.attempt}" if self.attempt else ""
        return f"open-{self.digest}{operation}{attempt}"


class Replacement(Struct, frozen=True):
    """The restore that created a cluster. Releases up to 0.8.0 did not record it."""

    cluster_id: str
    former_cluster_id: str  # "" if no node had data
    time_s: int  # since 1970
    index: int  # of the entry with which the new cluster's log starts
    attempt: str
    source: str  # a phrase such as "the backup /backups"

    @property
    def time_text(self) -> str:
        return f"{datetime.fromtimestamp(self.time_s, UTC):%Y-%m-%d %H:%M} UTC"

    def __str__(self) -> str:
        numbers = f"{self.time_s},{self.index}"
        texts = f"{quote(self.attempt)},{quote(self.source)}"
        return f"replaced-{self.cluster_id},{self.former_cluster_id},{numbers},{texts}"


class History(Struct, frozen=True, kw_only=True):
    clusters: frozenset[str] = frozenset()
    closed: frozenset[str] = frozenset()  # the digests of requests
    openings: frozenset[Opening] = frozenset()
    replacements: frozenset[Replacement] = frozenset()

    def __or__(self, other: Self) -> "History":
        return History(
            clusters=self.clusters | other.clusters,
            closed=self.closed | other.closed,
            openings=self.openings | other.openings,
            replacements=self.replacements | other.replacements,
        )

    @property
    def shared(self) -> "History":
        """The part that holds for the whole cluster."""
        return replace(self, openings=frozenset())

    def replacement_of(self, cluster_id: str) -> Replacement | None:
        """Return the record of the restore that created this cluster, if there is one."""
        return next((each for each in self.replacements if each.cluster_id == cluster_id), None)

    def records(self) -> frozenset[str]:
        closed = (_CLOSED + digest for digest in self.closed)
        others = map(str, (*self.openings, *self.replacements))
        return frozenset((*self.clusters, *closed, *others))


@lru_cache(maxsize=256)
def parse_history(records: frozenset[str]) -> History:
    clusters, closed, openings, replacements = set(), set(), set(), set()
    for record in records:
        if found := _OPENING.fullmatch(record):
            openings.add(Opening(*found.groups("")))
        elif found := _REPLACEMENT.fullmatch(record):
            new, former, time_s, index, attempt, source = found.groups()
            texts = unquote(attempt), unquote(source)
            replacements.add(Replacement(new, former, int(time_s), int(index), *texts))
        elif record.startswith(_CLOSED):
            closed.add(record.removeprefix(_CLOSED))
        elif record:
            clusters.add(record)
    return History(
        clusters=frozenset(clusters),
        closed=frozenset(closed),
        openings=frozenset(openings),
        replacements=frozenset(replacements),
    )
