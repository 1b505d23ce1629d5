"""What operators are told about repairs: that none can start, or that one has happened.

A quarantined node says itself what to do while the other voters serve. This module gives the advice
that needs a view of all nodes, because no majority is left. It performs no I/O.

The advice always has the same order: what was observed, the steps that destroy nothing, the copies
to keep, and only then a recovery or a restore.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from enum import Enum, auto
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kvorum.node.integrity.peers import Condition
from kvorum.node.integrity.quarantine_rules import NO_BACKUP, REPLACE, RESCUE, keep_hidden_directory
from kvorum.node.restrictions import RUNBOOK, Cause
from kvorum.raft.membership import address_of, majority
from kvorum.raft.types import ORIGIN, EntryId, NodeId
from kvorum.schemas.health_issues import HealthIssue, IssueKind
from kvorum.schemas.member_status import MemberStatusItem
from kvorum.util.sizes import duration_text

NOTICE_S: Final = 7 * 24 * 3600
"""How long a repair is shown. It outlasts a weekend."""
_ON_KUBERNETES: Final = "on Kubernetes, see docs/how-to/restore-on-kubernetes.md"
_MOUNT: Final = "mount any volume that a node has started without, and check the status again"
_FIRST: Final = f"First start the other voters, and restart any that asks for that; {_MOUNT}"
"""The harmless steps, for a node that may not know the state of the others."""
_AFTERWARDS: Final = "Afterwards, look for lost writes in the copies"
_UNLESS_OLDER: Final = (
    "If you have put an older copy at the path, such as one from before a restore, restore that "
    "file instead"
)
_RESTORE_NEWEST: Final = (
    "see what is still readable with `kvorum snapshot status DIR`, and restore the newest "
    f"directory or backup ({_ON_KUBERNETES}). {_AFTERWARDS}"
)
_KEEP_ALL: Final = f"keep a copy of each data directory, {_RESTORE_NEWEST}"
_LAST_RESORT: Final = f"Only if no node runs on a readable log: {_KEEP_ALL}"


def check_repair(name: str, age_s: float, reason: str) -> Iterator[HealthIssue]:
    if age_s < NOTICE_S:
        ago = duration_text(age_s)
        text = f"{name} was repaired {ago} ago: check its disk and memory. The cause: {reason}"
        yield HealthIssue(IssueKind.REPAIRED, text, name)


class KnownNode(Struct, frozen=True):
    """A node as this one sees it. ``condition`` is None if it has not been heard from.

    ``is_forked`` means that its history and this node's have forked. ``outgoing`` is the previous
    voter at its address during joint consensus, or "". ``is_successor`` means that it runs as a
    later member than the voter in question, and so does not have that vote.
    """

    name: str
    condition: Condition | None
    is_voter: bool = True
    is_forked: bool = False
    outgoing: str = ""
    is_successor: bool = False

    def has(self, *causes: Cause) -> bool:
        return self.condition is not None and any(c in self.condition.causes for c in causes)

    @property
    def is_empty(self) -> bool:
        return self.condition is not None and self.condition.is_empty

    @property
    def has_entries(self) -> bool:
        return self.condition is not None and self.condition.last_entry not in (None, ORIGIN)

    @property
    def is_quarantined(self) -> bool:
        return self.condition is not None and bool(self.condition.quarantine)

    @property
    def has_other_directory(self) -> bool:
        return self.condition is not None and self.condition.has_other_directory

    @property
    def can_vote(self) -> bool:
        """Whether it can vote, or could if it were running."""
        if self.condition is None:
            return True
        is_other_member = self.is_successor or self.condition.is_replaced
        return not (self.is_quarantined or self.is_empty or is_other_member)

    @property
    def last_entry(self) -> EntryId | None:
        """The end of the data that can be rescued from it, or None if none is known."""
        is_gone = self.has(Cause.DIRECTORY_LOST) and self.has(*NO_BACKUP)
        if self.condition is None or self.condition.data_end == ORIGIN or is_gone:
            return None
        return self.condition.data_end

    @property
    def is_unknown(self) -> bool:
        """Whether it may have data of which nothing is known."""
        return self.condition is None or (self.can_vote and self.condition.last_entry is None)

    def in_previous_configuration(self) -> KnownNode:
        runs_as = "" if self.condition is None else self.condition.member
        is_successor = runs_as not in ("", self.outgoing)
        return replace(self, is_voter=bool(self.outgoing), is_successor=is_successor)


def known_nodes(
    members: Sequence[MemberStatusItem],
    conditions: Mapping[str, Condition],
    forked: Collection[str],
    outgoing: Collection[NodeId],
) -> list[KnownNode]:
    """Combine the membership with the conditions and forks of nodes, which are by address."""
    by_address = {address_of(NodeId(member.id)): member for member in members}
    voters = {address_of(NodeId(member.id)) for member in members if member.role == "voter"}
    previous = {address_of(voter): voter for voter in outgoing}
    nodes = []
    for address in {**by_address, **conditions}:
        condition, member = conditions.get(address), by_address.get(address)
        name = (condition and condition.name) or (member and member.name) or address
        is_voter, is_forked = address in voters, address in forked
        nodes.append(KnownNode(name, condition, is_voter, is_forked, previous.get(address, "")))
    return nodes


class Action(Enum):
    RESTART = auto()
    REOPEN = auto()  # restart the nodes that have another data directory at their path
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
    if max(ours, _votes_in_another_history(voters)) >= needed:
        return None
    if reopened := tuple(node for node in nodes if node.has_other_directory):
        return Recovery(Action.REOPEN, reopened)  # No node knows yet what those directories hold.
    restartable = tuple(node for node in voters if _votes_after_restart(node))
    if ours + len(restartable) >= needed:
        return Recovery(Action.RESTART, restartable)
    holders = [node for node in nodes if node.last_entry is not None]
    if not holders:
        return Recovery(Action.RESTORE_BACKUP)
    newest = max(holders, key=_rank)
    is_in_memory = newest.has(Cause.DIRECTORY_LOST)
    return Recovery(Action.SAVE_MEMORY if is_in_memory else Action.RECOVER, (newest,))


def _votes_in_another_history(voters: Sequence[KnownNode]) -> int:
    """Count the voters that may share a history other than this node's.

    Emptied nodes that have formed a cluster share none with copies of the original directories.
    """
    unheard = sum(node.condition is None for node in voters)
    forked = Counter(
        node.condition.has_lost_disk
        for node in voters
        if node.condition is not None and node.can_vote and node.is_forked
    )
    return unheard + max(forked.values(), default=0)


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
            yield HealthIssue(IssueKind.NEEDS_RECOVERY, text)
    # Joint consensus needs a majority of the previous voters too (§4.3).
    previous = [node.in_previous_configuration() for node in nodes]
    for configuration in (nodes, previous):
        if (recovery := plan_recovery(configuration)) is not None:
            text = f"{_situation(configuration)}. {_advice(recovery, configuration)}; see {RUNBOOK}"
            yield HealthIssue(IssueKind.NEEDS_RECOVERY, text)
            return


def check_without_log(own: Condition, heard: Collection[Condition]) -> Iterator[HealthIssue]:
    """Advise on a node whose log is unreadable, and that no member of a majority calls."""
    if Cause.LOG_DAMAGED in own.causes and not any(caller.has_quorum for caller in heard):
        text = (
            f"no working majority has called {own.name}, so it cannot be repaired. {_FIRST}. If "
            f"they serve without it, {RESCUE}. {_LAST_RESORT}; see {RUNBOOK}"
        )
        yield HealthIssue(IssueKind.NEEDS_RECOVERY, text, own.name)


def check_without_members(own: Condition) -> Iterator[HealthIssue]:
    """Advise on a node that hears no leader, and whose entries name no member to dial.

    That happens if the volume with a founding member's log is mounted under its replacement.
    """
    text = (
        f"{own.name} has a log that names no members, and hears no leader. {_FIRST}. If they serve "
        f"without it, {RESCUE}. Only if no majority is left: {_KEEP_ALL}; see {RUNBOOK}"
    )
    yield HealthIssue(IssueKind.NEEDS_RECOVERY, text, own.name)


def check_without_data(own: Condition, heard: Collection[Condition]) -> Iterator[HealthIssue]:
    """Advise on an empty node that knows that its cluster has existed, if its peers are empty."""
    if heard and all(peer.is_empty for peer in heard):
        text = (
            f"{own.name} has no data of its cluster, and neither has any node that it reaches. "
            f"{_FIRST}. {_LAST_RESORT}; see {RUNBOOK}"
        )
        yield HealthIssue(IssueKind.NEEDS_RECOVERY, text, own.name)


def explain_missing_cluster(cluster_id: str) -> str:
    """Advise on an empty node that has its member id, but knows no member and hears no leader."""
    return (
        f"it has joined cluster {cluster_id}, but no leader has sent it data. {_FIRST}. If they "
        f"serve without it, or that cluster no longer exists, {REPLACE}"
    )


def _names(nodes: Sequence[KnownNode]) -> str:
    return ", ".join(node.name for node in nodes)


def _situation(nodes: Sequence[KnownNode]) -> str:
    voters = [node for node in nodes if node.is_voter]
    groups: dict[str, list[KnownNode]] = {}
    for node in voters:
        if why := _why_no_vote(node):
            groups.setdefault(why, []).append(node)
    found = "; ".join(f"{why}: {_names(group)}" for why, group in groups.items())
    return f"no majority of the {len(voters)} voters is left, so no repair can start ({found})"


def _why_no_vote(node: KnownNode) -> str:
    """Say in a few words why a voter does not count towards this node's majority, or return ""."""
    if node.has_other_directory:
        return "another data directory at the path"
    if node.can_vote:
        return "another history" if node.is_forked else ""
    if node.is_empty:
        return "empty data directory"
    if node.is_successor:
        return "being replaced"
    return "quarantined" if node.is_quarantined else "old copy"


