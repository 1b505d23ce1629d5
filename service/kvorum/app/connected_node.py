"""A Raft member wired to its transport, with the real clocks."""

import asyncio
import time
from collections.abc import Callable
from functools import partial
from random import SystemRandom
from typing import Final

from kvorum.errors import Unauthenticated
from kvorum.node.auth.login import Caller
from kvorum.node.consensus.monitoring import labels_of
from kvorum.node.consensus.tracing import NodeTracing
from kvorum.node.kv.audit import Audit
from kvorum.node.kv.watches.watch import Watch
from kvorum.node.member import Member, Ports
from kvorum.node.options import NodeOptions
from kvorum.node.ports import (
    DataFiles,
    HostSample,
    LogStore,
    Origin,
    RepairStore,
    SnapshotStore,
)
from kvorum.node.transport_view import Assignment, LocalNodeState
from kvorum.storage.cgroup import cgroup_memory
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from kvorum.telemetry.spans import Spans
from kvorum.transport.connections import PeerConnector
from kvorum.transport.hello import PeerAuthenticator
from kvorum.transport.options import TransportOptions
from kvorum.transport.transport import Transport
from kvorum.transport.watch import WatchRequest

_READINESS_INTERVAL_S = 0.1
_READY_INTERVAL_S = 0.5
"""The polling interval once the node is ready."""
_BOOT_TIME: Final[int] = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)
"""A clock that counts time spent suspended. On macOS the monotonic clock is documented to."""


class SystemClock:
    """One of the system's monotonic clocks."""

    def __init__(self, read: Callable[[], float]) -> None:
        self.monotonic_s = read


class Node:
    """A cluster member and its transport, without the client-facing servers."""

    def __init__(
        self,
        options: NodeOptions,
        origin: Origin,
        transport_options: TransportOptions,
        *,
        log: LogStore,
        snapshots: SnapshotStore,
        files: DataFiles | None = None,
        repairs: RepairStore | None = None,
        metrics: ServiceMetrics,
        assigned: Callable[[Assignment], None],
        host: Callable[[], HostSample] = HostSample,
        spans: Spans | None = None,
        connector: PeerConnector | None = None,
        authenticator: PeerAuthenticator | None = None,
        audit: Audit | None = None,
        stack_since_tick: Callable[[], str] = lambda: "",
    ) -> None:
        """Assemble a Raft member and its peer transport, inside the event loop that will run them.

        ``assigned`` is called when the cluster gives this node another member id, with which it
        must restart. ``host`` samples the machine's resources. ``spans`` enables tracing, and
        ``audit`` enables the audit log. ``stack_since_tick`` returns where the event loop stalled.
        """
        own_node = LocalNodeState(assigned)
        tracing = None if spans is None else NodeTracing(spans, self._name_of)
        self.transport = Transport(
            transport_options,
            lambda messages: self.member.deliver(messages),  # noqa: PLW0108 - created below
            own_node,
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
                files=files,
                repairs=repairs,
                peers=self.transport,
                clock=SystemClock(time.monotonic),
                boot_clock=SystemClock(partial(time.clock_gettime, _BOOT_TIME)),
                unix_ms=_unix_ms,
                random_ticks=SystemRandom().randint,
                name_of=self._name_of,
                tracing=tracing,
                host=host,
                memory=cgroup_memory if options.has_memory_guard else lambda: None,
                restart=partial(assigned, Assignment(options.member, options.cluster_id)),
                audit=audit,
                stack_since_tick=stack_since_tick,
            ),
            metrics.member,
        )
        own_node.attach(self.member)
        self.service = self.member.service
        self.has_been_ready = asyncio.Event()  # set by report_readiness()
        metrics.peers.name_by(lambda members: labels_of(members, self._name_of))

    def etcd_address_of(self, member: str) -> str:
        """Return the address at which a member serves etcd's API, or "" if that is unknown.

        The address from the peer handshake is preferred. The replicated one may be older, but also
        covers members that are down.
        """
        return self.transport.etcd_address_of(member) or self.member.machine.etcd_address_of(member)

    def announce_stop(self) -> None:
        """Report not ready, and end all watches and instances' streams, which resume elsewhere.

        An instance that stayed until the end would get questions that it can no longer answer.
        """
        self.service.readiness.announce_stop()
        self.transport.set_ready(False)
        self.member.kv.hub.close()
        self.member.kv.mirrors.instances.stop()

    async def report_readiness(self) -> None:
        """Keep the gRPC health status up to date until cancelled.

        Readiness depends on many components and only probes read it, so it is polled.
        """
        while True:
            is_ready, _ = self.service.is_ready()
            self.transport.set_ready(is_ready)
            if is_ready:
                self.has_been_ready.set()
            await asyncio.sleep(_READY_INTERVAL_S if is_ready else _READINESS_INTERVAL_S)

    async def _open_watch(self, caller: Caller, request: WatchRequest) -> Watch:
        if self.member.options.requires_client_certificate and caller.certificate is None:
            # Watches are also served on the peer port, which does not ask for client certificates.
            raise Unauthenticated("a client certificate is required; watch at ETCD_ADDRESS")
        service = await self.member.auth.service_for(caller)
        keys, from_revision, puts, deletes, *_ = request
        if from_revision is None:
            await service.try_catch_up()
        return service.watch(keys, from_revision=from_revision, puts=puts, deletes=deletes)

    def _name_of(self, member: str) -> str:
        """Return the member's SELF_ID, or its member id if that is not known yet."""
        known = self.member.machine.members.get(member)
        return known.name if known else self.transport.names.id_of(member) or member


def _unix_ms() -> int:
    """Return the Unix time. A clock that is set to before 1970 gives 1, as 0 means no time."""
    return max(1, time.time_ns() // 1_000_000)
