"""The list of the cluster's instances, and the wait until a change is in force on them.

The node that is asked polls all members. Each holder decides how far its own instances are, and
sends counts. Unless the caller wants every instance, it names only a few that lack the change.
"""

import asyncio
from collections import Counter
from collections.abc import Iterable
from contextlib import suppress
from itertools import count, groupby
from typing import Final, NamedTuple

from msgspec.structs import replace

from kvorum.errors import Compacted, FutureRevision
from kvorum.mvcc.history.history_sources import HistorySource
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import EXPIRY, Author, KeyRange, prefix_range, single_key
from kvorum.node.access import Permissions
from kvorum.node.consensus.context import NodeContext
from kvorum.node.mirrors.changes import Changes
from kvorum.node.mirrors.directory import Directory
from kvorum.node.mirrors.instances import HeldInstance, Instances
from kvorum.node.mirrors.notes import Collect, Collected, Exchange, HeldGroup
from kvorum.node.mirrors.records import HIDDEN_NAME, Followers, name_of, parts_of_record
from kvorum.node.mirrors.states import rollout_of
from kvorum.node.waiters import complete
from kvorum.raft.types import NodeId
from kvorum.schemas.instances import (
    BRIEF_INSTANCES_MAX,
    SILENT_S,
    WORKING_S,
    GroupKind,
    Instance,
    InstanceState,
    MirrorGroup,
    Mirrors,
    RejectedKey,
)
from kvorum.schemas.verdicts import Remark
from kvorum.util.text import printable

MEMBER_WAIT_S: Final = 2.0
"""How long a connected member may take to list its instances."""
_POLL_S_MIN: Final = 0.005
_POLL_S_MAX: Final = 0.5
_DEFERRED_MAX: Final = 256
_ON_ITS_WAY: Final = frozenset((InstanceState.PENDING, InstanceState.WORKING))


class MirrorsQuery(NamedTuple):
    """The parameters of ``GET /mirrors``."""

    keys: KeyRange
    revision: int = 0
    wait_s: float = 0.0
    followers: str = ""
    is_brief: bool = False


class OwnListing:
    """Lists this node's instances for any member, once this node has the requested revision."""

    def __init__(
        self, context: NodeContext, exchange: Exchange, instances: Instances, changes: Changes
    ) -> None:
        self._context = context
        self._exchange = exchange
        self._instances = instances
        self._changes = changes
        self._deferred: list[tuple[NodeId, Collect]] = []
        exchange.handle(Collect, self._on_collect)

    def send_deferred(self) -> None:
        if self._deferred:
            deferred, self._deferred = self._deferred, []
            for sender, note in deferred:
                self._on_collect(sender, note)

    def _on_collect(self, sender: NodeId, note: Collect) -> None:
        held = [self._instances.by_prefix.get(prefix, {}).values() for prefix in note.prefixes]
        if any(held) and self._context.machine.revision < note.revision:
            self._deferred = [*self._deferred[-_DEFERRED_MAX:], (sender, note)]
            return
        self._changes.update()
        groups = [group for each in held for group in self._groups(each, note)]
        self._exchange.send(sender, Collected(note.id, groups))

    def _groups(self, instances: Iterable[HeldInstance], note: Collect) -> Iterable[HeldGroup]:
        now_s = self._context.clock.monotonic_s()
        groups: dict[tuple[str, bool, str], HeldGroup] = {}
        for instance in instances:
            user = "" if instance.checks else instance.permissions.user
            group = groups.get(name := (instance.record, instance.checks, user))
            if group is None:
                idle_s = now_s - instance.changes.last_until(note.revision).active_s
                group = groups[name] = HeldGroup(instance.prefix, *name, idle_s)
            state, since_s = instance.standing(note.revision, now_s)
            group.counts[state] = group.counts.get(state, 0) + 1
            if state is InstanceState.REJECTS and not group.problems:
                group.problems = _rejected_keys(instance, self._context.machine)
            if state is InstanceState.IN_FORCE and not group.warnings:
                group.warnings = instance.progress.warnings
            is_named = (
                state is not InstanceState.IN_FORCE and group.counts[state] <= BRIEF_INSTANCES_MAX
            )
            if is_named or not note.is_brief:
                age_ms = None if since_s is None else round((now_s - since_s) * 1000)
                since_ms = 0 if age_ms is None else max(1, self._context.unix_ms() - age_ms)
                group.instances.append(_listed(instance, state, since_ms))
        return groups.values()


def _listed(instance: HeldInstance, state: InstanceState, since_ms: int) -> Instance:
    stuck = instance.progress.stuck
    return Instance(
        state=state,
        revision=instance.progress.revision,
        user=instance.permissions.user,
        host=instance.host,
        pid=instance.pid,
        file=instance.file,
        problem=stuck.text if stuck is not None and stuck.state is state else "",
        since_ms=since_ms,
    )


