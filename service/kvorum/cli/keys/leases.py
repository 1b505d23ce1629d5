"""The `kvorum lease`, `kvorum lock` and `kvorum elect` commands."""

import math
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from typing import NoReturn

from msgspec import Raw

from kvorum.cli import signals
from kvorum.cli.child_process import Child, running
from kvorum.cli.errors import CommandFailed
from kvorum.cli.keys.commands import own_ranges
from kvorum.cli.keys.owned_leases import revoke_all
from kvorum.cli.keys.values import from_word
from kvorum.cli.output import (
    Result,
    columns,
    counted,
    json_block,
    json_line,
    printable,
    printable_key,
)
from kvorum.cli.parsers.common import ClientArguments, CommandArguments
from kvorum.cli.parsers.leases import (
    ElectArguments,
    GrantArguments,
    KeepAliveArguments,
    LockArguments,
    RevokeArguments,
    ShowArguments,
)
from kvorum.cli.session import send, with_client
from kvorum.cli.signals import InterruptibleEvent
from kvorum.cli.stdio import Console, Exit
from kvorum.client.coordination.clock import lease_clock
from kvorum.client.coordination.leasing import (
    EntryRemoved,
    Keeper,
    is_transient,
    process_name,
    semaphore_queue,
)
from kvorum.client.errors import ClientError, DeadlineExceeded, LeaseNotFound, PermissionDenied
from kvorum.client.model import Claim, LeaseInfo
from kvorum.client.sync.connections import Lost
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import QueueKind, grant_lease, queue_key, revoke_lease
from kvorum.util.reporting import InvalidOption, ToolError


def reason_of(lost: Lost) -> str:
    if lost.refusal is None:
        return "its lease expired, was revoked, or could not be renewed in time"
    if isinstance(lost.refusal, EntryRemoved):
        return str(lost.refusal)
    return f"its lease was not renewed: {lost.refusal}"


# --- elect -----------------------------------------------------------------------------------


@with_client
def run_elect(client: ToolClient, arguments: ElectArguments, console: Console) -> None:
    if arguments.value is not None and (arguments.observe or arguments.leader):
        raise InvalidOption("VALUE cannot be combined with --leader or --observe")
    if arguments.leader:
        leader = client.elections.show(arguments.name).holder
        if leader is None:
            text = f"election {printable(arguments.name)} has no leader"
            raise CommandFailed(Exit.NOT_FOUND, text)
        _show(leader, arguments, console)
    elif arguments.observe:
        with (
            signals.graceful_termination(),
            client.elections.observe(arguments.name) as observations,
        ):
            for observation in observations:
                _show(observation.leader, arguments, console)
    else:
        _lead(client, arguments, console)


def _show(leader: Claim | None, arguments: CommandArguments, console: Console) -> None:
    value = json_line(leader.value) if leader else ""
    fields = {"leader": _claim_fields(leader) if leader else None}
    text = f"{printable(value)} leads with token {leader.token}" if leader else "no leader"
    Result(fields, text, raw=value, is_one_line=True).print(arguments.output, console)


def _claim_fields(claim: Claim) -> dict[str, object]:
    return {"lease": claim.lease, "token": claim.token, "value": claim.value}


def _lead(client: ToolClient, arguments: ElectArguments, console: Console) -> NoReturn:
    """Campaign, then stay leader until a signal arrives or leadership is lost."""
    lost = InterruptibleEvent()
    word = arguments.value
    value = process_name() if word is None else Raw(from_word(word, arguments).raw)
    client.elections.show(arguments.name)  # fail early if the cluster is unreachable
    with (
        signals.graceful_termination(),
        client.campaign(arguments.name, value, ttl_s=arguments.ttl, on_lost=lost.set) as leadership,
    ):
        leader = Claim(leadership.lease_id, leadership.token, value)
        fields = {"name": arguments.name, **_claim_fields(leader)}
        text = f"leads {printable(arguments.name)} with token {leader.token}; Ctrl-C resigns"
        Result(fields, text, raw=leader.token, is_one_line=True).print(arguments.output, console)
        lost.wait()
    raise ToolError(f"lost leadership of {printable(arguments.name)}: {reason_of(leadership.lost)}")


# --- lease -----------------------------------------------------------------------------------

_HEADINGS = ("ID", "TTL", "REMAINING", "KEYS", "OWNER")

_OVERDUE_S = 1.0
"""The retry interval once the TTL has passed. The lease may still exist if the cluster stalled."""


@with_client
def run_grant(client: ToolClient, arguments: GrantArguments, console: Console) -> Result:
    call = grant_lease(arguments.ttl, arguments.id, request_id=arguments.request_id)
    lease, replayed = send(client, call, arguments, console)
    ttl = _seconds(lease.ttl_s)
    state = f"has a TTL of {ttl}, from an earlier request" if replayed else f"expires in {ttl}"
    fields = {"id": lease.id, "ttlSeconds": lease.ttl_s, "replayed": replayed}
    return Result(fields, f"lease {lease.id} {state}", raw=lease.id)


