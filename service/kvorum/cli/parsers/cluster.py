"""Arguments and help of the commands for authentication, membership, rollouts and health."""

from argparse import ArgumentParser, ArgumentTypeError
from pathlib import Path

from kvorum.cli.parsers.common import Commands, add_client_command, add_group, duration_s, non_empty
from kvorum.sizes import parse_size


def add_commands(commands: Commands) -> None:
    _add_auth_commands(commands)
    _add_member_commands(commands)
    _add_rollout_commands(commands)
    _add_health_commands(commands)
    _add_selftest(commands)


# --- Authentication --------------------------------------------------------------------------

LOGIN = """\
Log in with a password and save a token, so that later commands to the same endpoints do not need
--user. NAME defaults to --user or KVORUM_USER.

examples:
  kvorum login ann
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
Enable or disable authentication. While it is disabled, every client has full access.

examples:
  kvorum user add root --role root
  kvorum auth enable --optional      # allow all requests, but record violations
  kvorum auth status --user root     # list the clients that would be rejected
  kvorum auth enable --user root
"""

USER = """\
Manage users. Passwords are prompted for, or read from standard input. To change your own password
while authenticated by token or certificate, give the current password first.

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
  kvorum token rotate 9f86d081884c7d65 --overlap 1d
  kvorum token revoke --all
"""

_EXAMPLES = {
    "auth enable": "--optional",
    "user add": "ann --role jobs",
    "user delete": "ann",
    "user passwd": "ann",
    "user get": "ann",
    "user grant": "ann kvorum:operator",
    "user revoke": "ann jobs",
    "role add": "jobs",
    "role delete": "jobs",
    "role get": "jobs",
    "role grant": "jobs both --prefix jobs/ --with-locks",
    "role revoke": "jobs --prefix jobs/",
    "token create": "nightly --for ann --lasts 30d",
    "token list": "--for ann",
    "token revoke": "9f86d081884c7d65",
    "token rotate": "9f86d081884c7d65 --overlap 1d",
}
"""The example arguments shown in the help of each subcommand."""

_RUN_AUTH = ".auth:run_"
_USER_NAME, _ROLE_NAME = "user name", "role name"


def _add_auth_commands(commands: Commands) -> None:
    login = add_client_command(
        commands, "login", "log in and save a token for later commands", LOGIN, ".auth:run_login"
    )
    login.add_argument("name", nargs="?", metavar="NAME", help=_USER_NAME)
    add_client_command(
        commands, "logout", "log out and delete the saved token", LOGOUT, ".auth:run_logout"
    )
    add_client_command(
        commands, "whoami", "show your user, roles and permissions", WHOAMI, ".auth:run_whoami"
    )
    _add_auth(commands)
    _add_user(commands)
    _add_role(commands)
    _add_token(commands)


def _add_auth(commands: Commands) -> None:
    of = add_group(commands, "auth", "enable or disable authentication", AUTH)
    enable = _command(
        of, "auth enable", "enable authentication (requires root's password)", "enable"
    )
    enable.add_argument(
        "--optional",
        action="store_true",
        help="allow all requests, but record the clients that would be rejected",
    )
    enable.add_argument(
        "--open-peers",
        action="store_true",
        help="enable it even though the peer port is not authenticated",
    )
    _command(of, "auth disable", "disable authentication", "disable")
    _command(
        of,
        "auth status",
        "show the authentication mode and the clients that would be rejected",
        "status",
    )


def _add_user(commands: Commands) -> None:
    of = add_group(commands, "user", "manage users", USER)
    add = _command(of, "user add", "add a user", "add_user", _USER_NAME)
    add.add_argument(
        "--role", action="append", default=[], metavar="ROLE", help="grant this role (repeatable)"
    )
    add.add_argument(
        "--no-password",
        action="store_true",
        help="add a user that authenticates only by token or certificate",
    )
    _command(of, "user delete", "delete a user and the user's tokens", "delete_user", _USER_NAME)
    passwd = _command(of, "user passwd", "change a user's password", "set_password")
    _command(of, "user list", "list users (all for root, otherwise yourself)", "list_users")
    for own in (passwd, _command(of, "user get", "show a user", "show_user")):
        own.add_argument("name", nargs="?", metavar="NAME", help="user name (default: you)")
    for name, summary in (
        ("grant", "grant a role to a user"),
        ("revoke", "revoke a role from a user"),
    ):
        change = _command(of, f"user {name}", summary, f"{name}_role", _USER_NAME)
        change.add_argument("role", metavar="ROLE", help=_ROLE_NAME)


