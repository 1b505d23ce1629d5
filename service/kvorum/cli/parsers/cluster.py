"""Arguments and help of the commands for authentication, membership, rollouts and health."""

from argparse import ArgumentTypeError
from functools import partial
from pathlib import Path

from kvorum.cli.parsers.common import Arguments, Commands, duration_s, non_empty, number
from kvorum.cli.parsers.node import add_point_choice, add_point_options, backup_source
from kvorum.util.sizes import parse_size


def add_commands(commands: Commands) -> None:
    _add_auth_commands(commands)
    _add_member_commands(commands)
    _add_rollout_commands(commands)
    _add_health_commands(commands)
    summary = "run a smoke test against a cluster"
    commands.client("selftest", summary, SELFTEST, ".cluster.selftest:run_selftest")


# --- Authentication --------------------------------------------------------------------------

LOGIN = """\
Log in with a password and save a token, so that later commands to the same endpoints do not need
--user. NAME defaults to --user or KVORUM_USER. The password is read from KVORUM_PASSWORD_FILE, from
standard input, or from a prompt.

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
disabled, every client has full access.

examples:
  kvorum user add root --role root
  kvorum auth enable --optional      # allow all requests, but record violations
  kvorum auth status --user root     # list the clients that would be rejected
  kvorum auth enable --user root
"""