def _advice(recovery: Recovery, nodes: Sequence[KnownNode]) -> str:
    if recovery.action is Action.RESTART:
        return f"Restart {_names(recovery.nodes)}"
    if recovery.action is Action.REOPEN:
        return _advice_to_reopen(recovery.nodes)
    start = f"First {'; '.join(_harmless_steps(nodes))}. Only if that does not help: "
    if recovery.action is Action.RESTORE_BACKUP:
        return f"{start}No node has a readable log. {_keep(nodes)}Then {_RESTORE_NEWEST}"
    (survivor,) = recovery.nodes
    if recovery.action is Action.SAVE_MEMORY:
        action = (
            f"{survivor.name} has it only in memory, so do not stop it. {_keep(nodes)}Then restore "
            f"the backup of {survivor.name}"
        )
    else:
        action = (
            f"{_keep(nodes)}Then stop all nodes, and run `kvorum recover --data-dir DIR` on "
            f"{survivor.name}"
        )
    return (
        f"{start}{_describe_survivor(survivor, nodes)}. {action} ({_ON_KUBERNETES}). {_AFTERWARDS}"
    )


def _advice_to_reopen(nodes: Sequence[KnownNode]) -> str:
    restart = f"restart {_names(nodes)}, to use the data that is at the path now"
    unreliable = [node for node in nodes if node.has(*NO_BACKUP) and node.has_entries]
    first = f"{keep_hidden_directory(_names(unreliable))}. " if unreliable else ""
    if holders := [node for node in nodes if node.last_entry is not None]:
        return (
            f"{first}Run `kvorum snapshot save FILE --stale` against {_names(holders)}, to keep "
            f"what is in memory. {_UNLESS_OLDER}. Otherwise, {restart}. {_AFTERWARDS}"
        )
    return f"{first}Nothing in memory needs to be kept, so {restart}"