def _add_role(commands: Commands) -> None:
    of = add_group(commands, "role", "manage roles and their permissions", ROLE)
    _command(of, "role add", "add a role", "add_role", _ROLE_NAME)
    _command(
        of, "role delete", "delete a role and revoke it from all users", "delete_role", _ROLE_NAME
    )
    _command(of, "role list", "list roles (all for root, otherwise your own)", "list_roles")
    _command(of, "role get", "show a role", "show_role", _ROLE_NAME)
    grant = _command(
        of, "role grant", "grant a permission to a role", "grant_permission", _ROLE_NAME
    )
    grant.add_argument("access", choices=("read", "write", "both"), help="type of access")
    _add_keys(grant)
    revoke = _command(
        of, "role revoke", "revoke a permission from a role", "revoke_permission", _ROLE_NAME
    )
    _add_keys(revoke)


def _add_token(commands: Commands) -> None:
    of = add_group(commands, "token", "manage API tokens", TOKEN)
    create = _command(
        of,
        "token create",
        "create a token and print it",
        "create_token",
        "label that describes the token's purpose",
    )
    create.add_argument(
        "--for",
        dest="owner",
        type=non_empty,
        metavar="USER",
        help="owner of the token (default: you)",
    )
    create.add_argument(
        "--lasts", type=duration_s, metavar="TIME", help="lifetime of the token (default: 90d)"
    )
    listing = _command(of, "token list", "list tokens, without their secrets", "list_tokens")
    listing.add_argument(
        "--for",
        dest="owner",
        type=non_empty,
        metavar="USER",
        help="list only this user's tokens (default: all for root, otherwise your own)",
    )
    revoke = _command(of, "token revoke", "revoke tokens", "revoke_token")
    revoke.add_argument("id", nargs="?", metavar="ID", help="token ID, from `kvorum token list`")
    revoke.add_argument(
        "--for", dest="owner", type=non_empty, metavar="USER", help="revoke all tokens of this user"
    )
    revoke.add_argument("--all", action="store_true", help="revoke all tokens of all users")
    rotate = _command(
        of, "token rotate", "replace a token's secret and print the new one", "rotate_token"
    )
    rotate.add_argument("id", metavar="ID", help="token ID, from `kvorum token list`")
    rotate.add_argument(
        "--overlap",
        type=duration_s,
        metavar="TIME",
        help="keep the previous secret valid for this long; any older secret is revoked "
        "immediately",
    )
    rotate.add_argument(
        "--lasts",
        type=duration_s,
        metavar="TIME",
        help="new lifetime, counted from now (default: unchanged)",
    )


def _command(
    of: Commands, name: str, summary: str, function: str, named: str = ""
) -> ArgumentParser:
    """Add an authentication subcommand such as "user add", and return its parser.

    If ``named`` is given, the command takes a NAME argument with that help text.
    """
    example = f"  kvorum {name} {_EXAMPLES.get(name, '')}".rstrip()
    description = f"{summary[0].upper()}{summary[1:]}.\n\nexamples:\n{example}\n"
    own_name = name.rpartition(" ")[2]
    parser = add_client_command(of, own_name, summary, description, f"{_RUN_AUTH}{function}")
    if named:
        parser.add_argument("name", metavar="NAME", help=named)
    return parser


def _add_keys(parser: ArgumentParser) -> None:
    keys = parser.add_mutually_exclusive_group(required=True)
    keys.add_argument("key", nargs="?", metavar="KEY", help="a single key")
    keys.add_argument(
        "--prefix", metavar="TEXT", help='all keys with this prefix; "" selects every key'
    )
    keys.add_argument("--start", metavar="KEY", help="first key of a range")
    parser.add_argument(
        "--end", type=non_empty, metavar="KEY", help="with --start: end of the range (exclusive)"
    )
    parser.add_argument(
        "--with-locks",
        action="store_true",
        help="with --prefix: include the locks and elections whose names start with it",
    )


# --- Membership ------------------------------------------------------------------------------

MEMBER = """\
List and change the members of a running cluster. Any node forwards a change to the leader. Only
one change can be in progress at a time. See docs/how-to/manage-members.md for the full procedures.

examples:
  kvorum member list
  kvorum member add localhost:8006
  kvorum member promote localhost:8006
  kvorum member remove Node-3 --endpoint http://localhost:8082
"""

LIST = """\
List the members. Only the leader knows which members are active and how many log entries each is
behind (LAG), so its response is used if it is among the endpoints.

examples:
  kvorum member list
  kvorum member list --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum member list -o json
"""

