"""The arguments of `kvorum login|logout|auth|user|role|token`."""

from argparse import ArgumentParser
from pathlib import Path

from kvorum.cli.parsers.common import Commands, add_asking_command, add_group, duration_s, filled

# --- parsers

LOGIN = """\
Sign in with a password, and stay signed in: later commands to the same endpoints need no --user.
Without NAME the user is that of --user or KVORUM_USER.

examples:
  kvorum login ann
  kvorum login ann --endpoint https://node1:8081
"""

LOGOUT = """\
End what `kvorum login` began.

examples:
  kvorum logout
"""

AUTH = """\
Say whether users count. Until then everybody may do everything.

examples:
  kvorum user add root --role root
  kvorum auth enable --optional      # everybody is served still
  kvorum auth status --user root     # who would be refused, and why
  kvorum auth enable --user root
"""

USER = """\
Who may sign in. Passwords are asked for, or read from standard input. Whoever came by a token or a
certificate and changes their own password has to give the current one first.

examples:
  kvorum user add ann --role jobs
  kvorum user passwd ann < password.txt
  kvorum user grant ann kvorum:operator
  kvorum user list
"""

ROLE = """\
What users may do with which keys.

examples:
  kvorum role add jobs
  kvorum role grant jobs both --prefix jobs/
  kvorum role grant jobs read config/limits
  kvorum role grant jobs read --start a --end m
  kvorum role get jobs
"""