APPLY = """\
Create, change and delete users and roles so that they match the applications in a YAML file. Only
what a file of the same name created is changed or deleted. All files without a name count as one.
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

_ROLE_NAME, _TOKEN_ID = "role name", "token ID, from `kvorum token list`"


def _add_auth_commands(commands: Commands) -> None:
    summary = "log in and save a token for later commands"
    commands.client("login", summary, LOGIN, ".auth.auth:run_login").add("[NAME]", "user name")
    commands.client("logout", "log out and delete the saved token", LOGOUT, ".auth.auth:run_logout")
    commands.client(
        "whoami", "show your user, roles and permissions", WHOAMI, ".auth.auth:run_whoami"
    )
    auth = commands.group("auth", "enable or disable authentication, and set up applications", AUTH)
    command = partial(_command, auth)
    summary = "enable authentication (requires root's password)"
    enable = command("auth enable --optional", summary, ".auth.auth:run_enable")
    enable.flag("--optional", "allow all requests, but record the clients that would be rejected")
    enable.flag("--open-peers", "enable it even though the peer port is not authenticated")
    command("auth disable", "disable authentication", ".auth.auth:run_disable")
    summary = "show the authentication mode and the clients that would be rejected"
    command("auth status", summary, ".auth.auth:run_status")
    apply = auth.client(
        "apply", "make users and roles match a file", APPLY, ".auth.auth_apply:run_apply"
    )
    apply.add("FILE", "YAML file with the applications, or - for standard input")
    apply.flag("--dry-run", "print the changes without making them")
    apply.flag("--yes", "do not ask before a file without a name removes a user")
    _add_user(commands.group("user", "manage users", USER))
    _add_role(commands.group("role", "manage roles and their permissions", ROLE))
    _add_token(commands.group("token", "manage API tokens", TOKEN))


def _add_user(of: Commands) -> None:
    named = partial(_command, of, named="user name")
    new = named("user add ann --role jobs", "add a user", ".auth.auth:run_add_user")
    new.repeated("--role ROLE", "grant this role (repeatable)")
    new.flag("--no-password", "add a user that authenticates only by token or certificate")
    named("user delete ann", "delete a user and the user's tokens", ".auth.auth:run_delete_user")
    passwd = _command(
        of, "user passwd ann", "change a user's password", ".auth.auth:run_set_password"
    )
    _command(
        of,
        "user list",
        "list users (all for root, otherwise yourself)",
        ".auth.auth:run_list_users",
    )
    for own in (passwd, _command(of, "user get ann", "show a user", ".auth.auth:run_show_user")):
        own.add("[NAME]", "user name (default: you)")
    grant = named(
        "user grant ann kvorum:operator", "grant a role to a user", ".auth.auth:run_grant_role"
    )
    grant.add("ROLE", _ROLE_NAME)
    revoke = named(
        "user revoke ann jobs", "revoke a role from a user", ".auth.auth:run_revoke_role"
    )
    revoke.add("ROLE", _ROLE_NAME)


def _add_role(of: Commands) -> None:
    named = partial(_command, of, named=_ROLE_NAME)
    named("role add jobs", "add a role", ".auth.auth:run_add_role")
    named(
        "role delete jobs",
        "delete a role and revoke it from all users",
        ".auth.auth:run_delete_role",
    )
    _command(
        of,
        "role list",
        "list roles (all for root, otherwise your own)",
        ".auth.auth:run_list_roles",
    )
    named("role get jobs", "show a role", ".auth.auth:run_show_role")
    example = "role grant jobs both --prefix jobs/ --with-locks"
    grant = named(example, "grant a permission to a role", ".auth.auth:run_grant_permission")
    grant.parser.add_argument("access", choices=("read", "write", "both"), help="type of access")
    example = "role revoke jobs --prefix jobs/"
    for change in (
        grant,
        named(example, "revoke a permission from a role", ".auth.auth:run_revoke_permission"),
    ):
        keys = change.one_of(required=True)
        keys.add("[KEY]", "a single key")
        keys.add("--prefix TEXT", 'all keys with this prefix; "" selects every key')
        keys.add("--start KEY", "first key of a range")
        change.add("--end KEY", "with --start: end of the range (exclusive)", type=non_empty)
        summary = "with --prefix: include the locks and elections whose names start with it"
        change.flag("--with-locks", summary)


def _add_token(of: Commands) -> None:
    def add_owner(command: Arguments, summary: str) -> None:
        command.add("--for USER", summary, dest="owner", type=non_empty)

    example = "token create nightly --for ann --lasts 30d"
    create = _command(of, example, "create a token and print it", ".auth.auth:run_create_token")
    create.add("NAME", "label that describes the token's purpose")
    add_owner(create, "owner of the token (default: you)")
    create.duration("--lasts TIME", "lifetime of the token (default: 90d)")
    show = _command(
        of,
        "token list --for ann",
        "list tokens, without their secrets",
        ".auth.auth:run_list_tokens",
    )
    add_owner(show, "list only this user's tokens (default: all for root, otherwise your own)")
    revoke = _command(
        of, "token revoke 9f86d081884c7d65", "revoke tokens", ".auth.auth:run_revoke_token"
    )
    revoke.add("[ID]", _TOKEN_ID)
    add_owner(revoke, "revoke all tokens of this user")
    revoke.flag("--all", "revoke all tokens of all users")
    example = "token rotate 9f86d081884c7d65 --overlap 1d"
    rotate = _command(
        of, example, "replace a token's secret and print the new one", ".auth.auth:run_rotate_token"
    )
    rotate.add("ID", _TOKEN_ID)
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


def _add_member_commands(commands: Commands) -> None:
    of = commands.group("member", "list, add, promote and remove members", MEMBER)
    of.client("list", "list the members", LIST, ".cluster.members:run_list")
    add = of.client("add", "add a node as a learner", ADD, ".cluster.members:run_add")
    add.add("ADDRESS", "SELF_ADDRESS of the new node: host:port")
    promote = of.client(
        "promote", "promote a learner to a voter", PROMOTE, ".cluster.members:run_promote"
    )
    promote.add("ID", _ANY_NAME)
    remove = of.client("remove", "remove a member", REMOVE, ".cluster.members:run_remove")
    remove.add("ID", _ANY_NAME)
    remove.flag("--yes", "do not ask for confirmation")
    transfer = commands.client(
        "transfer", "transfer leadership to another node", TRANSFER, ".cluster.members:run_transfer"
    )
    transfer.add("[ID]", _ANY_NAME)


# --- Rollouts --------------------------------------------------------------------------------

ROLLOUT = """\
Update the cluster's membership before and after a StatefulSet is scaled or upgraded. The Helm
chart runs both steps as hooks; without it, run them yourself around `kubectl scale`.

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
  1. Check that the remaining voters are active, caught up and connected (see --force).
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
that have caught up and can connect to each other.

exit codes: 0 done, 1 --timeout expired (the missing nodes are listed), 5 cluster unreachable.

examples:
  kvorum rollout after --replicas 5 --members 'kv-{}.kv-headless.db.svc.cluster.local:8001'
  kvorum rollout after --replicas 5 --members 'localhost:910{}' --timeout 10m -o json
