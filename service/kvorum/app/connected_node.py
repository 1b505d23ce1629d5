"""One node with its transport, put together from its parts; nothing here decides anything."""

import asyncio
import time
from collections.abc import Callable
from random import SystemRandom
from typing import Final

from kvorum.errors import Unauthenticated
from kvorum.mvcc.types import KeyRange
from kvorum.node.audit import Audit
from kvorum.node.auth.login import Caller
from kvorum.node.member import Member, Ports, show_member
from kvorum.node.monitoring import labels_of
from kvorum.node.options import NodeOptions
from kvorum.node.ports import HostSample, LogStore, Origin, SnapshotStore, StateMark
from kvorum.node.status import Assignment, OwnFacts
from kvorum.node.tracing import NodeTracing
from kvorum.node.types import reach_present
from kvorum.node.watches.watch import Watch
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from kvorum.telemetry.spans import Spans
from kvorum.transport.connections import PeerConnector
from kvorum.transport.hello import PeerAuthenticator
from kvorum.transport.options import TransportOptions
from kvorum.transport.transport import Transport

_READINESS_INTERVAL_S = 0.1
_READY_INTERVAL_S = 0.5
"""While it is ready: only probes and watchers of the health service ask."""
_BOOT_TIME: Final[int] = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""Counts suspension, which the monotonic clock does on macOS only, by its manual."""


class SystemClock:
    """The real clock."""

    def monotonic_s(self) -> float:
        return time.monotonic()


class BootTimeClock:
    """Goes on while the machine is suspended."""

    def monotonic_s(self) -> float:
        return time.clock_gettime(_BOOT_TIME)


class Node:
    """A member of a cluster without its front ends: the member and its transport."""

    def __init__(
        self,
        options: NodeOptions,
        origin: Origin,
        transport_options: TransportOptions,
        *,
        log: LogStore,
        snapshots: SnapshotStore,
        state_mark: StateMark | None = None,
        metrics: ServiceMetrics,
        assigned: Callable[[Assignment], None],
        host: Callable[[], HostSample] = HostSample,
        spans: Spans | None = None,
        connector: PeerConnector | None = None,
        authenticator: PeerAuthenticator | None = None,
        audit: Audit | None = None,
    ) -> None:
        """Create it inside the event loop that runs it.

        ``assigned`` is called when the cluster gave this node, which has nothing (yet, or any
        more), another id: it must start anew under that. ``host`` tells of the machine. ``spans``:
        without, nothing is traced. ``audit`` hears who did what.
        """
        own_facts = OwnFacts(assigned)
        tracing = None if spans is None else NodeTracing(spans, self._name_of)
        self.transport = Transport(
            transport_options,
            lambda messages: self.member.deliver(messages),  # noqa: PLW0108 - it is made below
            own_facts,
            self._open_watch,
            observer=metrics.peers,
            calls=metrics.grpc,
            traces=tracing,
            connector=connector,
            authenticator=authenticator,
        )
        self.member = Member(
            options,
            origin,
            Ports(
                log=log,
                snapshots=snapshots,
                state_mark=state_mark,
                peers=self.transport,
                clock=SystemClock(),
                lasting_clock=BootTimeClock(),
                random_ticks=SystemRandom().randint,
                name_of=self._name_of,
                tracing=tracing,
                host=host,
                audit=audit,
            ),
            metrics.member,
        )
        own_facts.member = self.member
        self.service = self.member.service
        self.has_been_ready = asyncio.Event()  # as :meth:`report_readiness` saw it
        metrics.peers.name_by(lambda members: labels_of(members, self._name_of))
        show_member(self.member, metrics.member, self._name_of)

    def etcd_address_of(self, member: str) -> str:
        """Return where a member serves etcd's API, or "" if that is unknown.

        The handshake is more recent than the log, which also covers members that are down.
        """
        return self.transport.etcd_address_of(member) or self.member.machine.etcd_address_of(member)

    def announce_stop(self) -> None:
        """Clients are to go elsewhere from now on; watchers are told where to go on."""
        self.service.readiness.announce_stop()
        self.transport.set_ready(False)
        self.member.hub.close()

    async def report_readiness(self) -> None:
        """Keep the health service's word on this node true, until cancelled.

        Looked at now and then rather than at every change: readiness follows from half a
        dozen things, and only probes ask for it.
        """
        while True:
            is_ready, _ = self.service.is_ready()
            self.transport.set_ready(is_ready)
            if is_ready:
                self.has_been_ready.set()
            interval_s = _READY_INTERVAL_S if is_ready else _READINESS_INTERVAL_S
            await asyncio.sleep(interval_s)  # a poll: nothing tells of readiness

    async def _open_watch(
        self,
        caller: Caller,
        keys: KeyRange,
        *,
        from_revision: int | None,
        puts: bool,
        deletes: bool,
    ) -> Watch:
        if self.member.options.requires_client_certificate and caller.certificate is None:
            # Watches are also served on the peer port, which does not ask for client certificates.
            raise Unauthenticated("a client certificate is required; watch at ETCD_ADDRESS")
        service = await self.member.guard.service_for(caller)
        if from_revision is None:
            await reach_present(service)
        return service.watch(keys, from_revision=from_revision, puts=puts, deletes=deletes)

    def _name_of(self, member: str) -> str:
        """SELF_ID of a member; its id until it is known."""
        known = self.member.machine.members.get(member)
        return known.name if known else self.transport.names.id_of(member) or member