TOKEN = """\
Tokens let programs in without a password.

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
    "role grant": "jobs both --prefix jobs/",
    "role revoke": "jobs --prefix jobs/",
    "token create": "nightly --for ann --lasts 30d",
    "token list": "--for ann",
    "token revoke": "9f86d081884c7d65",
    "token rotate": "9f86d081884c7d65 --overlap 1d",
}
"""What may stand behind each command."""

_RUN_AUTH = ".auth:run_"
_USER_NAME, _ROLE_NAME = "name of the user", "name of the role"


def add_auth_commands(commands: Commands) -> None:
    login = add_asking_command(
        commands, "login", "sign in, and stay signed in", LOGIN, ".auth:run_login"
    )
    login.add_argument("name", nargs="?", metavar="NAME", help=_USER_NAME)
    add_asking_command(commands, "logout", "end a login", LOGOUT, ".auth:run_logout")
    _add_auth(commands)
    _add_user(commands)
    _add_role(commands)
    _add_token(commands)


def _add_auth(commands: Commands) -> None:
    of = add_group(commands, "auth", "say whether users count", AUTH)
    enable = _command(of, "auth enable", "let users count; takes root's password", "enable")
    enable.add_argument(
        "--optional", action="store_true", help="serve everybody, and note who would be refused"
    )
    enable.add_argument(
        "--open-peers",
        action="store_true",
        help="also if whoever reaches the nodes' own port is taken for one of them",
    )
    _command(of, "auth disable", "let everybody do everything", "disable")
    _command(of, "auth status", "whether users count, and who would be refused", "status")


def _add_user(commands: Commands) -> None:
    of = add_group(commands, "user", "add and change users", USER)
    add = _command(of, "user add", "add a user", "add_user", _USER_NAME)
    add.add_argument("--role", action="append", default=[], metavar="ROLE", help="give this role")
    add.add_argument(
        "--no-password", action="store_true", help="the user comes by token or certificate"
    )
    _command(of, "user delete", "delete a user, with all tokens", "delete_user", _USER_NAME)
    _command(of, "user passwd", "give a user a new password", "set_password", _USER_NAME)
    _command(of, "user list", "list the users", "list_users")
    _command(of, "user get", "show a user", "show_user", _USER_NAME)
    for name, summary in (("grant", "give a user a role"), ("revoke", "take a role from a user")):
        change = _command(of, f"user {name}", summary, f"{name}_role", _USER_NAME)
        change.add_argument("role", metavar="ROLE", help=_ROLE_NAME)


def _add_role(commands: Commands) -> None:
    of = add_group(commands, "role", "say what may be done with which keys", ROLE)
    _command(of, "role add", "add a role", "add_role", _ROLE_NAME)
    _command(of, "role delete", "delete a role: nobody has it then", "delete_role", _ROLE_NAME)
    _command(of, "role list", "list the roles", "list_roles")
    _command(of, "role get", "show a role", "show_role", _ROLE_NAME)
    grant = _command(of, "role grant", "allow a role something", "grant_permission", _ROLE_NAME)
    grant.add_argument("access", choices=("read", "write", "both"), help="what it may do")
    _add_keys(grant)
    revoke = _command(of, "role revoke", "take a permission away", "revoke_permission", _ROLE_NAME)
    _add_keys(revoke)


def _add_token(commands: Commands) -> None:
    of = add_group(commands, "token", "let programs in", TOKEN)
    create = _command(
        of, "token create", "make a token, and print it", "create_token", "what it is for"
    )
    create.add_argument(
        "--for", dest="owner", type=filled, metavar="USER", help="whose it is (default: yours)"
    )
    create.add_argument(
        "--lasts", type=duration_s, metavar="TIME", help="until it ends (default: 90d)"
    )
    listing = _command(of, "token list", "list tokens, without their secrets", "list_tokens")
    listing.add_argument(
        "--for", dest="owner", type=filled, metavar="USER", help="only those of this user"
    )
    revoke = _command(of, "token revoke", "end tokens", "revoke_token")
    revoke.add_argument("id", nargs="?", metavar="ID", help="as `kvorum token list` shows it")
    revoke.add_argument(
        "--for", dest="owner", type=filled, metavar="USER", help="all those of this user"
    )
    revoke.add_argument("--all", action="store_true", help="everybody has to sign in again")
    rotate = _command(of, "token rotate", "give a token a new secret, and print it", "rotate_token")
    rotate.add_argument("id", metavar="ID", help="as `kvorum token list` shows it")
    rotate.add_argument(
        "--overlap",
        type=duration_s,
        metavar="TIME",
        help="let the former one be valid so long; one before that ends now",
    )
    rotate.add_argument(
        "--lasts",
        type=duration_s,
        metavar="TIME",
        help="until the token ends, from now on (default: as it would have)",
    )


def _command(
    of: Commands, name: str, summary: str, function: str, named: str = ""
) -> ArgumentParser:
    """``name`` with that of its group. With ``named`` it has a NAME, of which that is the help."""
    example = f"  kvorum {name} {_EXAMPLES.get(name, '')}".rstrip()
    description = f"{summary[0].upper()}{summary[1:]}.\n\nexamples:\n{example}\n"
    own_name = name.rpartition(" ")[2]
    parser = add_asking_command(of, own_name, summary, description, f"{_RUN_AUTH}{function}")
    if named:
        parser.add_argument("name", metavar="NAME", help=named)
    return parser


def _add_keys(parser: ArgumentParser) -> None:
    keys = parser.add_mutually_exclusive_group(required=True)
    keys.add_argument("key", nargs="?", metavar="KEY", help="this key")
    keys.add_argument("--prefix", metavar="TEXT", help='keys that begin with it; "": all')
    keys.add_argument("--start", metavar="KEY", help="keys from this one on")
    parser.add_argument(
        "--end", type=filled, metavar="KEY", help="with --start: up to, but without, this key"
    )


# --- parsers:
# The arguments of `kvorum member …` and `kvorum transfer`.

MEMBER = """\
See and change who belongs to a running cluster. Any node may be asked; it hands changes to
its leader. One change at a time. docs/membership.md tells the whole procedure.

examples:
  kvorum member list
  kvorum member add localhost:8006
  kvorum member promote localhost:8006
  kvorum member remove Node-3 --endpoint http://localhost:8082
"""

LIST = """\
List the members. Among several endpoints the leader's is preferred: only the leader knows
who is active, and how many log entries each one lacks (LAG).

examples:
  kvorum member list
  kvorum member list --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum member list -o json
"""

ADD = """\
Add a node as a learner: it gets the log and counts in no majority. Start the node then,
with ADDRESS as its SELF_ADDRESS. A node that was removed before sets its old data aside by itself.

examples:
  kvorum member add localhost:8006
"""

PROMOTE = """\
Make a learner that has caught up a voter.

examples:
  kvorum member promote localhost:8006
  kvorum member promote localhost:8006#1f
"""

REMOVE = """\
Remove a member for good. Its node says so and stops serving; its id never comes back. Asks
first on a terminal.