"""

RESTORE_JOB = """\
Print a Kubernetes Job that replaces the data of all nodes, and say on stderr what it will replace.
Run this in a node's pod, and pipe it to `kubectl create -f -`. It needs no quorum. The Job runs
once, on this cluster only, and expires after 30 minutes. Each node keeps its old data, which --undo
brings back. See docs/how-to/restore-on-kubernetes.md.

examples:
  kvorum rollout restore-job --from /backups --until-revision 9000 --identity-secret kvorum-key
  kvorum rollout restore-job --from s3://bucket/path --until '15m ago'
  kvorum rollout restore-job --from-node kvorum-1
  kvorum rollout restore-job --undo
"""

RESTORE = """\
Replace the data of all nodes, once for each request. This runs in the Job that `kvorum rollout
restore-job` prints, and in those of the Helm chart. It needs the nodes' settings in its
environment, with a scratch directory as DATA_DIR. It stages the data on every voter before it
switches any, and each node keeps its old data.

exit codes: 0 restored, now or earlier, or left alone with --standby; 1 failed, now or earlier.

examples:
  kvorum rollout restore --from /backups --request 1 --replicas 3 --members kv{}:8001
"""

_REST_PORT = 8081
_DRAIN_S = 10.0


def _add_rollout_commands(commands: Commands) -> None:
    summary = "update membership when a StatefulSet is scaled or upgraded"
    rollout = commands.group("rollout", summary, ROLLOUT)
    step = partial(rollout.client, epilog="")
    summary = "prepare the cluster for a change of pods"
    before = step("before", summary, BEFORE, ".rollouts.before_and_after:run_before", timeout="60s")
    _add_options(before)
    before.flag("--no-lead", "do not transfer leadership unless the leader is being removed")
    before.flag("--force", "continue even if a remaining voter is unhealthy or has a broken link")
    before.add(
        "--drain TIME",
        "how long to wait for a Service or load balancer to stop using a node before it is "
        f"removed (default: {_DRAIN_S:g}s; with 0s, its clients may see errors)",
        type=_drain_s,
        default=_DRAIN_S,
    )
    summary = "wait for the nodes and promote them to voters"
    _add_options(
        step("after", summary, AFTER, ".rollouts.before_and_after:run_after", timeout="240s")
    )
    summary = "print a Job that restores a backup, recovers from one pod, or undoes a restore"
    run = ".rollouts.restore_job:run_restore_job"
    _add_restore_job_options(rollout.local("restore-job", summary, RESTORE_JOB, run))
    summary = "restore all nodes, inside such a Job"
    _add_restore_options(
        rollout.local("restore", summary, RESTORE, ".rollouts.restore:run_restore")
    )


def _add_restore_job_options(parser: Arguments) -> None:
    source = parser.one_of(required=True)
    summary = "restore /backups, a file below it, or an s3:// URL"
    source.add("--from FILE", summary, dest="source", type=backup_source)
    source.add("--from-node NAME", "recover from the data of this pod", type=non_empty)
    summary = "bring back the data from before the last restore, if that has replaced it"
    source.add("--undo", summary, action="store_const", const="last")
    summary = "bring back the data of this pod's before-restore-N, or of this replaced cluster"
    source.add("--undo-to WHICH", summary, dest="undo", type=non_empty)
    add_point_choice(parser)
    summary = "decrypt with the private keys in this Secret"
    parser.add("--identity-secret NAME", summary, default="")
    parser.add("--claim NAME", "the PVC at /backups (default: that of the backups)", default="")
    _add_users_and_timeout(parser)


def _add_restore_options(parser: Arguments) -> None:
    source = parser.one_of(required=True)
    source.add("--from FILE", "as for `kvorum snapshot restore`", dest="source", type=backup_source)
    source.add("--from-node NAME", "recover from the data of this pod or peer address", default="")
    source.add("--undo-to CLUSTER", "restore the newest copy of this cluster's data", dest="undo")
    source.flag("--wait", "only wait until another process has completed the restore")
    parser.flag("--standby", "leave a cluster that has a leader to the chart's hook")
    request = parser.one_of(required=True)
    request.add("--request TEXT", "from restore-job, or the nodes' RESTORE_REQUEST_FILE")
    request.flag("--bootstrap", "fill the nodes only if all are empty")
    parser.add("--attempt NAME", "ignored; charts up to 0.6.0 pass it")
    _add_node_sets(parser)
    add_point_options(parser)
    parser.add("--identity-dir DIR", "decrypt with the private keys in DIR", type=Path)
    _add_users_and_timeout(parser)


def _add_users_and_timeout(parser: Arguments) -> None:
    summary = "users of the restored point, of the end of a continuous backup, or none"
    parser.add("--users", summary, choices=("backup", "latest", "none"), default="backup")
    parser.duration("--timeout TIME", "how long to wait for the nodes (default: 1h)", default=3600)


def _drain_s(text: str) -> float:
    return 0.0 if text in ("0", "0s") else duration_s(text)


def _add_node_sets(parser: Arguments) -> None:
    parser.add("--replicas N", "desired number of voters", type=int, required=True)
    summary = "peer address (SELF_ADDRESS) of each node, with {} for its number"
    parser.add("--members PATTERN", summary, required=True)
    parser.add("--read-replicas N", "desired number of read replicas", type=int)
    parser.add("--read-members PATTERN", "peer addresses of the read replicas, as for --members")


def _add_options(parser: Arguments) -> None:
    _add_node_sets(parser)
    parser.add(
        "--rest-port PORT",
        "REST port used to contact the leader directly, at the host of its peer address "
        f"(default: {_REST_PORT})",
        type=int,
        default=_REST_PORT,
    )


# --- Health ----------------------------------------------------------------------------------

STATUS = """\
Show the health of the cluster and of each member. On a terminal, the table refreshes until you
press q. One endpoint is enough, because it reports on all members; list all to also check that
each is reachable from here. LAG is the number of log entries that a node is behind.

