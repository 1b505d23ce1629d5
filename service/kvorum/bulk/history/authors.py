"""The last change of each key, for the commands that name whose work they keep or overwrite."""

import time
from collections.abc import Collection, Container

from kvorum.bulk.history.past_states import ChangeHistory, DatedChange
from kvorum.bulk.selection import Scope
from kvorum.client.tool_client import ToolClient

_BY_NAME_MAX = 20
"""Up to this many keys are looked up by name, instead of in the history of their whole prefix."""


def last_changes(
    client: ToolClient,
    scope: Scope,
    keys: Collection[str] | None = None,
    *,
    skipped_revisions: Container[int] = (),
) -> dict[str, DatedChange]:
    """Return the newest change in the history of each of ``keys``, or of all keys in ``scope``.

    A write of the value that a key had is no change.
    """
    if keys is not None and len(keys) <= _BY_NAME_MAX:
        searches = [(Scope(key, is_prefix=False), 1) for key in keys]
    else:
        searches = [(scope, -1 if keys is None else len(keys))]
    found: dict[str, DatedChange] = {}
    for searched, count in searches:
        missing = count
        changes = (
            past
            for past in ChangeHistory(client, searched, time.time).read(values=False)
            if not past.is_unchanged and past.revision not in skipped_revisions
        )
        for past in changes:
            key = past.change.key
            if key not in found and (keys is None or key in keys):
                found[key] = past
                missing -= 1
                if not missing:
                    break
    return found