@with_client
def run_keepalive(client: ToolClient, arguments: KeepAliveArguments, console: Console) -> None:
    if not arguments.forever:
        if arguments.revoke:
            raise InvalidOption("--revoke requires --forever")
        _show_renewed(client.leases.keep_alive(arguments.id), arguments, console)
        return
    with signals.graceful_termination():
        try:
            _keep_alive(client, arguments, console)
        finally:
            if arguments.revoke:
                _revoke_last(client, arguments, console)


def _revoke_last(client: ToolClient, arguments: KeepAliveArguments, console: Console) -> None:
    """Revoke the lease on exit. Only warn on failure, so that the original error is not hidden."""
    try:
        client.leases.revoke(arguments.id)
    except LeaseNotFound:
        return
    except ClientError as error:
        console.warn(
            f"kvorum: could not revoke the lease, so it will expire after its TTL: {error}"
        )


def _keep_alive(client: ToolClient, arguments: KeepAliveArguments, console: Console) -> None:
    """Renew a lease until a signal arrives or the cluster reports that it has expired.

    Rejected tokens and server errors are retried until the TTL passes. Outages are retried forever.
    """
    never, sent_s = InterruptibleEvent(), lease_clock()
    lease = client.leases.keep_alive(arguments.id)
    keeper = Keeper(lease.id, lease.ttl_s, sent_s)
    _show_renewed(lease, arguments, console)
    while not never.wait(keeper.pause_s(lease_clock()) or _OVERDUE_S):
        sent_s = lease_clock()
        timeout_s = min(client.executor.limits.timeout_s, keeper.remaining_s(sent_s) or math.inf)
        try:
            lease = client.leases.keep_alive(arguments.id, timeout_s=timeout_s)
        except ClientError as error:
            is_over = keeper.has_ended(lease_clock()) and not isinstance(error, DeadlineExceeded)
            if is_over or not is_transient(error):
                raise
            console.warn(f"kvorum: renewal failed, retrying: {error}")
        else:
            keeper.renewed(sent_s, lease.ttl_s)
            if arguments.output == "json":
                console.log(json_line(_times(lease)))


def _show_renewed(lease: LeaseInfo, arguments: CommandArguments, console: Console) -> None:
    text = f"lease {lease.id} expires in {_seconds(lease.remaining_s)}"
    raw = f"{lease.remaining_s:g}"
    Result(_times(lease), text, raw, is_one_line=True).print(arguments.output, console)


@with_client
def run_revoke(client: ToolClient, arguments: RevokeArguments, console: Console) -> Result:
    if arguments.id is None:
        return revoke_all(client, arguments, console)
    call = revoke_lease(arguments.id, request_id=arguments.request_id)
    deleted, replayed = send(client, call, arguments, console)
    text = f"revoked lease {arguments.id}; deleted {counted(deleted, 'key')}"
    return Result({"id": arguments.id, "deleted": deleted, "replayed": replayed}, text, raw=deleted)


@with_client
def run_list(client: ToolClient, arguments: ClientArguments, console: Console) -> None:
    leases = _visible_leases(client, arguments, console)
    match arguments.output:
        case "json":
            for lease in leases:
                console.say(json_line(_as_fields(lease)))
        case "raw":
            for lease in leases:
                console.say(lease.id)
        case _:
            console.say("\n".join(columns([_HEADINGS, *map(_row, leases)])))


def _visible_leases(
    client: ToolClient, arguments: CommandArguments, console: Console
) -> Iterator[LeaseInfo]:
    """List all leases. If that is denied, list those of the keys that the caller may read."""
    leases = iter(client.leases.list())
    try:
        yield from islice(leases, 1)
    except PermissionDenied as denied:
        ids = {
            item.lease
            for _, start, end in own_ranges(client, denied, arguments, console)
            for item in client.range(start=start, end=end, keys_only=True)
        }
        for lease_id in sorted(ids - {""}):
            with suppress(LeaseNotFound):  # It expired after its key was read.
                yield client.leases.show(lease_id)
    else:
        yield from leases


@with_client
def run_show(client: ToolClient, arguments: ShowArguments, console: Console) -> None:
    lease = client.leases.show(arguments.id, keys=True)
    match arguments.output:
        case "json":
            console.say(json_block(_as_fields(lease) | {"keys": lease.keys}))
        case "raw":
            for key in lease.keys:
                console.say(key)
        case _:
            keys = [f"  {printable_key(key)}" for key in lease.keys]
            console.say("\n".join([*columns([_HEADINGS, _row(lease)]), *keys]))


def _row(lease: LeaseInfo) -> tuple[str, ...]:
    times = _seconds(lease.ttl_s), _seconds(lease.remaining_s)
    return lease.id, *times, str(lease.key_count), lease.owner or "-"


def _as_fields(lease: LeaseInfo) -> dict[str, object]:
    return _times(lease) | {"keyCount": lease.key_count, "owner": lease.owner or None}


def _times(lease: LeaseInfo) -> dict[str, object]:
    """Return a lease's ID, TTL and remaining time as JSON fields."""
    return {"id": lease.id, "ttlSeconds": lease.ttl_s, "remainingSeconds": lease.remaining_s}


