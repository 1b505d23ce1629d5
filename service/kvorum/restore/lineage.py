"""What a node remembers about restores, and the text records in which it stores and sends that.

==========================  =====================================================================
a cluster ID                a cluster that this one continues; its ID shows which request made it
``open-H.O``                this node has seen the request with the hash H in the operation O
``open-H.O+ATTEMPT``        that attempt holds the request on this node
``closed-H``                the request has ended
``requested-ID``            an operator has prepared or started a restore of the cluster ID
``failed-ID,…``             a restore of the cluster ID has failed, or was cancelled
``replaced-ID,OLD,…``       the cluster ID replaced the cluster OLD, and with which data
``switched-ID,OLD,…``       when a node left OLD for the cluster ID, and at which revision
``revision-N``              a restored cluster started at revision N
``origin-ID,N,FROM,M``      revision N of the cluster ID is a backup of cluster FROM at revision M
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

from kvorum.schemas.restore_origin import RestoreOrigin

_OPENING = re.compile(r"open-([0-9a-f]+)(?:\.([^+]+))?(?:\+(.+))?")
_CLOSED = "closed-"
_REPLACEMENT = re.compile(r"replaced-([^,]+),([^,]*),(\d{1,11}),(\d{1,20}),([^,]*),([^,]*)")
_REQUESTED = "requested-"
_FAILURE = re.compile(r"failed-([^,]*),(\d{1,11}),([01]),([^,]*)")
_SWITCH = re.compile(r"switched-([^,]+),([^,]*),(\d{1,11}),(\d{1,20})")
_REVISION = re.compile(r"revision-(\d{1,20})")


def minute_text(time_s: int) -> str:
    return f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d %H:%M} UTC"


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
    time_s: int  # since 1970; a Job stores when it loaded the data (see ``replacement_of``)
    index: int  # of the entry with which the new cluster's log starts
    attempt: str
    source: str  # a phrase such as "the backup /backups"

    @property
    def time_text(self) -> str:
        return minute_text(self.time_s)

    def __str__(self) -> str:
        numbers = f"{self.time_s},{self.index}"
        texts = f"{quote(self.attempt)},{quote(self.source)}"
        return f"replaced-{self.cluster_id},{self.former_cluster_id},{numbers},{texts}"


class NodeSwitch(Struct, frozen=True):
    """One node's switch to restored data. Releases up to 0.9.0 did not record it."""

    cluster_id: str
    former_cluster_id: str
    time_s: int  # since 1970
    former_revision: int  # 0 if the node was empty, or could not read its data

    def __str__(self) -> str:
        clusters = f"{self.cluster_id},{self.former_cluster_id}"
        return f"switched-{clusters},{self.time_s},{self.former_revision}"


class Failure(Struct, frozen=True, order=True):
    """A request that a node of the cluster ``cluster_id`` has closed without switching."""

    cluster_id: str
    time_s: int  # since 1970
    is_cancelled: bool
    request: str

    def __str__(self) -> str:
        return f"failed-{self.cluster_id},{self.time_s},{self.is_cancelled:d},{quote(self.request)}"


class RestoreHistory(Struct, frozen=True, kw_only=True):
    clusters: frozenset[str] = frozenset()
    closed: frozenset[str] = frozenset()  # the digests of requests
    openings: frozenset[Opening] = frozenset()
    replacements: frozenset[Replacement] = frozenset()
    requested: frozenset[str] = frozenset()  # cluster IDs
    failures: frozenset[Failure] = frozenset()
    switches: frozenset[NodeSwitch] = frozenset()
    first_revisions: frozenset[int] = frozenset()
    origins: frozenset[RestoreOrigin] = frozenset()

    def __or__(self, other: Self) -> "RestoreHistory":
        return RestoreHistory(
            clusters=self.clusters | other.clusters,
            closed=self.closed | other.closed,
            openings=self.openings | other.openings,
            replacements=self.replacements | other.replacements,
            requested=self.requested | other.requested,
            failures=self.failures | other.failures,
            switches=self.switches | other.switches,
            first_revisions=self.first_revisions | other.first_revisions,
            origins=self.origins | other.origins,
        )

    @property
    def shared(self) -> "RestoreHistory":
        """The part that holds for the whole cluster."""
        return replace(self, openings=frozenset())

    @property
    def highest_revision(self) -> int:
        """The highest revision that the records show this cluster or a predecessor to have had."""
        return max((0, *self.first_revisions, *(each.former_revision for each in self.switches)))

    def replacement_of(self, cluster_id: str) -> Replacement | None:
        """Return the restore that created this cluster, with the time of its first switch."""
        for record in self.replacements:
            if record.cluster_id == cluster_id:
                return replace(record, time_s=self.switched_s(record))
        return None

    def switched_s(self, record: Replacement) -> int:
        """Return when a restore switched its first node. It may have waited long after loading."""
        times_s = (each.time_s for each in self.switches if each.cluster_id == record.cluster_id)
        return min(times_s, default=record.time_s)

    def last_failure_of(self, cluster_id: str) -> Failure | None:
        """Return the last restore that was meant to replace this cluster, and did not."""
        # A node that was down closes the request late, so the first record of each one counts.
        found = sorted(each for each in self.failures if each.cluster_id == cluster_id)
        return max({each.request: each for each in reversed(found)}.values(), default=None)

    def records(self) -> frozenset[str]:
        closed = (_CLOSED + digest for digest in self.closed)
        requested = (_REQUESTED + cluster_id for cluster_id in self.requested)
        revisions = (f"revision-{revision}" for revision in self.first_revisions)
        others = (*self.openings, *self.replacements, *self.failures, *self.switches, *self.origins)
        return frozenset((*self.clusters, *closed, *requested, *revisions, *map(str, others)))


@lru_cache(maxsize=256)
def parse_history(records: frozenset[str]) -> RestoreHistory:
    clusters, closed, openings, replacements = set(), set(), set(), set()
    requested, failures, switches, first_revisions = set(), set(), set(), set()
    origins = set()
    for record in records:
        if found := _OPENING.fullmatch(record):
            openings.add(Opening(*found.groups("")))
        elif found := _REPLACEMENT.fullmatch(record):
            new, former, time_s, index, attempt, source = found.groups()
            texts = unquote(attempt), unquote(source)
            replacements.add(Replacement(new, former, int(time_s), int(index), *texts))
        elif found := _FAILURE.fullmatch(record):
            cluster_id, time_s, is_cancelled, request = found.groups()
            failures.add(Failure(cluster_id, int(time_s), is_cancelled == "1", unquote(request)))
        elif found := _SWITCH.fullmatch(record):
            new, former, time_s, revision = found.groups()
            switches.add(NodeSwitch(new, former, int(time_s), int(revision)))
        elif found := _REVISION.fullmatch(record):
            first_revisions.add(int(found[1]))
        elif origin := RestoreOrigin.parse(record):
            origins.add(origin)
        elif record.startswith(_REQUESTED):
            requested.add(record.removeprefix(_REQUESTED))
        elif record.startswith(_CLOSED):
            closed.add(record.removeprefix(_CLOSED))
        elif record:
            clusters.add(record)
    return RestoreHistory(
        clusters=frozenset(clusters),
        closed=frozenset(closed),
        openings=frozenset(openings),
        replacements=frozenset(replacements),
        requested=frozenset(requested),
        failures=frozenset(failures),
        switches=frozenset(switches),
        first_revisions=frozenset(first_revisions),
        origins=frozenset(origins),
    )
