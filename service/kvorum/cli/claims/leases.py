"""`kvorum lease grant|keepalive|revoke|list|show`."""

import math
from argparse import Namespace

from kvorum.cli.common.console import Console
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.notice import Notice
from kvorum.cli.common.output import columns, counted, json_block, json_line, printable
from kvorum.cli.common.session import asks
from kvorum.cli.common.signals import ending_in_order
from kvorum.client import Client
from kvorum.client.errors import ClientError, DeadlineExceeded, LeaseNotFound
from kvorum.client.leasing import Keeper, lease_clock, may_pass
from kvorum.client.model import LeaseInfo

_HEADINGS = ("ID", "TTL", "REMAINING", "KEYS")

_OVERDUE_S = 1.0
"""Between renewals once the lease may have ended: the cluster may have stood still, too."""


@asks
def run_grant(client: Client, arguments: Namespace, console: Console) -> int:
    lease = client.leases.grant(
        arguments.ttl, lease_id=arguments.id, request_id=arguments.request_id
    )
    console.answer(
        arguments.output,
        json=json_block({"id": lease.id, "ttlSeconds": lease.ttl_s}),
        raw=lease.id,
        text=f"lease {lease.id} lasts {_seconds(lease.ttl_s)} from now",
    )
    return Exit.DONE


@asks
def run_keepalive(client: Client, arguments: Namespace, console: Console) -> int:
    if not arguments.forever:
        _show_renewed(client.leases.keep_alive(arguments.id), arguments, console)
        return Exit.DONE
    with ending_in_order():
        try:
            _keep_alive(client, arguments, console)
        finally:
            if arguments.revoke:
                _revoke_last(client, arguments, console)
    return Exit.DONE


def _revoke_last(client: Client, arguments: Namespace, console: Console) -> None:
    """A failure does not hide why the command ends."""
    try:
        client.leases.revoke(arguments.id)
    except LeaseNotFound:
        return
    except ClientError as error:
        console.warn(f"kvorum: not revoked, the lease ends after its time to live: {error}")


def _keep_alive(client: Client, arguments: Namespace, console: Console) -> None:
    """Until a signal, or until the cluster says that the lease has ended.

    As long as it lasts refused tokens and faults are tolerated, and outages for ever.
    """
    never, sent_s = Notice(), lease_clock()
    lease = client.leases.keep_alive(arguments.id)
    keeper = Keeper(lease.id, lease.ttl_s, sent_s)
    _show_renewed(lease, arguments, console)
    while not never.wait(keeper.pause_s(lease_clock()) or _OVERDUE_S):
        sent_s = lease_clock()
        timeout_s = min(client.limits.timeout_s, keeper.remaining_s(sent_s) or math.inf)
        try:
            lease = client.leases.keep_alive(arguments.id, timeout_s=timeout_s)
        except ClientError as error:
            is_over = keeper.has_ended(lease_clock()) and not isinstance(error, DeadlineExceeded)
            if is_over or not may_pass(error):
                raise
            console.warn(f"kvorum: not renewed, will try again: {error}")
        else:
            keeper.renewed(sent_s, lease.ttl_s)
            if arguments.output == "json":
                console.tell(json_line(_times(lease)))


def _show_renewed(lease: LeaseInfo, arguments: Namespace, console: Console) -> None:
    console.answer(
        arguments.output,
        json=json_line(_times(lease)),
        raw=f"{lease.remaining_s:g}",
        text=f"lease {lease.id} lasts {_seconds(lease.remaining_s)} from now",
    )


@asks
def run_revoke(client: Client, arguments: Namespace, console: Console) -> int:
    deleted = client.leases.revoke(arguments.id, request_id=arguments.request_id)
    console.answer(
        arguments.output,
        json=json_block({"id": arguments.id, "deleted": deleted}),
        raw=str(deleted),
        text=f"lease {arguments.id} has ended; {counted(deleted, 'key')} went with it",
    )
    return Exit.DONE


@asks
def run_list(client: Client, arguments: Namespace, console: Console) -> int:
    leases = client.leases.list()
    match arguments.output:
        case "json":
            for lease in leases:
                console.say(json_line(_as_fields(lease)))
        case "raw":
            for lease in leases:
                console.say(lease.id)
        case _:
            for line in columns([_HEADINGS, *map(_row, leases)]):
                console.say(line)
    return Exit.DONE


@asks
def run_show(client: Client, arguments: Namespace, console: Console) -> int:
    lease = client.leases.show(arguments.id, keys=True)
    match arguments.output:
        case "json":
            console.say(json_block(_as_fields(lease) | {"keys": lease.keys}))
        case "raw":
            for key in lease.keys:
                console.say(key)
        case _:
            for line in columns([_HEADINGS, _row(lease)]):
                console.say(line)
            for key in lease.keys:
                console.say(f"  {printable(key)}")
    return Exit.DONE


def _row(lease: LeaseInfo) -> tuple[str, ...]:
    return lease.id, _seconds(lease.ttl_s), _seconds(lease.remaining_s), str(lease.key_count)


def _as_fields(lease: LeaseInfo) -> dict[str, object]:
    return _times(lease) | {"keyCount": lease.key_count}


def _times(lease: LeaseInfo) -> dict[str, object]:
    """All that a node tells of one that it has renewed."""
    return {"id": lease.id, "ttlSeconds": lease.ttl_s, "remainingSeconds": lease.remaining_s}


def _seconds(seconds: float) -> str:
    return f"{seconds:.3f}".rstrip("0").rstrip(".") + " s"
