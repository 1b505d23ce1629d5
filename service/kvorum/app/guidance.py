"""Log lines for the operator who starts a node: its URLs, and how many more nodes it needs."""

import asyncio
import logging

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
_POLL_S = 1.0


def log_urls(settings: Settings) -> None:
    local = rest_url(settings.rest_address, by_tls=settings.tls_mode == "required")
    base = (settings.rest_url or local).rstrip("/")
    for name, path in _PAGES.items():
        _log.info(name, extra={"url": base + path})


async def log_missing_majority(member: Member) -> None:
    """Log how many nodes are running and needed, whenever that changes while too few are."""
    logged = ""
    while True:
        await asyncio.sleep(_POLL_S)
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