exit codes: 0 healthy, 4 health issues (listed below the table), 5 no leader or no reachable node.

examples:
  kvorum status
  kvorum status --endpoint localhost:8081,localhost:8082,localhost:8083
  kvorum status --once
  kvorum status -o json | jq .alarms
"""

TOP = """\
Show the clients, prefixes and keys that cause the most load, over the last 5 to 10 seconds and on
all members. On a terminal, the tables refresh until you press q. Keys you may not read are hidden.

SHARE is a row's part of its heaviest load: requests, writes, bytes, time, watches or leases.
TIME/S is the server time of its requests per second. ~ marks a row that is estimated from a sample.
Requests for /livez, /readyz, /metrics and /cluster/info are not counted.

examples:
  kvorum top
  kvorum top --by client --sort watches
  kvorum top --once
  kvorum top -o json | jq '.clients[0]'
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
    status = commands.client(
        "status", "show cluster health", STATUS, ".cluster.status:run_status", epilog=""
    )
    status.flag("--once", "print the status once and exit")
    status.duration("--interval TIME", "refresh interval (default: 1s)", default=1.0)
    top = commands.client("top", "show who causes the load", TOP, ".cluster.top:run_top")
    top.add("--by TABLE", "show only client, prefix or key", choices=("client", "prefix", "key"))
    orders = ("share", "requests", "writes", "bytes", "time", "errors", "watches", "leases")
    summary = f"{', '.join(orders)} (default: share)"
    top.add("--sort COLUMN", summary, choices=orders, default="share")
    rows = number("number of rows", high=100)
    top.add("--limit N", "rows in each table, up to 100 (default: 10)", type=rows, default=10)
    top.flag("--once", "print the tables once and exit")
    top.duration("--interval TIME", "refresh interval (default: 2s)", default=2.0)
    check = commands.client(
        "check", "benchmark a cluster or a disk", CHECK, ".cluster.check:run_check", epilog=""
    )
    check.add("--disk DIR", "benchmark this directory instead of a cluster", type=Path)
    check.duration("--seconds TIME", "duration of each step (default: 3s)", default=3.0)
    summary = "numbers of concurrent writers to test (default: 1,16,64)"
    check.add("--writers N,…", summary, default="1,16,64")
    summary = "size of each value, such as 4KiB (default: 100)"
    check.add("--value-bytes SIZE", summary, type=_size, default=100)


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
