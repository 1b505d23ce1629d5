"""The node process: start-up, the main task group, and orderly shutdown.

Start-up binds the client ports, locks the data directory, recovers the snapshot and log, and starts
the transport and the servers. All long-running tasks share one ``TaskGroup``, so a failure in any
of them stops the process. If the cluster assigns the node another member id, it shuts down and
starts again within the same process. So does a node that has failed and may be restored
(:mod:`.restore_wait`).
"""

import asyncio
import gc
import logging
import os
import secrets
import signal
import socket
import sys
import time
from asyncio import Event, Task, TaskGroup
from collections.abc import Callable, Coroutine, Iterator
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial
from importlib import import_module
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import uvloop
from prometheus_client import CollectorRegistry, disable_created_metrics

from kvorum.app.announcements import log_missing_majority, log_urls, notify_systemd
from kvorum.app.connected_node import Node
from kvorum.app.formation import hold_formation
from kvorum.app.options import (
    machine_name,
    node_options,
    open_tracing,
    rest_options,
    transport_options,
)
from kvorum.app.repair import (
    allows_assignment,
    apply_assignment,
    fail_if_alone,
    open_or_stand_in,
    open_repair_files,
    scratch_directory,
)
from kvorum.app.restore_wait import RestoreWait
from kvorum.app.security import (
    AdminSocket,
    NodeTls,
    check_peer_authentication,
    has_open_peers,
    provide_users,
)
from kvorum.app.signals import Terminal
from kvorum.app.trimming import keep_trimmed, resident_bytes
from kvorum.app.web import WebServer, allow_descriptors
from kvorum.errors import CorruptLog, StartError
from kvorum.mvcc.cluster.members import restore_record_id
from kvorum.mvcc.commands import Introduce
from kvorum.mvcc.state_machine import StateMachine
from kvorum.net.listen import bind
from kvorum.node.consensus.internal_writes import InternalWrites
from kvorum.node.consensus.snapshots import load_state
from kvorum.node.kv.audit import Audit
from kvorum.node.ports import HostSample, RepairStore, origin_of
from kvorum.node.restrictions import Cause
from kvorum.node.transport_view import Assignment
from kvorum.raft.membership import address_of
from kvorum.rest.app import create_api, create_app
from kvorum.rest.fastpath import FastPath
from kvorum.restore.in_place.agent import RestoreAgent
from kvorum.restore.in_place.lineage import parse_history
from kvorum.restore.in_place.node_state import NodeState
from kvorum.restore.stopped_node import RestoreNotice
from kvorum.restore.users import KnownUsers
from kvorum.schemas.health_issues import DISK_LOW
from kvorum.settings import Settings
from kvorum.storage.datadir import DataDirectory, Storage, open_storage
from kvorum.storage.fs import FileSystem, OsFileSystem
from kvorum.storage.layout import WAL, bootstrap_cluster_id
from kvorum.storage.snapshot_store import snapshot_path
from kvorum.storage.worker import SpaceReclaimer, ThreadWorker
from kvorum.telemetry.audit import AuditLog
from kvorum.telemetry.metrics.all_metrics import ServiceMetrics
from kvorum.telemetry.metrics.store import DiskMetrics, DiskSample
from kvorum.telemetry.stalls import StallWatchdog
from kvorum.util.addresses import split_address
from kvorum.util.compiling import is_compiled
from kvorum.version import full_version

if TYPE_CHECKING:
    from kvorum.app.etcd import EtcdServer
    from kvorum.app.oidc import OidcVerifier
    from kvorum.telemetry.otel import Tracing


# --- Host resources -------------------------------------------------------------------------------


def disk_sample(directory: DataDirectory, storage: Storage[StateMachine]) -> DiskSample:
    """Read the disk metrics from the file system. Unavailable values are None."""
    free_bytes, size_bytes = _space(directory)
    newest, modified_s = storage.snapshots.newest, None
    if newest is not None:
        with suppress(OSError):  # a newer snapshot may have just replaced it
            path = snapshot_path(directory.snapshots_path, newest)
            modified_s = directory.fs.status(path).modified_s
    return DiskSample(
        wal_size_bytes=storage.log.size_bytes,
        data_free_bytes=free_bytes,
        data_size_bytes=size_bytes,
        snapshot_last_index=None if newest is None else newest.last.index,
        snapshot_last_timestamp_seconds=modified_s,
    )


