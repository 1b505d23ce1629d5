"""`kvorum auth apply`, which makes users and roles match a file of applications.

An application is a user, a role with its permissions, and possibly an ``oidc:`` role
(:mod:`kvorum.schemas.role_names`). The first role's name records which file owns the user, so the
command needs no other state. The whole plan is made before the first change. Their order lets a
later run complete an interrupted one.

To move a user to another file, an operator grants it that file's role. The next apply that lists
the user deletes the other file's role. Until then, neither file removes the user.

A file can also declare retained prefixes. It only adds them and raises their limits, so applying an
older file, as a Helm rollback does, discards no history.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from kvorum.cli.auth.applications import Application, parse_applications
from kvorum.cli.auth.commands import UNENFORCED, permission_text
from kvorum.cli.changes.retention import Limits, budget_warnings, retained_prefixes
from kvorum.cli.credentials import first_line
from kvorum.cli.declarations import ClientArguments
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import counted, json_block, printable
from kvorum.cli.session import with_client
from kvorum.cli.shell_commands import Invocation
from kvorum.cli.stdio import Console
from kvorum.client import Users
from kvorum.client.errors import NotSignedIn
from kvorum.client.model import Permission, User
from kvorum.client.tool_client import ToolClient
from kvorum.schemas.role_names import OIDC, applied_role, is_applied_role
from kvorum.util.reporting import InvalidOption, ToolError
from kvorum.util.shell import positionals, shell_line

_PASSWORD_CHARACTERS_MIN = 12


class Step(NamedTuple):
    """A change: its line in the output, and the request that makes it."""

    text: str
    run: Callable[[], object]
    removed_user: str = ""
    check: Callable[[], object] = lambda: None
    """What a dry run does instead."""
    readded: "Readded | None" = None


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
            steps += self._role_changes(self._prefix + name, application)
            steps += self._user_changes(name, application.oidc_role, passwords.get(name))
            steps += map(self._role_deletion, self._other_owners(name))
        return steps

    def _other_owners(self, name: str) -> list[str]:
        """Return the roles with which other files own a user."""
        roles = self._users[name].roles if name in self._users else ()
        return [
            role for role in roles if is_applied_role(role, name) and role != self._prefix + name
        ]

    def _role_deletion(self, role: str) -> Step:
        return Step(f"- role {role}", partial(self._api.roles.delete, role))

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
                yield Step(f"- user {name}", partial(api.delete, name), removed_user=name)
        for role in self._roles:
            if role.startswith(self._prefix) and role.removeprefix(self._prefix) not in wanted:
                yield self._role_deletion(role)

    def _role_changes(self, role: str, application: Application) -> Iterator[Step]:
        """Grant before revoking, so that keys in both the old and new prefixes stay accessible."""
        api, wanted = self._api.roles, application.access_by_prefix
        for name in (role, application.oidc_role):
            if name and name not in self._roles:
                yield Step(f"+ role {name}", partial(api.add, name))
        held = self._roles[role].permissions if role in self._roles else ()
        for prefix, access in wanted.items():
            if (permission := Permission(access, prefix=prefix)) not in held:
                sign = "~" if any(permission.prefix == prefix for permission in held) else "+"
                text = f"{sign} role {role}: {permission_text(permission)}"
                yield Step(text, partial(api.grant, role, access, prefix=prefix))
        for granted in held:
            if granted.prefix not in wanted:
                revoke = partial(
                    api.revoke,
                    role,
                    key=granted.key,
                    prefix=granted.prefix,
                    start=granted.start,
                    end=granted.end,
                )
                yield Step(f"- role {role}: {permission_text(granted)}", revoke)

    def _user_changes(self, name: str, oidc_role: str, password: str | None) -> Iterator[Step]:
        api, user = self._api, self._owned.get(name)
        roles = [role for role in (self._prefix + name, oidc_role) if role]
        if user is None:
            yield Step(f"+ user {name}", partial(api.add, name, password, roles=roles))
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


class _ApplyRun(MultiWrite):
    verb = "made"
    noun = "change"

    def __init__(self, invocation: Invocation, console: Console, *, as_json: bool) -> None:
        super().__init__(invocation, console, as_json=as_json)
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
    if steps:
        for warning in budget_warnings(client, planned.values()):
            warn(f"warning: {warning}")
    return steps


def _warn_of_applications(wanted: Mapping[str, Application], warn: Callable[[str], None]) -> None:
    for name, application in wanted.items():
        for warning in application.warnings():
            warn(printable(f"warning: application {name}: {warning}"))


class ApplyArguments(ClientArguments):
    file: str
    dry_run: bool
    yes: bool


@with_client
def run_apply(client: ToolClient, arguments: ApplyArguments, console: Console) -> None:
    console = console.outliving_reader()
    run = _ApplyRun(arguments.invocation, console, as_json=arguments.output == "json")
    run.reads_stream = arguments.file == "-"
    file = Path(arguments.file)
    file_name, wanted = parse_applications(_read(arguments.file, console), file)
    deferred: list[str] = []  # A JSON error must be alone on stderr.
    warn = deferred.append if arguments.output == "json" else console.warn
    _warn_of_applications(wanted, warn)
    passwords = {
        name: _read_password(file.parent / application.password_file)
        for name, application in wanted.items()
        if application.password_file
    }
    with run.running(is_enabled=not arguments.dry_run):
        mode = client.users.mode().mode
        steps = Planner(client.users, file_name).plan(wanted, passwords)
        steps += _retention_steps(client, wanted, warn)  # last, because they need format level 10
        if console.stdin.isatty() and not (file_name or arguments.dry_run or arguments.yes):
            _confirm_removals(steps, console)
        for step in steps:
            if arguments.dry_run:
                step.check()
            else:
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
        return console.stdin.buffer.read() if file == "-" else Path(file).read_bytes()
    except OSError as error:
        raise InvalidOption(f"{file} cannot be read: {error.strerror}") from error


def _confirm_removals(steps: list[Step], console: Console) -> None:
    removed = ", ".join(step.removed_user for step in steps if step.removed_user)
    question = f"Remove {printable(removed)}, not listed in this file, with all tokens? [y/N]"
    if removed and not console.confirm(question):
        hint = "Give the file a `name`, so that it removes only the users that it created."
        raise ToolError("nothing was changed", hint=hint)


def _read_password(file: Path) -> str:
    password = first_line(file)
    if len(password) < _PASSWORD_CHARACTERS_MIN:
        raise InvalidOption(
            f"the password in {file} has fewer than {_PASSWORD_CHARACTERS_MIN} characters"
        )
    return password
