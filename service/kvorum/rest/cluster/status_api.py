"""``/cluster/…``: where a node stands, and its log."""

from collections.abc import Iterator

from msgspec import UNSET, UnsetType, convert

from kvorum.mvcc.commands import Command
from kvorum.node.status import ClusterInfo, LogEntry, LogPage
from kvorum.rest.cluster.log_commands import log_command
from kvorum.rest.cluster.schemas import (
    ClusterInfoAnswer,
    ClusterLogAnswer,
    LogItem,
    LogMembership,
    NodeInfo,
    Peer,
    StoreItem,
)
from kvorum.rest.http.answer import Answer, json_answer
from kvorum.rest.http.query import REVISION_MAX
from kvorum.rest.http.request_handler import Exchange, Routes

_ITEM_BYTES = 200  # names and numbers around an item's key and values, roughly


async def _info(exchange: Exchange) -> Answer:
    """The contract's fields and a few more."""
    leading = exchange.leading()
    return json_answer(
        ClusterInfoAnswer(
            **leading,
            info=_node_info(exchange.service.cluster_info(), leads=leading["is_leader"]),
            store=convert(exchange.service.store_info(), StoreItem, from_attributes=True),
        )
    )


async def _log(exchange: Exchange) -> Answer:
    """One page of the log, one item per command, from the first entry that is there.

    ``limit`` counts entries. A page ends early, but after one entry at least, once
    it has about ``log_bytes_max`` bytes.
    """
    query = exchange.query
    first_index = query.whole("from", 1, REVISION_MAX) or 1
    page = exchange.service.cluster_log(first_index, query.limit())
    items, next_from = _items(page, exchange.options.log_bytes_max)
    return json_answer(
        ClusterLogAnswer(
            **exchange.leading(),
            entries=items,
            first_index=page.first_index,
            last_index=page.last_index,
            next_from=next_from,
        )
    )


STATUS_ROUTES: Routes = ("GET", "/cluster/info", _info), ("GET", "/cluster/log", _log)


def _node_info(info: ClusterInfo, *, leads: bool) -> NodeInfo:
    next_index, match_index = _progress(info) if leads else ([], [])
    return NodeInfo(
        node_id=info.node_id,
        cluster_id=info.cluster_id,
        role=info.role,
        current_term=info.current_term,
        commit_index=info.commit_index,
        last_applied=info.last_applied,
        last_index=info.last_index,
        last_term=info.last_term,
        revision=info.revision,
        next_index=next_index,
        match_index=match_index,
        members=list(info.members),
        peers=convert(info.peers, list[Peer], from_attributes=True),
    )


def _progress(info: ClusterInfo) -> tuple[list[int], list[int]]:
    """Next and match index of every member, in order; the leader's own is its last entry."""
    peers = {peer.address: peer for peer in info.peers}
    next_index, match_index = [], []
    for member in info.members:
        peer = peers.get(member)
        next_index.append(peer.next_index if peer else info.last_index + 1)
        match_index.append(peer.match_index if peer else info.last_index)
    return next_index, match_index


def _items(page: LogPage, bytes_max: int) -> tuple[list[LogItem], int | None]:
    items: list[LogItem] = []
    size = 0
    for entry in page.entries:
        if items and size >= bytes_max:
            return items, entry.index
        for item in _entry_items(entry):
            items.append(item)
            size += _size(item)
    return items, page.next_index


def _entry_items(entry: LogEntry) -> Iterator[LogItem]:
    commands: tuple[Command | None, ...] = entry.commands or (None,)
    membership: LogMembership | UnsetType = UNSET
    if entry.membership is not None:
        membership = convert(entry.membership, LogMembership, from_attributes=True)
    for command in commands:
        yield LogItem(
            index=entry.index,
            term=entry.term,
            committed=entry.committed,
            command=None if command is None else log_command(command),
            membership=membership,
        )


def _size(item: LogItem) -> int:
    command = item.command
    if command is None:
        return _ITEM_BYTES
    values = len(bytes(command.old_value)) + len(bytes(command.new_value))
    return _ITEM_BYTES + len(command.key) + values
