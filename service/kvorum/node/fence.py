"""The state machine that decides whether this node may serve, vote and lead. It performs no I/O.

A node in doubt stops at once, because that can be undone. It exits, marks its directory or sets its
data aside only after a majority without it has confirmed that (:mod:`.integrity.quarantine`).

The state is a set of causes, which start and end independently. A node in *quarantine* neither
serves, votes, acknowledges nor leads. It asks for a repair, unless it holds lost writes.

==============  ==========  ===================================  ===================================
cause           stops       starts when                          ends when
==============  ==========  ===================================  ===================================
LOST_WRITES     quarantine  a majority has gone on without       an operator replaces the node
                            writes that this node holds
DIRECTORY_LOST  quarantine  its directory is not at its path     it returns; or a repair, by an exit
LOG_DAMAGED     quarantine  its log is unreadable at start-up    a repair
OUTDATED        quarantine  it is accused (:meth:`Fence.review`) the accusations end; or a repair
DIVERGED        quarantine  its hash differs from a majority's   a repair; or a restart: UNVERIFIED
MEMORY_DAMAGED  quarantine  its data does not match its hash     a repair, or a restart
FOREIGN_ID      serve, lead another directory has its member id  a restart
REMOVED         serve, lead it is no longer a member             it is added again
UNVERIFIED      serve, lead it restarts after DIVERGED           a state check passes
FILE_DAMAGED    serve       a restart needs a file that is lost  it has replaced the file
NOT_ADMITTED    lead        peers do not recognize it            they do
FORMATION_HELD  lead        it must not form a new cluster yet   it may
DISK_STALLED    lead        a follower's log write is overdue    that write ends
==============  ==========  ===================================  ===================================
"""

import logging
from collections.abc import Callable, Sequence
from enum import StrEnum
from math import inf
from typing import Final

from kvorum.errors import Stopped
from kvorum.raft.membership import majority
from kvorum.raft.types import NodeId

_log = logging.getLogger("kvorum.node")

RUNBOOK: Final = "docs/runbooks/quarantined.md"


class Cause(StrEnum):
    """Why a node is restricted, most severe first. The values are sent to peers."""

    LOST_WRITES = "lost-writes"
    DIRECTORY_LOST = "directory-lost"
    LOG_DAMAGED = "log-damaged"
    OUTDATED = "outdated"
    DIVERGED = "diverged"
    MEMORY_DAMAGED = "memory-damaged"
    FOREIGN_ID = "foreign-id"
    REMOVED = "removed"
    UNVERIFIED = "unverified"
    FILE_DAMAGED = "file-damaged"
    NOT_ADMITTED = "not-admitted"
    FORMATION_HELD = "formation-held"
    DISK_STALLED = "disk-stalled"


_MAY_SERVE: Final = {Cause.NOT_ADMITTED, Cause.FORMATION_HELD, Cause.DISK_STALLED}
_MAY_VOTE: Final = {Cause.FOREIGN_ID, Cause.REMOVED, Cause.UNVERIFIED, Cause.FILE_DAMAGED}
_SOUND_MEMORY: Final = {Cause.DIRECTORY_LOST, Cause.FILE_DAMAGED}


class Fence:
    """The causes that restrict this node. It keeps running, so that it can be inspected.

    ``cause`` is the most severe one that stops it from serving, ``text`` its explanation, and
    ``reason`` what clients are told. ``cause`` and ``reason`` are None while the node serves.
    """

    def __init__(self) -> None:
        self.cause: Cause | None = None
        self.text = ""
        self.reason: str | None = None
        self.is_quarantined = False
        self.may_lead = True
        self.is_last_copy = False  # no majority can be left, and no peer has a newer log
        self.is_known_outdated = False  # a majority has confirmed OUTDATED
        self._causes: dict[Cause, str] = {}
        self._accusations: dict[NodeId, tuple[str, float]] = {}  # the text, and when it lapses
        self._on_changed: list[Callable[[], None]] = []

    def when_changed(self, action: Callable[[], None]) -> None:
        self._on_changed.append(action)

    def has(self, *causes: Cause) -> bool:
        return any(cause in self._causes for cause in causes)

    def check(self) -> None:
        """Raise ``Stopped`` if this node must not serve."""
        if self.reason is not None:
            raise Stopped(f"this node stopped serving: {self.reason}; try another node")

    def allows_backup(self, *, stale: bool) -> bool:
        """Return whether this node gives a backup although it does not serve.

        Its memory must be sound. Unless the caller accepts stale data, it must be the last copy.
        """
        is_sound = self.cause is not None and self._causes.keys() - _MAY_SERVE <= _SOUND_MEMORY
        return is_sound and (stale or self.is_last_copy)

    # --- Transitions -------------------------------------------------------------------

    def raise_for(self, cause: Cause, text: str = "") -> None:
        """Start a cause. If it has already started, its first explanation is kept."""
        if cause not in self._causes:
            self._causes[cause] = text
            self._update()

    def lower(self, cause: Cause) -> None:
        if self._causes.pop(cause, None) is not None:
            self._update()

    def require(self, holds: bool, *, otherwise: Cause) -> None:
        """End a cause if a condition holds, and start it if not."""
        if holds:
            self.lower(otherwise)
        else:
            self.raise_for(otherwise)

    def accuse(self, peer: NodeId, text: str, until_s: float = inf) -> None:
        """Note that a peer has a record of progress which this process cannot account for.

        The word of the member that this node dialled stands without a limit. That of a
        caller, which may be a stray copy, lapses at ``until_s``. An empty text withdraws either.
        """
        _, earlier_s = self._accusations.pop(peer, ("", until_s))
        if text:
            self._accusations[peer] = text, max(until_s, earlier_s)

    def review(self, now_s: float, voters: Sequence[NodeId], *, has_taken_part: bool) -> None:
        """Start or end OUTDATED according to the accusations.

        One is enough to keep a process from taking part in the cluster. Once it has, a majority has
        accepted its history, and stopping it undoes nothing: it then yields only to a majority.
        """
        standing = {peer: one for peer, one in self._accusations.items() if one[1] > now_s}
        self._accusations = standing
        firm = [peer for peer in voters if peer in standing and standing[peer][1] == inf]
        if len(firm) >= majority(len(voters)):
            self.confirm_outdated(standing[firm[0]][0])
        elif standing and not has_taken_part:
            self.raise_for(Cause.OUTDATED, next(iter(standing.values()))[0])
        elif not self.is_known_outdated:
            self.lower(Cause.OUTDATED)

    def confirm_outdated(self, text: str) -> None:
        """Start OUTDATED, which from now on only a repair can end."""
        self.is_known_outdated = True
        self.raise_for(Cause.OUTDATED, text)

    def _update(self) -> None:
        before = self.cause
        stopping = [cause for cause in Cause if cause in self._causes and cause not in _MAY_SERVE]
        self.cause = cause = stopping[0] if stopping else None
        self.is_quarantined = cause is not None and cause not in _MAY_VOTE
        self.may_lead = self._causes.keys() <= {Cause.FILE_DAMAGED}  # Healing needs commits.
        self.text = "" if cause is None else self._causes[cause]
        self.reason = None if cause is None else self.text
        if self.is_quarantined:
            self.reason = f"{self.text}; see {RUNBOOK}"
        if cause is not before and cause is None:
            _log.warning("this node is serving again")
        elif cause is not before:
            _log.critical("this node stopped serving: %s", self.reason)
        for action in self._on_changed:
            action()