examples:
  kvorum member remove Node-3
  kvorum member remove localhost:8003 --yes
"""

TRANSFER = """\
Let another node lead, for example before this one's machine is shut down. Without ID the
leader chooses who is furthest. A node that is stopped by SIGTERM does this by itself.

examples:
  kvorum transfer
  kvorum transfer Node-2
"""

_ANY_NAME = "id, address or name (SELF_ID) of a member"
_RUN_MEMBERS = ".members:run_"


def add_member_commands(commands: Commands) -> None:
    """`member` with its subcommands, and `transfer`."""
    of = add_group(commands, "member", "see and change who belongs to the cluster", MEMBER)
    add_asking_command(of, "list", "list the members", LIST, f"{_RUN_MEMBERS}list")
    add = add_asking_command(of, "add", "add a node as a learner", ADD, f"{_RUN_MEMBERS}add")
    add.add_argument("address", metavar="ADDRESS", help="SELF_ADDRESS of the new node: host:port")
    promote = add_asking_command(
        of, "promote", "make a learner a voter", PROMOTE, f"{_RUN_MEMBERS}promote"
    )
    promote.add_argument("id", metavar="ID", help=_ANY_NAME)
    remove = add_asking_command(of, "remove", "remove a member", REMOVE, f"{_RUN_MEMBERS}remove")
    remove.add_argument("id", metavar="ID", help=_ANY_NAME)
    remove.add_argument("--yes", action="store_true", help="do not ask first")
    transfer = add_asking_command(
        commands, "transfer", "let another node lead", TRANSFER, f"{_RUN_MEMBERS}transfer"
    )
    transfer.add_argument("id", nargs="?", metavar="ID", help=_ANY_NAME)


# --- parsers:
# The arguments of `kvorum rollout before` and `kvorum rollout after`.

ROLLOUT = """\
Members before and after a StatefulSet of nodes is scaled or upgraded. The Helm chart runs both
as hooks; by hand they serve `kubectl scale`. Node n of the set is the one whose SELF_ADDRESS is
the pattern --members with n for {}. Members at other addresses stay as they are. Read replicas
are a set of their own, given by --read-replicas and --read-members: they join by themselves, and
those that are to go are removed.

Run again after a failure, whatever it was: what is done already is left alone.

examples:
  kvorum rollout before --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kubectl scale statefulset kv --replicas 5
  kvorum rollout after --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
"""

BEFORE = """\
What has to be true before pods are restarted, or there are more or fewer of them:

  1. every voter that stays is active and has caught up; otherwise nothing is changed (--force)
  2. node 0 leads, since a StatefulSet restarts its highest pod first and 0 last (--no-lead)
  3. members with a number of --replicas or more are removed, the highest first. Before that they
     are not ready for a while, and serve those who have not heard of it yet (--drain)
  4. nodes 0 to N-1 that are no members yet are added as learners, before their pods start

A dead member may be removed as long as the others are a majority. The command fails, even with
--force, if its own release cannot read the cluster's data format.

exit codes: 0 the pods may be changed, 1 refused, 5 nobody could be asked, or nobody leads.

examples:
  kvorum rollout before --replicas 3 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kvorum rollout before --replicas 3 --members 'localhost:910{}' --no-lead
"""

AFTER = """\
Wait until nodes 0 to N-1 run and have caught up, and make those voters that are not: one after
the other, as they come. A node that is no member is added first. Ends when all of them are
voters, have caught up, and a leader is known.

exit codes: 0 done, 1 not within --timeout (it says who is missing), 5 nobody could be asked.

examples:
  kvorum rollout after --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kvorum rollout after --replicas 5 --members 'localhost:910{}' --timeout 10m -o json