def _space(directory: DataDirectory) -> tuple[int, int] | tuple[None, None]:
    """Return the free and total bytes of the fullest disk. The log may have its own."""
    paths = directory.path, directory.path / WAL, directory.snapshots_path
    try:
        spaces = [_usable_space(directory.fs, path) for path in paths]
    except OSError:
        return None, None  # the WAL reports disk failures
    return min(spaces, key=lambda space: space[0] / space[1] if space[1] else 1)


def _usable_space(fs: FileSystem, path: Path) -> tuple[int, int]:
    """Return the free and total bytes. If inodes are scarce, at most their share is free."""
    free_bytes, size_bytes = fs.space(path)
    found = os.statvfs(path)
    # A file system without a limit reports 0 or -1.
    if 0 <= found.f_favail < DISK_LOW * found.f_files:
        free_bytes = min(free_bytes, size_bytes * found.f_favail // found.f_files)
    return free_bytes, size_bytes


def host_sample(
    settings: Settings,
    directory: DataDirectory,
    metrics: DiskMetrics,
    agent: RestoreAgent,
    restored: RestoreNotice,
    *,
    has_dropped_log: bool,
) -> HostSample:
    """Sample this machine for the node's status. Unavailable values are None."""
    sync_s = metrics.sync_s
    free_bytes, size_bytes = _space(directory)
    return HostSample(
        release=_RELEASE,
        url=settings.rest_url,
        machine=machine_name(settings),
        zone=settings.self_zone,
        sync_ms=None if sync_s is None else round(sync_s * 1000, 3),
        memory_bytes=resident_bytes(),
        disk_free_bytes=free_bytes,
        disk_size_bytes=size_bytes,
        restore_notice=agent.notice() or restored.text(time.time()),
        has_dropped_log=has_dropped_log,
    )


# --- Process --------------------------------------------------------------------------------------

_log = logging.getLogger("kvorum.node")

STOPPED, FAILED = 0, 1

_RELEASE = full_version()

_WRONG_FIRST_MEMBERS = (
    "OTHER_NODES is not what this node first started with, and it has never had a leader, so it "
    "still uses the initial members %s. If they are wrong, empty DATA_DIR on every node that logs "
    "this and restart those nodes"
)

_REQUESTS_END_S = 0.5
"""How long requests may keep running after a stop signal."""
_GRACE_S = 1.0
"""The total time that a server waits for requests during shutdown."""
_STOP_SIGNALS = signal.SIGTERM, signal.SIGINT
_UID_BYTES = 8
_RESTORE_POLL_S = 0.25
_MIDDLE_COLLECTIONS_PER_FULL = 1000
"""The threshold for full garbage collections: about seven million net allocations."""
_SWITCH_INTERVAL_S = 0.0005
"""How long the WAL thread may wait for the GIL after an fsync. The default 5 ms is many fsyncs."""


def run(settings: Settings) -> int:
    """Run one node until SIGTERM or SIGINT, and return the exit code.

    The node restarts in place if the cluster assigns it another member id, which happens when it
    joins, is repaired, or is added again after a removal. It also restarts to switch to restored
    data, or to a large snapshot. Raises :class:`~kvorum.errors.StartError` if it cannot start.
    """
    sys.setswitchinterval(_SWITCH_INTERVAL_S)
    # Otherwise every counter gets a second series with its creation time.
    disable_created_metrics()  # type: ignore[no-untyped-call]  # untyped upstream
    # Built before the ports open: later, this would compete with requests and heartbeats.
    create_api()
    if settings.etcd_address:
        import_module("kvorum.app.etcd")
    agent = RestoreAgent(settings)
    with agent.running():
        while (code := _run_once(settings, agent)) is None:
            _free_previous_run()
    return code


def _free_previous_run() -> None:
    gc.unfreeze()  # otherwise the previous store would stay in memory
    gc.collect()
    gc.collect()  # The first pass only runs the finalizers that refer to it.


def _run_once(settings: Settings, agent: RestoreAgent) -> int | None:
    """Run the node once it can start. Return its exit code, or None if it must start again."""
    wait = RestoreWait(agent)
    while True:
        try:
            with wait.attempt():
                return _start_and_run(settings, agent, wait)
        except StartError as error:
            if not wait.after_failed_start(error):
                raise
        _free_previous_run()


def _start_and_run(settings: Settings, agent: RestoreAgent, wait: RestoreWait) -> int | None:
    """Make one attempt of :func:`_run_once`. Raises StartError."""
    check_peer_authentication(settings)
    agent.prepare_directory()
    with ExitStack() as stack:
        rest = [
            stack.enter_context(listening)
            for listening in bind(*split_address(settings.rest_address))
        ]
        etcd: list[socket.socket] = []
        if settings.etcd_address:
            bound = bind(*split_address(settings.etcd_address), variable="ETCD_ADDRESS")
            etcd += map(stack.enter_context, bound)
        directory = stack.enter_context(closing(_open_directory(settings)))
        if wait.has_begun:
            _check_peer_port(settings)
        process = _Process(settings, directory, _Sockets(rest, etcd), agent, wait.end)
        code = uvloop.run(process.run())
        if process.assignment is not None and allows_assignment(directory):
            _join(process.assignment, directory, settings, agent)
    if process.is_signalled:
        return code
    if process.assignment is not None or agent.committed.is_set():
        return None
    if process.damage is not None:
        raise process.damage
    return None if wait.after_fatal_error() else code


def _check_peer_port(settings: Settings) -> None:
    """Raise StartError if the transport could not bind its port.

    The transport finds that out only after the store is loaded, and gRPC never frees that run's
    event loop. Both are too expensive for repeated attempts.
    """
    address = settings.listen_address
    variable = "SELF_ADDRESS" if address == settings.self_address else "LISTEN_ADDRESS"
    for bound in bind(*split_address(address), variable=variable):
        bound.close()


def _join(
    assignment: Assignment, directory: DataDirectory, settings: Settings, agent: RestoreAgent
) -> None:
    """Prepare the stopped node's directory for a start as the assigned member."""
    if assignment.replaces_cluster:
        agent.rejoin(assignment.cluster_id)
    else:
        apply_assignment(directory, assignment, _new_uid(), settings.wal_segment_bytes, time.time())
    extra = {"member": assignment.member_id, "cluster": assignment.cluster_id}
    _log.info("joining the cluster", extra=extra)


class _Sockets(NamedTuple):
    rest: list[socket.socket]
    etcd: list[socket.socket]  # empty unless ETCD_ADDRESS is set


def _new_uid() -> str:
    return secrets.token_hex(_UID_BYTES)


def _open_directory(settings: Settings) -> DataDirectory:
    return DataDirectory.open(
        OsFileSystem(),
        settings.data_dir,
        node_id=settings.self_id,
        address=settings.self_address,
        cluster_id=bootstrap_cluster_id(settings.members),
        members=settings.members,
        uid=_new_uid(),
        segment_bytes=settings.wal_segment_bytes,
    )


class _Process:
    """The state of one run of the node, which lives as long as its event loop."""

    def __init__(
        self,
        settings: Settings,
        directory: DataDirectory,
        sockets: _Sockets,
        agent: RestoreAgent,
        on_started: Callable[[], None],
    ) -> None:
        self._on_started = on_started
        self._settings = settings
        self._agent = agent
        self._directory = directory
        self._identity = directory.identity
        self._sockets = sockets
        self._registry = _new_registry(has_etcd_api=bool(sockets.etcd))
        self._metrics = ServiceMetrics(
            self._registry,
            version=_RELEASE,
            machine=machine_name(settings),
            zone=settings.self_zone,
        )
        self._tls = NodeTls(settings, self._metrics.tls)
        self._has_open_peers = has_open_peers(settings, self._tls.authenticator)
        self._oidc = _open_oidc(settings)
        self._terminal = Terminal()
        interval_ms = max(settings.max_election_timeout_ms / 4, settings.broadcast_time_ms)
        self._watchdog = StallWatchdog(interval_ms / 1000)
        self._tracing: Tracing | None = None
        self._audit: AuditLog | None = None
        ports = 3 if sockets.etcd else 2
        self._connections_max = allow_descriptors() // ports
        self._stop = Event()
        self.damage: CorruptLog | None = None  # why it runs on scratch storage, if it does
        self.assignment: Assignment | None = None  # the id to restart with
        self.is_signalled = False  # a stop signal cancels the restart

    @property
    def _must_find_peers(self) -> bool:
        """Whether the node has not really started until a peer calls, which can repair it."""
        return self.damage is not None and not self._settings.other_nodes

    async def run(self) -> int:
        self._tracing = open_tracing(self._settings, _RELEASE, self._metrics.spans)
        self._audit = _open_audit(self._settings, self._metrics)
        log_worker, snapshot_worker = ThreadWorker("log"), ThreadWorker("snapshots")
        try:
            with _sighup_handler(self._on_sighup), ExitStack() as scratch:
                auto_repair = self._settings.auto_repair
                storage, self.damage = await open_or_stand_in(
                    self._directory,
                    partial(self._open_storage, log_worker, snapshot_worker),
                    scratch_directory,
                    scratch,
                    auto_repair=auto_repair,
                )
                try:
                    repairs = open_repair_files(
                        self._directory,
                        log_worker,
                        self.damage,
                        auto_repair=auto_repair,
                        now_s=time.time,
                    )
                    return await self._run_node(storage, repairs)
                finally:
                    await storage.close()
        finally:
            await log_worker.close()
            await snapshot_worker.close()
            if self._audit is not None:
                await asyncio.to_thread(self._audit.close)
            if self._tracing is not None:
                await asyncio.to_thread(self._tracing.close)
            if not self.is_signalled:
                # gRPC keeps the closed loop, whose handlers would keep this run's store in memory.
                for number in _STOP_SIGNALS:
                    asyncio.get_running_loop().remove_signal_handler(number)

    async def _open_storage(
        self, log_worker: ThreadWorker, snapshot_worker: ThreadWorker, directory: DataDirectory
    ) -> Storage[StateMachine]:
        return await open_storage(
            directory.fs,
            directory,
            load_state,
            log_worker=log_worker,
            snapshot_worker=snapshot_worker,
            segment_bytes=self._settings.wal_segment_bytes,
            observe=self._metrics.disk.synced,
            reclaimer=SpaceReclaimer(),
        )

    async def _run_node(self, storage: Storage[StateMachine], repairs: RepairStore) -> int:
        for warning in storage.warnings:
            _log.warning(warning)
        found, members = storage.recovered, () if self.damage else self._identity.members
        if members not in ((), self._settings.members):
            if storage.snapshot is None and not found.entries:
                _log.warning(_WRONG_FIRST_MEMBERS, ", ".join(members))
            else:
                _log.info(
                    "OTHER_NODES is not what this node first started with; the membership in its "
                    "log applies (see kvorum member list)"
                )
        origin = origin_of(
            members, storage.snapshot, storage.state, found.hard_state, found.entries
        )
        self._metrics.disk.sample_from(partial(disk_sample, self._directory, storage))
        restored = RestoreNotice(self._directory.fs, self._directory.path, self._identity)
        host = partial(
            host_sample,
            self._settings,
            self._directory,
            self._metrics.disk,
            self._agent,
            restored,
            has_dropped_log=found.is_outdated,
        )
        audit = None
        if self._audit is not None:
            audit = Audit(self._audit.tell, self._trace_id, self._settings.audit_reads)
        node = Node(
            node_options(self._settings, self._identity, has_open_peers=self._has_open_peers),
            origin,
            transport_options(
                self._settings,
                self._identity,
                origin.membership.members,
                _RELEASE,
                descriptors=self._connections_max,
            ),
            log=storage.log,
            snapshots=storage.snapshots,
            files=storage.files,
            repairs=repairs,
            metrics=self._metrics,
            assigned=self._on_assigned,
            host=host,
            spans=self._tracing,
            connector=self._tls.connector(),
            authenticator=self._tls.authenticator,
            audit=audit,
            stack_since_tick=self._watchdog.tick,
        )
        await node.transport.start()
        if not self._must_find_peers:
            self._on_started()
        extra = {
            "node_id": self._identity.node_id,
            "member": self._identity.member_id,
            "cluster": self._identity.cluster_id,
            "rest": self._settings.rest_address,
            "term": origin.hard_state.term,
            "snapshot": origin.base.index,
            "entries": len(origin.entries),
            "compiled": is_compiled(),
        }
        _log.info("started", extra=extra)
        log_urls(self._settings)
        found.entries.clear()  # the core has its own list, which it compacts
        return await self._serve(node)

    def _trace_id(self) -> str:
        """Return the trace id of the current request, or "" if it has none."""
        return "" if self._tracing is None else self._tracing.current_id()

    def _on_assigned(self, assignment: Assignment) -> None:
        self.assignment = assignment
        self._stop.set()

    def _on_signal(self) -> None:
        self.is_signalled = True
        self._stop.set()

    def _on_sighup(self) -> None:
        for certificates in self._tls.certificates:
            certificates.reload_soon()
        self._terminal.stop_if_closed(self._on_signal)

    async def _serve(self, node: Node) -> int:
        """Serve until a stop signal arrives or a task fails. Return the exit code."""
        loop = asyncio.get_running_loop()
        for number in _STOP_SIGNALS:
            loop.add_signal_handler(number, self._on_signal)
        if self._oidc is not None:
            node.member.auth.accept_oidc(self._oidc.verify)
        web = self._web(node)
        etcd = self._etcd(node) if self._sockets.etcd else None
        node.member.kv.isolation.when_isolated(partial(_shed_clients, web, etcd))
        self._metrics.clients.sample_from("rest", web.sample)
        pauses = self._metrics.gc_pauses
        pauses.start()
        _tune_gc()
        self._watchdog.start()
        code = FAILED
        try:
            async with TaskGroup() as tasks:
                serving = tasks.create_task(web.serve(sockets=self._sockets.rest), name="rest")
                if etcd is not None:
                    await etcd.start()
                background = self._background(node, web, etcd)
                others = [tasks.create_task(work, name=name) for name, work in background]
                await self._stop.wait()
                _log.info("stopping")
                await _stop(web, serving, etcd, node, others)
        except* Exception as failures:  # noqa: BLE001 - any failure stops the process
            for failure in dict.fromkeys(_causes(failures)):  # Tasks can share a failure.
                where = None if isinstance(failure, StartError) else failure
                _log.critical("stopping after a fatal error: %s", failure, exc_info=where)
        else:
            code = STOPPED
        finally:
            self._watchdog.stop()
            pauses.stop()
        _log.info("stopped")
        return code

    def _web(self, node: Node) -> WebServer:
        auth, tracing, metrics = node.member.auth, self._tracing, self._metrics.rest
        options = rest_options(self._settings, _RELEASE)
        rest = create_app(auth, options, registry=self._registry, observer=metrics, spans=tracing)
        fast_path = FastPath(auth, options, metrics, asyncio.get_running_loop().call_soon, tracing)
        web = WebServer(
            rest,
            connections_max=self._connections_max,
            fast_path=fast_path,
            is_draining=node.service.drain.is_on,
            requires_certificate=self._settings.tls_client_cert_required,
            make_gate=partial(self._tls.gate, "rest"),
            check_memory=node.member.limits.memory.check_read,
        )
        node.member.limits.add(web.limiter.shares.limit, rest.body_limit)
        # Idle clients of a node that stops serving reconnect to another one.
        restrictions = node.member.restrictions
        restrictions.when_changed(
            lambda: None if restrictions.cause is None else web.shed_clients()
        )
        return web

    def _etcd(self, node: Node) -> EtcdServer:
        from kvorum.app.etcd import EtcdServer  # noqa: PLC0415 - loaded by run(), only if enabled

        etcd = EtcdServer(
            node,
            self._settings,
            self._identity,
            self._registry,
            durations=self._metrics.grpc.durations,
            sockets=self._sockets.etcd,
            connections_max=self._connections_max,
            spans=self._tracing,
            make_gate=partial(self._tls.gate, "etcd"),
        )
        node.member.status.availability.when_changed(etcd.set_serving)
        etcd.set_serving(node.member.status.availability.state)
        self._metrics.clients.sample_from("etcd", etcd.sample)
        node.member.limits.add(etcd.shares.limit)
        self._metrics.grpc.add_call_source(etcd.ended)
        self._metrics.grpc.expect(etcd.methods)
        return etcd

    def _background(
        self, node: Node, web: WebServer, etcd: EtcdServer | None
    ) -> Iterator[tuple[str, Coroutine[Any, Any, None]]]:
        """Yield the name and coroutine of each task that runs beside the REST server."""
        settings, auth = self._settings, node.member.auth
        for certificates in self._tls.certificates:
            yield "certificates", certificates.run()
        yield "member", node.member.run()
        yield "transport", node.transport.run()
        yield "readiness", node.report_readiness()
        yield "majority", log_missing_majority(node.member)
        yield "terminal", self._terminal.watch_detach()
        if address := os.environ.get("NOTIFY_SOCKET"):
            yield "systemd", notify_systemd(address, lambda: web.started, node.service.is_ready)
        yield "loop lag", self._metrics.loop_lag.run()
        admin = AdminSocket(
            settings.data_dir, auth, has_client_ca=bool(settings.tls_client_ca_file)
        )
        node.member.driver.applier.add_listeners(admin)
        yield "admin socket", admin.serve(partial(web.protocol, is_admin_socket=True))
        if settings.auth_setup_dir is not None:
            yield "auth set-up", provide_users(auth, settings.auth_setup_dir)
        if self._oidc is not None:
            yield "OIDC keys", self._oidc.keys.run()
            yield "OIDC expiry", auth.expire_oidc_tokens()
        if self._must_find_peers:
            yield "repair", self._find_peers(node)
        if self._holds_formation(node):
            node.member.restrictions.add(Cause.FORMATION_HELD)
            awaited = set(self._identity.members) - {settings.self_address}
            awaited = awaited if settings.wait_for_all_nodes else set()
            yield "formation", hold_formation(node, sorted(awaited), self._agent)
        if settings.restore_request_file is not None:
            yield "restore", self._report_to_agent(node)
        if etcd is not None:
            yield "etcd", etcd.run()
        yield "trim memory", keep_trimmed(node)

    async def _find_peers(self, node: Node) -> None:
        assert self.damage is not None, "a healthy node needs no repair"
        await fail_if_alone(node.member.integrity.quarantine, self.damage)
        self._on_started()

    def _holds_formation(self, node: Node) -> bool:
        """Return whether this node could form a new cluster, and must not do so at once."""
        is_founder = bool(self._identity.members) and not self._settings.read_replica
        is_held = self._settings.wait_for_all_nodes or bool(self._agent.why_not_to_form())
        return is_founder and is_held and self._is_empty(node)

    def _is_empty(self, node: Node) -> bool:
        return self.damage is None and not node.member.raft.log.last_index

    async def _report_to_agent(self, node: Node) -> None:
        """Keep the restore agent's view of the node current, and replicate its records.

        Stop the node when the agent has committed a switch.
        """
        member = node.member
        writes = InternalWrites("restore", member.options, member.driver.proposals)
        member.users.seal.is_on = lambda: self._agent.are_users_sealed(
            self._identity.cluster_id, parse_history(member.machine.restore_history)
        )
        while not self._agent.committed.is_set():
            state = NodeState(
                cluster_id=self._identity.cluster_id,
                cluster_uid=member.bootstrap.cluster_uid.value,
                directory_uid=self._identity.uid,
                history=parse_history(member.machine.restore_history),
                is_empty=self._is_empty(node),
                has_leader=member.leadership.leader is not None,
                revision=member.machine.revision,
                keys=member.machine.key_count if self.damage is None else None,
                last_index=member.raft.log.last_index,
                voters=tuple(map(address_of, member.raft.membership.voters)),
            )
            if self.damage is None:
                ids = state.cluster_id, state.cluster_uid
                self._agent.offer_users(state, partial(KnownUsers.of, member.machine, *ids))
            missing = self._agent.update(state)
            for record in missing if state.has_leader else ():
                writes.write(Introduce, restore_record_id(record), "", "")
            await asyncio.sleep(_RESTORE_POLL_S)
        self._stop.set()


@contextmanager
def _sighup_handler(handler: Callable[[], None]) -> Iterator[None]:
    """Call ``handler`` on the event loop for each SIGHUP.

    ``loop.add_signal_handler`` is not used, because it leaves a moment in which SIGHUP would kill
    the process.
    """
    call = asyncio.get_running_loop().call_soon_threadsafe
    before = signal.signal(signal.SIGHUP, lambda _number, _frame: call(handler))
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, before)


