"""Arguments and help of the commands for logins, users, roles, tokens and certificates."""

from pathlib import Path

from kvorum.cli.declarations import Argument, duration, flag, number, optional, repeated, required
from kvorum.cli.parsers.common import ClientArguments, Command, CommandArguments, Commands
from kvorum.client.model import Access

# --- Authentication --------------------------------------------------------------------------

LOGIN = """\
Log in with a password and save a token, so that later commands to the same endpoints do not need
--user. NAME defaults to --user or KVORUM_USER. The password is read from KVORUM_PASSWORD_FILE, from
a prompt, from a file on standard input, or with --password-stdin from a pipe.

examples:
  kvorum login ann
  kvorum login ann < password.txt
  pass show kvorum/ann | kvorum login ann --password-stdin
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
what a file of the same name created is changed or deleted. Removing a user needs --remove-unlisted.
Requires the role root. See docs/reference/permissions.md for all fields.

  name: web-team
  applications:
    shop: {serviceAccount: shop/web, readWrite: [shop/], read: [shared/], locks: true}
    billing: {passwordFile: billing.password, readWrite: [billing/]}
    ann: {existing: true, read: [shop/]}  # only adds a role to another file's user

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
Manage roles. A role grants read or write permission on keys, prefixes or ranges. A grant replaces
the role's permission on exactly the same keys.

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
a prompt, from a file on standard input, or with --password-stdin from a pipe.

examples:
  kvorum auth enable --optional
  kvorum auth enable --user root
"""

ADD_USER = """\
Add a user. On a terminal, the password is prompted for. Otherwise redirect a file with one line
to standard input, or pass --password-stdin to read the first line of a pipe.

examples:
  kvorum user add ann --role jobs
  kvorum user add ann --role jobs < password.txt
  pass show kvorum/ann | kvorum user add ann --password-stdin
"""

PASSWD = """\
Change a user's password. The new one is read as in `kvorum user add`. To change your own while
authenticated by token or certificate, give the current password first, in KVORUM_PASSWORD_FILE or
on a line before the new one.

examples:
  kvorum user passwd ann
  kvorum user passwd ann < password.txt
"""

_PASSWORD_STDIN = "read the password from the first line of standard input"


def _brief(group: Commands, example: str, summary: str, run: str) -> Command:
    """Add the subcommand that an example such as "user add ann" runs. Its help has only these."""
    about = f"{summary[0].upper()}{summary[1:]}.\n\nexamples:\n  kvorum {example}\n"
    return group.add(example.split()[1], summary, about, f".auth.commands:{run}")


COMMANDS = Commands()


@COMMANDS.add(
    "login", "log in and save a token for later commands", LOGIN, ".auth.commands:run_login"
)
class LoginArguments(ClientArguments):
    name = optional("NAME", "user name")
    password_stdin = flag("--password-stdin", _PASSWORD_STDIN)


COMMANDS.add("logout", "log out and delete the saved token", LOGOUT, ".auth.commands:run_logout")
COMMANDS.add("whoami", "show your user, roles and permissions", WHOAMI, ".auth.commands:run_whoami")
_auth = COMMANDS.group("auth", "enable or disable authentication, and set up applications", AUTH)
_user = COMMANDS.group("user", "manage users", USER)
_role = COMMANDS.group("role", "manage roles and their permissions", ROLE)
_token = COMMANDS.group("token", "manage API tokens", TOKEN)


@_auth.add(
    "enable",
    "enable authentication (requires root's password)",
    ENABLE,
    ".auth.commands:run_enable",
)
class EnableArguments(ClientArguments):
    optional = flag(
        "--optional", "do not enforce it yet, but record the clients that it would reject"
    )
    password_stdin = flag("--password-stdin", _PASSWORD_STDIN)


_brief(_auth, "auth disable", "disable authentication", "run_disable")
_brief(
    _auth,
    "auth status",
    "show the authentication mode and the clients that would be rejected",
    "run_status",
)


@_auth.add("apply", "make users and roles match a file", APPLY, ".auth.apply:run_apply")
class ApplyArguments(ClientArguments):
    file = required("FILE", "YAML file with the applications, or - for standard input")
    dry_run = flag("--dry-run", "print the changes without making them")
    remove_unlisted = flag(
        "--remove-unlisted", "remove the users that this file has created and no longer lists"
    )


@_user.add("add", "add a user", ADD_USER, ".auth.commands:run_add_user")
class AddUserArguments(ClientArguments):
    name = required("NAME", "user name")
    role = repeated("--role ROLE", "grant this role (repeatable)")
    password_stdin = flag("--password-stdin", _PASSWORD_STDIN, one_of="password")
    no_password = flag(
        "--no-password",
        "add a user that authenticates only by token or certificate",
        one_of="password",
    )


