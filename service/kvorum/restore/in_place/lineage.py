"""What a node remembers about restores, and the text records in which it stores and sends that.

==========================  =====================================================================
a cluster ID                a cluster that this one continues; its ID shows which request made it
``open-H.R+ATTEMPT``        that attempt holds the request R, whose hash is H, on this node
``sealed-ID,H``             the cluster ID acknowledges no change of users until H is closed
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
``open`` records stay on their node, because nodes are claimed at different times. Every
release passes on records that it does not know, as if they were cluster IDs.
"""

import re
from collections.abc import Callable
from datetime import UTC, datetime
from functools import lru_cache, partial
from typing import Self
from urllib.parse import quote, unquote

from msgspec import Struct
from msgspec.structs import asdict, replace

from kvorum.restore.in_place.request import RestoreRequest
from kvorum.schemas.restore_origin import RestoreOrigin


def minute_text(time_s: int) -> str:
    return f"{datetime.fromtimestamp(time_s, UTC):%Y-%m-%d %H:%M} UTC"


class Opening(Struct, frozen=True):
    """A node has let ``attempt`` claim a request.

    Stored histories also have records without a command or an attempt, which open nothing.
    """

    digest: str
    operation: str | RestoreRequest = ""  # A command is its own operation.
    attempt: str = ""

    @classmethod
    def parse(cls, record: str) -> Self | None:
        found = re.fullmatch(r"open-([0-9a-f]+)(?:\.([^+]+))?(?:\+(.+))?", record)
        if found is None:
            return None
        digest, operation, attempt = found.groups("")
        request = RestoreRequest.parse(operation)
        return cls(digest, request if request.is_command else operation, attempt)

    @property
    def command(self) -> RestoreRequest | None:
        """The request that was claimed, or None if the record has no command."""
        return self.operation if isinstance(self.operation, RestoreRequest) else None

    def __str__(self) -> str:
        operation = f".{self.operation}" if self.operation else ""
        attempt = f"+{self.attempt}" if self.attempt else ""
        return f"open-{self.digest}{operation}{attempt}"


class Seal(Struct, frozen=True):
    """A restore has read a cluster's users for the last time, so it would lose a later change."""

    cluster_id: str
    digest: str

    @classmethod
    def parse(cls, record: str) -> Self | None:
        found = re.fullmatch(r"sealed-([^,]*),([0-9a-f]+)", record)
        return None if found is None else cls(*found.groups())

    def __str__(self) -> str:
        return f"sealed-{self.cluster_id},{self.digest}"


class Replacement(Struct, frozen=True):
    """The restore that created a cluster. Old data may lack this record."""

    cluster_id: str
    former_cluster_id: str  # "" if no node had data
    time_s: int  # since 1970; a Job stores when it loaded the data (see ``replacement_of``)
    index: int  # of the entry with which the new cluster's log starts
    attempt: str
    source: str  # a phrase such as "the backup /backups"

    @classmethod
    def parse(cls, record: str) -> Self | None:
        form = r"replaced-([^,]+),([^,]*),(\d{1,11}),(\d{1,20}),([^,]*),([^,]*)"
        found = re.fullmatch(form, record)
        if found is None:
            return None
        new, former, time_s, index, attempt, source = found.groups()
        return cls(new, former, int(time_s), int(index), unquote(attempt), unquote(source))

    @property
    def time_text(self) -> str:
        return minute_text(self.time_s)

    def __str__(self) -> str:
        numbers = f"{self.time_s},{self.index}"
        texts = f"{quote(self.attempt)},{quote(self.source)}"
        return f"replaced-{self.cluster_id},{self.former_cluster_id},{numbers},{texts}"


class NodeSwitch(Struct, frozen=True):
    """One node's switch to restored data. Old data may lack this record."""

    cluster_id: str
    former_cluster_id: str
    time_s: int  # since 1970
    former_revision: int  # 0 if the node was empty, or could not read its data

    @classmethod
    def parse(cls, record: str) -> Self | None:
        found = re.fullmatch(r"switched-([^,]+),([^,]*),(\d{1,11}),(\d{1,20})", record)
        if found is None:
            return None
        new, former, time_s, revision = found.groups()
        return cls(new, former, int(time_s), int(revision))

    def __str__(self) -> str:
        clusters = f"{self.cluster_id},{self.former_cluster_id}"
        return f"switched-{clusters},{self.time_s},{self.former_revision}"


class Failure(Struct, frozen=True, order=True):
    """A request that a node of the cluster ``cluster_id`` has closed without switching."""

    cluster_id: str
    time_s: int  # since 1970
    is_cancelled: bool
    request: RestoreRequest

    @classmethod
    def parse(cls, record: str) -> Self | None:
        found = re.fullmatch(r"failed-([^,]*),(\d{1,11}),([01]),([^,]*)", record)
        if found is None:
            return None
        cluster_id, time_s, is_cancelled, text = found.groups()
        request = RestoreRequest.parse(unquote(text))
        return cls(cluster_id, int(time_s), is_cancelled == "1", request)

    def __str__(self) -> str:
        request = quote(self.request.text)
        return f"failed-{self.cluster_id},{self.time_s},{self.is_cancelled:d},{request}"


