"""`kvorum auth|user|role|token …`, from arguments to exit code."""

from argparse import Namespace
from collections.abc import Sequence
from contextlib import suppress
from math import inf
from typing import TypedDict

from kvorum.cli.console import Console, Exit
from kvorum.cli.credentials import Logins, asked_password, first_line, password_file_of, password_of
from kvorum.cli.errors import CommandFailed, failed, wrong_usage
from kvorum.cli.output import columns, counted, json_block, printable
from kvorum.cli.session import asks, reports_errors, timeout_of
from kvorum.client import Client
from kvorum.client.errors import Refused
from kvorum.client.model import NewToken, Permission, Role, Token, User, UsersMode, Visitor

# --- words:
# What the commands about users print for people.

_MODES = {
    "off": "users do not count: everybody may do everything",
    "optional": "users are optional: everybody is served, and noted here if that would end",
    "on": "users count",
}
_DAY_S = 86_400


def status_text(found: UsersMode) -> str:
    """Whether users count; if they are optional, who would be refused."""
    lines = [f"{_MODES[found.mode]} ({counted(found.users, 'user')})"]
    if found.has_open_peers and found.mode != "off":
        lines.append("whoever reaches the port of the nodes among each other gets around them")
    if found.visitors:
        rows = [("USER", "ADDRESS", "REQUESTS", "LAST", "REASON")]
        rows += [
            (one.user or "-", one.address or "-", str(one.requests), _seen(one), one.reason)
            for one in found.visitors
        ]
        lines += ["", *columns(rows)]
    return "\n".join(lines)


def _seen(visitor: Visitor) -> str:
    return "-" if visitor.last_seen_s is None else f"{_time(visitor.last_seen_s)} ago"


def user_table(users: Sequence[User]) -> str:
    rows = [("NAME", "PASSWORD", "ROLES")]
    rows += [
        (user.name, "yes" if user.has_password else "no", ", ".join(user.roles)) for user in users
    ]
    return "\n".join(columns(rows))


def role_table(roles: Sequence[Role]) -> str:
    rows = [("NAME", "MAY")]
    rows += [(role.name, "; ".join(_permissions(role))) for role in roles]
    return "\n".join(columns(rows))


def role_text(role: Role) -> str:
    return "\n".join((printable(role.name), *(f"  {line}" for line in _permissions(role))))


def _permissions(role: Role) -> list[str]:
    if role.is_fixed:
        return ["comes with kvorum"]
    return [
        printable(f"{_VERBS[one.access]} {_describe_keys(one)}") for one in role.permissions
    ] or ["nothing yet"]


_VERBS = {"read": "read", "write": "write", "both": "read and write"}


def _describe_keys(permission: Permission) -> str:
    if permission.key is not None:
        return permission.key
    if permission.prefix is not None:
        return f"{permission.prefix}*" if permission.prefix else "all keys"
    end = "" if permission.end is None else f" up to {permission.end}"
    return f"from {permission.start}{end}"


def token_table(tokens: Sequence[Token]) -> str:
    rows = [("ID", "USER", "NAME", "ENDS IN", "LAST USED")]
    for token in tokens:
        ends = "never" if token.ends_in_s is None else _time(token.ends_in_s)
        used = "never" if token.unused_s is None else f"{_time(token.unused_s)} ago"
        rows.append((token.id, token.user, token.name, ends, used))
    return "\n".join(columns(rows))


def shorter_text(ends_in_s: float, asked_s: float) -> str:
    """``asked_s`` is infinite for a token that was to last until it is revoked."""
    asked = "never" if asked_s == inf else f"in {_time(asked_s)}"
    return (
        f"the token ends in {_time(ends_in_s)}, not {asked}: one that is made or renewed by means "
        "of another token or of a certificate ends no later than that"
    )


def _time(seconds: float) -> str:
    for unit, size in (("d", _DAY_S), ("h", 3600), ("m", 60)):
        if seconds >= size:
            return f"{seconds // size:.0f}{unit}"
    return f"{seconds:.0f}s"


