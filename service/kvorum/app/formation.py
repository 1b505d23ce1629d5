"""Keeping an empty node from forming a new cluster too early.

Raft lets any majority of the initial members elect a leader. That is not enough if the list grows
with the cluster: new nodes can be a majority of it while the real cluster is out of reach. A node
that is held back still votes, and still joins a cluster that exists. It only does not campaign,
which is always safe.
"""

import asyncio
import logging
from collections.abc import Sequence

from kvorum.app.connected_node import Node
from kvorum.node.restrictions import Cause
from kvorum.raft.types import NodeId
from kvorum.restore.in_place.agent import RestoreAgent

_log = logging.getLogger("kvorum.node")

_POLL_S = 0.05


async def hold_formation(node: Node, awaited: Sequence[str], agent: RestoreAgent) -> None:
    """Let the node campaign once it has a log, or nothing is against forming a new cluster.

    ``awaited`` are the initial members that must have accepted this node first. The caller has
    already forbidden campaigning.
    """
    member, logged = node.member, ""
    while not member.raft.log.last_index and (why := _reason_to_wait(node, awaited, agent)):
        member.restrictions.explain(Cause.FORMATION_HELD, _explanation_for_clients(agent))
        if member.leadership.rejection in ("", logged):  # A peer's rejection says more.
            member.leadership.on_rejected(why)
        if why != logged:
            _log.info(logged := why)
        await asyncio.sleep(_POLL_S)
    member.restrictions.clear(Cause.FORMATION_HELD)


def _explanation_for_clients(agent: RestoreAgent) -> str:
    """Return what replaces the status while there are no users to read it, or ""."""
    why = agent.why_not_to_form()
    return (agent.notice() or why) if why else ""


def _reason_to_wait(node: Node, awaited: Sequence[str], agent: RestoreAgent) -> str:
    if why := agent.why_not_to_form():
        return why
    missing = [peer for peer in awaited if not node.transport.level_max_of(NodeId(peer))]
    if not missing:
        return ""
    return (
        "a new cluster needs all its nodes (if none of them has ever had data, "
        f"WAIT_FOR_ALL_NODES=false lets a majority form it); waiting for {', '.join(missing)}"
    )
