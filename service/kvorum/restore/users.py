"""Giving a restored cluster the users that its deployment needs."""

from collections.abc import Sequence

from kvorum.mvcc.auth import change_users
from kvorum.mvcc.commands import AddRole, AddUser, Change, GrantRole, Mode, SetMode, SetPassword
from kvorum.mvcc.format_level import USERS_LEVEL
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.auth.admin import NewUser
from kvorum.node.auth.login import Passwords
from kvorum.settings.credentials import SELFTEST, SELFTEST_PERMISSION


async def reset_initial_users(machine: StateMachine, users: Sequence[NewUser]) -> None:
    """Give a restored state the initial users with their passwords, and require authentication.

    Other users are kept. This counts as one more log entry. Raises ``AuthChangeRejected``.
    """
    table = machine.users
    passwords = Passwords()
    index = machine.applied_index + 1
    changes: list[Change] = [] if SELFTEST in table.roles else [AddRole(SELFTEST)]
    changes.append(SELFTEST_PERMISSION)
    for user in users:
        known = table.users.get(user.name)
        password_hash = await passwords.hash(user.password) if user.password else ""
        if known is None:
            changes.append(AddUser(user.name, password_hash, user.roles))
            continue
        changes += [GrantRole(user.name, role) for role in user.roles if role not in known.roles]
        if not await passwords.verify(user.password, known.password_hash):  # keeps its tokens
            changes.append(SetPassword(user.name, password_hash))
    machine.apply_level(index, USERS_LEVEL)
    for change in (*changes, SetMode(Mode.ON)):
        change_users(table, change, index, machine.time_ms, has_keys=True)
