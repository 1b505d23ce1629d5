"""Invariants that must hold in every state of the cluster (Raft paper, Figure 3).

Properties of a single node, such as durability before sending and monotonicity, are checked when
the node takes a step. The checks here need a view of all nodes.
"""

from collections.abc import Sequence

from kvorum.raft.membership import Membership, decode_membership
from kvorum.raft.messages import ReadState
from kvorum.raft.types import ORIGIN, Entry, EntryId, EntryKind, NodeId, Term
from tests.faults.exploration.local import Facts
from tests.faults.exploration.numbering import Numbers
from tests.simulator.checks import require

type Log = tuple[Entry, ...]


def wins_alone(leaders: Sequence[int], term: Term, node: int) -> None:
    """Check election safety: a term is won at most once."""
    earlier = leaders[term]
    require(earlier < 0, "election safety: two winners", f"term {term}", node + 1, earlier + 1)


def same_decision(decided: Log, handed_out: Log) -> Log:
    """Check state machine safety and return the updated committed log."""
    for entry in handed_out:
        if entry.index <= len(decided):
            known = decided[entry.index - 1]
            require(known == entry, "state-machine safety", known, entry)
        else:
            decided = (*decided, entry)
    return decided


def linearizable(read: ReadState, applied: Log) -> None:
    """Check that a read cannot be served without all that any node had applied when it began."""
    for last in (ORIGIN, *(entry.id for entry in applied))[:-1]:
        require(not read.is_reached(last.index, last.term), "linearizable read", read, applied)


class Checks:
    """Checks that span several logs. Each combination is checked only once."""

    def __init__(self, logs: Numbers[Log], ids: Sequence[NodeId], base: Membership) -> None:
        """Create the checks. ``base`` is the membership in effect at the start of all logs."""
        self._logs = logs
        self._ids = ids
        self._base = base
        self._done: set[tuple[object, ...]] = set()

    def cluster(self, nodes: Sequence[Facts], decided_number: int, last_won: int) -> None:
        """Check all logs against each other. ``last_won`` is the latest term with a leader."""
        leads = [facts.log for facts in nodes if facts.leads and facts.term == last_won]
        logs = tuple(facts.log for facts in nodes)
        disks = tuple(facts.disk for facts in nodes)
        key = (logs, disks, decided_number, *leads)
        if key in self._done:
            return
        self._done.add(key)
        decided = self._logs[decided_number]
        self._matching(logs)
        self._matching(disks)
        for candidates in (logs, disks):
            self._electable([self._logs[number] for number in candidates], decided)
        for log in leads:
            self._complete(self._logs[log], decided)

    def decided(self, log: Log, known: int, disks: Sequence[int]) -> None:
        """Check that a majority of the voters stores each committed entry after index ``known``.

        A membership entry needs a majority of each of its voter sets (§4.3).
        """
        for entry in log[known:]:
            membership = membership_of(log[: entry.index], self._base)
            is_change = entry.kind is EntryKind.MEMBERSHIP
            holders = [n for n, at in zip(self._ids, disks, strict=True) if entry in self._logs[at]]
            for majority in membership.majorities if is_change else (membership.voters,):
                enough = sum(one in holders for one in majority) * 2 > len(majority)
                require(enough, "decided by each majority", entry.id, majority, holders)

    def acknowledged(self, disk: int, leader: int, match: int) -> None:
        """Check that a follower has stored the leader's entries up to the acknowledged index."""
        stored, meant = self._logs[disk][:match], self._logs[leader][:match]
        require(stored == meant, "acknowledged what is stored", stored, meant)

    def _matching(self, numbers: Sequence[int]) -> None:
        for at, one in enumerate(numbers):
            for other in numbers[at + 1 :]:
                log_matching(self._logs[one], self._logs[other])

    def _complete(self, log: Log, decided: Log) -> None:
        """Check leader completeness: the latest leader has every committed entry."""
        require(log[: len(decided)] == decided, "leader completeness", log, decided)

    def _electable(self, logs: Sequence[Log], decided: Log) -> None:
        """Check that no node that lacks a committed entry could win an election (§3.6.3).

        This must hold before any election takes place, so it finds bugs many steps earlier.
        """
        for node, log in zip(self._ids, logs, strict=True):
            if log[: len(decided)] == decided:
                continue
            membership = membership_of(log, self._base)
            voters = [n for n, other in zip(self._ids, logs, strict=True) if _grants(other, log)]
            won = all(
                sum(one in voters for one in majority) * 2 > len(majority)
                for majority in membership.majorities
            )
            require(
                not won or not membership.is_voter(node),
                "one that lacks a decision may win",
                node,
                log,
                decided,
            )


def _grants(voter: Log, candidate: Log) -> bool:
    """Return whether the candidate's log is at least as up to date as the voter's (§3.6.1)."""
    return last_of(voter) <= last_of(candidate)


def membership_of(log: Log, base: Membership) -> Membership:
    """Return the latest membership in the log, or ``base`` if there is none (§4.1)."""
    found = (entry for entry in reversed(log) if entry.kind is EntryKind.MEMBERSHIP)
    latest = next(found, None)
    return base if latest is None else decode_membership(latest.data)


def log_matching(one: Log, other: Log) -> None:
    """Check that logs with the same term at an index are identical up to that index."""
    agreed = [at for at, (a, b) in enumerate(zip(one, other, strict=False)) if a.term == b.term]
    if agreed:
        end = agreed[-1] + 1
        require(one[:end] == other[:end], "log matching", one[:end], other[:end])


def last_of(log: Log) -> EntryId:
    return log[-1].id if log else ORIGIN
