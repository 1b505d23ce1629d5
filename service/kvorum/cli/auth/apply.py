"""`kvorum auth apply`, which makes users and roles match a file of applications.

An application is a user, a role with its permissions, and possibly an ``oidc:`` role
(:mod:`kvorum.schemas.conventions`). The first role's name records which file owns the user, so the
command needs no other state. The whole plan is made before the first change. Their order lets a
later run complete an interrupted one.

To move a user to another file, an operator grants it that file's role. The next apply that lists
the user deletes the other file's role. Until then, neither file removes the user.

A file can also declare retained prefixes. It only adds them and raises their limits, so applying an
older file, as a Helm rollback does, discards no history. It sets quotas to its sizes, and removes
none.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import nullcontext
from functools import partial
from itertools import accumulate
from pathlib import Path
from typing import NamedTuple

from kvorum.cli.auth.applications import FILE_BYTES_MAX, Application, parse_applications
from kvorum.cli.auth.commands import UNENFORCED, permission_text
from kvorum.cli.changes.retention import Limits, budget_warnings, retained_prefixes
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.parsers.auth import ApplyArguments
from kvorum.cli.parsers.retention import budget_bytes
from kvorum.cli.session import with_client
from kvorum.cli.stdio import Console
from kvorum.client import Users
from kvorum.client.environment import read_secret
from kvorum.client.errors import InvalidRequest, NotSignedIn
from kvorum.client.model import Permission, Role, User
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.conventions import (
    AUTH_BYTES_MAX,
    DECLARATIONS_MAX,
    OIDC,
    PERMISSIONS_MAX,
    ROLES_MAX,
    USERS_MAX,
    applied_role,
    is_applied_role,
)
from kvorum.schemas.space import QUOTAS_MAX
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.saved_text import read_at_most
from kvorum.util.shell import positionals, shell_line
from kvorum.util.sizes import size_text
from kvorum.util.text import json_line

_PASSWORD_CHARACTERS_MIN = 12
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

    def __init__(self, api: Users, file: str = "") -> None:
        self._api = api
        self._prefix = applied_role(file, "")
        self._users = {user.name: user for user in api.list()}
        self._roles = {role.name: role for role in api.roles.list()}
        self._owned = {
            name: user for name, user in self._users.items() if self._prefix + name in user.roles
        }

    def plan(self, wanted: Mapping[str, Application], passwords: Mapping[str, str]) -> list[Step]:
        """Return the changes in order. Raise ``ToolError`` if one would not be safe."""
        self._check(wanted)
        steps = list(self._removals(wanted))  # first, because a subject may move to another user
        for name, application in wanted.items():
            steps += self._role_changes(name, application)
            steps += self._user_changes(name, application.oidc_role, passwords.get(name))
            steps += map(self._role_deletion, self._other_owners(name))
        users = accumulate((step.added_users for step in steps), initial=len(self._users))
        _check_limit(max(users), USERS_MAX, "users")
        stored = sum(not role.is_fixed for role in self._roles.values())
        roles = accumulate((step.added_roles for step in steps), initial=stored)
        _check_limit(max(roles), ROLES_MAX, "roles")
        if any(step.added_bytes > 0 for step in steps):
            sizes = accumulate((step.added_bytes for step in steps), initial=self._stored_bytes())
            _check_limit(max(sizes), AUTH_BYTES_MAX, "bytes for all users, roles and tokens")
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

    def _role_deletion(self, role: str) -> Step:
        delete, freed_bytes = partial(self._api.roles.delete, role), _role_bytes(self._roles[role])
        return Step(f"- role {role}", delete, added_roles=-1, added_bytes=-freed_bytes)

    def _check(self, wanted: Mapping[str, Application]) -> None:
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
        for name, application in wanted.items():
            if name in self._users and name not in self._owned:
                role = self._prefix + name
                add = shell_line(["kvorum", "role", "add", role])
                grant = shell_line(["kvorum", "user", "grant", name, role])
                raise ToolError(
                    f"user {name} exists, but this file did not create it; nothing was changed",
                    hint=f"Choose another name, or let this file manage this user: {add}; {grant}",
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

    def _removals(self, wanted: Mapping[str, Application]) -> Iterator[Step]:
        api, needed = self._api, {application.oidc_role for application in wanted.values()}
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
                yield Step(
                    f"- user {name}", partial(api.delete, name), removed_user=name, added_users=-1
                )
        for role in self._roles:
            if role.startswith(self._prefix) and role.removeprefix(self._prefix) not in wanted:
                yield self._role_deletion(role)

    def _role_changes(self, user: str, application: Application) -> Iterator[Step]:
        """Grant before revoking, so that keys in both the old and new prefixes stay accessible."""
        api, role = self._api.roles, self._prefix + user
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
        _check_limit(len(wanted) + revoked, PERMISSIONS_MAX, f"permissions for {user}")
        for prefix, access in wanted.items():
            _check_limit(len(json_line(prefix).encode()), _PREFIX_BYTES_MAX, "bytes for a prefix")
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


def _row_bytes(*names: str) -> int:
    return _ROW_BYTES + sum(len(name.encode()) + 3 for name in names)


def _role_bytes(role: Role) -> int:
    return _row_bytes(role.name) + sum(map(_permission_bytes, role.permissions))


def _permission_bytes(permission: Permission) -> int:
    """Return the size of a permission, which a node stores as a start and an end."""
    bound = permission.key or permission.prefix
    bounds = (bound, bound) if bound else (permission.start, permission.end)
    return _PERMISSION_BYTES + sum(len(text.encode()) for text in bounds if text)


def _check_limit(needed: int, limit: int, what: str) -> None:
    if needed > limit:
        raise ToolError(
            f"this needs {needed:,} {what}, but the limit is {limit:,}; nothing was changed"
        )


class _ApplyRun(MultiWrite):
    verb = "made"
    noun = "change"

    def __init__(self, arguments: ApplyArguments, console: Console) -> None:
        super().__init__(arguments, console)
        self._made: list[str] = []
        self._readding: Readded | None = None

    def make(self, step: Step) -> None:
        self._readding = step.readded
        last = step.run
        if step.readded:
            with self.journal.sending():
                step.run()
                self.journal.record(0)
            last = step.readded.run
        with self.journal.sending():
            last()
            self.journal.record()
            self._made.append(step.text)
        self._readding = None

    def applied(self) -> str:
        if self._readding is None:
            return super().applied()
        return f"{super().applied()}, and began to recreate user {printable(self._readding.user)}"

    def finish_command(self) -> str:
        commands = [self.invocation.repeated()]
        if self._readding:
            for role in self._readding.other_roles:
                words = positionals(self._readding.user, role)
                commands.append(self.invocation.command("user grant", *words))
        return " && ".join(commands)

    def details(self) -> dict[str, object]:
        return {"changes": self._made}


def _quota_steps(client: ToolClient, wanted: Mapping[str, Application]) -> list[Step]:
    sizes = {prefix: size for each in wanted.values() for prefix, size in each.quota.items()}
    stored = {item.prefix: item.bytes_max for item in client.quotas.list()} if sizes else {}
    _check_limit(len(stored.keys() | sizes.keys()), QUOTAS_MAX, "quotas")
    steps = []
    for prefix, size in sizes.items():
        bytes_max = budget_bytes(str(size))
        if stored.get(prefix) != bytes_max:
            former = f"{size_text(stored[prefix])} -> " if prefix in stored else ""
            text = f"{'~' if former else '+'} quota {prefix}: {former}{size_text(bytes_max)}"
            write = partial(client.quotas.set, prefix, bytes_max=bytes_max)
            steps.append(Step(text, write, check=partial(write, dry_run=True)))
    return steps


def _retention_steps(
    client: ToolClient, wanted: Mapping[str, Application], warn: Callable[[str], None]
) -> list[Step]:
    declared = [item for application in wanted.values() for item in application.retention.items()]
    stored = retained_prefixes(client) if declared else {}
    planned = {prefix: Limits.of(item) for prefix, item in stored.items()}
    steps = []
    for prefix, given in declared:
        present = planned.get(prefix)
        age_s, bytes_max = given.parse()
        if present is None:
            limits = Limits.of(None).with_given(age_s, bytes_max)
        else:
            limits = Limits(max(present.age_s, age_s or 0), max(present.bytes_max, bytes_max or 0))
        if limits != present:
            text = f"{'+' if present is None else '~'} retention {prefix}: {limits}"
            write = partial(limits.write, client, prefix, only_raise=True)
            steps.append(Step(text, write, check=partial(write, dry_run=True)))
            planned[prefix] = limits
    _check_limit(len(planned), DECLARATIONS_MAX, "retained prefixes")
    if steps:
        for warning in budget_warnings(client, planned.values()):
            warn(f"warning: {warning}")
    return steps


@with_client
def run_apply(client: ToolClient, arguments: ApplyArguments, console: Console) -> None:
    console = console.outliving_reader()
    run = _ApplyRun(arguments, console)
    run.reads_stream = arguments.file == "-"
    file = Path(arguments.file)
    file_name, wanted = parse_applications(_read(arguments.file, console), file)
    deferred: list[str] = []  # A JSON error must be alone on stderr.
    warn = deferred.append if arguments.output == "json" else console.warn
    passwords = {
        name: _read_password(name, file.parent, application.password_file)
        for name, application in wanted.items()
        if application.password_file
    }
    with run.running(is_enabled=not arguments.dry_run):
        mode = client.users.mode().mode
        steps = Planner(client.users, file_name).plan(wanted, passwords)
        steps += _retention_steps(client, wanted, warn)
        steps += _quota_steps(client, wanted)
        if not arguments.remove_unlisted:
            _reject_removals(steps)
        for step in steps:
            step.check()
        for step in steps:
            if not arguments.dry_run:
                run.make(step)
            if arguments.output != "json":
                console.say(printable(step.text))
                console.flush()  # SIGKILL must not hide a change.
    if arguments.output == "json":
        changes = [step.text for step in steps]
        console.say(json_block({"changes": changes, "dryRun": arguments.dry_run}))
    elif arguments.output != "raw":
        done = "to make (dry run)" if arguments.dry_run else "made"
        console.say(
            f"{counted(len(wanted), 'application')}: {counted(len(steps), 'change')} {done}"
        )
    if mode != "on":
        deferred.append(f"kvorum: {UNENFORCED[mode]}")
    for warning in deferred:
        console.warn(warning)


def _read(file: str, console: Console) -> bytes:
    try:
        with nullcontext(console.stdin.buffer) if file == "-" else Path(file).open("rb") as stream:
            return read_at_most(stream, FILE_BYTES_MAX)
    except OSError as error:
        raise InvalidOption(f"{file} cannot be read: {error.strerror}") from error


def _reject_removals(steps: list[Step]) -> None:
    """Keep a copy of another team's file from removing that team's users, which has no undo."""
    if removed := ", ".join(step.removed_user for step in steps if step.removed_user):
        raise InvalidOption(
            f"this file would remove the users {printable(removed)} and their tokens, because a "
            "file with the same `name` has created them; nothing was changed",
            hint="If they are another file's, give this one its own `name`. To remove them, add "
            "--remove-unlisted.",
        )


def _read_password(name: str, directory: Path, file: str) -> str:
    """Read an application's password. Errors omit ``file``, which may be the password itself."""
    path, shown = directory / file, f"the passwordFile of application {name}"
    try:
        password = read_secret(path, shown)
    except InvalidRequest as error:
        hint = f"A relative path starts at {directory.absolute()}."
        raise InvalidOption(str(error), hint=hint) from None
    if len(password) < _PASSWORD_CHARACTERS_MIN:
        raise InvalidOption(f"{shown} has fewer than {_PASSWORD_CHARACTERS_MIN} characters")
    return password
