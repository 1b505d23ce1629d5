"""The fallback for an upgrade from 0.17.0, whose nodes and mirrors have no instances.

Such a release cannot be asked before a write, but stores a verdict after it. Each verdict becomes a
group of the kind ``unasked``, which counts one instance, or none if its release has stopped.
``found`` is the response of ``GET /mirrors``, or None if the node lacks that route.
"""

from collections.abc import Callable

from msgspec import Struct
from msgspec.structs import replace

from kvorum.cli.mirrors.written_keys import WrittenKeys
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader
from kvorum.schemas.instances import (
    SILENT_S,
    WORKING_S,
    GroupKind,
    InstanceState,
    MirrorGroup,
    Mirrors,
    RejectedKey,
    Rollout,
)
from kvorum.schemas.verdicts import CONNECTIONS_HEADER, Verdict, release_name
from kvorum.util.text import printable

_POLL_S = 0.1
_QUICK_S = 1.0
"""Most verdicts come sooner. Only later reads ask all members which mirrors are connected."""
_WAIT_S = {True: WORKING_S, None: SILENT_S, False: 2.0}
"""How long a verdict is awaited, by whether its mirror is connected. None means unknown."""


class _Verdicts(Struct):
    verdicts: list[Verdict]


def has_unasked(found: Mirrors) -> bool:
    return any(group.kind is GroupKind.UNASKED for group in found.groups)


def with_current_verdicts(client: ToolClient, found: Mirrors | None, timeout_s: float) -> Mirrors:
    """Add the verdicts on all settings as they are now."""
    verdicts = _read(client, WrittenKeys((), ""), found, timeout_s=timeout_s)
    return _combined(found, [_group_of(each, 0, may_run=True) for each in verdicts])


def await_verdicts(
    client: ToolClient,
    written: WrittenKeys,
    found: Mirrors | None,
    on_wait: Callable[[Mirrors], None],
) -> Mirrors:
    """Wait for the verdicts on a write, and add them."""
    executor = client.executor
    started_s = executor.clock()
    connected: set[tuple[str, ...]] = set()  # at any time, because the write may crash a mirror
    while True:
        waited_s = executor.clock() - started_s
        groups = []
        limit_s = 0.0
        for verdict in _read(client, written, found, connections=waited_s >= _QUICK_S):
            if verdict.is_connected:
                connected.add(_record_of(verdict))
            may_run = verdict.is_connected is None or _record_of(verdict) in connected
            groups.append(_group_of(verdict, written.revision, may_run=may_run))
            if _state_of(verdict, written.revision) is InstanceState.SILENT:
                limit_s = max(limit_s, _WAIT_S[verdict.is_connected])
        if waited_s >= limit_s:
            return _combined(found, groups)
        on_wait(_combined(found, groups))
        executor.pause(_POLL_S)


def _read(
    client: ToolClient,
    written: WrittenKeys,
    found: Mirrors | None,
    *,
    connections: bool = False,
    timeout_s: float | None = None,
) -> list[Verdict]:
    """Return the verdicts on the keys, except those of the releases that have been asked."""
    query = (("key" if written.only_key else "prefix", written.common_prefix),)
    call = read_call("verdicts", "/verdicts", reader(_Verdicts), query)
    if connections:
        call = replace(call, headers=(*call.headers, (CONNECTIONS_HEADER.lower(), "true")))
    return [
        verdict
        for verdict in client.executor.run(call, timeout_s).verdicts
        if written.overlaps(verdict.prefix)
        and (found is None or any(_stands_for(verdict, group) for group in found.groups))
    ]


def _record_of(release: Verdict | MirrorGroup) -> tuple[str, ...]:
    names = release.application, release.release, release.type
    return release.prefix, *map(printable, names)


def _stands_for(stored: Verdict | MirrorGroup, group: MirrorGroup) -> bool:
    """Return whether a verdict is that of an unasked group, whose names may be hidden."""
    if group.kind is not GroupKind.UNASKED or group.prefix != stored.prefix:
        return False
    return not group.application or _record_of(group) == _record_of(stored)


def _state_of(verdict: Verdict, revision: int) -> InstanceState:
    if verdict.is_current or 0 < revision <= verdict.revision:
        return InstanceState.IN_FORCE if verdict.is_accepted else InstanceState.REJECTS
    return InstanceState.SILENT


def _group_of(verdict: Verdict, revision: int, *, may_run: bool) -> MirrorGroup:
    state = _state_of(verdict, revision)
    name = release_name(verdict.application, verdict.release)
    problems = [
        RejectedKey(each.key, each.text, _cause_of(each.key, verdict)) for each in verdict.problems
    ]
    return MirrorGroup(
        prefix=verdict.prefix,
        name=name,
        kind=GroupKind.UNASKED,
        counts={state: 1} if may_run or state is not InstanceState.SILENT else {},
        application=verdict.application,
        release=verdict.release,
        type=verdict.type,
        problems=problems if state is InstanceState.REJECTS else [],
        warnings=verdict.warnings,
    )


def _cause_of(key: str, verdict: Verdict) -> int:
    """Return the only changeset since the valid settings, or the newest that has written a key."""
    if verdict.has_all_changesets and len(verdict.changesets) == 1:
        return verdict.changesets[0].number
    return next((each.number for each in verdict.changesets if key in each.keys), 0)


def _combined(found: Mirrors | None, stored: list[MirrorGroup]) -> Mirrors:
    """Replace the unasked groups with their verdicts. One that has none counts as silent."""
    found = found or Mirrors(Rollout.COMPLETE, [])
    asked = [group for group in found.groups if group.kind is not GroupKind.UNASKED]
    unasked = stored + [
        replace(group, counts={InstanceState.SILENT: 1})
        for group in found.groups
        if group.kind is GroupKind.UNASKED and not any(_stands_for(each, group) for each in stored)
    ]
    states = {state for group in unasked for state in group.counts}
    rollout = found.rollout
    if InstanceState.REJECTS in states:
        rollout = Rollout.REJECTED
    elif rollout is Rollout.COMPLETE and states - {InstanceState.IN_FORCE}:
        rollout = Rollout.INCOMPLETE
    return replace(found, rollout=rollout, groups=[*asked, *unasked])
