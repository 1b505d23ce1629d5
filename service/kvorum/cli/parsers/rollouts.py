"""Arguments and help of `kvorum rollout`."""

from pathlib import Path

from kvorum.cli.declarations import (
    Argument,
    Inherited,
    duration_s,
    flag,
    optional,
    repeated,
    required,
)
from kvorum.cli.parsers.backups import CHAIN, PointArguments, UntilArguments, backup_source
from kvorum.cli.parsers.common import ClientArguments, CommandArguments, Commands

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
restore-job` prints, and in the chart's bootstrap Job. It needs the nodes' settings in its
environment, with a scratch directory as DATA_DIR. It stages the data on every voter before it
switches any, and each node keeps its old data.

exit codes: 0 restored, now or earlier; 1 failed, now or earlier.

examples:
  kvorum rollout restore --from /backups --bootstrap --replicas 3 --members kv{}:8001
"""

SECRETS = """\
Create the Kubernetes Secrets of a release, with random contents. A Secret that exists is never
changed, but it must have the entries and host names that the nodes need. This runs in a hook of
the Helm chart, whose service account may create Secrets in its namespace, and read these.

exit codes: 0 all Secrets exist and are usable, 1 failed.

examples:
  kvorum rollout secrets --users kvorum-users --peers kvorum-peers
  kvorum rollout secrets --tls kvorum-tls --host kvorum.db.svc --host localhost
"""

_REST_PORT = 8081
_DRAIN_S = 10.0
_USERS = optional(
    "--users",
    "the newest users of the cluster or the backup (default), the backup's own, or none",
    choices=("backup", "latest", "none"),
    default="latest",
)
_TIMEOUT: Argument[float] = optional(
    "--timeout TIME",
    "how long to wait for the nodes (default: 1h)",
    type=duration_s,
    default=3600,
)


def _drain_s(text: str) -> float:
    return 0.0 if text in ("0", "0s") else duration_s(text)


class NodeSetArguments(CommandArguments):
    replicas = required("--replicas N", "desired number of voters", type=int)
    members = required(
        "--members PATTERN", "peer address (SELF_ADDRESS) of each node, with {} for its number"
    )
    read_replicas = optional("--read-replicas N", "desired number of read replicas", type=int)
    read_members = optional(
        "--read-members PATTERN", "peer addresses of the read replicas, as for --members"
    )
    timeout: Argument[float | None]


class StepArguments(ClientArguments, NodeSetArguments):
    _nodes = Inherited(NodeSetArguments)
    rest_port = optional(
        "--rest-port PORT",
        "REST port used to contact the leader directly, at the host of its peer address "
        f"(default: {_REST_PORT})",
        type=int,
        default=_REST_PORT,
    )


COMMANDS = Commands()
_rollout = COMMANDS.group(
    "rollout", "update membership when a StatefulSet is scaled or upgraded", ROLLOUT
)


@_rollout.add(
    "before",
    "prepare the cluster for a change of pods",
    BEFORE,
    ".rollouts.before_and_after:run_before",
    timeout="60s",
    epilog="",
)
class BeforeArguments(StepArguments):
    _step = Inherited(StepArguments)
    no_lead = flag("--no-lead", "do not transfer leadership unless the leader is being removed")
    force = flag("--force", "continue even if a remaining voter is unhealthy or has a broken link")
    drain = optional(
        "--drain TIME",
        "how long to wait for a Service or load balancer to stop using a node before it is "
        f"removed (default: {_DRAIN_S:g}s; with 0s, its clients may see errors)",
        type=_drain_s,
        default=_DRAIN_S,
    )


_rollout.add(
    "after",
    "wait for the nodes and promote them to voters",
    AFTER,
    ".rollouts.before_and_after:run_after",
    arguments=StepArguments,
    timeout="240s",
    epilog="",
)


@_rollout.add(
    "restore-job",
    "print a Job that restores a backup, recovers from one pod, or undoes a restore",
    RESTORE_JOB,
    ".rollouts.restore_job:run_restore_job",
)
class RestoreJobArguments(UntilArguments):
    source = optional(
        "--from FILE",
        "restore /backups, a file below it, or an s3:// URL",
        type=backup_source,
        exactly_one_of="source",
    )
    from_node = optional(
        "--from-node NAME", "recover from the data of this pod", exactly_one_of="source"
    )
    undo_last = Argument[str | None](
        "--undo",
        "bring back the data from before the last restore, if that has replaced it",
        action="store_const",
        const="last",
        exactly_one_of="source",
    )
    undo = optional(
        "--undo-to WHICH",
        "bring back the data of this pod's before-restore-N, or of this replaced cluster",
        exactly_one_of="source",
    )
    _until = Inherited(UntilArguments)
    chain = CHAIN
    identity_secret = optional(
        "--identity-secret NAME", "decrypt with the private keys in this Secret", default=""
    )
    claim = optional(
        "--claim NAME", "the PVC at /backups (default: that of the backups)", default=""
    )
    users = _USERS
    timeout = _TIMEOUT


@_rollout.add(
    "restore", "restore all nodes, inside such a Job", RESTORE, ".rollouts.restore:run_restore"
)
class RestoreArguments(NodeSetArguments, PointArguments):
    source = optional(
        "--from FILE",
        "as for `kvorum snapshot restore`",
        type=backup_source,
        exactly_one_of="source",
    )
    from_node = optional(
        "--from-node NAME",
        "recover from the data of this pod or peer address",
        default="",
        exactly_one_of="source",
    )
    undo = optional(
        "--undo-to CLUSTER",
        "restore the newest copy of this cluster's data",
        exactly_one_of="source",
    )
    wait = flag(
        "--wait",
        "only wait until another process has completed the restore",
        exactly_one_of="source",
    )
    request = optional(
        "--request TEXT",
        "the request that restore-job has put into the Job",
        exactly_one_of="request",
    )
    bootstrap = flag(
        "--bootstrap", "fill the nodes only if all are empty", exactly_one_of="request"
    )
    _nodes = Inherited(NodeSetArguments)
    _point = Inherited(PointArguments)
    identity_dir = optional("--identity-dir DIR", "decrypt with the private keys in DIR", type=Path)
    users = _USERS
    timeout = _TIMEOUT


@_rollout.add(
    "secrets",
    "create a release's missing Secrets, inside the chart's hook",
    SECRETS,
    ".rollouts.credentials:run_secrets",
)
class SecretsArguments(CommandArguments):
    users = optional("--users NAME", "the Secret for the initial users' passwords")
    peers = optional("--peers NAME", "the Secret for the cluster secret")
    tls = optional("--tls NAME", "the Secret for a ten-year certificate and its CA")
    host = repeated("--host NAME", "a host name or IP address of that certificate (repeatable)")
    label = repeated("--label KEY=VALUE", "a label of the Secrets (repeatable)")
