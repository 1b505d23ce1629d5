"""Arguments and help of the commands for membership and health."""

from argparse import ArgumentTypeError

from kvorum.cli.declarations import duration_s, flag, number, optional, path, required
from kvorum.cli.parsers.common import ClientArguments, Commands
from kvorum.util.sizes import parse_size

COMMANDS = Commands()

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


def _member_name(text: str) -> str:
    """Reject an address with credentials, which the node's error and logs would show."""
    if "@" in text:
        raise ArgumentTypeError("a member's address takes no credentials; give only HOST:PORT")
    return text


_member = COMMANDS.group("member", "list, add, promote and remove members", MEMBER)
_member.add("list", "list the members", LIST, ".cluster.members:run_list")


@_member.add("add", "add a node as a learner", ADD, ".cluster.members:run_add")
class AddArguments(ClientArguments):
    address = required("ADDRESS", "SELF_ADDRESS of the new node: host:port", type=_member_name)


@_member.add("promote", "promote a learner to a voter", PROMOTE, ".cluster.members:run_promote")
class PromoteArguments(ClientArguments):
    id = required("ID", _ANY_NAME, type=_member_name)


@_member.add("remove", "remove a member", REMOVE, ".cluster.members:run_remove")
class RemoveArguments(ClientArguments):
    id = required("ID", _ANY_NAME, type=_member_name)
    yes = flag("--yes", "do not ask for confirmation")


@COMMANDS.add(
    "transfer", "transfer leadership to another node", TRANSFER, ".cluster.members:run_transfer"
)
class TransferArguments(ClientArguments):
    id = optional("ID", _ANY_NAME, type=_member_name)


# --- Health ----------------------------------------------------------------------------------

STATUS = """\
Show the health of the cluster and of each member. On a terminal, the table refreshes until you
press q. One endpoint is enough, because it reports on all members; list all to also check that
each is reachable from here. LAG is the number of log entries that a node is behind.

Notes name rejected settings and the mirrors that are stuck or stale. They do not change the exit
code.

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

SELFTEST = """\
Run a smoke test through the endpoint that applications use: put, get, a successful and a failing
compare-and-set, list, watch and delete. The test stops at the first failed step, and --timeout
applies to each step. Its keys, under `_selftest/`, have a lease and expire if the test is killed.

examples:
  kvorum selftest
  kvorum selftest --endpoint http://kv.db.svc:8081
  kvorum selftest -o json
"""

_ORDERS = ("share", "requests", "writes", "bytes", "time", "errors", "watches", "leases")


def _size(text: str) -> int:
    if (size := parse_size(text)) is None:
        raise ArgumentTypeError(f"{text!r} is not a size, such as 100 or 4KiB")
    return size


@COMMANDS.add("status", "show cluster health", STATUS, ".cluster.status:run_status", epilog="")
class StatusArguments(ClientArguments):
    once = flag("--once", "print the status once and exit")
    interval = optional(
        "--interval TIME", "refresh interval (default: 1s)", type=duration_s, default=1.0
    )


@COMMANDS.add("top", "show who causes the load", TOP, ".cluster.top:run_top")
class TopArguments(ClientArguments):
    by = optional(
        "--by TABLE", "show only client, prefix or key", choices=("client", "prefix", "key")
    )
    sort = optional(
        "--sort COLUMN", f"{', '.join(_ORDERS)} (default: share)", choices=_ORDERS, default="share"
    )
    limit = optional(
        "--limit N",
        "rows in each table, up to 100 (default: 10)",
        type=number("number of rows", high=100),
        default=10,
    )
    once = flag("--once", "print the tables once and exit")
    interval = optional(
        "--interval TIME", "refresh interval (default: 2s)", type=duration_s, default=2.0
    )


@COMMANDS.add(
    "check", "benchmark a cluster or a disk", CHECK, ".cluster.check:run_check", epilog=""
)
class CheckArguments(ClientArguments):
    disk = optional("--disk DIR", "benchmark this directory instead of a cluster", type=path)
    seconds = optional(
        "--seconds TIME", "duration of each step (default: 3s)", type=duration_s, default=3.0
    )
    writers = optional(
        "--writers N,…",
        "numbers of concurrent writers to test (default: 1,16,64)",
        default="1,16,64",
    )
    value_bytes = optional(
        "--value-bytes SIZE",
        "size of each value, such as 4KiB (default: 100)",
        type=_size,
        default=100,
    )


COMMANDS.add(
    "selftest", "run a smoke test against a cluster", SELFTEST, ".cluster.selftest:run_selftest"
)
