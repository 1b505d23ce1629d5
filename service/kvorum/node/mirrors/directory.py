"""Which prefixes are followed anywhere in the cluster, and which members can have a write checked.

Each holder announces its holdings when they change, and then repeats only their version. Holdings
that are not repeated expire. A node that holds nothing sends nothing.

A node that has just started has heard no announcement yet. It expects instances of the records
whose verdicts are in its recovered state or log, so that its first writes are checked too.
"""

import asyncio
from collections.abc import Callable, Iterable
from itertools import chain
from math import inf
from typing import Final, NamedTuple

from kvorum.mvcc.commands import Put, PutOp, Txn, parts_of
from kvorum.node.consensus.context import NodeContext, commands_about
from kvorum.node.mirrors.notes import (
    Acknowledged,
    AnnounceAgain,
    Announcement,
    Exchange,
    Holdings,
    Left,
    Pace,
)
from kvorum.node.mirrors.prefixes import Prefixes
from kvorum.node.mirrors.records import parts_of_record
from kvorum.node.mirrors.verdicts import stored_records
from kvorum.node.waiters import complete
from kvorum.raft.types import Index, NodeId
from kvorum.schemas.checks import CHECK_S
from kvorum.schemas.verdicts import VERDICT, parse_verdict_key

ANNOUNCE_S: Final = 0.5
EXPIRY_S: Final = 3.0
"""How long a peer's holdings are believed without an announcement."""
RETURN_S: Final = CHECK_S
"""How long writes wait for a record that has lost its last instance, which may only be moving."""
REMEMBERED_S: Final = 120.0
"""How long a record without instances can be reported as ended."""
REMEMBERED_MAX: Final = 4096
_SCAN_S: Final = 1.0
_LOGGED_ENTRIES_MAX: Final = 2000
_NOTHING: Final = Holdings()


class _Heard(NamedTuple):
    version: tuple[int, int]
    holdings: Holdings
    at_s: float