@_brief(_user, "user delete ann", "delete a user and the user's tokens", "run_delete_user")
class UserArguments(ClientArguments):
    name = required("NAME", "user name")


class OwnUserArguments(ClientArguments):
    name = optional("NAME", "user name (default: you)")


@_user.add("passwd", "change a user's password", PASSWD, ".auth.commands:run_set_password")
class SetPasswordArguments(OwnUserArguments):
    password_stdin = flag("--password-stdin", _PASSWORD_STDIN)


_brief(_user, "user list", "list users (all for root, otherwise yourself)", "run_list_users")
_brief(_user, "user get ann", "show a user", "run_show_user")(OwnUserArguments)


@_brief(_user, "user grant ann kvorum:operator", "grant a role to a user", "run_grant_role")
@_brief(_user, "user revoke ann jobs", "revoke a role from a user", "run_revoke_role")
class UserRoleArguments(ClientArguments):
    name = required("NAME", "user name")
    role = required("ROLE", "role name")


@_brief(_role, "role add jobs", "add a role", "run_add_role")
@_brief(_role, "role delete jobs", "delete a role and revoke it from all users", "run_delete_role")
class RoleArguments(ClientArguments):
    name = required("NAME", "role name")


_brief(_role, "role list", "list roles (all for root, otherwise your own)", "run_list_roles")
_brief(_role, "role get jobs", "show a role", "run_show_role")(RoleArguments)


class PermissionArguments(ClientArguments):
    name = required("NAME", "role name")
    key = optional("KEY", "a single key", one_of="keys")
    prefix = optional(
        "--prefix TEXT",
        "all keys with this prefix; in a grant, it must end in a separator",
        one_of="keys",
    )
    all = flag("--all", "every key", one_of="keys")
    start = optional("--start KEY", "first key of a range", one_of="keys")
    end = optional("--end KEY", "end of a range (exclusive)")
    with_locks = flag(
        "--with-locks", "with --prefix: include the locks and elections whose names start with it"
    )


@_brief(
    _role,
    "role grant jobs both --prefix jobs/ --with-locks",
    "grant a permission to a role",
    "run_grant_permission",
)
class GrantPermissionArguments(PermissionArguments):
    name = required("NAME", "role name")
    access = Argument[Access]("", "type of access", choices=("read", "write", "both"))


_brief(
    _role,
    "role revoke jobs --prefix jobs/",
    "revoke a permission from a role",
    "run_revoke_permission",
)(PermissionArguments)


@_brief(
    _token,
    "token create nightly --for ann --lasts 30d",
    "create a token and print it",
    "run_create_token",
)
class CreateTokenArguments(ClientArguments):
    name = required("NAME", "label that describes the token's purpose")
    owner = optional("--for USER", "owner of the token (default: you)")
    lasts = duration("--lasts TIME", "lifetime of the token (default: 90d)")


@_brief(_token, "token list --for ann", "list tokens, without their secrets", "run_list_tokens")
class ListTokensArguments(ClientArguments):
    owner = optional(
        "--for USER", "list only this user's tokens (default: all for root, otherwise your own)"
    )


@_brief(_token, "token revoke backup --for jobs", "revoke tokens", "run_revoke_token")
class RevokeTokenArguments(ClientArguments):
    token = optional("TOKEN", "name or ID of the token")
    owner = optional("--for USER", "owner of TOKEN; without TOKEN, revoke all tokens of this user")
    all = flag("--all", "revoke all tokens of all users")


@_brief(
    _token,
    "token rotate backup --for jobs --overlap 1d",
    "replace a token's secret and print the new one",
    "run_rotate_token",
)
class RotateTokenArguments(ClientArguments):
    token = required("TOKEN", "name or ID of the token")
    owner = optional("--for USER", "owner of TOKEN, if several users have a token of that name")
    overlap = duration(
        "--overlap TIME",
        "keep the previous secret valid for this long; any older secret is revoked immediately",
    )
    lasts = duration("--lasts TIME", "new lifetime, counted from now (default: unchanged)")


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


@COMMANDS.add("certs", "create TLS certificates", CERTS, ".auth.certs:run_certs")
class CertsArguments(CommandArguments):
    directory = Argument[Path](
        "DIR", "output directory (default: certs)", nargs="?", type=Path, default="certs"
    )
    host = repeated(
        "--host NAME,…",
        "host names and IP addresses that clients and peers use to reach the nodes; "
        "wildcards (*.example.com) are allowed",
    )
    user = repeated("--user NAME", "create a client certificate for this user (repeatable)")
    days = optional(
        "--days N",
        "validity in days (default: 365)",
        type=number("number of days", 1, 3650),
        default=365,
    )
