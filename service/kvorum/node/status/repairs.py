"""What operators are told about repairs: that none can start, or that one has happened.

A quarantined node says itself what to do while the other voters serve. This module gives the advice
that needs a view of all nodes, because no majority is left. It performs no I/O.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.node.integrity.decisions import WRONG_MEMORY
from kvorum.node.integrity.peers import Condition
from kvorum.node.restrictions import RUNBOOK, Cause
from kvorum.raft.membership import address_of, majority
from kvorum.raft.types import EntryId, NodeId
from kvorum.schemas.health_issues import HealthIssue, Kind
from kvorum.schemas.member_status import MemberStatusItem
from kvorum.util.sizes import duration_text

NOTICE_S: Final = 7 * 24 * 3600
"""How long a repair is shown. It outlasts a weekend."""


def check_repair(name: str, age_s: float, reason: str) -> Iterator[HealthIssue]:
    if age_s < NOTICE_S:
        ago = duration_text(age_s)
        text = f"{name} was repaired {ago} ago: check its disk and memory. The cause: {reason}"
        yield HealthIssue(Kind.REPAIRED, text, name)


class KnownNode(Struct, frozen=True):
    """A node as this one sees it. ``condition`` is None if it has not been heard from.

    ``is_forked`` means that its history and this node's have forked, and ``is_outgoing`` that it is
    one of the previous voters during joint consensus.
    """

    name: str
    condition: Condition | None
    is_voter: bool = True
    is_forked: bool = False
    is_outgoing: bool = False

    def has(self, *causes: Cause) -> bool:
        return self.condition is not None and any(c in self.condition.causes for c in causes)

    @property
    def is_empty(self) -> bool:
        return self.condition is not None and self.condition.is_empty

    @property
    def can_vote(self) -> bool:
        """Whether it can vote, or could if it were running."""
        return self.condition is None or not (self.condition.quarantine or self.is_empty)

    @property
    def last_entry(self) -> EntryId | None:
        """The end of the data that can be rescued from it, or None if none is known."""
        is_gone = self.has(Cause.DIRECTORY_LOST) and self.has(*WRONG_MEMORY)
        if self.condition is None or self.is_empty or is_gone:
            return None
        return self.condition.last_entry

    @property
    def is_unknown(self) -> bool:
        """Whether it may have data of which nothing is known. An older release does not say."""
        return self.condition is None or (self.can_vote and self.condition.last_entry is None)


def known_nodes(
    members: Sequence[MemberStatusItem],
    conditions: Mapping[str, Condition],
    forked: Collection[str],
    outgoing: Collection[NodeId],
) -> list[KnownNode]:
    """Combine the membership with the conditions and forks of nodes, which are by address."""
    by_address = {address_of(NodeId(member.id)): member for member in members}
    voters = {address_of(NodeId(member.id)) for member in members if member.role == "voter"}
    previous = {address_of(voter) for voter in outgoing}
    nodes = []
    for address in {**by_address, **conditions}:
        condition, member = conditions.get(address), by_address.get(address)
        name = (condition and condition.name) or (member and member.name) or address
        nodes.append(
            KnownNode(name, condition, address in voters, address in forked, address in previous)
        )
    return nodes


class Action(Enum):
    RESTART = auto()
    RECOVER = auto()
    SAVE_MEMORY = auto()
    RESTORE_BACKUP = auto()


class Recovery(Struct, frozen=True):
    """What an operator must do, and with which nodes, to get a majority again."""

    action: Action
    nodes: tuple[KnownNode, ...] = ()


def plan_recovery(nodes: Sequence[KnownNode]) -> Recovery | None:
    """Decide how to get a majority again. Return None if one exists, or nodes need only start."""
    voters = [node for node in nodes if node.is_voter]
    if any(node.condition and node.condition.has_quorum for node in nodes):
        return None
    if not voters:
        return None
    if all(node.is_empty or node.condition is None for node in nodes):
        return None  # The cluster has not formed yet.
    return _plan_for_voters(voters, nodes)


def _plan_for_voters(voters: Sequence[KnownNode], nodes: Sequence[KnownNode]) -> Recovery | None:
    needed = majority(len(voters))
    ours = sum(node.can_vote and not node.is_forked for node in voters)
    theirs = sum(node.can_vote and (node.is_forked or node.condition is None) for node in voters)
    if max(ours, theirs) >= needed:
        return None
    restartable = tuple(node for node in voters if _votes_after_restart(node))
    if ours + len(restartable) >= needed:
        return Recovery(Action.RESTART, restartable)
    holders = [node for node in nodes if node.last_entry is not None]
    if not holders:
        return Recovery(Action.RESTORE_BACKUP)
    newest = max(holders, key=_rank)
    is_in_memory = newest.has(Cause.DIRECTORY_LOST)
    return Recovery(Action.SAVE_MEMORY if is_in_memory else Action.RECOVER, (newest,))


def _votes_after_restart(node: KnownNode) -> bool:
    causes = set() if node.condition is None else set(node.condition.causes)
    return bool(causes) and causes <= {Cause.DIVERGED, Cause.MEMORY_DAMAGED} and not node.is_forked


def _rank(node: KnownNode) -> tuple[bool, EntryId | None, bool]:
    """Order nodes by how good a survivor they are. The newest log would win a vote (§3.6.1)."""
    is_trusted = not node.has(Cause.LOST_WRITES, Cause.DIVERGED, Cause.UNVERIFIED)
    return is_trusted, node.last_entry, not node.has(Cause.DIRECTORY_LOST)


def check_recovery(nodes: Sequence[KnownNode]) -> Iterator[HealthIssue]:
    """Say what to do about nodes that the cluster cannot repair."""
    for node in nodes:
        if node.condition is not None and node.condition.is_unknown:
            text = f"{node.name} needs an operator: {node.condition.quarantine}; see {RUNBOOK}"
            yield HealthIssue(Kind.NEEDS_RECOVERY, text)
    # Joint consensus needs a majority of the previous voters too (§4.3).
    previous = [replace(node, is_voter=node.is_outgoing) for node in nodes]
    for configuration in (nodes, previous):
        if (recovery := plan_recovery(configuration)) is not None:
            text = f"{_situation(configuration)}. {_advice(recovery, configuration)}; see {RUNBOOK}"
            yield HealthIssue(Kind.NEEDS_RECOVERY, text)
            return


def check_without_log(own: Condition, heard: Collection[Condition]) -> Iterator[HealthIssue]:
    """Advise on a node whose log is unreadable, and that no member of a majority calls."""
    if Cause.LOG_DAMAGED in own.causes and not any(caller.has_quorum for caller in heard):
        text = (
            f"no working majority has called {own.name}, so it cannot be repaired. Start the other "
            "voters. If they serve without it, keep a copy of its data directory, and start it "
            "with an empty data directory. If no node has a readable log, restore the newest "
            f"snapshot file or backup; see {RUNBOOK}"
        )
        yield HealthIssue(Kind.NEEDS_RECOVERY, text, own.name)


def _names(nodes: Sequence[KnownNode]) -> str:
    return ", ".join(node.name for node in nodes)


def _situation(nodes: Sequence[KnownNode]) -> str:
    voters = [node for node in nodes if node.is_voter]
    empty = [node for node in voters if node.is_empty]
    groups = {
        "empty data directory": empty,
        "quarantined": [node for node in voters if not (node.can_vote or node.is_empty)],
        "another history": [node for node in voters if node.can_vote and node.is_forked],
    }
    found = "; ".join(f"{label}: {_names(group)}" for label, group in groups.items() if group)
    return f"no majority of the {len(voters)} voters is left, so no repair can start ({found})"


def _advice(recovery: Recovery, nodes: Sequence[KnownNode]) -> str:
    if recovery.action is Action.RESTART:
        return f"Restart {_names(recovery.nodes)}"
    first = []
    if unknown := [node for node in nodes if node.is_unknown]:
        first.append(f"start {_names(unknown)}, which may have newer data")
    if away := [node for node in nodes if node.has(Cause.DIRECTORY_LOST)]:
        first.append(f"put back the data directory of {_names(away)}")
    start = f"If you can, first {', and '.join(first)}. Otherwise: " if first else ""
    if recovery.action is Action.RESTORE_BACKUP:
        return f"{start}No node has a readable log. Restore the newest snapshot file or backup"
    (newest,) = recovery.nodes
    last = newest.last_entry
    assert last is not None, "only a node with data is chosen"
    text = f"{start}{newest.name} has the newest data (entry {last.index} of term {last.term})"
    keep = _advice_on_other_data(newest, nodes)
    if recovery.action is Action.SAVE_MEMORY:
        return (
            f"{text}, but only in memory, so do not stop it. {keep}Run `kvorum snapshot save FILE` "
            f"against {newest.name}, and restore that file"
        )
    return (
        f"{text}. {keep}Stop all nodes, and run `kvorum recover --data-dir DIR` on {newest.name}. "
        f"With the Helm chart, upgrade with restore.fromPod={newest.name} instead"
    )


def _advice_on_other_data(survivor: KnownNode, nodes: Sequence[KnownNode]) -> str:
    """Warn that the newest log has all writes only within one history.

    A rehearsal's disk has the highest term, and after a compaction no node can see the fork.
    """
    others = [node for node in nodes if node is not survivor and node.last_entry is not None]
    if not others:
        return ""
    return (
        f"If {survivor.name} runs on a copy of a disk, it may still lack writes, so first keep the "
        f"data of {_names(others)}: copy each data directory or, if it is gone, save a backup "
        "with `kvorum snapshot save FILE`. "
    )
