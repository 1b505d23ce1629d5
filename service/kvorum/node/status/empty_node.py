"""What an empty node tells clients, who cannot log in to see its status."""

from kvorum.node.consensus.context import NodeContext
from kvorum.node.integrity.wiring import Integrity
from kvorum.node.restrictions import Cause
from kvorum.node.status.repairs import KnownNode, check_recovery
from kvorum.raft.membership import address_of


def explain_empty_node(context: NodeContext, integrity: Integrity) -> str:
    """Say why this node is empty and what to do, or return "" if it is forming a new cluster."""
    holder = integrity.suspects.data_holder()
    if context.raft.log.last_index:
        return ""
    if not holder:
        return context.restrictions.explanation_of(Cause.FORMATION_HELD)
    if context.leadership.stalemate:
        return context.leadership.stalemate
    own = {address_of(context.raft.node): integrity.quarantine.condition()}
    conditions = integrity.suspects.conditions() | own
    voters = [address_of(voter) for voter in context.raft.membership.voters]
    nodes = []
    for address in dict.fromkeys([*voters, *conditions]):
        condition = conditions.get(address)
        name = condition.name if condition else address
        nodes.append(KnownNode(name, condition, is_voter=address in voters))
    advice = [issue.text for issue in check_recovery(nodes)]
    return ". ".join(advice) or f"this node is empty, and waits to join the cluster of {holder}"