# --- commands

_OPEN_PEERS = (
    "nothing was changed: whoever reaches the port of the nodes among each other would get around "
    "all users. Set PEER_TLS_MODE=required, or a CLUSTER_SECRET_FILE without a line -, for all "
    "nodes; or, if only they can reach it, say --open-peers"
)
_ONE_FORMER = (
    "the secret before the former one was still valid, and has ended now: a token keeps one former "
    "secret at most. Programs that still have that one need the new one"
)
_LASTS_S = 90 * 86_400
"""Of a token, unless somebody says otherwise."""
_SPARE_S = 60
"""So much sooner a token may end without a word: requests take their time."""
_CURRENT_FIRST = (
    ": it takes two lines, the current password first, since you came by a token or certificate"
)


# --- whether users count -------------------------------------------------------------------


@asks
def run_enable(client: Client, arguments: Namespace, console: Console) -> int:
    if arguments.optional:
        text = "users are optional: `kvorum auth status` shows who would be refused"
        return _done(client.users.set_mode("optional"), arguments, console, text)
    if not arguments.open_peers and client.users.mode().has_open_peers:
        raise failed(_OPEN_PEERS)
    password = arguments.password if arguments.as_user == "root" else None
    password = password or _password(arguments, console, "root")
    done = client.users.set_mode("on", root_password=password)
    return _done(done, arguments, console, "users count now")


@asks
def run_disable(client: Client, arguments: Namespace, console: Console) -> int:
    text = "users do not count any more: everybody may do anything"
    return _done(client.users.set_mode("off"), arguments, console, text)


@asks
def run_status(client: Client, arguments: Namespace, console: Console) -> int:
    found = client.users.mode()
    return _done(found, arguments, console, status_text(found), raw=found.mode)


# --- users ---------------------------------------------------------------------------------


@asks
def run_add_user(client: Client, arguments: Namespace, console: Console) -> int:
    password = None if arguments.no_password else _new_password(arguments, console)
    added = client.users.add(arguments.name, password, roles=arguments.role)
    return _done(added, arguments, console, f"added user {arguments.name}")


@asks
def run_delete_user(client: Client, arguments: Namespace, console: Console) -> int:
    deleted = client.users.delete(arguments.name)
    return _done(deleted, arguments, console, f"deleted user {arguments.name}")


@asks
def run_set_password(client: Client, arguments: Namespace, console: Console) -> int:
    name, current = arguments.name, None
    if _needs_current_password(client, arguments):
        current = _password(arguments, console, name)
    password = _new_password(arguments, console, _CURRENT_FIRST if current else "")
    done = client.users.set_password(name, password, current_password=current)
    return _done(done, arguments, console, f"{name} has a new password, and has to sign in again")


@asks
def run_list_users(client: Client, arguments: Namespace, console: Console) -> int:
    users = client.users.list()
    names = "\n".join(user.name for user in users)
    return _done({"users": users}, arguments, console, user_table(users), raw=names)


@asks
def run_show_user(client: Client, arguments: Namespace, console: Console) -> int:
    user = client.users.show(arguments.name)
    return _done(user, arguments, console, user_table([user]), raw="\n".join(user.roles))


@asks
def run_grant_role(client: Client, arguments: Namespace, console: Console) -> int:
    done = client.users.grant(arguments.name, arguments.role)
    return _done(done, arguments, console, f"{arguments.name} has the role {arguments.role}")


@asks
def run_revoke_role(client: Client, arguments: Namespace, console: Console) -> int:
    done = client.users.revoke(arguments.name, arguments.role)
    return _done(done, arguments, console, f"{arguments.name} lacks the role {arguments.role} now")


# --- roles ---------------------------------------------------------------------------------


@asks
def run_add_role(client: Client, arguments: Namespace, console: Console) -> int:
    added = client.users.roles.add(arguments.name)
    return _done(added, arguments, console, f"added role {arguments.name}")


