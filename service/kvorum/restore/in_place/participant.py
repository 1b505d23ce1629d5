"""A node's rules in a restore of the whole cluster (:mod:`.plan`), without I/O.

One attempt, which is one Job, claims a request, and only that *holder* can stage data. A node has
one holder at a time. It closes the request permanently, and discards the staged data, as soon as
the holder has not renewed it for ``LEASE_S``, or a coordinator reports a failure. So a Job that is
killed leaves nothing open.

A request is *open* from its claim until it is closed or carried out.
"""

import logging
from collections.abc import Callable
from typing import Protocol

from msgspec.structs import replace

from kvorum.restore.in_place.lineage import (
    Failure,
    NodeSwitch,
    Opening,
    RestoreHistory,
    Seal,
    parse_history,
)
from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.in_place.request import RestoreRequest

_log = logging.getLogger("kvorum.node")

LEASE_S = 60.0
"""Long enough for Kubernetes to replace the holder's pod, or to publish a node's new address."""


class ParticipantUnavailable(Exception):
    """A node cannot serve a call now, and the caller may repeat it."""


class Volume(Protocol):
    """A node's data directory (:mod:`kvorum.storage.staging`). Methods raise OSError."""

    def write_history(self, history: frozenset[str]) -> None: ...

    def staged_cluster(self) -> str:
        """Return the cluster ID of the staged data, or ""."""

    def discard_staged(self) -> None: ...

    def commit(self, *, is_empty: bool) -> None:
        """Restart the node with its staged data, or with none."""


