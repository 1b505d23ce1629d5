"""Arguments and help of the commands for leases, locks, elections and registrations."""

from kvorum.cli.declarations import (
    Argument,
    Inherited,
    duration,
    duration_s,
    flag,
    may_be_empty,
    may_have_star,
    number,
    optional,
    required,
)
from kvorum.cli.parsers.common import ClientArguments, Commands
from kvorum.cli.parsers.keys import MESSAGE, REQUEST_ID, TextArguments, WriteArguments

LEASE = """\
Manage leases. A lease expires after its time to live (TTL) unless it is renewed. Keys attached to
it are deleted when it expires or is revoked.

examples:
  id=$(kvorum lease grant 30s -o raw)
  kvorum put services/web/1 '"10.0.0.7:80"' --lease "$id"
  kvorum lease keepalive "$id" --forever
"""

GRANT = """\
Create a lease and print its ID.

examples:
  kvorum lease grant 30s
  kvorum lease grant 5m --id worker-7
  kvorum lease grant 30s -o raw             # print only the ID
"""

KEEPALIVE = """\
Renew a lease, which restarts its TTL. With --forever, keep renewing it until Ctrl-C; it then
expires after its TTL, or is revoked immediately with --revoke. -o json prints one line per renewal.

examples:
  kvorum lease keepalive worker-7
  kvorum lease keepalive worker-7 --forever --revoke
"""

REVOKE = """\
Revoke a lease, or all leases that a user has granted, and delete their keys. This releases the
locks that they hold.

examples:
  kvorum lease revoke worker-7
  kvorum lease revoke --for shop
"""

LEASES = """\
List leases with their remaining time, and the user that granted each.

examples:
  kvorum lease list
  kvorum lease list -o json | jq -r .id
"""

SHOW = """\
Show a lease and its keys.

examples:
  kvorum lease show worker-7
"""

LOCK = """\
Run COMMAND while holding a lock, and exit with its exit code. Waiters get the lock in order of
arrival. COMMAND inherits open file descriptors, and signals are forwarded to it. Without COMMAND,
print the fencing token and hold the lock until Ctrl-C.

COMMAND gets KVORUM_LOCK_TOKEN (the fencing token), KVORUM_LOCK_NAME and KVORUM_LOCK_LEASE in its
environment. Pass the token to the protected resource, which should reject tokens lower than the
highest it has seen: a suspended machine can lose the lock and still write before it notices.

The lock is lost if no node is reachable for the TTL, or if an operator releases it. COMMAND then
gets SIGTERM, followed by SIGKILL after 10 s, and the exit code is 1. With --lost=warn, it keeps
running after a warning.

If `kvorum` itself is killed, COMMAND gets SIGKILL at once. On Linux, so do its descendants.
Processes that it may not signal, as under sudo, keep running, and a message names them.

examples:
  kvorum lock backup -- pg_dump -f dump.sql mydb
  kvorum lock backup --no-wait -- ./backup.sh     # exit code 4 if the lock is held
  kvorum lock backup --wait 5m --ttl 30s -- ./backup.sh
  kvorum lock backup                              # hold it until Ctrl-C
  kvorum lock backup --show                       # exit code 3 if the lock is free
"""

LOCKS = """\
List and release the locks, semaphores and elections that other clients hold.

examples:
  kvorum locks list
  kvorum locks release reports/daily 42
"""

LIST_LOCKS = """\
List the holders of the locks, semaphores and elections that you may read. -o json adds the first
20 waiters of each.

examples:
  kvorum locks list
  kvorum locks list reports/
"""

RELEASE_LOCK = """\
Release the acquisition of NAME that has the fencing token TOKEN, as `kvorum locks list` shows it.
If that acquisition has ended, nothing is released. The holder's lease and its other keys stay.

Stop a holder that is still running first. It can overlap with the next one until it notices.

examples:
  kvorum locks release reports/daily 42 -m "worker 7 hangs"
"""

ELECT = """\
Campaign in election NAME. Once elected, print the fencing token and stay leader until Ctrl-C.
With --leader or --observe, show the leader instead of campaigning.

examples:
  kvorum elect scheduler '"10.0.0.7:8080"'
  kvorum elect scheduler --leader                 # exit code 3 if there is no leader
  kvorum elect scheduler --observe                # follow leader changes until Ctrl-C
  kvorum elect scheduler --observe -o json
"""

REGISTER = """\
Run COMMAND, keep KEY registered while it runs, and exit with its exit code. COMMAND must stay in
the foreground. It also starts and keeps running during an outage, and KEY is written again if its
lease is lost. Give each instance its own KEY.

With --check, KEY exists only while a shell command succeeds. The check runs every second, and
fails if it takes longer than the TTL or 30 s. Two failures in a row remove KEY.

On SIGTERM, SIGINT or SIGQUIT, KEY is removed first, and COMMAND gets the signal after --drain, so
that clients stop using it before it stops. A second signal ends that wait. SIGHUP, SIGUSR1, SIGUSR2
and SIGWINCH are forwarded at once. If `kvorum` itself is killed, COMMAND gets SIGKILL.

examples:
  kvorum register web/servers/a 10.0.0.7:3000 -- node server.js
  kvorum register web/servers/a 10.0.0.7:3000 --check 'curl -fs localhost:3000' -- node server.js
"""