@asks
def run_delete_role(client: Client, arguments: Namespace, console: Console) -> int:
    deleted = client.users.roles.delete(arguments.name)
    return _done(deleted, arguments, console, f"deleted role {arguments.name}")


@asks
def run_list_roles(client: Client, arguments: Namespace, console: Console) -> int:
    roles = client.users.roles.list()
    names = "\n".join(role.name for role in roles)
    return _done({"roles": roles}, arguments, console, role_table(roles), raw=names)


@asks
def run_show_role(client: Client, arguments: Namespace, console: Console) -> int:
    role = client.users.roles.show(arguments.name)
    return _done(role, arguments, console, role_text(role))


@asks
def run_grant_permission(client: Client, arguments: Namespace, console: Console) -> int:
    role = client.users.roles.grant(arguments.name, arguments.access, **_keys(arguments))
    return _done(role, arguments, console, role_text(role))


@asks
def run_revoke_permission(client: Client, arguments: Namespace, console: Console) -> int:
    role = client.users.roles.revoke(arguments.name, **_keys(arguments))
    return _done(role, arguments, console, role_text(role))


class _Keys(TypedDict):
    key: str | None
    prefix: str | None
    start: str | None
    end: str | None


def _keys(arguments: Namespace) -> _Keys:
    if arguments.end is not None and arguments.start is None:
        raise wrong_usage("--end goes with --start")
    return _Keys(
        key=arguments.key, prefix=arguments.prefix, start=arguments.start, end=arguments.end
    )


# --- tokens --------------------------------------------------------------------------------


@asks
def run_create_token(client: Client, arguments: Namespace, console: Console) -> int:
    lasts_s = _whole_seconds(arguments.lasts)
    made = client.users.tokens.create(arguments.name, user=arguments.owner or "", lasts_s=lasts_s)
    _warn_of_end(made, lasts_s or _LASTS_S, console)
    return _done(made, arguments, console, made.text)


@asks
def run_rotate_token(client: Client, arguments: Namespace, console: Console) -> int:
    former, lasts_s = _token(client, arguments.id), _whole_seconds(arguments.lasts)
    overlap_s = round(arguments.overlap or 0)
    made = client.users.tokens.rotate(arguments.id, overlap_s=overlap_s, lasts_s=lasts_s or 0)
    if former is not None:
        if former.has_two_secrets and overlap_s:
            console.warn(f"kvorum: {_ONE_FORMER}")
        _warn_of_end(made, lasts_s or former.ends_in_s or inf, console)
    return _done(made, arguments, console, made.text)


@asks
def run_list_tokens(client: Client, arguments: Namespace, console: Console) -> int:
    tokens = client.users.tokens.list(arguments.owner or "")
    ids = "\n".join(token.id for token in tokens)
    return _done({"tokens": tokens}, arguments, console, token_table(tokens), raw=ids)


@asks
def run_revoke_token(client: Client, arguments: Namespace, console: Console) -> int:
    if sum(map(bool, (arguments.id, arguments.owner, arguments.all))) != 1:
        raise wrong_usage("say which tokens end: an ID, --for USER, or --all")
    tokens = client.users.tokens
    if not arguments.id:
        done = tokens.revoke_all(arguments.owner or "", everybody=arguments.all)
        return _done(done, arguments, console, "ended")
    done = tokens.revoke(arguments.id)
    if done.ended == 0:
        hint = "`kvorum token list` shows those that there are."
        raise CommandFailed(Exit.NOT_FOUND, f"there is no token {arguments.id}", hint=hint)
    text = "ended" if done.ended else "there is no such token any more"
    return _done(done, arguments, console, text)


def _whole_seconds(seconds: float | None) -> int | None:
    return max(1, round(seconds)) if seconds else None