ADD = """\
Add a node as a learner, which replicates the log but does not vote. Then start the node with
ADDRESS as its SELF_ADDRESS. A previously removed node moves its old data aside automatically.

examples:
  kvorum member add localhost:8006
"""

PROMOTE = """\
Promote a learner that has caught up to a voter.

examples:
  kvorum member promote localhost:8006
  kvorum member promote localhost:8006#1f
"""

REMOVE = """\
Remove a member permanently. Its node stops serving, and its ID cannot be reused. On a terminal,
the command asks for confirmation.

examples:
  kvorum member remove Node-3
  kvorum member remove localhost:8003 --yes
"""

TRANSFER = """\
Transfer leadership to another node, for example before maintenance. Without ID, the leader picks
the most up-to-date voter. A leader that receives SIGTERM does this automatically.

examples:
  kvorum transfer
  kvorum transfer Node-2
"""

_ANY_NAME = "ID, address or name (SELF_ID) of the member"
_RUN_MEMBERS = ".members:run_"


def _add_member_commands(commands: Commands) -> None:
    of = add_group(commands, "member", "list, add, promote and remove members", MEMBER)
    add_client_command(of, "list", "list the members", LIST, f"{_RUN_MEMBERS}list")
    add = add_client_command(of, "add", "add a node as a learner", ADD, f"{_RUN_MEMBERS}add")
    add.add_argument("address", metavar="ADDRESS", help="SELF_ADDRESS of the new node: host:port")
    promote = add_client_command(
        of, "promote", "promote a learner to a voter", PROMOTE, f"{_RUN_MEMBERS}promote"
    )
    promote.add_argument("id", metavar="ID", help=_ANY_NAME)
    remove = add_client_command(of, "remove", "remove a member", REMOVE, f"{_RUN_MEMBERS}remove")
    remove.add_argument("id", metavar="ID", help=_ANY_NAME)
    remove.add_argument("--yes", action="store_true", help="do not ask for confirmation")
    transfer = add_client_command(
        commands,
        "transfer",
        "transfer leadership to another node",
        TRANSFER,
        f"{_RUN_MEMBERS}transfer",
    )
    transfer.add_argument("id", nargs="?", metavar="ID", help=_ANY_NAME)


# --- Rollouts --------------------------------------------------------------------------------

ROLLOUT = """\
Update the cluster's membership before and after a StatefulSet is scaled or upgraded. The Helm
chart runs both steps as hooks; run them yourself around `kubectl scale`.

Node n has the SELF_ADDRESS given by --members, with {} replaced by n. Members at other addresses
are not changed. Read replicas are a separate set (--read-replicas, --read-members): they join
automatically, and surplus ones are removed.

Both steps are idempotent. After any failure, run the same command again.

examples:
  kvorum rollout before --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kubectl scale statefulset kv --replicas 5
  kvorum rollout after --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
"""

BEFORE = """\
Prepare the cluster for a restart or a change in the number of pods:
  1. Check that every remaining voter is active and has caught up (see --force).
  2. Transfer leadership to node 0, which a StatefulSet restarts last (see --no-lead).
  3. Drain and remove the members numbered --replicas or higher, highest first. A draining node
     reports that it is not ready, but still serves requests (see --drain).
  4. Add the nodes 0 to N-1 that are not members yet as learners, before their pods start.
A failed member can be removed as long as the others form a majority. The command fails, even with
--force, if its own release cannot read the cluster's data format.

exit codes: 0 the pods can be changed, 1 failed, 5 the cluster is unreachable or has no leader.

examples:
  kvorum rollout before --replicas 3 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kvorum rollout before --replicas 3 --members 'localhost:910{}' --no-lead
"""

AFTER = """\
Wait until nodes 0 to N-1 are running, and promote each learner as it catches up. A node that is
not a member is added first. The command exits when there is a leader and all nodes are voters
that have caught up.

exit codes: 0 done, 1 --timeout expired (the missing nodes are listed), 5 cluster unreachable.

examples:
  kvorum rollout after --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kvorum rollout after --replicas 5 --members 'localhost:910{}' --timeout 10m -o json
"""

_REST_PORT = 8081
_DRAIN_S = 10.0