_TTL = optional(
    "--ttl TIME",
    "lease TTL: how long others wait if this process dies (default: 10s)",
    type=duration_s,
    default=10.0,
)


def _drain_s(text: str) -> float:
    return 0.0 if text in ("0", "0s") else duration_s(text)


COMMANDS = Commands()
_lease = COMMANDS.group("lease", "manage leases, which delete their keys when they expire", LEASE)


@_lease.add("grant", "create a lease", GRANT, ".keys.leases:run_grant")
class GrantArguments(ClientArguments):
    ttl = required("TTL", "time to live, such as 30s or 5m", type=duration_s)
    id = optional("--id ID", "lease ID (default: generated)", default="")
    request_id = REQUEST_ID


@_lease.add("keepalive", "renew a lease", KEEPALIVE, ".keys.leases:run_keepalive")
class KeepAliveArguments(ClientArguments):
    id = required("ID")
    forever = flag("--forever", "keep renewing until Ctrl-C")
    revoke = flag("--revoke", "with --forever: revoke the lease on exit")


@_lease.add("revoke", "revoke a lease", REVOKE, ".keys.leases:run_revoke")
class RevokeArguments(WriteArguments):
    id = optional("ID", "lease ID", exactly_one_of="leases")
    owner = optional("--for USER", "revoke all leases of this user", exactly_one_of="leases")


_lease.add("list", "list leases", LEASES, ".keys.leases:run_list")


@_lease.add("show", "show a lease and its keys", SHOW, ".keys.leases:run_show")
class ShowArguments(ClientArguments):
    id = required("ID")


@COMMANDS.add(
    "lock",
    "run a command while holding a lock",
    LOCK,
    ".keys.leases:run_lock",
    usage="kvorum lock [options] NAME [-- COMMAND …]",
    takes_command_line=True,
)
class LockArguments(ClientArguments):
    name = required("NAME")
    ttl = _TTL
    wait = duration(
        "--wait TIME", "how long to wait for the lock (default: no limit)", one_of="wait"
    )
    no_wait = flag("--no-wait", "fail immediately if the lock is held", one_of="wait")
    show = flag(
        "--show", "print the current holder, and the holders of the semaphore NAME", one_of="wait"
    )
    lost = optional(
        "--lost",
        "what to do with COMMAND when the lock is lost (default: kill)",
        choices=("kill", "warn"),
        default="kill",
    )
    command_line: Argument[list[str]]


_locks = COMMANDS.group("locks", "list and release what other clients hold", LOCKS)


@_locks.add("list", "list holders", LIST_LOCKS, ".keys.holders:run_list")
class ListLocksArguments(ClientArguments):
    prefix = optional(
        "PREFIX", "list only the names that start with PREFIX", type=may_have_star, default=""
    )


@_locks.add("release", "release an acquisition", RELEASE_LOCK, ".keys.holders:run_release")
class ReleaseLockArguments(ClientArguments):
    name = required("NAME")
    fencing_token = required("TOKEN", "fencing token of the holder", type=number("token"))
    message = MESSAGE


@COMMANDS.add(
    "elect", "campaign in an election, or show its leader", ELECT, ".keys.leases:run_elect"
)
class ElectArguments(TextArguments):
    name = required("NAME")
    value = optional(
        "VALUE", "value to publish as leader (default: host name and PID)", type=may_be_empty
    )
    _text = Inherited(TextArguments)
    ttl = _TTL
    observe = flag(
        "--observe", "print the current leader and every change until Ctrl-C", one_of="show"
    )
    leader = flag("--leader", "print the current leader", one_of="show")


@COMMANDS.add(
    "register",
    "run a command, and keep a key registered while it is healthy",
    REGISTER,
    ".keys.register:run_register",
    usage="kvorum register [options] KEY VALUE -- COMMAND …",
    takes_command_line=True,
)
class RegisterArguments(TextArguments):
    key = required("KEY")
    value = required("VALUE", "JSON, or else a string, such as the command's address")
    _text = Inherited(TextArguments)
    ttl = optional(
        "--ttl TIME",
        "lease TTL: how long KEY stays if this process dies (default: 10s)",
        type=duration_s,
        default=10.0,
    )
    check = optional("--check CMD", "shell command that succeeds while COMMAND is healthy")
    drain = optional(
        "--drain TIME",
        "time between removing KEY and stopping COMMAND, or 0 (default: 5s)",
        type=_drain_s,
        default=5.0,
    )
    command_line: Argument[list[str]]