def _token(client: Client, token_id: str) -> Token | None:
    """As it is now, if there is one that the user may see."""
    own = client.users.me()
    tokens = client.users.tokens.list("" if "root" in own.roles else own.user)
    return next((token for token in tokens if token.id == token_id), None)


def _warn_of_end(made: NewToken, asked_s: float, console: Console) -> None:
    """If it comes sooner than the user thinks."""
    if made.ends_in_s is not None and made.ends_in_s < asked_s - _SPARE_S:
        console.warn(f"kvorum: {shorter_text(made.ends_in_s, asked_s)}")


# --- parts ---------------------------------------------------------------------------------


def _done(
    result: object, arguments: Namespace, console: Console, text: str, *, raw: str | None = None
) -> int:
    """``raw`` None: like ``text``."""
    console.answer(
        arguments.output, json=json_block(result), raw=text if raw is None else raw, text=text
    )
    return Exit.DONE


def _needs_current_password(client: Client, arguments: Namespace) -> bool:
    """Whether somebody who came by a token or certificate changes their own, and is not root."""
    if not arguments.token_file and (arguments.as_user or arguments.socket_file):
        return False
    own = client.users.me()
    if own.user != arguments.name or "root" in own.roles:
        return False
    if not client.users.show(own.user).has_password:
        raise failed(f"{own.user} has no password yet: the first one has to be set by root")
    return True


def _password(arguments: Namespace, console: Console, user: str) -> str:
    """Of somebody who is there: from a file, from standard input, or typed."""
    if not arguments.as_user and (file := password_file_of(user, arguments)):
        return first_line(file)
    if console.stdin.isatty():
        return asked_password(f"Password of {user}: ")
    return _line(console)


def _new_password(arguments: Namespace, console: Console, advice: str = "") -> str:
    """From standard input, or typed twice; ``advice`` for who gave too little."""
    if not console.stdin.isatty():
        return _line(console, advice)
    password = asked_password(f"New password of {arguments.name}: ")
    if asked_password("The same again: ") != password:
        raise wrong_usage("these were two different passwords; nothing was changed")
    return password


def _line(console: Console, advice: str = "") -> str:
    """Read as :func:`first_line` reads a file: a program may sign in with the same one."""
    try:
        password = console.stdin.buffer.readline().decode("utf-8-sig").rstrip("\r\n")
    except UnicodeDecodeError as error:
        raise wrong_usage("the password is not UTF-8; nothing was changed") from error
    if not password:
        raise wrong_usage(f"standard input holds no password{advice}; nothing was changed")
    return password


# --- login:
# `kvorum login` and `kvorum logout`.


@reports_errors
def run_login(arguments: Namespace, console: Console) -> int:
    """DONE once the token is kept."""
    user = arguments.name or arguments.as_user
    if not user:
        raise wrong_usage("who are you? kvorum login NAME")
    password = password_of(user, arguments)
    with _client(arguments) as client:
        token = client.users.tokens.login(user, password, name="kvorum login")
    Logins().keep(arguments.endpoint, token.text, arguments.cert_file)
    console.say(f"signed in as {user}")
    other = arguments.password_owner
    if other not in (None, "", user) and not arguments.token_file:
        console.warn(f"kvorum: commands go on as {other} until you unset KVORUM_USER")
    return Exit.DONE


@reports_errors
def run_logout(arguments: Namespace, console: Console) -> int:
    """DONE, also if the token had ended by itself."""
    logins = Logins()
    token = logins.token(arguments.endpoint)
    if token:
        with _client(arguments, token) as client, suppress(Refused):
            client.users.tokens.logout()
        logins.keep(arguments.endpoint, "")
    console.say("signed out" if token else "nobody was signed in here")
    return Exit.DONE


def _client(arguments: Namespace, token: str = "") -> Client:
    return Client(
        arguments.endpoint,
        timeout_s=timeout_of(arguments),
        ca_file=arguments.cacert,
        cert_file=arguments.cert_file,
        key_file=arguments.key_file,
        token=token,
    )
