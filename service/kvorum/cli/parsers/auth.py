"""Arguments and help of the commands for logins, users, roles, tokens and certificates."""

from functools import partial
from pathlib import Path

from kvorum.cli.parsers.common import Arguments, Commands, Declarations, number

# --- Authentication --------------------------------------------------------------------------

LOGIN = """\
Log in with a password and save a token, so that later commands to the same endpoints do not need
--user. NAME defaults to --user or KVORUM_USER. The password is read from KVORUM_PASSWORD_FILE, from
the first line of standard input, or from a prompt.

examples:
  kvorum login ann
  kvorum login ann < password.txt
  kvorum login ann --endpoint https://node1:8081
"""

LOGOUT = """\
Revoke and delete the token saved by `kvorum login`.

examples:
  kvorum logout
"""

WHOAMI = """\
Show the user that commands run as, with its roles and permissions.

examples:
  kvorum whoami
  kvorum whoami --token-file shop.token -o raw    # only the name
"""

AUTH = """\
Enable or disable authentication, or set up applications from a file. While authentication is
disabled, clients that need no credentials, such as those on a node's machine, have full access.

examples:
  kvorum user add root --role root
  kvorum auth enable --optional      # record the clients that would be rejected
  kvorum auth status --user root     # list the clients that would be rejected
  kvorum auth enable --user root
"""

APPLY = """\
Create, change and delete users and roles so that they match the applications in a YAML file. Only
what a file of the same name created is changed or deleted. A file without a name removes no user.
Requires the role root. See docs/how-to/connect-an-application.md for all fields.

  name: web-team
  applications:
    shop: {serviceAccount: shop/web, readWrite: [shop/], read: [shared/], locks: true}
    billing: {passwordFile: billing.password, readWrite: [billing/]}

examples:
  kvorum auth apply applications.yaml --dry-run
  kvorum auth apply applications.yaml --user root
"""

USER = """\
Manage users. Passwords are prompted for, or read from a file or a pipe.

examples:
  kvorum user add ann --role jobs
  kvorum user passwd ann < password.txt
  kvorum user grant ann kvorum:operator
  kvorum user list
"""

ROLE = """\
Manage roles. A role grants read or write permission on keys, prefixes or ranges.

examples:
  kvorum role add jobs
  kvorum role grant jobs both --prefix jobs/ --with-locks
  kvorum role grant jobs read config/limits
  kvorum role grant jobs read --start a --end m
  kvorum role get jobs
"""

TOKEN = """\
Manage API tokens, which applications use to authenticate without a password.

examples:
  kvorum token create backup --for jobs > token.txt
  kvorum token rotate backup --for jobs --overlap 1d
  kvorum token revoke --all
"""

ENABLE = """\
Enable authentication. This requires root's password, which is read from KVORUM_PASSWORD_FILE, from
a prompt, or without a terminal from the first line of standard input.

examples:
  kvorum auth enable --optional
  kvorum auth enable --user root
"""

ADD_USER = """\
Add a user. On a terminal, the password is prompted for. Otherwise redirect a file with one line
to standard input, or pass --password-stdin to read that line from a pipe.

examples:
  kvorum user add ann --role jobs
  kvorum user add ann --role jobs < password.txt
  pass show kvorum/ann | head -n 1 | kvorum user add ann --password-stdin
"""

PASSWD = """\
Change a user's password. The new one is read as in `kvorum user add`. To change your own while
authenticated by token or certificate, give the current password first, in KVORUM_PASSWORD_FILE or
on a line before the new one.

examples:
  kvorum user passwd ann
  kvorum user passwd ann < password.txt
"""

_ROLE_NAME, _TOKEN_ID = "role name", "name or ID of the token"
_PASSWORD_STDIN = "read the password from a pipe on standard input"


