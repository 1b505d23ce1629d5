"""The state machine that decides whether this node may serve, vote and lead. It performs no I/O.

The state is a set of causes, which start and end independently. ``ALLOWED`` lists what a node may
still do under each. A node that may not vote is in *quarantine*: it neither acknowledges entries
nor connects to peers, but keeps running, so that it can be inspected and backed up.

Every cause can end without a change to the node's data or membership. Only LOG_DAMAGED and OUTDATED
can also lead to an automatic repair (:mod:`.integrity.quarantine_rules`).
"""

import logging
from collections.abc import Callable, Mapping
from enum import StrEnum
from typing import Final, NamedTuple

from kvorum.errors import Stopped

_log = logging.getLogger("kvorum.node")

RUNBOOK: Final = "docs/runbooks/quarantined.md"


class Cause(StrEnum):
    """Why a node is restricted, most severe first. The values are sent to peers."""

    LOST_WRITES = "lost-writes"
    """A majority has confirmed that it lacks writes of this node. Ends if a majority has them."""
    FORK_SUSPECTED = "fork-suspected"
    """A peer reports the same, but no quorum round has confirmed it yet."""
    DIRECTORY_LOST = "directory-lost"
    """The data directory is not at its path. Ends when it returns."""
    LOG_DAMAGED = "log-damaged"
    """The log was unreadable at start-up."""
    OUTDATED = "outdated"
    """A peer has a record of progress that this data lacks. Ends when the records are withdrawn."""
    DIVERGED = "diverged"
    """The state hash differs from a majority's. A restart turns this into UNVERIFIED."""
    MEMORY_DAMAGED = "memory-damaged"
    """The data in memory does not match its hash. Ends with a restart."""
    FOREIGN_ID = "foreign-id"
    """Another data directory has this node's member id. Ends with a restart."""
    REMOVED = "removed"
    """The node is no longer a member. Ends when it is added again."""
    UNVERIFIED = "unverified"
    """The node has restarted after DIVERGED. Ends when a state check passes."""
    FILE_DAMAGED = "file-damaged"
    """A restart would need a file that is lost. Ends when the node has replaced the file."""
    NOT_ADMITTED = "not-admitted"
    """Peers do not recognize the node. Ends when they do."""
    FORMATION_HELD = "formation-held"
    """The settings forbid this empty node to form a new cluster yet."""
    PEER_HAS_DATA = "peer-has-data"
    """This node is empty, and a peer is not. Ends when either changes."""
    AWAITING_PEERS = "awaiting-peers"
    """A sole voter has just started, and members that it does not know of may still call."""
    DISK_STALLED = "disk-stalled"
    """A follower's log write is overdue. Ends with that write."""


class Allowed(NamedTuple):
    """What a node may do while a cause lasts."""

    serve: bool
    vote: bool
    lead: bool


_QUARANTINE: Final = Allowed(serve=False, vote=False, lead=False)
_ONLY_VOTE: Final = Allowed(serve=False, vote=True, lead=False)
_ONLY_FOLLOW: Final = Allowed(serve=True, vote=True, lead=False)

ALLOWED: Final[Mapping[Cause, Allowed]] = {
    Cause.LOST_WRITES: _QUARANTINE,
    Cause.FORK_SUSPECTED: _QUARANTINE,
    Cause.DIRECTORY_LOST: _QUARANTINE,
    Cause.LOG_DAMAGED: _QUARANTINE,
    Cause.OUTDATED: _QUARANTINE,
    Cause.DIVERGED: _QUARANTINE,
    Cause.MEMORY_DAMAGED: _QUARANTINE,
    Cause.FOREIGN_ID: _ONLY_VOTE,
    Cause.REMOVED: _ONLY_VOTE,
    Cause.UNVERIFIED: _ONLY_VOTE,
    Cause.FILE_DAMAGED: Allowed(serve=False, vote=True, lead=True),  # Healing needs commits.
    Cause.NOT_ADMITTED: _ONLY_FOLLOW,
    Cause.FORMATION_HELD: _ONLY_FOLLOW,
    Cause.PEER_HAS_DATA: _ONLY_FOLLOW,
    Cause.AWAITING_PEERS: _ONLY_FOLLOW,
    Cause.DISK_STALLED: _ONLY_FOLLOW,
}


class Restrictions:
    """The causes that restrict this node.

    ``causes`` are those that stop it from serving, and ``cause`` is the most severe of them.
    ``text`` is its explanation, and ``reason`` the error for clients. ``cause`` and ``reason`` are
    None while the node serves.
    """

    def __init__(self) -> None:
        self.causes: tuple[Cause, ...] = ()
        self.cause: Cause | None = None
        self.text = ""
        self.reason: str | None = None
        self.is_quarantined = False
        self.may_lead = True
        self._causes: dict[Cause, str] = {}
        self._on_changed: list[Callable[[], None]] = []

    def when_changed(self, action: Callable[[], None]) -> None:
        self._on_changed.append(action)

    def has(self, *causes: Cause) -> bool:
        return any(cause in self._causes for cause in causes)

    def explanation_of(self, cause: Cause) -> str:
        return self._causes.get(cause, "")

    def check(self) -> None:
        """Raise ``Stopped`` if this node must not serve."""
        if self.reason is not None:
            raise Stopped(f"this node stopped serving: {self.reason}; try another node")

    # --- Transitions -------------------------------------------------------------------

    def add(self, cause: Cause, text: str = "") -> None:
        """Start a cause. If it has already started, its first explanation is kept."""
        if cause not in self._causes:
            self._causes[cause] = text
            self._update()

    def explain(self, cause: Cause, text: str) -> None:
        """Start a cause, or replace its explanation because something else is observed now."""
        if self._causes.get(cause) != text:
            self._causes[cause] = text
            self._update()

    def clear(self, cause: Cause) -> None:
        """End a cause, if it has started."""
        if self._causes.pop(cause, None) is not None:
            self._update()

    def require(self, holds: bool, *, otherwise: Cause) -> None:
        """End a cause if a condition holds, and start it if not."""
        if holds:
            self.clear(otherwise)
        else:
            self.add(otherwise)

    def _update(self) -> None:
        before = self.cause, self.text
        active = [cause for cause in Cause if cause in self._causes]
        allowed = [ALLOWED[cause] for cause in active]
        self.causes = tuple(cause for cause in active if not ALLOWED[cause].serve)
        self.cause = cause = self.causes[0] if self.causes else None
        self.is_quarantined = not all(row.vote for row in allowed)
        self.may_lead = all(row.lead for row in allowed)
        self.text = "" if cause is None else self._causes[cause]
        self.reason = None if cause is None else self.text
        if self.is_quarantined:
            self.reason = f"{self.text}; see {RUNBOOK}"
        has_changed = (cause, self.text) != before
        if has_changed and cause is None:
            _log.warning("this node is serving again")
        elif has_changed:
            _log.critical("this node stopped serving: %s", self.reason)
        for action in self._on_changed:
            action()
