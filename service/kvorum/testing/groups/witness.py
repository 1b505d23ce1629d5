"""Invariant checks across all groups.

The witness sees each entry when the first replica applies it, and replays all logs on its own copy
of the state. It therefore always knows the owner and version of each key, even if replicas lag or
are lost.
"""

from collections.abc import Iterable

from msgspec import Struct, field

from kvorum.raft.types import Entry, EntryKind, Index, NodeId, Term
from kvorum.testing.groups.ranges import Absorb, Group, Key, Range, Span, Split, decode_command


class Violation(Exception):
    """An invariant was violated."""


def require(holds: bool, what: str) -> None:
    if not holds:
        raise Violation(what)


class _GroupLog(Struct):
    """A group's committed log and the resulting range. ``state`` is None for the directory."""

    state: Range | None
    end: Index = Index(1)
    entries: dict[Index, tuple[EntryKind, bytes]] = field(default_factory=dict)


class Witness:
    def __init__(self, everything: Span) -> None:
        self._everything = everything
        self._logs: dict[Group, _GroupLog] = {}
        self._leaders: dict[tuple[Group, Term], NodeId] = {}
        self._acknowledged: dict[Key, int] = {}
        self.owners: dict[Group, Range] = {}
        """The current range of each group."""
        self.splits = 0
        self.merges = 0

    def founded(self, ranges: dict[Group, Range], others: Iterable[Group]) -> None:
        """Record the initial key range of each Raft group. ``others`` are groups without one."""
        self._logs |= {group: _GroupLog(None) for group in others}
        self._logs |= {group: _GroupLog(state) for group, state in ranges.items()}
        self.owners |= ranges
        self.check_borders()

    # --- Events ---

    def elected(self, group: Group, term: Term, node: NodeId) -> None:
        """Check that a group has at most one leader per term (§3.4)."""
        other = self._leaders.setdefault((group, term), node)
        require(other == node, f"group {group}: {other} and {node} both lead term {term}")

    def applied(self, group: Group, entry: Entry, *, may_split: bool) -> None:
        """Check that all replicas apply the same entry at each index (§3.6.3), and replay it."""
        log = self._logs[group]
        found = (entry.kind, entry.data)
        if entry.index <= log.end:
            known = log.entries[entry.index]
            require(known == found, f"group {group}: two entries were applied as {entry.index}")
            return
        require(entry.index == log.end + 1, f"group {group}: entry {entry.index} is out of order")
        log.end = entry.index
        log.entries[entry.index] = found
        if entry.kind is EntryKind.COMMANDS and log.state is not None:
            self._play(log.state, entry.data, may_split=may_split)

    def acknowledged(self, key: Key, version: int) -> None:
        """Record an acknowledged write, and check that it is stored."""
        self._acknowledged[key] = max(version, self._acknowledged.get(key, 0))
        self._check_key(self._owner_of(key), key)

    # --- Invariants ---

    def _play(self, state: Range, data: bytes, *, may_split: bool) -> None:
        command = decode_command.decode(data)
        if isinstance(command, Split) and not may_split:
            return
        before = state.generation
        _, right = state.apply(command)
        if state.generation == before:
            return
        if right is not None and isinstance(command, Split):
            self.splits += 1
            require(command.group not in self._logs, f"group {command.group} was created twice")
            self._logs[command.group] = _GroupLog(right)
            self.owners[command.group] = right
        if isinstance(command, Absorb):
            self.merges += 1
            gone = self.owners.pop(command.group)
            require(gone.is_sealed, f"group {command.group} was absorbed without being sealed")
        self.check_borders()
        self.check_writes(state if right is None else right)
        self.check_writes(state)

    def check_borders(self) -> None:
        """Check that each key belongs to exactly one range."""
        spans = sorted(state.span for state in self.owners.values())
        starts = [span.start for span in spans] + [self._everything.end]
        ends = [self._everything.start] + [span.end for span in spans]
        require(starts == ends, f"keys belong to no range or to two: {spans}")

    def check_writes(self, state: Range) -> None:
        """Check that a range has every acknowledged write to its keys, or a newer one."""
        for key in self._acknowledged:
            if key in state.span:
                self._check_key(state, key)

    def check_all(self) -> int:
        """Check that the ranges cover each key once and hold all acknowledged writes.

        Return the number of keys checked.
        """
        self.check_borders()
        for state in self.owners.values():
            self.check_writes(state)
        return len(self._acknowledged)

    def check_replica(self, group: Group, applied: Index, state: Range) -> None:
        """Check that a replica that has applied the whole log matches the replayed state."""
        log = self._logs[group]
        if applied == log.end:
            require(state == log.state, f"group {group}: a replica differs from its log")

    def _owner_of(self, key: Key) -> Range:
        return next(state for state in self.owners.values() if key in state.span)

    def _check_key(self, state: Range, key: Key) -> None:
        version, _ = state.records.get(key, (0, 0))
        wanted = self._acknowledged[key]
        require(version >= wanted, f"key {key}: version {wanted} was acknowledged, found {version}")
