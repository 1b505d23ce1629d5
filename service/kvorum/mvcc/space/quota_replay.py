"""Following the quotas of prefixes through the change feed of continuous backups."""

from collections.abc import Sequence

type Quotas = Sequence[tuple[bytes, int]]
"""Each prefix that has a quota, with that quota in bytes."""


def quotas_after_batch(before: Quotas, recorded: Quotas, *, is_whole: bool) -> Quotas:
    """Return the quotas to restore, given those before a batch and those that it has recorded.

    Unless ``is_whole``, the point to restore is before the batch's end. A lowered or removed quota
    may then be the very accident that the restore is to undo, so only new and raised ones apply.
    """
    quotas = dict(recorded)
    if not is_whole:
        for prefix, quota_bytes in before:
            quotas[prefix] = max(quota_bytes, quotas.get(prefix, 0))
    return sorted(quotas.items())
