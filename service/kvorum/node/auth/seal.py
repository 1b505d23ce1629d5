"""The pause in changes of users while a restore switches the cluster to other data.

The restored cluster keeps the users that the restore has read last. A node must not acknowledge a
later change, such as a revocation. Logins still work, because no restore keeps them.
"""

from collections.abc import Callable
from typing import Final

from kvorum.errors import OutcomeUnknown, Rejected
from kvorum.mvcc.commands import AddToken, Change, RevokeTokens
from kvorum.mvcc.users.auth import AuthState

_REASON: Final = "a restore is replacing this cluster's data"
_ADVICE: Final = "repeat the change of users, roles or tokens when it has ended"


class UsersSeal:
    """Rejects changes of users while ``is_on``, which the process sets if it can be restored."""

    def __init__(self) -> None:
        self.is_on: Callable[[], bool] = lambda: False

    def check_before_proposal(self) -> None:
        if self.is_on():
            raise Rejected(f"{_REASON}; {_ADVICE}")

    def check_after_commit(self, request_id: str) -> None:
        """Raise if a restore has sealed the users meanwhile, because it may lack the change."""
        if self.is_on():
            text = f"{_REASON}, and may not keep this change; {_ADVICE}"
            raise OutcomeUnknown(text, request_id=request_id, is_told=False)


def outlasts_restore(change: Change, table: AuthState) -> bool:
    """Return whether a restore must keep a change, which is any but a login or a logout."""
    if isinstance(change, AddToken):
        return not change.idle_ms
    if isinstance(change, RevokeTokens):
        tokens = map(table.tokens.by_id.get, change.ids)
        return not all(token is not None and token.is_login for token in tokens)
    return True