def _new_registry(*, has_etcd_api: bool) -> CollectorRegistry:
    if not has_etcd_api:
        return CollectorRegistry()
    from kvorum.etcd.metrics import EtcdAliasRegistry  # noqa: PLC0415 - only if enabled

    return EtcdAliasRegistry()


def _open_oidc(settings: Settings) -> OidcVerifier | None:
    if not settings.oidc_audience:
        return None
    from kvorum.app.oidc import open_verifier  # noqa: PLC0415 - slow to import

    return open_verifier(settings)


def _open_audit(settings: Settings, metrics: ServiceMetrics) -> AuditLog | None:
    if not settings.audit_log:
        return None
    try:
        return AuditLog(settings.audit_log, settings.self_id, metrics.audit)
    except OSError as error:
        raise StartError(f"AUDIT_LOG {settings.audit_log} cannot be written: {error}") from error


def _causes(failures: ExceptionGroup[Exception]) -> Iterator[Exception]:
    """Yield the leaf exceptions of nested exception groups."""
    for failure in failures.exceptions:
        if isinstance(failure, ExceptionGroup):
            yield from _causes(failure)
        else:
            yield failure


def _shed_clients(web: WebServer, etcd: EtcdServer | None, has_leader: bool) -> None:
    """Disconnect clients, so that a load balancer can route them to a healthy node.

    etcd clients stay connected without a leader, unless their calls require one.
    """
    web.shed_clients()
    if has_leader and etcd is not None:
        etcd.shed_while_lagging()


