"""The `auth`, `user`, `role`, `token`, `login`, `logout` and `whoami` commands."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import TypedDict

from msgspec.structs import replace

from kvorum.cli.auth.passwords import PasswordReader
from kvorum.cli.credentials import Connection, Logins, password_file_of
from kvorum.cli.errors import CommandFailed
from kvorum.cli.multi_write import MultiWrite
from kvorum.cli.output import LISTED_MAX, Result, columns, counted, printable, printable_key
from kvorum.cli.parsers.auth import (
    AddUserArguments,
    CreateTokenArguments,
    EnableArguments,
    GrantPermissionArguments,
    ListTokensArguments,
    LoginArguments,
    OwnUserArguments,
    PermissionArguments,
    RevokeTokenArguments,
    RoleArguments,
    RotateTokenArguments,
    SetPasswordArguments,
    UserArguments,
    UserRoleArguments,
)
from kvorum.cli.parsers.common import ClientArguments
from kvorum.cli.session import connection_of, reports_errors, with_client
from kvorum.cli.shell_commands import check_prefix
from kvorum.cli.stdio import Console, Exit
from kvorum.client import Client
from kvorum.client.errors import Refused
from kvorum.client.model import Me, NewToken, Permission, Role, Token, User, UsersMode
from kvorum.schemas.lock_keys import lock_prefixes
from kvorum.util.reporting import InvalidOption, ToolError

# --- Text output -----------------------------------------------------------------------------

_MODES = {
    "off": "authentication is disabled: clients that need no credentials have full access",
    "optional": "authentication is optional: clients that need no credentials are not denied, and "
    "their violations are listed here",
    "on": "authentication is enabled",
}
UNENFORCED = {
    "off": _MODES["off"],
    "optional": "authentication is optional: clients that need no credentials are not denied",
}
_DAY_S = 86_400


def status_text(found: UsersMode) -> str:
    """Describe the authentication mode, and list the clients that would be rejected."""
    lines = [f"{_MODES[found.mode]} ({counted(found.users, 'user')})"]
    if found.visitors:
        rows = [("USER", "ADDRESS", "REQUESTS", "LAST", "REASON")]
        rows += [
            (
                visitor.user or "-",
                visitor.address or "-",
                str(visitor.requests),
                f"{_time(visitor.last_seen_s)} ago",
                visitor.reason,
            )
            for visitor in found.visitors
        ]
        lines += ["", *columns(rows)]
    return "\n".join(lines)


def user_table(users: Sequence[User]) -> str:
    rows = [
        (user.name, "yes" if user.has_password else "no", ", ".join(user.roles)) for user in users
    ]
    return "\n".join(columns([("NAME", "PASSWORD", "ROLES"), *rows]))


def role_table(roles: Sequence[Role]) -> str:
    rows = [(role.name, "; ".join(_permissions(role))) for role in roles]
    return "\n".join(columns([("NAME", "PERMISSIONS"), *rows]))


def role_text(role: Role) -> str:
    return "\n".join((printable(role.name), *(f"  {line}" for line in _permissions(role))))


def _permissions(role: Role) -> list[str]:
    return ["built-in role"] if role.is_fixed else _permission_lines(role.permissions)


def _permission_lines(permissions: Sequence[Permission]) -> list[str]:
    return [*map(permission_text, permissions)] or ["no permissions"]


def permission_text(permission: Permission) -> str:
    return printable(f"{_VERBS[permission.access]} {_describe_keys(permission)}")


def caller_text(me: Me) -> str:
    rows = [("user", me.user or "anonymous"), ("roles", ", ".join(me.roles) or "none")]
    lines = _permission_lines(me.permissions)
    rows += [("" if at else "permissions", line) for at, line in enumerate(lines)]
    return "\n".join([*columns(rows), *([] if me.mode == "on" else [UNENFORCED[me.mode]])])


_VERBS = {"read": "read", "write": "write", "both": "read and write"}


def _describe_keys(permission: Permission) -> str:
    if permission.key is not None:
        return printable_key(permission.key)
    if permission.prefix is not None:
        return f"{printable_key(permission.prefix)}*" if permission.prefix else "all keys"
    end = "" if permission.end is None else f" up to {printable_key(permission.end)}"
    return f"from {printable_key(permission.start or '')}{end}"


def token_table(tokens: Sequence[Token]) -> str:
    rows = [("ID", "USER", "NAME", "EXPIRES IN", "LAST USED")]
    for token in tokens:
        ends = "never" if token.ends_in_s is None else _time(token.ends_in_s)
        used = "never" if token.unused_s is None else f"{_time(token.unused_s)} ago"
        rows.append((token.id, token.user, token.name, ends, used))
    return "\n".join(columns(rows))


def _time(seconds: float) -> str:
    for unit, size in (("d", _DAY_S), ("h", 3600), ("m", 60)):
        if seconds >= size:
            return f"{seconds // size:.0f}{unit}"
    return f"{seconds:.0f}s"


_ONE_FORMER = (
    "an older secret was still valid and has now been revoked, because a token keeps only one "
    "previous secret. Give the new secret to applications that still use the older one"
)
_LASTS_S = 90 * 86_400
"""The default lifetime of a token."""
_SPARE_S = 60
"""How much earlier than requested a token may expire without a warning, to allow for latency."""


# --- auth ------------------------------------------------------------------------------------


@with_client
def run_enable(client: Client, arguments: EnableArguments, console: Console) -> Result:
    if arguments.optional:
        text = (
            "authentication is optional; `kvorum auth status` lists the clients that would "
            "be rejected"
        )
        return Result(client.users.set_mode("optional"), text)
    connection = arguments.connection
    if connection.user == "root" and not connection.token_file:
        password = connection.password
    else:
        file = None if arguments.password_stdin else _own_password_file("root", connection)
        reader = PasswordReader(console, password_stdin=arguments.password_stdin)
        password = reader.existing("root", file)
    return Result(client.users.set_mode("on", root_password=password), "authentication enabled")


@with_client
def run_disable(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    text = "authentication disabled: clients that need no credentials have full access"
    return Result(client.users.set_mode("off"), text)


@with_client
def run_status(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    found = client.users.mode()
    return Result(found, status_text(found), raw=found.mode)


@with_client
def run_whoami(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    me = client.users.me()
    return Result(me, caller_text(me), raw=me.user)


# --- user ------------------------------------------------------------------------------------


@with_client
def run_add_user(client: Client, arguments: AddUserArguments, console: Console) -> Result:
    password = None
    if not arguments.no_password:
        reader = PasswordReader(console, password_stdin=arguments.password_stdin)
        password = reader.new(arguments.name)
    added = client.users.add(arguments.name, password, roles=arguments.role)
    return Result(added, f"added user {arguments.name}")


@with_client
def run_delete_user(client: Client, arguments: UserArguments, _console: Console) -> Result:
    return Result(client.users.delete(arguments.name), f"deleted user {arguments.name}")


@with_client
def run_set_password(client: Client, arguments: SetPasswordArguments, console: Console) -> Result:
    name = _named_user(client, arguments)
    needs_current = _needs_current_password(client, name, arguments.connection)
    reader = PasswordReader(console, password_stdin=arguments.password_stdin)
    file = _own_password_file(name, arguments.connection)
    current = reader.existing(name, file) if needs_current else None
    password = reader.new(name)
    done = client.users.set_password(name, password, current_password=current)
    return Result(done, f"changed the password of {name}, who must log in again")


@with_client
def run_list_users(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    me = _restricted(client)
    users = [client.users.show(me.user)] if me else client.users.list()
    names = "\n".join(user.name for user in users)
    return Result({"users": users}, user_table(users), raw=names)


@with_client
def run_show_user(client: Client, arguments: OwnUserArguments, _console: Console) -> Result:
    user = client.users.show(_named_user(client, arguments))
    return Result(user, user_table([user]), raw="\n".join(user.roles))


@with_client
def run_grant_role(client: Client, arguments: UserRoleArguments, _console: Console) -> Result:
    done = client.users.grant(arguments.name, arguments.role)
    return Result(done, f"granted role {arguments.role} to {arguments.name}")


@with_client
def run_revoke_role(client: Client, arguments: UserRoleArguments, _console: Console) -> Result:
    done = client.users.revoke(arguments.name, arguments.role)
    return Result(done, f"revoked role {arguments.role} from {arguments.name}")


# --- role ------------------------------------------------------------------------------------


@with_client
def run_add_role(client: Client, arguments: RoleArguments, _console: Console) -> Result:
    return Result(client.users.roles.add(arguments.name), f"added role {arguments.name}")


@with_client
def run_delete_role(client: Client, arguments: RoleArguments, _console: Console) -> Result:
    return Result(client.users.roles.delete(arguments.name), f"deleted role {arguments.name}")


@with_client
def run_list_roles(client: Client, _arguments: ClientArguments, _console: Console) -> Result:
    me = _restricted(client)
    roles = [*map(client.users.roles.show, me.roles)] if me else client.users.roles.list()
    names = "\n".join(role.name for role in roles)
    return Result({"roles": roles}, role_table(roles), raw=names)


@with_client
def run_show_role(client: Client, arguments: RoleArguments, _console: Console) -> Result:
    role = client.users.roles.show(arguments.name)
    return Result(role, role_text(role))


class _PermissionsRun(MultiWrite):
    """A grant or a revocation, which takes three requests with --with-locks."""

    noun = "permission"

    def send(self, request: Callable[[], Role]) -> Role:
        with self.journal.sending():
            role = request()
            self.journal.record()
        return role


@with_client
def run_grant_permission(
    client: Client, arguments: GrantPermissionArguments, console: Console
) -> Result:
    check_prefix(arguments.prefix)
    if arguments.key and "*" in arguments.key:
        raise InvalidOption(
            "KEY is a single key, not a pattern; use --prefix, without the *, or --start and --end"
        )
    prefixes = _lock_prefixes(arguments)
    grant = partial(client.users.roles.grant, arguments.name, arguments.access)
    grants = [partial(grant, **_keys(arguments)), *(partial(grant, prefix=one) for one in prefixes)]
    run = _PermissionsRun(arguments, console)
    with run.running(is_enabled=bool(prefixes)):
        role = client.users.roles.show(arguments.name)
        for request in grants:
            before, role = role, run.send(request)
            for lost in _narrowed(before, role):
                console.warn(
                    f"kvorum: this took access away, because it replaced the permission to "
                    f"{permission_text(lost)}. To allow reads and writes, grant `both`."
                )
    return Result(role, role_text(role))


def _narrowed(before: Role, after: Role) -> list[Permission]:
    """Return the permissions that a grant has replaced with ones that do not include them."""
    kept = set(after.permissions)
    return [one for one in before.permissions if not {one, replace(one, access="both")} & kept]


@with_client
def run_revoke_permission(
    client: Client, arguments: PermissionArguments, console: Console
) -> Result:
    prefixes = _lock_prefixes(arguments)
    revoke = partial(client.users.roles.revoke, arguments.name)
    run = _PermissionsRun(arguments, console)
    with run.running(is_enabled=bool(prefixes)):
        for prefix in prefixes:  # first, so that a failed command can be repeated
            held = client.users.roles.show(arguments.name).permissions
            if any(permission.prefix == prefix for permission in held):
                run.send(partial(revoke, prefix=prefix))
        role = run.send(partial(revoke, **_keys(arguments)))
    return Result(role, role_text(role))


def _lock_prefixes(arguments: PermissionArguments) -> list[str]:
    """Return the key prefixes of the locks and elections that --with-locks selects."""
    if not arguments.with_locks:
        return []
    if arguments.prefix is None:
        raise InvalidOption("--with-locks requires --prefix")
    return lock_prefixes(arguments.prefix)


class _Keys(TypedDict):
    key: str | None
    prefix: str | None
    start: str | None
    end: str | None
    everything: bool


def _keys(arguments: PermissionArguments) -> _Keys:
    """Return the keyword arguments that select the keys of a permission."""
    key, prefix, start, end = arguments.key, arguments.prefix, arguments.start, arguments.end
    if (key is not None) + bool(prefix) + bool(start or end) + arguments.all != 1:
        raise InvalidOption("give exactly one of: KEY, --prefix, --start and --end, or --all")
    return _Keys(key=key, prefix=prefix, start=start, end=end, everything=arguments.all)


# --- token -----------------------------------------------------------------------------------


@with_client
def run_create_token(client: Client, arguments: CreateTokenArguments, console: Console) -> Result:
    lasts_s = _whole_seconds(arguments.lasts)
    made = client.users.tokens.create(arguments.name, user=arguments.owner or "", lasts_s=lasts_s)
    _warn_of_early_expiry(made, lasts_s or _LASTS_S, console)
    return Result(made, made.text)


@with_client
def run_rotate_token(client: Client, arguments: RotateTokenArguments, console: Console) -> Result:
    former = _find_token(client, arguments.token, arguments.owner)
    lasts_s = _whole_seconds(arguments.lasts)
    overlap_s = round(arguments.overlap or 0)
    made = client.users.tokens.rotate(former.id, overlap_s=overlap_s, lasts_s=lasts_s or 0)
    if former.has_two_secrets and overlap_s:
        console.warn(f"kvorum: {_ONE_FORMER}")
    _warn_of_early_expiry(made, lasts_s or former.ends_in_s or inf, console)
    return Result(made, made.text)


@with_client
def run_list_tokens(client: Client, arguments: ListTokensArguments, _console: Console) -> Result:
    tokens = _tokens(client, arguments.owner)
    ids = "\n".join(token.id for token in tokens)
    return Result({"tokens": tokens}, token_table(tokens), raw=ids)


@with_client
def run_revoke_token(client: Client, arguments: RevokeTokenArguments, _console: Console) -> Result:
    if bool(arguments.token or arguments.owner) == arguments.all:
        raise InvalidOption("give a TOKEN, --for USER or both, or else --all")
    tokens = client.users.tokens
    if arguments.token:
        done = tokens.revoke(_find_token(client, arguments.token, arguments.owner).id)
    else:
        done = tokens.revoke_all(arguments.owner or "", everybody=arguments.all)
    text = f"revoked {done.ended} tokens" if (done.ended or 0) > 1 else "revoked"
    return Result(done, text)


def _find_token(client: Client, word: str, owner: str | None) -> Token:
    """Return the token with this ID, or else the only one with this name."""
    tokens = _tokens(client, owner)
    found = [token for token in tokens if token.id == word]
    found = found or [token for token in tokens if token.name == word]
    if not found:  # The word is not shown, because it may be the token's secret.
        hint = "Run `kvorum token list` to see the existing tokens."
        raise CommandFailed(Exit.NOT_FOUND, "token not found by that name or ID", hint=hint)
    if len(found) > 1:
        listed = ", ".join(f"{token.id} of {token.user}" for token in found[:LISTED_MAX])
        raise InvalidOption(
            printable(f"{len(found)} tokens have the name {word}: {listed}. Nothing was changed"),
            hint="Give the ID, or add --for USER.",
        )
    return found[0]


def _whole_seconds(seconds: float | None) -> int | None:
    return max(1, round(seconds)) if seconds else None


def _tokens(client: Client, owner: str | None = None) -> Sequence[Token]:
    """Return the tokens of ``owner``, or else all that the caller may list."""
    me = None if owner else _restricted(client)
    return client.users.tokens.list(me.user if me else owner or "")


def _warn_of_early_expiry(made: NewToken, asked_s: float, console: Console) -> None:
    """Warn if a token expires earlier than requested. ``asked_s`` is infinite for no expiry."""
    if made.ends_in_s is not None and made.ends_in_s < asked_s - _SPARE_S:
        asked = "never" if asked_s == inf else f"in {_time(asked_s)}"
        console.warn(
            f"kvorum: the token expires in {_time(made.ends_in_s)}, not {asked}: it cannot outlive "
            "the token or certificate that was used to create or rotate it"
        )


# --- Helpers ---------------------------------------------------------------------------------


def _restricted(client: Client) -> Me | None:
    """Return the caller if it may see only its own user, roles and tokens."""
    me = client.users.me()
    return me if me.user and "root" not in me.roles else None


def _named_user(client: Client, arguments: OwnUserArguments) -> str:
    name = client.users.me().user or None if arguments.name is None else arguments.name
    if name is None:
        raise InvalidOption("give a user NAME: this command is not authenticated as a user")
    return name


def _own_password_file(user: str, connection: Connection) -> str | None:
    """Return the user's password file, unless the command authenticates with that file."""
    return None if connection.user else password_file_of(user, connection)


