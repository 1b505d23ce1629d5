"""The changes that make the cluster's users and roles match a file of applications.

An application is a user, a role with its permissions, and possibly an ``oidc:`` role
(:mod:`kvorum.schemas.conventions`). The first role's name records whether the file owns the user,
so no other state is needed. The order of the steps lets a later run complete an interrupted one.

One file owns a user, which means that it sets the credentials and may delete the user. Any other
can list that user as ``existing``, and then manages only its own role. An owner that does so gives
the user up.

To move a user to another file, an operator grants it that file's role. The next apply that lists
the user deletes the other file's role. Until then, neither file removes the user.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import accumulate
from typing import NamedTuple

from kvorum.cli.auth.applications import Application
from kvorum.cli.auth.commands import permission_text
from kvorum.cli.errors import CommandFailed
from kvorum.cli.stdio import Exit
from kvorum.client import Users
from kvorum.client.errors import NotSignedIn
from kvorum.client.model import Permission, Role, User
from kvorum.schemas.conventions import (
    AUTH_BYTES_MAX,
    OIDC,
    PERMISSIONS_MAX,
    ROLES_MAX,
    USERS_MAX,
    added_role,
    applied_role,
    file_of_role,
    is_added_role,
    is_applied_role,
)
from kvorum.util.reporting import ToolError
from kvorum.util.text import json_line

_PREFIX_BYTES_MAX = 4000
"""The request for a grant has at most 4,096 bytes."""
_ROW_BYTES = 192
_PERMISSION_BYTES = 16
"""At most what a node stores for a user, role or token, and a permission, beside their names."""


class Step(NamedTuple):
    """A change: its line in the output, and the request that makes it."""

    text: str
    run: Callable[[], object]
    removed_user: str = ""
    """The name of the user that it deletes, and any other files that list that user."""
    check: Callable[[], object] = lambda: None
    """Raises if the cluster would reject the request."""
    readded: Readded | None = None
    added_users: int = 0
    added_roles: int = 0
    added_bytes: int = 0


class Readded(NamedTuple):
    """The second request of a step that removes a password, for which the REST API has none.

    It adds the deleted user again. ``other_roles`` are those that the file would not give back.
    """

    user: str
    other_roles: Sequence[str]
    run: Callable[[], object]


class Planner:
    """Compares the applications of the file named ``file`` with the cluster's users and roles."""

    def __init__(self, api: Users, wanted: Mapping[str, Application], file: str = "") -> None:
        self._api = api
        self._wanted = wanted
        self._file = file
        self._prefix = applied_role(file, "")
        self._users = {user.name: user for user in api.list()}
        self._roles = {role.name: role for role in api.roles.list()}
        self._existing = {name for name, application in wanted.items() if application.existing}
        self._owned = {
            name: user
            for name, user in self._users.items()
            if self._prefix + name in user.roles and name not in self._existing
        }

    def plan(self, passwords: Mapping[str, str]) -> list[Step]:
        """Return the changes in order. Raise ``ToolError`` if one would not be safe."""
        self._check()
        steps = list(self._removals())  # first, because a subject may move to another user
        for name, application in self._wanted.items():
            steps += self._role_changes(name, application)
            if application.existing:
                steps += self._existing_user_changes(name)
            else:
                steps += self._user_changes(name, application.oidc_role, passwords.get(name))
                steps += map(self._role_deletion, self._replaced_roles(name))
        users = accumulate((step.added_users for step in steps), initial=len(self._users))
        check_limit(max(users), USERS_MAX, "users")
        stored = sum(not role.is_fixed for role in self._roles.values())
        roles = accumulate((step.added_roles for step in steps), initial=stored)
        check_limit(max(roles), ROLES_MAX, "roles")
        if any(step.added_bytes > 0 for step in steps):
            sizes = accumulate((step.added_bytes for step in steps), initial=self._stored_bytes())
            check_limit(max(sizes), AUTH_BYTES_MAX, "bytes for all users, roles and tokens")
        return steps

    def _stored_bytes(self) -> int:
        """Return an upper bound on the size of the cluster's users, roles and tokens."""
        users = (_row_bytes(user.name, *user.roles) for user in self._users.values())
        tokens = (_row_bytes(token.name) for token in self._api.tokens.list())
        return sum(users) + sum(tokens) + sum(map(_role_bytes, self._roles.values()))

    def _other_owners(self, name: str) -> list[str]:
        """Return the roles with which other files own a user."""
        roles = self._users[name].roles if name in self._users else ()
        return [
            role for role in roles if is_applied_role(role, name) and role != self._prefix + name
        ]

    def _replaced_roles(self, name: str) -> list[str]:
        """Return the roles that a user no longer needs once this file owns it."""
        added = added_role(self._file, name)
        return self._other_owners(name) + ([added] if added in self._roles else [])

    def _role_of(self, name: str) -> str:
        """Return the role that has the permissions of a listed application."""
        return added_role(self._file, name) if name in self._existing else self._prefix + name

    def _role_deletion(self, role: str) -> Step:
        delete, freed_bytes = partial(self._api.roles.delete, role), _role_bytes(self._roles[role])
        return Step(f"- role {role}", delete, added_roles=-1, added_bytes=-freed_bytes)

    def _check(self) -> None:
        if "root" not in self._users:  # A node ignores AUTH_SETUP_DIR once any user exists.
            raise ToolError(
                "the cluster has no user root yet; nothing was changed",
                hint="Wait until the nodes have created it from AUTH_SETUP_DIR, or run: "
                "kvorum user add root --role root",
            )
        for name, user in self._owned.items():
            if "root" in user.roles:
                raise ToolError(
                    f"user {name} is an administrator, so a file cannot manage it; nothing was "
                    "changed",
                    hint=f"Revoke its role root or its role {self._prefix}{name}.",
                )
        if missing := sorted(self._existing - self._users.keys()):
            raise CommandFailed(
                Exit.FAILED,
                f"`existing: true` is set for {', '.join(missing)}, but there is no such user; "
                "nothing was changed",
                hint="First apply the file that creates the user. If the user was removed, delete "
                "the entry, or remove `existing` so that this file creates it.",
                missingUsers=missing,
            )
        for name, application in self._wanted.items():
            if name in self._users and name not in self._owned and not application.existing:
                owners = _files_of(self._other_owners(name))
                reason = f"belongs to {owners}" if owners else "this file did not create it"
                raise ToolError(
                    f"user {name} exists, but {reason}; nothing was changed",
                    hint="To add only this file's permissions to that user, give its entry "
                    "`existing: true` and no credentials. Otherwise choose another name. To move "
                    "the user to this file, see docs/reference/permissions.md.",
                )
            if holders := self._other_holders(application.oidc_role):
                raise ToolError(
                    f"application {name} needs the role {application.oidc_role}, but user "
                    f"{holders[0]} has it; nothing was changed",
                    hint="A subject can log in as only one user. Revoke that role first.",
                )

    def _other_holders(self, role: str) -> list[str]:
        """Return the users that have the role and are not managed by this file."""
        holders = (name for name, user in self._users.items() if role in user.roles)
        return [name for name in holders if name not in self._owned]

    def _removals(self) -> Iterator[Step]:
        api, wanted = self._api, self._wanted
        needed = {application.oidc_role for application in wanted.values()}
        deleted = set[str]()
        for name, user in self._owned.items():
            if name not in wanted and self._other_owners(name):
                continue
            kept = wanted[name].oidc_role if name in wanted else ""
            for role in user.roles:
                if not role.startswith(OIDC) or role == kept or role in deleted:
                    continue
                if role in needed or self._other_holders(role) or self._roles[role].permissions:
                    yield Step(f"- user {name}: role {role}", partial(api.revoke, name, role))
                else:
                    deleted.add(role)
                    yield self._role_deletion(role)
            if name not in wanted:
                yield self._user_deletion(user)
        listed = {role(self._file, name) for name in wanted for role in (applied_role, added_role)}
        for role in self._roles:
            if role.startswith(self._prefix) and role not in listed:
                yield self._role_deletion(role)

    def _user_deletion(self, user: User) -> Step:
        added = (role for role in user.roles if is_added_role(role, user.name))
        others = _files_of(role for role in added if not role.startswith(self._prefix))
        shown = f"{user.name} (also listed in {others})" if others else user.name
        delete = partial(self._api.delete, user.name)
        return Step(f"- user {shown}", delete, removed_user=shown, added_users=-1)

    def _role_changes(self, user: str, application: Application) -> Iterator[Step]:
        """Grant before revoking, so that keys in both the old and new prefixes stay accessible."""
        api, role = self._api.roles, self._role_of(user)
        wanted = application.access_by_prefix(user)
        for name in (role, application.oidc_role):
            if name and name not in self._roles:
                yield Step(
                    f"+ role {name}",
                    partial(api.add, name),
                    added_roles=1,
                    added_bytes=_row_bytes(name),
                )
        held = self._roles[role].permissions if role in self._roles else ()
        revoked = sum(permission.prefix not in wanted for permission in held)
        check_limit(len(wanted) + revoked, PERMISSIONS_MAX, f"permissions for {user}")
        for prefix, access in wanted.items():
            check_limit(len(json_line(prefix).encode()), _PREFIX_BYTES_MAX, "bytes for a prefix")
            if (permission := Permission(access, prefix=prefix)) not in held:
                sign = "~" if any(permission.prefix == prefix for permission in held) else "+"
                text = f"{sign} role {role}: {permission_text(permission)}"
                grant = partial(
                    api.grant, role, access, prefix=prefix or None, everything=not prefix
                )
                added_bytes = _permission_bytes(permission) if sign == "+" else 0
                yield Step(text, grant, added_bytes=added_bytes)
        for granted in held:
            if granted.prefix not in wanted:
                revoke = partial(
                    api.revoke,
                    role,
                    key=granted.key,
                    prefix=granted.prefix or None,
                    start=granted.start or None,
                    end=granted.end,
                    everything=granted.prefix == "",
                )
                text = f"- role {role}: {permission_text(granted)}"
                yield Step(text, revoke, added_bytes=-_permission_bytes(granted))

    def _existing_user_changes(self, name: str) -> Iterator[Step]:
        role, owning = self._role_of(name), self._prefix + name
        if role not in self._users[name].roles:
            grant = partial(self._api.grant, name, role)
            yield Step(f"+ user {name}: role {role}", grant, added_bytes=_name_bytes(role))
        if owning in self._roles:
            text = f"- role {owning}: this file no longer manages the credentials of user {name}"
            yield self._role_deletion(owning)._replace(text=text)

    def _user_changes(self, name: str, oidc_role: str, password: str | None) -> Iterator[Step]:
        api, user = self._api, self._owned.get(name)
        roles = [role for role in (self._prefix + name, oidc_role) if role]
        if user is None:
            add = partial(api.add, name, password, roles=roles)
            yield Step(f"+ user {name}", add, added_users=1, added_bytes=_row_bytes(name, *roles))
        elif password is None and user.has_password:
            kept = [role for role in user.roles if not role.startswith(OIDC)]
            others = [role for role in kept if not is_applied_role(role, name)]
            readded = Readded(name, others, partial(api.add, name, roles=roles + kept))
            yield Step(f"- user {name}: password", partial(api.delete, name), readded=readded)
        else:
            if oidc_role and oidc_role not in user.roles:
                yield Step(f"+ user {name}: role {oidc_role}", partial(api.grant, name, oidc_role))
            if password is not None and not self._has_password(user, password):
                yield Step(f"~ user {name}: password", partial(api.set_password, name, password))

    def _has_password(self, user: User, password: str) -> bool:
        """Try a password. Setting it again would revoke the user's tokens and end its watches."""
        if not user.has_password:
            return False
        try:
            token = self._api.tokens.login(user.name, password, name="kvorum auth apply")
        except NotSignedIn:
            return False
        self._api.tokens.revoke(token.id)
        return True


def _files_of(roles: Iterable[str]) -> str:
    """Describe the applications files that have created these roles."""
    names = map(file_of_role, roles)
    return " and ".join(
        f"the file named {name}" if name else "a file without a name" for name in names
    )


def _name_bytes(name: str) -> int:
    return len(name.encode()) + 3


def _row_bytes(*names: str) -> int:
    return _ROW_BYTES + sum(map(_name_bytes, names))


def _role_bytes(role: Role) -> int:
    return _row_bytes(role.name) + sum(map(_permission_bytes, role.permissions))


def _permission_bytes(permission: Permission) -> int:
    """Return the size of a permission, which a node stores as a start and an end."""
    bound = permission.key or permission.prefix
    bounds = (bound, bound) if bound else (permission.start, permission.end)
    return _PERMISSION_BYTES + sum(len(text.encode()) for text in bounds if text)


def check_limit(needed: int, limit: int, what: str) -> None:
    if needed > limit:
        raise ToolError(
            f"this needs {needed:,} {what}, but the limit is {limit:,}; nothing was changed"
        )