async def _stop(
    web: WebServer,
    serving: Task[None],
    etcd: EtcdServer | None,
    node: Node,
    others: list[Task[None]],
) -> None:
    """Shut the node down in order.

    1. Report not ready and cancel watches, which would never finish and can resume elsewhere.
    2. Transfer leadership, so that the cluster does not wait for an election timeout.
    3. Stop the client servers, then the transport, then the remaining tasks.
    """
    node.announce_stop()
    await node.member.hand_over()
    web.should_exit = True
    ending = [serving]
    if etcd is not None:
        ending.append(asyncio.create_task(etcd.stop(grace_s=_GRACE_S), name="etcd"))
    await asyncio.wait(ending, timeout=_REQUESTS_END_S)
    # Respond to the remaining requests before the servers close their connections.
    node.member.fail_pending_requests()
    await asyncio.gather(*ending)
    await node.transport.stop()
    for task in others:
        task.cancel()


def _tune_gc() -> None:
    """Exclude existing objects from garbage collection, and make full collections rare.

    Objects that exist now live until exit. With thousands of connections, a full collection pauses
    long enough to lose leadership. Young collections still free short-lived cycles.
    """
    gc.collect()
    gc.freeze()
    young, middle, _ = gc.get_threshold()
    gc.set_threshold(young, middle, _MIDDLE_COLLECTIONS_PER_FULL)
