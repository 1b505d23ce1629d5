"""Arguments and help of `kvorum rollout`."""

from functools import partial
from pathlib import Path

from kvorum.cli.parsers.backups import add_point_choice, add_point_options, backup_source
from kvorum.cli.parsers.common import Arguments, Commands, Declarations, duration_s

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
read or changed. This runs in a hook of the Helm chart, whose service account may create Secrets in
its namespace.

exit codes: 0 all Secrets exist, 1 failed.

examples:
  kvorum rollout secrets --users kvorum-users --peers kvorum-peers
  kvorum rollout secrets --tls kvorum-tls --host kvorum.db.svc --host localhost
"""

_REST_PORT = 8081
_DRAIN_S = 10.0


def _add_rollout(commands: Commands) -> None:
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
    summary = "create a release's missing Secrets, inside the chart's hook"
    run = ".rollouts.credentials:run_secrets"
    _add_secrets_options(rollout.local("secrets", summary, SECRETS, run))


def _add_secrets_options(parser: Arguments) -> None:
    parser.add("--users NAME", "the Secret for the initial users' passwords")
    parser.add("--peers NAME", "the Secret for the cluster secret")
    parser.add("--tls NAME", "the Secret for a ten-year certificate and its CA")
    summary = "a host name or IP address of that certificate (repeatable)"
    parser.repeated("--host NAME", summary)
    parser.repeated("--label KEY=VALUE", "a label of the Secrets (repeatable)")


def _add_restore_job_options(parser: Arguments) -> None:
    source = parser.one_of(required=True)
    summary = "restore /backups, a file below it, or an s3:// URL"
    source.add("--from FILE", summary, dest="source", type=backup_source)
    source.add("--from-node NAME", "recover from the data of this pod")
    summary = "bring back the data from before the last restore, if that has replaced it"
    source.add("--undo", summary, action="store_const", const="last")
    summary = "bring back the data of this pod's before-restore-N, or of this replaced cluster"
    source.add("--undo-to WHICH", summary, dest="undo")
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
    request = parser.one_of(required=True)
    request.add("--request TEXT", "the request that restore-job has put into the Job")
    request.flag("--bootstrap", "fill the nodes only if all are empty")
    _add_node_sets(parser)
    add_point_options(parser)
    parser.add("--identity-dir DIR", "decrypt with the private keys in DIR", type=Path)
    _add_users_and_timeout(parser)


def _add_users_and_timeout(parser: Arguments) -> None:
    summary = "the newest users of the cluster or the backup (default), the backup's own, or none"
    parser.add("--users", summary, choices=("backup", "latest", "none"), default="latest")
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


DECLARATIONS: Declarations = {
    "rollout": _add_rollout,
}
