"""Whether the take-back of an earlier change can undo keys that a deploy has found in place.

A deploy does not write a key that has the file's value already. If that value comes from a rejected
change, its take-back would leave the deploy incomplete.
"""

import time
from collections.abc import Iterator
from itertools import chain, takewhile

from kvorum.bulk.history.past_states import ChangeHistory, DatedChange
from kvorum.bulk.selection import Scope
from kvorum.bulk.verdicts import read_verdicts
from kvorum.client.errors import ClientError
from kvorum.client.model import KeyValue
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import taken_back_by

STALLED_AFTER_S = 60
"""A take-back that has written no page for this long counts as interrupted."""
_SEARCHED_MAX = 500
"""A take-back that is running is among this many of the newest changes."""


def is_accepted_at(client: ToolClient, scope: Scope, revision: int) -> bool:
    """Return whether all applications are known to accept the keys as at ``revision``.

    No change up to that revision can then be taken back.
    """
    try:
        verdicts = read_verdicts(client, (("prefix", scope.name),))
    except ClientError:  # The deploy can do without, and reports this after its writes.
        return False
    return all(
        verdict.is_accepted and verdict.is_current and verdict.revision <= revision
        for verdict in verdicts
    )


def has_take_back_after(client: ToolClient, scope: Scope, revision: int) -> bool:
    later = takewhile(lambda past: past.revision > revision, _newest_first(client, scope))
    return any(taken_back_by(past.message) for past in later)


def running_take_back(client: ToolClient, scope: Scope, revision: int) -> int:
    """Return a changeset whose take-back has started, but had not finished at ``revision``, or 0.

    A take-back is unfinished while a write of its changeset is the newest of a key.
    """
    started: set[int] = set()
    newer: set[str] = set()  # the keys of the changes so far
    for count, past in enumerate(_newest_first(client, scope)):
        is_recent = count < _SEARCHED_MAX and past.age_ms < STALLED_AFTER_S * 1000
        if changeset := taken_back_by(past.message):
            if past.revision > revision:
                return changeset
            if is_recent:
                started.add(changeset)
        elif past.changeset in started and past.change.key not in newer and _is_revertible(past):
            return past.changeset
        if not is_recent and past.revision < min(started, default=revision + 1):
            break
        newer.add(past.change.key)
    return 0


def _is_revertible(past: DatedChange) -> bool:
    """Return whether a take-back certainly undoes a change. A lease can prevent that."""
    sides = (past.change.old, past.change.new)
    has_lease = any(isinstance(side, KeyValue) and side.lease for side in sides)
    return not (past.is_unchanged or has_lease)


def _newest_first(client: ToolClient, scope: Scope) -> Iterator[DatedChange]:
    history = ChangeHistory(client, scope, time.time)
    # The newest change is usually old enough, which saves reading a whole page.
    return chain(history.read(1, values=False), history.read(values=False))
