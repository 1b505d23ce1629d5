"""What a starting node reports to its operator and to systemd: URLs, missing nodes, readiness."""

import asyncio
import logging
import socket
from collections.abc import Callable

from kvorum.node.member import Member
from kvorum.node.restrictions import Cause
from kvorum.settings import Settings
from kvorum.util.addresses import rest_url

_log = logging.getLogger("kvorum.node")

_PAGES = {
    "API docs (Swagger)": "/swagger/index.html",
    "web console": "/console/",
    "metrics": "/metrics",
}
_MAJORITY_POLL_S = 1.0
_NOTIFY_POLL_S = 0.25


def log_urls(settings: Settings) -> None:
    local = rest_url(settings.rest_address, by_tls=settings.tls_mode == "required")
    base = (settings.rest_url or local).rstrip("/")
    for name, path in _PAGES.items():
        _log.info(name, extra={"url": base + path})


async def log_missing_majority(member: Member) -> None:
    """Log how many nodes are running and needed, whenever that changes while too few are."""
    logged = ""
    while True:
        await asyncio.sleep(_MAJORITY_POLL_S)
        text = _missing_majority(member)
        if text and text != logged:
            _log.warning(text)
        logged = text


def _missing_majority(member: Member) -> str:
    """Describe the missing majority, or return "" if starting more nodes is not the remedy."""
    context, leadership = member.context, member.leadership
    if leadership.stalemate:
        return leadership.stalemate
    has_other_reason = (
        leadership.rejection
        or member.restrictions.reason
        or member.restrictions.has(Cause.FORMATION_HELD)
    )
    if has_other_reason or not leadership.is_leaderless():
        return ""
    voters, levels = member.raft.membership.voters, context.levels_of_peers()
    absent = sorted(context.name_of(voter) for voter in voters if levels.get(voter) == 0)
    running, majority = len(voters) - len(absent), len(voters) // 2 + 1
    if running >= majority or not absent:
        return ""
    return (
        f"{running} of {len(voters)} nodes are running; {majority} are needed "
        f"(this node has no connection to {', '.join(absent)})"
    )


async def notify_systemd(
    address: str, is_listening: Callable[[], bool], readiness: Callable[[], tuple[bool, str]]
) -> None:
    """Send READY=1 to ``address`` once the node listens, and again with each change of status.

    This serves a systemd unit with ``Type=notify`` (see sd_notify(3)). READY=1 means that the node
    has loaded its data, accepts connections and handles signals. It does not wait for a quorum: the
    first machine of a cluster could then not finish booting, and could not reload the expired
    certificate that keeps it from its peers. STATUS shows the readiness instead.
    """
    sent = ""
    try:
        while True:
            is_ready, reason = readiness()
            status = "ready" if is_ready else f"not ready: {' '.join(reason.split())}"
            if is_listening() and status != sent:
                await _send(address, f"READY=1\nSTATUS={status}")
                sent = status
            await asyncio.sleep(_NOTIFY_POLL_S)
    except OSError as error:
        _log.warning("cannot notify systemd at NOTIFY_SOCKET %s: %s", address, error)


async def _send(address: str, message: str) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        sender.setblocking(False)
        sender.connect("\0" + address[1:] if address.startswith("@") else address)
        await asyncio.get_running_loop().sock_sendall(sender, message.encode(errors="replace"))
