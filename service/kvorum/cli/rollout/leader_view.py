"""Asking the leader through whatever endpoint there is.

Only the leader knows who is active and how far everybody is. So whoever answers says who leads,
and that one is asked at its own address.
"""

from collections.abc import Mapping, Sequence
from typing import TypeVar

from kvorum.cli.common.command_failed import CommandFailed, failed
from kvorum.cli.common.exit_codes import Exit
from kvorum.cli.common.session import Access
from kvorum.cli.health.status_call import status_call
from kvorum.cli.members.asking import Cluster
from kvorum.cli.rollout.ordinals import short_name
from kvorum.client import calls
from kvorum.client.model import Members
from kvorum.client.request import Call

T = TypeVar("T")

_DIRECT_S = 2.0


class LeaderView:
    """:meth:`look` for the leader's own view, :meth:`change` for what any node takes.

    All of it raises :class:`CommandFailed`.
    """

    def __init__(self, endpoints: Sequence[str], rest_port: int, access: Access) -> None:
        """Members are asked as ``endpoints`` are, by TLS or not: there may be both."""
        self._cluster = Cluster(endpoints, access)
        self._rest_port = rest_port
        self._schemes = dict.fromkeys(endpoint.partition(":")[0] for endpoint in endpoints)
        self._access = access

    def change(self, call: Call[T]) -> T:
        return self._cluster.ask(call)[1]

    def look(self) -> Members:
        """UNAVAILABLE: try again in a moment."""
        _, members = self._cluster.members()
        if members.is_leader:
            return members
        leader = next((member for member in members.members if member.is_leader), None)
        if leader is None:
            raise CommandFailed(Exit.UNAVAILABLE, "nobody leads: a majority of the voters is down")
        if "socket_file" in self._access:
            raise _lone_socket(f"{short_name(leader.address)} leads")
        endpoints = self._endpoints_of(leader.address)
        try:
            _, own = Cluster(endpoints, self._access, _DIRECT_S).members()
        except CommandFailed as error:
            told = f"the leader does not answer: {error}"
            raise CommandFailed(Exit.UNAVAILABLE, told) from error
        if own.cluster_id != members.cluster_id or not own.is_leader:
            raise CommandFailed(Exit.UNAVAILABLE, f"{endpoints[0]} does not lead (any more)")
        return own

    def troubles(self) -> Mapping[str, str]:
        """What members say that is wrong with themselves, by their ids; a leader knows none of it.

        Releases that are too old for it say nothing.
        """
        _, status = self._cluster.ask(status_call())
        told = {}
        for member in status.members if status else ():
            if member.refusal:
                told[member.id] = f"refuses requests: {member.refusal}"
            elif member.is_disk_stalled:
                told[member.id] = "waits for its disk, which does not answer"
        return told

    def drain(self, address: str, member: str, seconds: float) -> None:
        """Let the node at ``address`` send clients elsewhere."""
        if "socket_file" in self._access:
            raise _lone_socket(f"{short_name(address)} leaves")
        nearest = Cluster(self._endpoints_of(address), self._access, _DIRECT_S)
        nearest.ask(calls.drain_member(member, seconds))

    def _endpoints_of(self, address: str) -> tuple[str, ...]:
        where = f"{address.rpartition(':')[0]}:{self._rest_port}"
        return tuple(f"{scheme}://{where}" for scheme in self._schemes)


def _lone_socket(why: str) -> CommandFailed:
    return failed(
        f"{why}: name a user who may ask it, with --user NAME. The socket in DATA_DIR, which lets "
        "you in without one, leads to this node alone"
    )