class RestoreHistory(Struct, frozen=True, kw_only=True):
    """The parsed records. They are text only in files, the replicated state and responses."""

    clusters: frozenset[str] = frozenset()
    closed: frozenset[str] = frozenset()  # the digests of requests
    openings: frozenset[Opening] = frozenset()
    seals: frozenset[Seal] = frozenset()
    replacements: frozenset[Replacement] = frozenset()
    requested: frozenset[str] = frozenset()  # cluster IDs
    failures: frozenset[Failure] = frozenset()
    switches: frozenset[NodeSwitch] = frozenset()
    first_revisions: frozenset[int] = frozenset()
    origins: frozenset[RestoreOrigin] = frozenset()

    def __or__(self, other: Self) -> RestoreHistory:
        unions = {kind: records | getattr(other, kind) for kind, records in asdict(self).items()}
        return RestoreHistory(**unions)

    @property
    def shared(self) -> RestoreHistory:
        """The part that holds for the whole cluster."""
        return replace(self, openings=frozenset())

    @property
    def highest_revision(self) -> int:
        """The highest revision that the records show this cluster or a predecessor to have had."""
        former_revisions = [switch.former_revision for switch in self.switches]
        return max((0, *self.first_revisions, *former_revisions))

    def are_users_sealed(self, cluster_id: str) -> bool:
        """Return whether a restore that has not ended would lose a change of a cluster's users."""
        seals = (seal for seal in self.seals if seal.cluster_id == cluster_id)
        return any(seal.digest not in self.closed for seal in seals)

    def replacement_of(self, cluster_id: str) -> Replacement | None:
        """Return the restore that created this cluster, with the time of its first switch."""
        for record in self.replacements:
            if record.cluster_id == cluster_id:
                return replace(record, time_s=self.switched_s(record))
        return None

    def switched_s(self, record: Replacement) -> int:
        """Return when a restore switched its first node. It may have waited long after loading."""
        switches = [switch for switch in self.switches if switch.cluster_id == record.cluster_id]
        return min((switch.time_s for switch in switches), default=record.time_s)

    def last_failure_of(self, cluster_id: str) -> Failure | None:
        """Return the last restore that was meant to replace this cluster, and did not."""
        # A node that was down closes the request late, so the first record of each one counts.
        first_records: dict[RestoreRequest, Failure] = {}
        for failure in sorted(self.failures):
            if failure.cluster_id == cluster_id:
                first_records.setdefault(failure.request, failure)
        return max(first_records.values(), default=None)

    def records(self) -> frozenset[str]:
        closed = (f"closed-{digest}" for digest in self.closed)
        requested = (f"requested-{cluster_id}" for cluster_id in self.requested)
        revisions = (f"revision-{revision}" for revision in self.first_revisions)
        others = (*self.openings, *self.replacements, *self.failures, *self.switches, *self.origins)
        texts = map(str, (*others, *self.seals))
        return frozenset((*self.clusters, *closed, *requested, *revisions, *texts))


@lru_cache(maxsize=256)  # A node reports the same records several times a second.
def parse_history(records: frozenset[str]) -> RestoreHistory:
    """Sort records by their kind. Those of no known kind count as cluster IDs."""
    remaining = set(records) - {""}

    def take[T](parse: Callable[[str], T | None]) -> frozenset[T]:
        """Remove the records that ``parse`` recognizes, and return its results."""
        values = []
        for record in tuple(remaining):
            value = parse(record)
            if value is not None:
                values.append(value)
                remaining.remove(record)
        return frozenset(values)

    known = RestoreHistory(
        closed=take(partial(_after, "closed-")),
        openings=take(Opening.parse),
        seals=take(Seal.parse),
        replacements=take(Replacement.parse),
        requested=take(partial(_after, "requested-")),
        failures=take(Failure.parse),
        switches=take(NodeSwitch.parse),
        first_revisions=take(_parse_revision),
        origins=take(RestoreOrigin.parse),
    )
    return replace(known, clusters=frozenset(remaining))


def _after(prefix: str, record: str) -> str | None:
    return record.removeprefix(prefix) if record.startswith(prefix) else None


def _parse_revision(record: str) -> int | None:
    found = re.fullmatch(r"revision-(\d{1,20})", record)
    return None if found is None else int(found[1])


def first_history(
    request: RestoreRequest, earlier: RestoreHistory, replacement: Replacement
) -> RestoreHistory:
    """Return the history of the cluster that ``request`` creates."""
    return replace(
        earlier.shared,
        closed=earlier.closed - {request.digest},
        replacements=earlier.replacements | {replacement},
    )
