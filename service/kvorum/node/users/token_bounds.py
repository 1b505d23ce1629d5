"""A token ends no later than what its maker came by: whoever finds that does not keep the user.

Its end is worked out before the command is proposed, so the log has no rule for it.
"""

from msgspec.structs import replace

from kvorum.mvcc.auth import Tokens
from kvorum.mvcc.commands import AddToken, Change, RotateToken
from kvorum.node.apply.empty_batches import TOKENS_CHECKPOINT_MS


def bounded(change: Change, tokens: Tokens, *, now_ms: int, end_ms: int, wait_ms: int) -> Change:
    """The change with an end before ``end_ms``, 0: none is needed.

    Times are the log's; on a node that has just started ``now_ms`` is late by a checkpoint at most.
    ``wait_ms``: no command waits longer for its outcome.
    """
    if not end_ms:
        return change
    left_ms = max(1, end_ms - now_ms - wait_ms - TOKENS_CHECKPOINT_MS)
    match change:
        case AddToken(lasts_ms=lasts_ms):
            return replace(change, lasts_ms=min(lasts_ms or left_ms, left_ms))
        case RotateToken(token_id, lasts_ms=lasts_ms):
            token = tokens.by_id.get(token_id)
            if token is not None and not lasts_ms and 0 < token.end_ms <= end_ms:
                return change
            return replace(change, lasts_ms=min(lasts_ms or left_ms, left_ms))
    return change
