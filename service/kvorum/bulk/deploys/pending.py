"""Whether the take-back of an earlier change can undo keys that a deploy has found in place.

A deploy does not write a key that has the file's value already. If that value comes from a rejected
change, its take-back would leave the deploy incomplete.
"""

import time
from itertools import chain, takewhile

from kvorum.bulk.history.past_states import ChangeHistory
from kvorum.bulk.selection import Scope
from kvorum.bulk.verdicts import read_verdicts
from kvorum.client.errors import ClientError
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.verdicts import taken_back_by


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
    history = ChangeHistory(client, scope, time.time)
    # The newest change is usually old enough, which saves reading a whole page.
    changes = chain(history.read(1, values=False), history.read(values=False))
    later = takewhile(lambda past: past.revision > revision, changes)
    return any(taken_back_by(past.message) for past in later)