class Directory:
    """The holdings of all members. ``own`` returns those of this node."""

    def __init__(
        self, context: NodeContext, exchange: Exchange, own: Callable[[], Holdings]
    ) -> None:
        self._context = context
        self._exchange = exchange
        self._own = own
        self._now_s = context.clock.monotonic_s
        self.followed = Prefixes()
        """The prefixes of all instances and of all known records."""
        self._holdings = _NOTHING
        self._version = context.options.incarnation, 0
        self._announced_s: dict[NodeId, float] = {}
        self._heard: dict[NodeId, _Heard] = {}
        self._holders: dict[str, dict[NodeId, Pace]] = {}
        self._watched: frozenset[str] = frozenset()
        self._lost_s: dict[str, float] = {}  # when each record lost its last holder, oldest first
        self._left: set[str] = set()  # those of them whose last instance has said that it stops
        self._logged = _logged_records(context)
        self._stored = stored_records(context.machine) | self._logged
        self._scanned_s, self._scanned_revision = -inf, 0
        self._by_prefix: dict[bytes, list[str]] = {}
        self._returning: frozenset[str] = frozenset()
        self._joined_s = inf  # when this node first knew a leader
        exchange.handle(Announcement, self._on_announcement)
        self._unacknowledged: set[NodeId] = set()
        self._acknowledgement: asyncio.Future[None] | None = None
        exchange.handle(Acknowledged, self._on_acknowledged)
        exchange.handle(AnnounceAgain, self._on_request)
        exchange.handle(Left, self._on_left)
        self._merge()

    # --- Queries -----------------------------------------------------------------------

    def records_of(self, prefix: bytes) -> list[str]:
        """Return the records of a prefix that have instances, a watch or a stored verdict."""
        return self._by_prefix.get(prefix, [])

    def holders_of(self, record: str) -> dict[NodeId, Pace]:
        """Return the members with checking instances of a record, starting with this one."""
        return self._holders.get(record, {})

    def is_expected(self, record: str) -> bool:
        """Return whether a record without holders may get one in a moment.

        That is so if it has just lost one without notice, or if this node has only just started.
        """
        if record in self._left:
            return False
        now_s = self._now_s()
        if now_s < self._lost_s.get(record, -inf) + RETURN_S:
            return True
        return record in self._stored and now_s < self._joined_s + RETURN_S

    def is_watched(self, record: str) -> bool:
        return record in self._watched

    def is_connected(self, record: str) -> bool | None:
        """Return whether a mirror of a record runs, or None if a member cannot tell."""
        if record in self._holders or record in self._watched:
            return True
        return False if all(map(self._exchange.reaches, self._exchange.peers())) else None

    def lost_records(self) -> dict[str, float]:
        """Return the records that have lately lost their last instance, and the seconds since."""
        now_s = self._now_s()
        return {record: now_s - lost_s for record, lost_s in self._lost_s.items()}

    def has_old_member(self) -> bool:
        """Return whether a member runs 0.17.0, so that its mirrors are not known."""
        return any(map(self._exchange.is_old, self._exchange.peers()))

    # --- Updates -----------------------------------------------------------------------

    def publish(self) -> None:
        """Announce this node's holdings, if they have changed."""
        holdings = self._own()
        if holdings != self._holdings:
            self._holdings, self._version = holdings, (self._version[0], self._version[1] + 1)
            self._merge()
            self._unacknowledged = set(filter(self._exchange.reaches, self._exchange.peers()))
            for peer in sorted(self._unacknowledged):
                self._announce(peer, holdings)

    async def spread(self) -> None:
        """Announce this node's holdings, and wait briefly until the reachable peers know them."""
        self.publish()
        if self._unacknowledged:
            if self._acknowledgement is None or self._acknowledgement.done():
                self._acknowledgement = asyncio.get_running_loop().create_future()
            await asyncio.wait([self._acknowledgement], timeout=ANNOUNCE_S)

    def note_stop(self, record: str) -> None:
        """Tell all members not to wait for a record, if its last instance here has just stopped."""
        self.publish()
        if record not in self._holdings.records:
            for member in (self._exchange.node, *self._exchange.peers()):
                self._exchange.send(member, Left(record))

    def _on_left(self, _: NodeId, note: Left) -> None:
        if note.record in self._lost_s:
            self._left.add(note.record)
            self._merge()

    def _on_acknowledged(self, sender: NodeId, note: Acknowledged) -> None:
        if note.version == self._version:
            self._unacknowledged.discard(sender)
            if self._acknowledgement is not None and not self._unacknowledged:
                complete(self._acknowledgement)

    def scan(self) -> None:
        """Read which verdicts are stored, unless the store is unchanged."""
        machine = self._context.machine
        if machine.revision != self._scanned_revision:
            self._scanned_s, self._scanned_revision = self._now_s(), machine.revision
            if (stored := stored_records(machine) | self._logged) != self._stored:
                self._stored = stored
                self._merge()

    def tick(self) -> None:
        now_s = self._now_s()
        if self._joined_s == inf and self._context.leadership.leader is not None:
            self._joined_s = now_s
        is_starting = now_s < self._joined_s + RETURN_S
        if self._logged and not is_starting:
            self._logged, self._scanned_revision = frozenset(), 0
        if is_starting or now_s - self._scanned_s >= _SCAN_S:
            self.scan()
        if self._holdings != _NOTHING:
            self._repeat_announcements(now_s)
        if self._heard or self._lost_s:
            self._expire(now_s)

    def _repeat_announcements(self, now_s: float) -> None:
        peers = list(filter(self._exchange.reaches, self._exchange.peers()))
        self._announced_s = {peer: self._announced_s.get(peer, -inf) for peer in peers}
        for peer in peers:
            if now_s - self._announced_s[peer] >= ANNOUNCE_S:
                self._announce(peer, None)

    def _announce(self, peer: NodeId, holdings: Holdings | None) -> None:
        self._announced_s[peer] = self._now_s()
        self._exchange.send(peer, Announcement(self._version, holdings))

    def _expire(self, now_s: float) -> None:
        silent = [peer for peer, heard in self._heard.items() if now_s - heard.at_s > EXPIRY_S]
        for peer in silent:
            del self._heard[peer]
        while self._lost_s:
            record, lost_s = next(iter(self._lost_s.items()))
            if now_s - lost_s <= REMEMBERED_S and len(self._lost_s) <= REMEMBERED_MAX:
                break
            del self._lost_s[record]
            self._left.discard(record)
        if silent or not all(map(self.is_expected, self._returning)):
            self._merge()

    def _on_request(self, sender: NodeId, _: AnnounceAgain) -> None:
        self._announce(sender, self._holdings)

    def _on_announcement(self, sender: NodeId, note: Announcement) -> None:
        known = self._heard.get(sender)
        if note.holdings is not None:
            self._heard[sender] = _Heard(note.version, note.holdings, self._now_s())
            self._merge()
            self._exchange.send(sender, Acknowledged(note.version))
            return
        if known is not None:
            self._heard[sender] = known._replace(at_s=self._now_s())
        if known is None or known.version != note.version:
            self._exchange.send(sender, AnnounceAgain())

    def _merge(self) -> None:
        """Rebuild the indexes from the holdings of all members and the stored verdicts."""
        members = {self._exchange.node: self._holdings}
        members |= {peer: heard.holdings for peer, heard in sorted(self._heard.items())}
        holders: dict[str, dict[NodeId, Pace]] = {}
        for member, holdings in members.items():
            for record, pace in holdings.records.items():
                holders.setdefault(record, {})[member] = pace
                self._lost_s.pop(record, None)
                self._left.discard(record)
        for record in sorted(self._holders.keys() - holders.keys()):
            self._lost_s[record] = self._now_s()
        self._holders = holders
        self._watched = frozenset().union(*(each.watched for each in members.values()))
        self._returning = frozenset(filter(self.is_expected, self._lost_s))
        self._by_prefix = _by_prefix({*holders, *self._watched, *self._stored, *self._returning})
        plain = (prefix.encode() for each in members.values() for prefix in each.prefixes)
        self.followed.replace((*self._by_prefix, *plain))


def _logged_records(context: NodeContext) -> frozenset[str]:
    """Return the verdicts that the newest of the recovered, unapplied log entries write."""
    log, mark = context.raft.log, f"/{VERDICT}".encode()
    entries = log.page(Index(context.machine.applied_index + 1), log.last_index)
    marked = [entry for entry in entries if mark in entry.data][-_LOGGED_ENTRIES_MAX:]
    keys = set[bytes]()
    for command in chain.from_iterable(commands_about(f"/{VERDICT}", entry) for entry in marked):
        parts = parts_of(command) if isinstance(command, Txn) else (command,)
        keys.update(part.key for part in parts if isinstance(part, Put | PutOp))
    return frozenset(filter(parse_verdict_key, (key.decode(errors="replace") for key in keys)))


def _by_prefix(records: Iterable[str]) -> dict[bytes, list[str]]:
    found: dict[bytes, list[str]] = {}
    for record in sorted(records):
        found.setdefault(parts_of_record(record).prefix.encode(), []).append(record)
    return found