def _rejected_keys(instance: HeldInstance, machine: StateMachine) -> list[RejectedKey]:
    """Name the changeset behind each problem: the last write of its key since the valid settings.

    If that key is unchanged, the problem lies in a combination, which the first change has broken.
    If it has changed repeatedly, a revert of the last change may restore another invalid value.
    """
    stuck = instance.progress.stuck
    assert stuck is not None, "only a stuck instance rejects"
    valid = stuck.valid
    first = instance.changes.first_after(valid)
    is_first_known = first is not None and valid >= instance.changes.since
    rejected = []
    for problem in stuck.problems or [Remark(instance.prefix, stuck.text)]:
        shown = problem.for_display()
        changeset = valid_revision = 0
        with suppress(Compacted, FutureRevision):
            keys = single_key(problem.key.encode())
            is_below = problem.key.startswith(instance.prefix)
            history = machine.history_of(keys)
            writes = history.changes_of_key(0, 2) if is_below else []
            if writes and writes[0].revision > valid:
                changeset = _changeset_of(writes[0].revision, keys, machine)
                is_repeated = len(writes) > 1 and writes[1].revision > valid
                if is_repeated and valid >= history.oldest_revision and shown.key == problem.key:
                    valid_revision = valid
            elif first is not None and is_first_known:
                changeset = _changeset_of(
                    first.revision, prefix_range(instance.changes.prefix), machine
                )
        rejected.append(RejectedKey(shown.key, shown.text, changeset, valid_revision))
    return rejected


def _changeset_of(revision: int, keys: KeyRange, machine: StateMachine) -> int:
    """Return the changeset of a revision that has changed ``keys``, or 0 if no revert can help."""
    history = machine.history_of(keys)
    if revision <= history.oldest_revision:
        return 0
    if _author_of(revision, history) == EXPIRY:
        return 0
    return history.labels.find(revision).changeset or revision


def _author_of(revision: int, history: HistorySource) -> Author | None:
    for (changed_at, _), change in history.back_from(revision, 0):
        if changed_at != revision:
            break
        if change is not None:
            return None if change.attribution is None else change.attribution.author
    return None


class _Poll(NamedTuple):
    awaited: set[NodeId]
    groups: dict[NodeId, list[HeldGroup]]
    done: asyncio.Future[None]


class Listing:
    """Collects the instances of all members."""

    def __init__(self, context: NodeContext, exchange: Exchange, directory: Directory) -> None:
        self._context = context
        self._exchange = exchange
        self._directory = directory
        self._ids = count(context.options.incarnation)
        self._polls: dict[int, _Poll] = {}
        exchange.handle(Collected, self._on_collected)

    async def collect(self, query: MirrorsQuery, permissions: Permissions) -> Mirrors:
        """Return the mirrors that the caller may know of, once none is worth waiting for.

        This node must have ``query.revision``. It returns after ``query.wait_s`` at the latest.
        """
        now_s, followers = self._context.clock.monotonic_s, Followers.decode(query.followers)
        start_s, silent = now_s(), set[NodeId]()
        while True:
            prefixes = self._prefixes(query.keys, followers, permissions)
            held = await self._poll(prefixes, query, silent)
            silent = {self._exchange.node, *self._exchange.peers()} - held.keys()
            parts = [group for groups in held.values() for group in groups]
            groups = [_merged(same, query.is_brief) for same in _by_group(parts)]
            missing, is_returning = self._without_instances(prefixes, parts, followers, silent)
            is_waiting = is_returning or _is_worth_waiting(parts)
            waited_s = now_s() - start_s
            if not is_waiting or waited_s >= query.wait_s:
                break
            pause_s = min(_POLL_S_MIN + waited_s / 4, _POLL_S_MAX)
            await asyncio.sleep(min(pause_s, query.wait_s - waited_s + _POLL_S_MIN))
        groups = sorted([*groups, *missing], key=lambda group: (group.prefix, group.name))
        return Mirrors(
            rollout=rollout_of(groups),
            groups=[_visible(group, permissions) for group in groups],
            silent_members=sorted(map(self._context.name_of, silent)),
            is_waiting=is_waiting,
            absent=self._absent(prefixes, groups, permissions),
        )

    def _absent(
        self, prefixes: list[str], groups: list[MirrorGroup], permissions: Permissions
    ) -> list[str]:
        """Name the releases that have only a stored verdict, and so leave writes unchecked."""
        covered = {group.prefix for group in groups if group.kind is not GroupKind.PLAIN}
        names = {
            name_of(record) if permissions.may_read(prefix_range(prefix.encode())) else HIDDEN_NAME
            for prefix in prefixes
            if prefix not in covered
            for record in self._directory.records_of(prefix.encode())
        }
        return sorted(names)

    def _prefixes(
        self, keys: KeyRange, followers: Followers, permissions: Permissions
    ) -> list[str]:
        if self._directory.has_old_member():
            self._directory.scan()  # The stored verdicts are all that shows its mirrors.
        lost = map(
            parts_of_record, filter(followers.was_accepted_by, self._directory.lost_records())
        )
        known = {prefix.decode() for prefix in self._directory.followed.overlapping(keys)}
        return [
            prefix
            for prefix in sorted(known | {name.prefix for name in lost})
            if followers.concerns(prefix) and permissions.allows_some(prefix_range(prefix.encode()))
        ]

    async def _poll(
        self, prefixes: list[str], query: MirrorsQuery, silent: set[NodeId]
    ) -> dict[NodeId, list[HeldGroup]]:
        """Ask all members once. Those that have been ``silent`` are not awaited again."""
        members = list(
            filter(self._exchange.reaches, (self._exchange.node, *self._exchange.peers()))
        )
        if not prefixes:
            return {member: [] for member in members}
        note = Collect(next(self._ids), prefixes, query.revision, query.is_brief)
        done = asyncio.get_running_loop().create_future()
        poll = self._polls[note.id] = _Poll(set(members) - silent, {}, done)
        try:
            for member in members:
                self._exchange.send(member, note)
            if poll.awaited:
                await asyncio.wait([done], timeout=MEMBER_WAIT_S)
        finally:
            del self._polls[note.id]
        return poll.groups

    def _on_collected(self, sender: NodeId, note: Collected) -> None:
        if (poll := self._polls.get(note.id)) is not None:
            poll.groups[sender] = note.groups
            poll.awaited.discard(sender)
            if not poll.awaited:
                complete(poll.done)

    def _without_instances(
        self, prefixes: list[str], parts: list[HeldGroup], followers: Followers, silent: set[NodeId]
    ) -> tuple[list[MirrorGroup], bool]:
        """Return the releases that have no instance, and whether one may only be restarting."""
        directory, running = self._directory, {part.record for part in parts}
        lost = directory.lost_records()
        known = {record for each in prefixes for record in directory.records_of(each.encode())}
        known.update(record for record in lost if parts_of_record(record).prefix in prefixes)
        groups, is_returning = [], False
        for record in sorted(known - running):
            if followers.was_accepted_by(record) and not silent:
                groups.append(_group(record, GroupKind.ENDED))
                is_returning |= lost.get(record, 0.0) < SILENT_S
            elif record not in lost and (
                directory.is_watched(record) or directory.has_old_member()
            ):
                groups.append(_group(record, GroupKind.UNASKED))
        return groups, is_returning


