"""What the membership and the connected peers allow a node to propose."""

from kvorum.node.ports import Peers
from kvorum.raft.core import Core
from kvorum.raft.types import NodeId


def is_sole_voter(core: Core) -> bool:
    """Return whether this node alone is a quorum, so that no other must have its data."""
    return {*core.membership.voters, *core.membership.outgoing} == {core.state.node}


def levels_of_peers(core: Core, peers: Peers) -> dict[NodeId, int]:
    """Return the highest format level that each peer supports, or 0 if it is not connected."""
    others = core.membership.peers_of(core.state.node)
    return {member: peers.level_max_of(member) for member in others}