def _add_auth_commands(commands: Commands) -> None:
    summary = "log in and save a token for later commands"
    commands.client("login", summary, LOGIN, ".auth.commands:run_login").add("[NAME]", "user name")
    commands.client(
        "logout", "log out and delete the saved token", LOGOUT, ".auth.commands:run_logout"
    )
    commands.client(
        "whoami", "show your user, roles and permissions", WHOAMI, ".auth.commands:run_whoami"
    )
    auth = commands.group("auth", "enable or disable authentication, and set up applications", AUTH)
    command = partial(_command, auth)
    summary = "enable authentication (requires root's password)"
    enable = auth.client("enable", summary, ENABLE, ".auth.commands:run_enable")
    enable.flag("--optional", "do not enforce it yet, but record the clients that it would reject")
    command("auth disable", "disable authentication", ".auth.commands:run_disable")
    summary = "show the authentication mode and the clients that would be rejected"
    command("auth status", summary, ".auth.commands:run_status")
    apply = auth.client(
        "apply", "make users and roles match a file", APPLY, ".auth.apply:run_apply"
    )
    apply.add("FILE", "YAML file with the applications, or - for standard input")
    apply.flag("--dry-run", "print the changes without making them")
    apply.flag(
        "--remove-unlisted", "for the cluster's only file without a name: let it remove users"
    )
    _add_user(commands.group("user", "manage users", USER))
    _add_role(commands.group("role", "manage roles and their permissions", ROLE))
    _add_token(commands.group("token", "manage API tokens", TOKEN))


def _add_user(of: Commands) -> None:
    named = partial(_command, of, named="user name")
    new = of.client("add", "add a user", ADD_USER, ".auth.commands:run_add_user")
    new.add("NAME", "user name")
    new.repeated("--role ROLE", "grant this role (repeatable)")
    password = new.one_of()
    password.flag("--password-stdin", _PASSWORD_STDIN)
    password.flag("--no-password", "add a user that authenticates only by token or certificate")
    named(
        "user delete ann", "delete a user and the user's tokens", ".auth.commands:run_delete_user"
    )
    passwd = of.client(
        "passwd", "change a user's password", PASSWD, ".auth.commands:run_set_password"
    )
    passwd.flag("--password-stdin", _PASSWORD_STDIN)
    _command(
        of,
        "user list",
        "list users (all for root, otherwise yourself)",
        ".auth.commands:run_list_users",
    )
    for own in (
        passwd,
        _command(of, "user get ann", "show a user", ".auth.commands:run_show_user"),
    ):
        own.add("[NAME]", "user name (default: you)")
    grant = named(
        "user grant ann kvorum:operator", "grant a role to a user", ".auth.commands:run_grant_role"
    )
    grant.add("ROLE", _ROLE_NAME)
    revoke = named(
        "user revoke ann jobs", "revoke a role from a user", ".auth.commands:run_revoke_role"
    )
    revoke.add("ROLE", _ROLE_NAME)


def _add_role(of: Commands) -> None:
    named = partial(_command, of, named=_ROLE_NAME)
    named("role add jobs", "add a role", ".auth.commands:run_add_role")
    named(
        "role delete jobs",
        "delete a role and revoke it from all users",
        ".auth.commands:run_delete_role",
    )
    _command(
        of,
        "role list",
        "list roles (all for root, otherwise your own)",
        ".auth.commands:run_list_roles",
    )
    named("role get jobs", "show a role", ".auth.commands:run_show_role")
    example = "role grant jobs both --prefix jobs/ --with-locks"
    grant = named(example, "grant a permission to a role", ".auth.commands:run_grant_permission")
    grant.parser.add_argument("access", choices=("read", "write", "both"), help="type of access")
    example = "role revoke jobs --prefix jobs/"
    for change in (
        grant,
        named(example, "revoke a permission from a role", ".auth.commands:run_revoke_permission"),
    ):
        keys = change.one_of()
        keys.add("[KEY]", "a single key")
        keys.add(
            "--prefix TEXT", "all keys with this prefix; in a grant, it must end in a separator"
        )
        keys.flag("--all", "every key")
        keys.add("--start KEY", "first key of a range")
        change.add("--end KEY", "end of a range (exclusive)")
        summary = "with --prefix: include the locks and elections whose names start with it"
        change.flag("--with-locks", summary)