"""

_REST_PORT = 8081
_DRAIN_S = 10.0


def add_rollout_commands(commands: Commands) -> None:
    """`rollout` with `before` and `after`."""
    of = add_group(commands, "rollout", "members before and after a StatefulSet changes", ROLLOUT)
    before = add_asking_command(
        of,
        "before",
        "make sure that pods may be changed",
        BEFORE,
        ".rollout:run_before",
        timeout="60s",
        epilog="",
    )
    _add_options(before)
    before.add_argument(
        "--no-lead", action="store_true", help="leadership stays, unless the leader has to go"
    )
    before.add_argument(
        "--force", action="store_true", help="go on although a voter that stays is not well"
    )
    before.add_argument(
        "--drain",
        type=_drain_s,
        default=_DRAIN_S,
        metavar="TIME",
        help="how long a Service or load balancer may take to hear that a node is not ready "
        f"(default: {_DRAIN_S:g}s; 0s: at once: clients of removed nodes are refused)",
    )
    after = add_asking_command(
        of,
        "after",
        "wait for the nodes, and let them vote",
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
        "--replicas", type=int, required=True, metavar="N", help="how many there will be"
    )
    parser.add_argument(
        "--members",
        required=True,
        metavar="PATTERN",
        help="peer address (SELF_ADDRESS) of each node, with {} for its number",
    )
    parser.add_argument(
        "--read-replicas", type=int, metavar="N", help="how many read replicas there will be"
    )
    parser.add_argument(
        "--read-members", metavar="PATTERN", help="their peer addresses, as --members has them"
    )
    parser.add_argument(
        "--rest-port",
        type=int,
        default=_REST_PORT,
        metavar="PORT",
        help="where the leader itself is asked, if no --endpoint leads: this port at the host "
        f"of its peer address (default: {_REST_PORT})",
    )


# --- parsers:
# The arguments of `kvorum status` and `kvorum check`.

STATUS = """\
A table of the cluster that is kept up to date; printed once if stdout is no terminal. One
endpoint is enough, since the members tell it how they are; name all of them to see who can be
reached from here. LAG counts log entries that a node lacks. Below stand alarms: exit code 0
if there are none, 4 if there are, 5 if nobody serves.

examples:
  kvorum status
  kvorum status --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum status --once
  kvorum status -o json | jq .alarms
"""

CHECK = """\
Measure a cluster and say whether its disks and its network are fit: puts by one, then by
several writers at once, reads, and how soon a watch hears of a change. It writes under a
prefix of its own, `_check/…`, and deletes that at the end. Or measure a directory's disk the
way a node's log would use it, without a cluster (--disk).

Disks and processors are those of the nodes at the endpoints, so name every member. An address
that leads to several nodes, such as a Service of Kubernetes, does not serve for that.

exit code 4 if something is UNFIT, else 0: what is SLOW works, but requests wait for it.

examples:
  kvorum check --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum check --seconds 10 --writers 1,16,64 --value-bytes 1000
  kvorum check --disk /var/lib/kvorum
"""


def add_health_commands(commands: Commands) -> None:
    status = add_asking_command(
        commands,
        "status",
        "how the cluster is, live",
        STATUS,
        ".status:run_status",
        epilog="",
    )
    status.add_argument("--once", action="store_true", help="print it once")
    status.add_argument(
        "--interval", type=duration_s, default=1.0, metavar="TIME", help="default: 1s"
    )
    check = add_asking_command(
        commands,
        "check",
        "measure a cluster, or a disk",
        CHECK,
        ".check:run_check",
        epilog="",
    )
    check.add_argument("--disk", type=Path, metavar="DIR", help="measure this directory instead")
    check.add_argument(
        "--seconds", type=duration_s, default=3.0, metavar="TIME", help="each step (default: 3s)"
    )
    check.add_argument(
        "--writers", default="1,16,64", metavar="N,…", help="at once (default: 1,16,64)"
    )
    check.add_argument(
        "--value-bytes", type=int, default=100, metavar="N", help="of each put (default: 100)"
    )


# --- parsers:
# The arguments of `kvorum selftest`.

SELFTEST = """\
Test whether a cluster works, through the endpoint that programs use: put, get, compare-and-set
(one that must succeed, one that must fail), list, watch, delete. Its keys, `_selftest/…`, have a
lease, so they vanish even if the command is killed. It stops at the first step that fails.
--timeout is for each step.

examples:
  kvorum selftest
  kvorum selftest --endpoint http://kv.db.svc:8081
  kvorum selftest -o json
"""


def add_selftest_command(commands: Commands) -> None:
    add_asking_command(
        commands,
        "selftest",
        "test put, get, watch and delete on a cluster",
        SELFTEST,
        ".selftest:run_selftest",
    )