def _harmless_steps(nodes: Sequence[KnownNode]) -> Iterator[str]:
    if unknown := [node for node in nodes if node.is_unknown]:
        yield f"start {_names(unknown)}, which may have newer data"
    if away := [node for node in nodes if node.has(Cause.DIRECTORY_LOST)]:
        yield f"put back the data directory of {_names(away)} (the original, not a copy)"
    yield _MOUNT


def _describe_survivor(survivor: KnownNode, nodes: Sequence[KnownNode]) -> str:
    """Name the node to continue from. The newest log has all writes only within one history."""
    last = survivor.last_entry
    assert last is not None, "only a node with data is chosen"
    end = f"(entry {last.index} of term {last.term})"
    if any(node.is_forked or node.has(Cause.LOST_WRITES) for node in nodes):
        return f"The histories differ, so no node may have all writes. Use {survivor.name} {end}"
    return f"{survivor.name} has the newest data that is known {end}"


def _keep(nodes: Sequence[KnownNode]) -> str:
    """Ask for a copy of all data, since any of it may have writes that the survivor lacks.

    A rehearsal's disk has the highest term, and after a compaction no node can see the fork. A
    damaged log may still have readable parts.
    """
    holders = [node for node in nodes if node.last_entry is not None or node.has(Cause.LOG_DAMAGED)]
    if not holders:
        return ""
    return (
        f"Keep the data of {_names(holders)}: copy each data directory or, if the original is "
        "gone, run `kvorum snapshot save FILE --stale` against the node. "
    )