def _seconds(seconds: float) -> str:
    return f"{seconds:.3f}".rstrip("0").rstrip(".") + " s"


# --- lock ------------------------------------------------------------------------------------


@with_client
def run_lock(client: ToolClient, arguments: LockArguments, console: Console) -> Result | int:
    if arguments.show:
        return _show_holder(client, arguments)
    lock_run = LockRun(client, arguments, console)
    with signals.graceful_termination():
        if not arguments.no_wait:
            _report_holder(client, arguments, console)
        with lock_run.lock:
            return lock_run.run()


def _show_holder(client: ToolClient, arguments: LockArguments) -> Result:
    if arguments.command_line:
        raise InvalidOption("--show cannot be combined with a COMMAND")
    queue = client.locks.show(arguments.name)
    holder, waiting = queue.holder, len(queue.queue)
    permits = _semaphore_entries(client, arguments.name)
    if holder is None and not permits:
        raise CommandFailed(Exit.NOT_FOUND, f"lock {printable(arguments.name)} is not held")
    held = _claim_fields(holder) if holder else None
    fields: dict[str, object] = {"holder": held, "waiting": waiting, "more": queue.more}
    lines = []
    if holder is not None:
        waits = f"; {waiting}{' or more' * queue.more} waiting" if waiting else ""
        lines.append(f"held by {_described(holder)}{waits}")
    if permits:
        fields["semaphore"] = [_claim_fields(permit) | {"held": permit.held} for permit in permits]
        lines += [
            f"semaphore {'held' if permit.held else 'awaited'} by {_described(permit)}"
            for permit in permits
        ]
    return Result(fields, "\n".join(lines), raw=(holder or permits[0]).token, is_one_line=True)


def _semaphore_entries(client: ToolClient, name: str) -> list[Claim]:
    """Return the holders and waiters of the semaphore with this name, in order."""
    try:
        return semaphore_queue(client.range(prefix=f"{queue_key(QueueKind.SEMAPHORE, name)}/"))
    except PermissionDenied:  # The grant covers only the lock.
        return []


def _described(claim: Claim) -> str:
    who = "" if claim.value is None else f" ({printable(json_line(claim.value))})"
    return f"lease {claim.lease} with token {claim.token}{who}"


def _report_holder(client: ToolClient, arguments: LockArguments, console: Console) -> None:
    """Print which lease holds the requested lock, if it is held and stderr is a terminal.

    This also fails early if the cluster is unreachable, where acquiring the lock would wait
    forever.
    """
    queue = client.locks.show(arguments.name)
    if queue.holder is not None and console.stderr.isatty():
        waiting = f"; {len(queue.queue)} ahead in the queue" if queue.queue else ""
        console.warn(
            f"kvorum: waiting for {printable(arguments.name)}, held by "
            f"{_described(queue.holder)}{waiting}"
        )


class LockRun:
    """One run of `kvorum lock`: it runs the child process and stops it if the lock is lost.

    :meth:`lose` is called from a different thread than :meth:`run`.
    """

    def __init__(self, client: ToolClient, arguments: LockArguments, console: Console) -> None:
        self.lock = client.lock(
            arguments.name,
            ttl_s=arguments.ttl,
            wait_s=0 if arguments.no_wait else arguments.wait,
            on_lost=self.lose,
        )
        self._arguments = arguments
        self._console = console
        self._lost = InterruptibleEvent()
        self._child: Child | None = None

    def run(self) -> int:
        """Run the command, or wait if there is none, and return the exit code."""
        if not self._arguments.command_line:
            self._show()
            self._lost.wait()
            raise self._loss()
        code = self._run_command()
        if self._lost.is_set and self._arguments.lost == "kill":
            raise self._loss()
        return code

    def _show(self) -> None:
        lock = self.lock
        fields = {"name": lock.name, "token": lock.token, "lease": lock.lease_id}
        text = f"holding {printable(lock.name)} with token {lock.token}; Ctrl-C releases it"
        result = Result(fields, text, raw=lock.token, is_one_line=True)
        result.print(self._arguments.output, self._console)

    def _run_command(self) -> int:
        variables = {
            "KVORUM_LOCK_NAME": self.lock.name,
            "KVORUM_LOCK_TOKEN": str(self.lock.token),
            "KVORUM_LOCK_LEASE": self.lock.lease_id,
        }
        command = self._arguments.command_line
        with running(command, variables, "KVORUM_LOCK_LEASE", self._console) as child:
            self._child = child
            if self._lost.is_set and self._arguments.lost == "kill":
                child.stop()
            return child.wait(child.forward)

    def lose(self) -> None:
        """Handle the loss of the lock, which was released or whose lease may have expired."""
        self._lost.set()
        if self._arguments.lost == "warn" and self._arguments.command_line:
            self._console.warn(f"kvorum: {self._loss()}")
        elif self._child is not None:
            self._child.stop()

    def _loss(self) -> ToolError:
        return ToolError(f"lost the lock {printable(self.lock.name)}: {reason_of(self.lock.lost)}")