def _needs_current_password(client: Client, name: str, connection: Connection) -> bool:
    """Return whether a password change needs the current password.

    It does when a non-root user who authenticated by token or certificate changes their own.
    """
    if not connection.token_file and (connection.user or connection.socket_file):
        return False
    own = client.users.me()
    if own.user != name or "root" in own.roles:
        return False
    if not client.users.show(own.user).has_password:
        raise ToolError(f"{own.user} has no password yet; only root can set the first one")
    return True


# --- login and logout ------------------------------------------------------------------------


@reports_errors
def run_login(arguments: LoginArguments, console: Console) -> None:
    """Exchange a password for a token, and save the token for later commands."""
    user = arguments.name or arguments.connection.user
    if not user:
        raise InvalidOption("a user name is required: kvorum login NAME")
    file = None if arguments.password_stdin else password_file_of(user, arguments.connection)
    password = PasswordReader(console, password_stdin=arguments.password_stdin).existing(user, file)
    with Client(**connection_of(arguments.connection)) as client:
        token = client.users.tokens.login(user, password, name="kvorum login")
    logins = Logins()
    logins.keep(arguments.connection.endpoints, token.text, arguments.connection.cert_file)
    if logins.problem:
        console.warn(f"warning: {logins.problem}. It was replaced, and now has only this login")
    console.say(f"logged in as {user}")
    other = arguments.connection.password_owner
    if other not in (None, user) and not arguments.connection.token_file:
        console.warn(f"kvorum: commands will run as {other} until you unset KVORUM_USER")


@reports_errors
def run_logout(arguments: ClientArguments, console: Console) -> None:
    """Revoke and delete the saved token. Succeed even if it has already expired."""
    logins = Logins()
    if logins.problem:
        raise ToolError(
            f"{logins.problem}. No token was revoked",
            hint="Log out as the file's owner, or delete it and use `kvorum token revoke`.",
        )
    token = logins.token(arguments.connection.endpoints)
    if token:
        options = connection_of(arguments.connection) | {"token": token}
        with Client(**options) as client, suppress(Refused):
            client.users.tokens.logout()
        logins.keep(arguments.connection.endpoints, "")
    console.say("logged out" if token else "not logged in")
