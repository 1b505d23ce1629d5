"""Blocks clients of a new cluster until its initial users exist."""

from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.context import NodeContext
from kvorum.node.restrictions import Cause


class FirstUsers:
    """Blocks clients of a new cluster until its initial users (AUTH_SETUP_DIR) are created."""

    def __init__(self, context: NodeContext) -> None:
        self._begins_with_users = context.options.begins_with_users
        self._machine = context.machine
        self._restrictions = context.restrictions
        self._levels = context.levels_of_peers
        self._name_of = context.name_of

    @property
    def are_awaited(self) -> bool:
        """Whether clients must be rejected because the initial users do not exist yet.

        This is false for a store that is already in use, whose clients must not be locked out. It
        is also false while a member runs a release without authentication. That member serves all
        clients anyway, and a rolling upgrade only reaches it once this node is ready. A node whose
        log is damaged only looks new: it runs on empty storage, and rejects clients.
        """
        return (
            self._begins_with_users
            and self._machine.users.is_untouched
            and is_new(self._machine)
            and not self._restrictions.has(Cause.LOG_DAMAGED)
            and not any(0 < level < USERS_LEVEL for level in self._levels().values())
        )

    def reason(self) -> str:
        """Return the error message for clients while the initial users are missing, or ""."""
        if not self.are_awaited:
            return ""
        text = "the cluster is creating its initial users (AUTH_SETUP_DIR)"
        absent = [self._name_of(member) for member, level in self._levels().items() if not level]
        if self._machine.level >= USERS_LEVEL or not absent:
            return text
        return f"{text} and needs all its members for that: start {', '.join(sorted(absent))}"


def is_new(machine: StateMachine) -> bool:
    """Return whether no key was ever written to the store. Revision 1 can exist without a write."""
    return machine.revision <= 1 and not len(machine.store)
