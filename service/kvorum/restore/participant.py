"""A node's rules in a restore of the whole cluster (:mod:`kvorum.restore.plan`), without I/O.

A request is *open* from when the node sees it. One attempt, which is one Job, can then claim it,
and only that *holder* can stage data. The node closes the request permanently, and discards the
staged data, as soon as one of these happens:

- The holder has not renewed it for ``LEASE_S``.
- No attempt has claimed it, and the node has had a leader for ``CLAIM_WITHIN_S``. Time without a
  leader does not count, because no write is acknowledged then, and a new release may start slowly.
- The request is withdrawn, or another operation delivers it again. An *operation* is the install
  or upgrade that introduces the request, and the chart gives each a name. Later upgrades are all
  named ``kept``. Without cluster access, the chart cannot distinguish any of them.
- A coordinator reports a failure.

Only the last needs a message, so a Job that is deleted, or never starts, leaves nothing open.
"""

import logging
import re
from typing import Protocol

from msgspec.structs import replace

from kvorum.restore.request import CLOSED, OPEN, NodeState, RestoreRequest, shared

_log = logging.getLogger("kvorum.node")

LEASE_S = 60.0
"""Long enough for Kubernetes to replace the holder's pod, or to publish a node's new address."""
CLAIM_WITHIN_S = 600.0
"""Long enough for `helm upgrade --wait` to replace the pods before it runs its hook."""

_KEPT = "kept"
"""The operation of an upgrade that found the request in the release already."""