def _is_worth_waiting(parts: list[HeldGroup]) -> bool:
    """Return whether an instance is on its way, and the change or another's finish is recent."""
    active = {part.prefix for part in parts if part.idle_s < WORKING_S}
    return any(part.prefix in active and not _ON_ITS_WAY.isdisjoint(part.counts) for part in parts)


def _by_group(parts: list[HeldGroup]) -> list[list[HeldGroup]]:
    def name(part: HeldGroup) -> tuple[str, str, bool, str]:
        return part.prefix, part.record, part.checks, part.user

    return [list(same) for _, same in groupby(sorted(parts, key=name), name)]


def _group(record: str, kind: GroupKind) -> MirrorGroup:
    names = parts_of_record(record)
    application, release, type_name = map(printable, names[1:])
    return MirrorGroup(names.prefix, name_of(record), kind, {}, [], application, release, type_name)


def _merged(parts: list[HeldGroup], is_brief: bool) -> MirrorGroup:
    first = parts[0]
    kind = GroupKind.CHECKING if first.checks else GroupKind.PLAIN
    if first.record:
        group = _group(first.record, kind)
    else:
        name = f"plain mirror of {first.user}" if first.user else "plain mirror"
        group = MirrorGroup(first.prefix, name, kind, {})
    instances = sorted(
        (instance for part in parts for instance in part.instances),
        key=lambda each: (not each.since_ms, each.host, each.file, each.pid),
    )
    return replace(
        group,
        counts=dict(sum((Counter(part.counts) for part in parts), Counter())),
        instances=instances[:BRIEF_INSTANCES_MAX] if is_brief else instances,
        problems=next((part.problems for part in parts if part.problems), []),
        warnings=[
            each.for_display() for each in next((p.warnings for p in parts if p.warnings), [])
        ],
    )


def _visible(group: MirrorGroup, permissions: Permissions) -> MirrorGroup:
    """Only a reader of the whole prefix sees its instances. Others get remarks on their keys."""
    if permissions.may_read(prefix_range(group.prefix.encode())):
        return group
    name = "a plain mirror" if group.kind is GroupKind.PLAIN else HIDDEN_NAME

    def is_readable(remark: Remark | RejectedKey) -> bool:
        return permissions.may_read(single_key(remark.key.encode()))

    # A changeset may be that of another key.
    problems = [RejectedKey(each.key, each.text) for each in group.problems if is_readable(each)]
    warnings = list(filter(is_readable, group.warnings))
    return MirrorGroup(
        group.prefix, name, group.kind, group.counts, problems=problems, warnings=warnings
    )
