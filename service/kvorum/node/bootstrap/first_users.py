"""Blocks the clients of a node with AUTH_SETUP_DIR until authentication is enabled."""

from kvorum.mvcc.commands import Mode
from kvorum.node.consensus.context import NodeContext
from kvorum.node.restrictions import Cause


class FirstUsers:
    """Blocks clients from the node's start until the users of AUTH_SETUP_DIR protect the store."""

    def __init__(self, context: NodeContext) -> None:
        self._machine = context.machine
        self._restrictions = context.restrictions
        self._least = Mode.OPTIONAL if context.options.allows_anonymous else Mode.ON
        self.is_done = not context.options.begins_with_users
        """Set when the set-up has finished. An operator's later change of the mode then applies."""

    @property
    def are_in_effect(self) -> bool:
        """Whether authentication is required, or is optional on a node with ALLOW_ANONYMOUS."""
        return self._machine.users.mode >= self._least

    @property
    def are_awaited(self) -> bool:
        """Whether clients must be rejected because authentication is not enabled yet.

        A node whose log is damaged only looks new: it runs on empty storage, and rejects clients.
        """
        return not (self.is_done or self.are_in_effect or self._restrictions.has(Cause.LOG_DAMAGED))

    def reason(self) -> str:
        """Return the error message for clients while the initial users are missing, or ""."""
        if not self.are_awaited:
            return ""
        return "the cluster is creating its initial users (AUTH_SETUP_DIR)"