class Unavailable(Exception):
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

    ``update`` and ``is_pending`` may be used from a second thread. Times are monotonic.
    """

    def __init__(self, volume: Volume) -> None:
        self._volume = volume
        self._history: set[str] = set()  # Both threads add to it, so iterate over copies.
        self._saved: frozenset[str] = frozenset()
        self._operation = ""
        self._failure = ""
        self._renewed_s: float | None = None
        self.request: RestoreRequest | None = None
        self.node: NodeState | None = None
        """What the node has reported, or None while it creates or replaces its directory."""

    @property
    def is_pending(self) -> bool:
        """Whether a restore is requested that this node has not been part of."""
        request = self.request
        return request is not None and not any(map(request.has_id_of, self._history.copy()))

    @property
    def _is_open(self) -> bool:
        request = self.request
        return request is not None and self.is_pending and request.closed not in self._history

    @property
    def _seen(self) -> str:
        """The record of the current request and operation, or "" without a request."""
        return f"{self.request.opened}.{self._operation}".rstrip(".") if self.request else ""

    @property
    def _holder(self) -> str:
        prefix = f"{self._seen}+"
        held = (
            record.removeprefix(prefix)
            for record in self._history.copy()
            if record.startswith(prefix)
        )
        return next(held, "")

    # --- The node ------------------------------------------------------------------------------

    def recover(self, saved: frozenset[str], cluster_id: str) -> None:
        """Take the history and the cluster ID from the volume, before the node starts."""
        self._saved = saved
        self._history |= {*saved, cluster_id} - {""}

    def update(self, state: NodeState) -> set[str]:
        """Take the node's state with its replicated history. Return the records that it lacks."""
        if state.cluster_id and not state.is_empty:
            self._history |= {*state.history, state.cluster_id}
        self.node = state
        return shared(self._history.copy()) - state.history - {state.cluster_id}

    def see(self, request: RestoreRequest | None, operation: str, now_s: float) -> None:
        """Take the current request, and close what has ended. Call ``save`` afterwards."""
        if request != self.request:
            self._failure, self._renewed_s = "", None
        self.request, self._operation = request, operation
        if request is not None:
            self._history.add(self._seen)
        self._close_earlier()
        self._expire(now_s)

    def _close_earlier(self) -> None:
        current = set()
        if self.request is not None and self._operation != _KEPT:
            # Release 0.7.0 records no operation, and may have run earlier in this upgrade.
            current = {self._seen, self.request.opened}
        for record in self._history.copy():
            if record.startswith(OPEN) and record.partition("+")[0] not in current:
                self._history.add(CLOSED + re.split("[.+]", record.removeprefix(OPEN))[0])

    def _expire(self, now_s: float) -> None:
        holder, has_leader = self._holder, self.node is not None and self.node.has_leader
        if self._renewed_s is None or not (holder or has_leader):
            self._renewed_s = now_s
        if not self._is_open:
            return
        if holder and now_s - self._renewed_s > LEASE_S:
            self._fail("its Job has stopped, or cannot reach this node")
        elif now_s - self._renewed_s > CLAIM_WITHIN_S:
            self._fail(f"no Job has started it within {CLAIM_WITHIN_S / 60:g} minutes")

    def _fail(self, why: str) -> None:
        assert self.request is not None, "only an open request can fail"
        self._close(f"restore {self.request.name} was cancelled: {why}")

    def _close(self, why: str) -> None:
        assert self.request is not None, "callers have checked the request"
        if not self._failure:
            self._failure = why
            _log.error("the restore request is closed: %s", why)
        self._history.add(self.request.closed)

    def save(self) -> None:
        """Store the history, and discard staged data that must not be used. Raises OSError."""
        if self.node is None:
            return
        if self.request is None or self.request.closed in self._history:
            self._volume.discard_staged()
        if (history := frozenset(self._history)) != self._saved:
            self._volume.write_history(history)
            self._saved = history

    # --- Calls of coordinators, which may raise Unavailable --------------------------------------

    def admit(self, request: str, operation: str, attempt: str, now_s: float) -> None:
        """Check the caller at the start of each call. A call of the holder renews the request."""
        if self.request is None or request != self.request.text:
            raise Unavailable("it has another restore request")
        if operation and self._operation and operation != self._operation:
            raise Unavailable("it has the request of another install or upgrade")
        self._expire(now_s)
        self.renew(attempt, now_s)
        if self.node is None:
            raise Unavailable("it is starting")

    def renew(self, attempt: str, now_s: float) -> None:
        if attempt and attempt == self._holder:
            self._renewed_s = now_s

    def state(self) -> NodeState:
        if (node := self.node) is None:
            raise Unavailable("it is starting")
        return replace(
            node,
            history=frozenset(self._history),
            staged=self._volume.staged_cluster(),
            failure=self._failure,
            holder=self._holder,
        )

    def claim(self, attempt: str, now_s: float) -> None:
        """Make ``attempt`` the holder. A request never gets a second one."""
        self._require_open()
        if self._holder not in ("", attempt):
            raise Unavailable("another Job is running this restore")
        self._history.add(f"{self._seen}+{attempt}")
        self._renewed_s = now_s
        self.save()

    def require_holder(self, attempt: str) -> None:
        """Check that ``attempt`` may read this node's data, or stage new data."""
        self._require_open()
        if not attempt or attempt != self._holder:
            raise Unavailable("this Job does not hold the request, or runs an older release")

    def switch(self, cluster_id: str) -> None:
        """Restart with the staged data of ``cluster_id``, or empty if that is ""."""
        if cluster_id:
            self._require_open()
            if self._volume.staged_cluster() != cluster_id:
                raise Unavailable("its staged data has changed")
        elif not self.is_pending:
            raise Unavailable("it is restored already")
        self.commit(cluster_id)

    def commit(self, cluster_id: str) -> None:
        """Set the data aside for the cluster that replaces it, with its data if that is staged."""
        is_staged = bool(cluster_id) and self._volume.staged_cluster() == cluster_id
        self._volume.commit(is_empty=not is_staged)
        self.node = None

    def close(self, why: str) -> None:
        """Close the request, and keep the reason for the Jobs that wait for it."""
        self._close(why)
        self.save()

    def _require_open(self) -> None:
        if not self._is_open:
            raise Unavailable("it has finished with this request")