class Participant:
    """What one node knows about restore requests, and the calls that it accepts.

    It is not thread-safe. ``history`` is an immutable value, so another thread may read it, and
    call ``open_requests``. Times are monotonic, except that of ``wall_clock``, which only dates
    records.
    """

    def __init__(self, volume: Volume, wall_clock: Callable[[], float]) -> None:
        self._volume = volume
        self._wall_clock = wall_clock
        self._cluster_id = ""
        self._saved = RestoreHistory()
        self._failures: dict[RestoreRequest, str] = {}
        self._renewed_s: dict[RestoreRequest, float] = {}
        self.history = RestoreHistory()
        self.node: NodeState | None = None
        """What the node has reported, or None while it creates or replaces its directory."""

    def _is_done(self, request: RestoreRequest) -> bool:
        return any(map(request.created, self.history.clusters))

    def _is_open(self, request: RestoreRequest) -> bool:
        return request.digest not in self.history.closed and not self._is_done(request)

    def open_requests(self) -> list[RestoreRequest]:
        commands = (opening.command for opening in self.history.openings)
        return [request for request in commands if request is not None and self._is_open(request)]

    def _holder(self, request: RestoreRequest) -> str:
        claims = (opening for opening in self.history.openings if opening.command == request)
        return next((claim.attempt for claim in claims), "")

    def _record_cluster(self, cluster_id: str) -> None:
        self.history |= RestoreHistory(clusters=frozenset({cluster_id}))

    def record_requested(self) -> None:
        """Record that the restore which created this node's cluster is no longer the last one."""
        self.history |= RestoreHistory(requested=frozenset({self._cluster_id}))

    # --- The node ------------------------------------------------------------------------------

    def recover(self, saved: frozenset[str], cluster_id: str) -> None:
        """Take the history and the cluster ID from the volume, before the node starts."""
        self._saved = parse_history(saved)
        self._cluster_id = cluster_id
        self.history |= self._saved
        if cluster_id:
            self._record_cluster(cluster_id)

    def update(self, state: NodeState) -> None:
        """Take the node's state with its replicated history."""
        if state.cluster_id and not state.is_empty:
            self.history |= state.history
            self._record_cluster(state.cluster_id)
        self._cluster_id = state.cluster_id
        self.node = state

    def expire(self, now_s: float) -> None:
        """Close the requests that their holders have not renewed. Call ``save`` afterwards."""
        for request in self.open_requests():
            # A node that has restarted gives the holder a whole lease to find it again.
            renewed_s = self._renewed_s.setdefault(request, now_s)
            if now_s - renewed_s > LEASE_S:
                why = "its Job has stopped, or cannot reach this node"
                self._close(request, request.cancellation(why))

    def _close(self, request: RestoreRequest, why: str) -> None:
        if request not in self._failures:
            self._failures[request] = why
            _log.error("the restore request is closed: %s", why)
        if self._is_open(request) and not request.created(self._cluster_id):
            is_cancelled = why.startswith(request.cancellation(""))
            failure = Failure(self._cluster_id, int(self._wall_clock()), is_cancelled, request)
            self.history |= RestoreHistory(failures=frozenset({failure}))
        self.history |= RestoreHistory(closed=frozenset({request.digest}))

    def save(self) -> None:
        """Store the history, and discard staged data that must not be used. Raises OSError."""
        if self.node is None:
            return
        requests = self.open_requests()
        if not any(request.created(self._volume.staged_cluster()) for request in requests):
            self._volume.discard_staged()
        if self.history != self._saved:
            self._volume.write_history(self.history.records())
            self._saved = self.history

    # --- Calls of coordinators, which may raise ParticipantUnavailable ---------------------------

    def admit(self, request: RestoreRequest, attempt: str, now_s: float) -> None:
        """Check the caller at the start of each call. A call of the holder renews the request."""
        self.expire(now_s)
        self.renew(request, attempt, now_s)
        if self.node is None:
            raise ParticipantUnavailable("it is starting")

    def renew(self, request: RestoreRequest, attempt: str, now_s: float) -> None:
        if attempt and attempt == self._holder(request):
            self._renewed_s[request] = now_s

    def state(self, request: RestoreRequest) -> NodeState:
        if (node := self.node) is None:
            raise ParticipantUnavailable("it is starting")
        return replace(
            node,
            history=self.history,
            staged=self._volume.staged_cluster(),
            failure=self._failures.get(request, ""),
            holder=self._holder(request),
        )

    def claim(self, request: RestoreRequest, attempt: str, now_s: float) -> None:
        """Make ``attempt`` the holder. A request never gets a second one."""
        self._require_open(request)
        if self._holder(request) not in ("", attempt):
            raise ParticipantUnavailable("another Job is running this restore")
        for other in self.open_requests():
            if other != request:
                raise ParticipantUnavailable(f"it takes part in restore {other.name}")
        self.history |= RestoreHistory(
            openings=frozenset({Opening(request.digest, request, attempt)})
        )
        self.record_requested()
        _log.warning("restore %s has started, and will replace this node's data", request.name)
        self._renewed_s[request] = now_s
        self.save()

    def require_holder(self, request: RestoreRequest, attempt: str) -> None:
        """Check that ``attempt`` may read this node's data, or stage new data."""
        self._require_open(request)
        if not attempt or attempt != self._holder(request):
            raise ParticipantUnavailable("this Job does not hold the request")

    def seal(self, request: RestoreRequest, attempt: str) -> None:
        """Keep this node's cluster from acknowledging changes of users until the request ends."""
        self.require_holder(request, attempt)
        if self._cluster_id:
            seal = Seal(self._cluster_id, request.digest)
            self.history |= RestoreHistory(seals=frozenset({seal}))
            self.save()

    def switch(self, request: RestoreRequest, cluster_id: str) -> None:
        """Restart with the staged data of ``cluster_id``, or empty if that is ""."""
        if request.is_bootstrap and not (self.node is not None and self.node.is_empty):
            raise ParticipantUnavailable("it has data")
        if cluster_id:
            self._require_open(request)
            if self._volume.staged_cluster() != cluster_id:
                raise ParticipantUnavailable("its staged data has changed")
        elif self._is_done(request):
            raise ParticipantUnavailable("it is restored already")
        revision = 0 if self.node is None else self.node.revision
        self.commit(cluster_id)
        if cluster_id:
            switch = NodeSwitch(cluster_id, self._cluster_id, int(self._wall_clock()), revision)
            self.history |= RestoreHistory(switches=frozenset({switch}))

    def commit(self, cluster_id: str) -> None:
        """Set the data aside for the cluster that replaces it, with its data if that is staged."""
        is_staged = bool(cluster_id) and self._volume.staged_cluster() == cluster_id
        self._volume.commit(is_empty=not is_staged)
        self.node = None

    def close(self, request: RestoreRequest, why: str) -> None:
        """Close the request, and keep the reason for the Jobs that wait for it."""
        self._close(request, why)
        self.save()

    def _require_open(self, request: RestoreRequest) -> None:
        if not self._is_open(request):
            raise ParticipantUnavailable("it has finished with this request")


def unreplicated(history: RestoreHistory, node: NodeState) -> frozenset[str]:
    """Return the records of a node's history that its cluster's replicated state lacks."""
    return history.shared.records() - node.history.records() - {node.cluster_id}
