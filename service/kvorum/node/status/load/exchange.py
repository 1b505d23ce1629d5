"""Collects the load of all members for ``GET /cluster/load``.

Members exchange rankings only on request, in ``StatusNote`` messages.
"""

import asyncio
import logging
from asyncio import Future
from collections.abc import Callable, Iterable
from math import inf
from typing import Any, Final

import msgspec
from msgspec import Struct

from kvorum.mvcc.types import KeyRange
from kvorum.node.consensus.context import NodeContext
from kvorum.node.status.load.accounts import Accounts
from kvorum.node.status.load.ranking import Ranking, Shares, merge, rank, rank_other_leases
from kvorum.node.status.load.types import Row, Usage, displayed, range_of
from kvorum.node.waiters import complete
from kvorum.raft.messages import StatusNote
from kvorum.raft.types import NodeId
from kvorum.schemas.load_report import ClusterLoad, LoadItem, LoadMemberItem, LoadRates

NOTE_START: Final = b'{"load":'
REUSE_S: Final = 0.9
"""How long a ranking is reused, however many clients and members ask."""
RESPONSE_TIMEOUT_S: Final = 1.0

_log = logging.getLogger("kvorum.node")


class _Note(Struct):
    load: Ranking | None  # None requests the recipient's ranking


class LoadExchange:
    """Requests the rankings of the peers, and responds to their requests."""

    def __init__(self, context: NodeContext, accounts: Accounts) -> None:
        self._context = context
        self.accounts = accounts
        self._own: Ranking | None = None
        self._ranked_s = self._asked_s = -inf
        self._received: dict[NodeId, Ranking] = {}
        self._awaited: set[NodeId] = set()
        self._round: Future[None] | None = None

    def on_status_note(self, note: StatusNote) -> None:
        try:
            ranking = msgspec.json.decode(note.report, type=_Note).load
        except (msgspec.DecodeError, RecursionError) as error:
            _log.debug("cannot read a peer's load", extra={"peer": note.sender, "why": error})
            return
        if ranking is None:
            self._send(note.sender, self._own_ranking())
        elif note.sender in self._awaited:
            self._received[note.sender] = ranking
            self._awaited.remove(note.sender)
            if self._round is not None and not self._awaited:
                complete(self._round)

    async def collect(self, limit: int, may_read: Callable[[KeyRange], bool]) -> ClusterLoad:
        """Return the cluster's load, without the keys and prefixes that ``may_read`` rejects."""
        context = self._context
        node = context.raft.node
        peers = context.raft.membership.peers_of(node)
        is_idle = self._round is None or self._round.done()
        if is_idle and context.clock.monotonic_s() - self._asked_s >= REUSE_S:
            self._ask(peer for peer in peers if context.peers.level_max_of(peer) > 0)
        if self._round is not None:
            await asyncio.wait([self._round])
        found = {node: self._own_ranking()} | {peer: self._received.get(peer) for peer in peers}
        members = [
            LoadMemberItem(
                context.name_of(member), round(ranking.window_s, 1) if ranking else 0, bool(ranking)
            )
            for member, ranking in found.items()
        ]
        rankings = [ranking for ranking in found.values() if ranking is not None]
        merged = merge([*rankings, rank_other_leases(context.machine.leases_by_owner, rankings)])
        shares = Shares(merged.total)

        def shown(name: bytes, *, is_prefix: bool) -> str | None:
            is_visible = not name or may_read(range_of(name, is_prefix=is_prefix))
            return displayed(name) if is_visible else None

        def items(rows: list[Row]) -> list[LoadItem]:
            return [
                LoadItem(
                    user=source.user,
                    address=source.address,
                    prefix=shown(source.prefix, is_prefix=True),
                    key=shown(source.key, is_prefix=False) or None,
                    **_fields(usage, shares),
                )
                for source, usage in rows[:limit]
            ]

        return ClusterLoad(
            sorted(members, key=lambda member: member.name),
            LoadRates(**_fields(merged.total, shares)),
            *map(items, (merged.clients, merged.prefixes, merged.keys)),
        )

    def _ask(self, peers: Iterable[NodeId]) -> None:
        self._asked_s = self._context.clock.monotonic_s()
        self._received, self._awaited, self._round = {}, set(peers), None
        if self._awaited:
            loop = asyncio.get_running_loop()
            self._round = loop.create_future()
            loop.call_later(RESPONSE_TIMEOUT_S, complete, self._round)
        for peer in sorted(self._awaited):
            self._send(peer, None)

    def _own_ranking(self) -> Ranking:
        now_s = self._context.clock.monotonic_s()
        if self._own is None or now_s - self._ranked_s >= REUSE_S:
            self._own, self._ranked_s = rank(*self.accounts.rates()), now_s
        return self._own

    def _send(self, to: NodeId, ranking: Ranking | None) -> None:
        state, report = self._context.raft, msgspec.json.encode(_Note(ranking))
        note = StatusNote(to=to, sender=state.node, term=state.term, report=report)
        self._context.peers.send((note,))


def _fields(usage: Usage, shares: Shares) -> dict[str, Any]:
    return {
        "requests_per_second": round(usage.requests, 2),
        "writes_per_second": round(usage.writes, 2),
        "received_bytes_per_second": round(usage.received_bytes, 1),
        "sent_bytes_per_second": round(usage.sent_bytes, 1),
        "seconds_per_second": round(usage.seconds, 4),
        "errors_per_second": round(usage.errors, 2),
        "watches": round(usage.watches),
        "leases": round(usage.leases),
        "share": round(shares.of(usage), 4),
        "share_of": shares.heaviest(usage),
        "is_estimate": bool(usage.sampled),
    }