def _add_token(of: Commands) -> None:
    def add_owner(command: Arguments, summary: str) -> None:
        command.add("--for USER", summary, dest="owner")

    example = "token create nightly --for ann --lasts 30d"
    create = _command(of, example, "create a token and print it", ".auth.commands:run_create_token")
    create.add("NAME", "label that describes the token's purpose")
    add_owner(create, "owner of the token (default: you)")
    create.duration("--lasts TIME", "lifetime of the token (default: 90d)")
    show = _command(
        of,
        "token list --for ann",
        "list tokens, without their secrets",
        ".auth.commands:run_list_tokens",
    )
    add_owner(show, "list only this user's tokens (default: all for root, otherwise your own)")
    revoke = _command(
        of, "token revoke backup --for jobs", "revoke tokens", ".auth.commands:run_revoke_token"
    )
    revoke.add("[TOKEN]", _TOKEN_ID)
    add_owner(revoke, "owner of TOKEN; without TOKEN, revoke all tokens of this user")
    revoke.flag("--all", "revoke all tokens of all users")
    example = "token rotate backup --for jobs --overlap 1d"
    rotate = _command(
        of,
        example,
        "replace a token's secret and print the new one",
        ".auth.commands:run_rotate_token",
    )
    rotate.add("TOKEN", _TOKEN_ID)
    add_owner(rotate, "owner of TOKEN, if several users have a token of that name")
    rotate.duration(
        "--overlap TIME",
        "keep the previous secret valid for this long; any older secret is revoked immediately",
    )
    rotate.duration("--lasts TIME", "new lifetime, counted from now (default: unchanged)")


def _command(of: Commands, example: str, summary: str, run: str, named: str = "") -> Arguments:
    """Add the subcommand that an example such as "user add ann" runs.

    If ``named`` is given, the command takes a NAME argument with that help text.
    """
    about = f"{summary[0].upper()}{summary[1:]}.\n\nexamples:\n  kvorum {example}\n"
    command = of.client(example.split()[1], summary, about, run)
    if named:
        command.add("NAME", named)
    return command


# --- Certificates ----------------------------------------------------------------------------

CERTS = """\
Create TLS certificates for a test or a small installation: a CA (ca.crt, ca.key) and a node
certificate (tls.crt, tls.key), which all nodes can share. Keep the keys secret: anyone who has
ca.key can impersonate a node.

Run the command again to renew the certificate with the same CA and hosts. Running nodes reload it
automatically. To add a host, pass --host with the new one and all that the certificate has. To drop
a host, or to make one certificate for each machine, first move tls.crt and tls.key away.

With --user, create client certificates instead. They are signed by a separate CA, users-ca.crt,
which you configure as the nodes' TLS_CLIENT_CA_FILE.

examples:
  kvorum certs                                  # for localhost and this host's name, in certs/
  kvorum certs --host kv1.example,kv2.example   # copy tls.crt, tls.key and ca.crt to the nodes
  kvorum certs --user alice                     # alice.crt, alice.key
"""


def _add_certs(commands: Commands) -> None:
    certs = commands.local("certs", "create TLS certificates", CERTS, ".auth.certs:run_certs")
    summary = "output directory (default: certs)"
    certs.add("[DIR]", summary, dest="directory", type=Path, default="certs")
    certs.repeated(
        "--host NAME,…",
        "host names and IP addresses that clients and peers use to reach the nodes; "
        "wildcards (*.example.com) are allowed",
    )
    certs.repeated("--user NAME", "create a client certificate for this user (repeatable)")
    days = number("number of days", 1, 3650)
    certs.add("--days N", "validity in days (default: 365)", type=days, default=365)


DECLARATIONS: Declarations = {
    "login": _add_auth_commands,
    "logout": _add_auth_commands,
    "whoami": _add_auth_commands,
    "auth": _add_auth_commands,
    "user": _add_auth_commands,
    "role": _add_auth_commands,
    "token": _add_auth_commands,
    "certs": _add_certs,
}