def _add_rollout_commands(commands: Commands) -> None:
    of = add_group(
        commands, "rollout", "update membership when a StatefulSet is scaled or upgraded", ROLLOUT
    )
    before = add_client_command(
        of,
        "before",
        "prepare the cluster for a change of pods",
        BEFORE,
        ".rollout:run_before",
        timeout="60s",
        epilog="",
    )
    _add_options(before)
    before.add_argument(
        "--no-lead",
        action="store_true",
        help="do not transfer leadership unless the leader is being removed",
    )
    before.add_argument(
        "--force", action="store_true", help="continue even if a remaining voter is unhealthy"
    )
    before.add_argument(
        "--drain",
        type=_drain_s,
        default=_DRAIN_S,
        metavar="TIME",
        help="how long to wait for a Service or load balancer to stop using a node before it is "
        f"removed (default: {_DRAIN_S:g}s; with 0s, its clients may see errors)",
    )
    after = add_client_command(
        of,
        "after",
        "wait for the nodes and promote them to voters",
        AFTER,
        ".rollout:run_after",
        timeout="240s",
        epilog="",
    )
    _add_options(after)


def _drain_s(text: str) -> float:
    return 0.0 if text in ("0", "0s") else duration_s(text)


def _add_options(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--replicas", type=int, required=True, metavar="N", help="desired number of voters"
    )
    parser.add_argument(
        "--members",
        required=True,
        metavar="PATTERN",
        help="peer address (SELF_ADDRESS) of each node, with {} for its number",
    )
    parser.add_argument(
        "--read-replicas", type=int, metavar="N", help="desired number of read replicas"
    )
    parser.add_argument(
        "--read-members",
        metavar="PATTERN",
        help="peer addresses of the read replicas, as for --members",
    )
    parser.add_argument(
        "--rest-port",
        type=int,
        default=_REST_PORT,
        metavar="PORT",
        help="REST port used to contact the leader directly, at the host of its peer address "
        f"(default: {_REST_PORT})",
    )


# --- Health ----------------------------------------------------------------------------------

STATUS = """\
Show the health of the cluster and of each member. On a terminal, the table refreshes until Ctrl-C.
One endpoint is enough, because it reports on all members; list all of them to also check that
each is reachable from here. LAG is the number of log entries that a node is behind.

exit codes: 0 no alarms, 4 alarms (listed below the table), 5 no leader or no reachable node.

examples:
  kvorum status
  kvorum status --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum status --once
  kvorum status -o json | jq .alarms
"""

CHECK = """\
Benchmark a cluster and rate its disks, network and CPUs as FIT, SLOW or UNFIT. The check measures
sequential and concurrent puts, reads and watch latency. It writes temporary keys under `_check/`.
With --disk, it measures write and fsync latency in a directory instead, and needs no cluster.

Disk and CPU figures come from the nodes at the endpoints, so list every member. Do not use a
load-balanced address such as a Kubernetes Service.

exit codes: 4 if anything is UNFIT, otherwise 0. SLOW means that it works but adds latency.

examples:
  kvorum check --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum check --seconds 10 --writers 1,16,64 --value-bytes 1000
  kvorum check --disk /var/lib/kvorum
"""


def _add_health_commands(commands: Commands) -> None:
    status = add_client_command(
        commands, "status", "show cluster health", STATUS, ".status:run_status", epilog=""
    )
    status.add_argument("--once", action="store_true", help="print the status once and exit")
    status.add_argument(
        "--interval",
        type=duration_s,
        default=1.0,
        metavar="TIME",
        help="refresh interval (default: 1s)",
    )
    check = add_client_command(
        commands, "check", "benchmark a cluster or a disk", CHECK, ".check:run_check", epilog=""
    )
    check.add_argument(
        "--disk", type=Path, metavar="DIR", help="benchmark this directory instead of a cluster"
    )
    check.add_argument(
        "--seconds",
        type=duration_s,
        default=3.0,
        metavar="TIME",
        help="duration of each step (default: 3s)",
    )
    check.add_argument(
        "--writers",
        default="1,16,64",
        metavar="N,…",
        help="numbers of concurrent writers to test (default: 1,16,64)",
    )
    check.add_argument(
        "--value-bytes",
        type=_size,
        default=100,
        metavar="SIZE",
        help="size of each value, such as 4KiB (default: 100)",
    )


def _size(text: str) -> int:
    if (size := parse_size(text)) is None:
        raise ArgumentTypeError(f"{text!r} is not a size, such as 100 or 4KiB")
    return size


SELFTEST = """\
Run a smoke test through the endpoint that applications use: put, get, a successful and a failing
compare-and-set, list, watch and delete. The test stops at the first failed step, and --timeout
applies to each step. Its keys, under `_selftest/`, have a lease and expire if the test is killed.

examples:
  kvorum selftest
  kvorum selftest --endpoint http://kv.db.svc:8081
  kvorum selftest -o json
"""


def _add_selftest(commands: Commands) -> None:
    add_client_command(
        commands,
        "selftest",
        "run a smoke test against a cluster",
        SELFTEST,
        ".selftest:run_selftest",
    )
