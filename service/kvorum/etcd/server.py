"""Assembles the handlers of all etcd services for one node. See :func:`services`."""

import asyncio
from asyncio import Task
from collections.abc import Callable
from typing import Final

from kvorum.errors import KvorumError
from kvorum.etcd.api import Callers, Headers, failure
from kvorum.etcd.auth import Auth, Logins
from kvorum.etcd.cluster import ClusterService
from kvorum.etcd.concurrency import Concurrency, queues_of, with_unknown_status
from kvorum.etcd.errors import failure_of
from kvorum.etcd.keep_alive import KeepAlives
from kvorum.etcd.kv import KeyValues, SharedState
from kvorum.etcd.leader import LeaderGate, WaitLimits
from kvorum.etcd.lease import LeaseIndex, Leases
from kvorum.etcd.maintenance import Health, Maintenance
from kvorum.etcd.ranges import RangeStreams
from kvorum.etcd.txn import RequestLimits
from kvorum.etcd.watch import Watches
from kvorum.net.http2.calls import Handlers, StreamCall, StreamHandler, UnaryCall, UnaryHandler
from kvorum.node.api import SERVICES_MAX, Authenticator, KvService

CACHED_HANDLERS_MAX: Final = SERVICES_MAX
"""The number of callers whose handlers are cached. Each uses a few kilobytes."""


type HandlerFactory = Callable[[KvService], Handlers]
"""Builds the handlers for one caller. It must return the same set of methods every time."""


class PerCallerHandlers:
    """Authenticates each call, and dispatches it to handlers that were built for its caller.

    Those handlers act through the caller's service, so a method cannot forget a permission check.
    """

    def __init__(self, callers: Callers, make: HandlerFactory) -> None:
        self._callers = callers
        self._make = make
        self._made: dict[KvService, Handlers] = {}
        self._authenticating: set[Task[None]] = set()

    def handlers(self, template: KvService) -> Handlers:
        """Return gRPC handlers that authenticate each call and apply the caller's permissions.

        ``template`` is only used to list the methods.
        """
        methods = self._handlers_for(template)
        return Handlers(
            unary={path: self._unary(path) for path in methods.unary},
            stream={path: self._stream(path) for path in methods.stream},
        )

    def _handlers_for(self, service: KvService) -> Handlers:
        made = self._made.get(service)
        if made is None:
            if len(self._made) >= CACHED_HANDLERS_MAX:
                del self._made[next(iter(self._made))]
            made = self._made[service] = self._make(service)
        return made

    def _unary(self, path: str) -> UnaryHandler:
        callers, made = self._callers, self._made

        def handle(call: UnaryCall, request: bytes) -> None:
            service = callers.cached_service(call)
            if service is None:
                task = asyncio.ensure_future(self._authenticate_and_call(path, call, request))
                self._authenticating.add(task)
                task.add_done_callback(self._authenticating.discard)
            else:
                (made.get(service) or self._handlers_for(service)).unary[path](call, request)

        return handle

    async def _authenticate_and_call(self, path: str, call: UnaryCall, request: bytes) -> None:
        try:
            service = await self._callers.service_for(call)
            self._handlers_for(service).unary[path](call, request)
        except Exception as error:  # noqa: BLE001 - reported to the client
            failed = failure(error)
            call.fail(failed.status, failed.text)

    def _stream(self, path: str) -> StreamHandler:
        callers = self._callers

        async def handle(call: StreamCall) -> None:
            try:
                service = callers.cached_service(call) or await callers.service_for(call)
            except KvorumError as error:
                raise failure_of(error) from error
            await self._handlers_for(service).stream[path](call)

        return handle


async def _begin(node: KvService) -> None:
    """Wait until the store has a revision, because clients treat revision 0 as an error.

    The node creates one before it becomes ready, so only earlier calls get here.
    """
    try:
        await node.catch_up()
        if not node.revision:
            await node.begin(node.new_request_id())
    except KvorumError as error:
        if not node.revision:  # Otherwise replaying the local log was enough.
            raise failure_of(error) from error


def services(
    auth: Authenticator,
    *,
    cluster_id: str,
    member: str,
    etcd_address_of: Callable[[str], str],
    progress_s: float,
    ttl_s_min: int,
    wait_limits: WaitLimits,
    limits: RequestLimits,
) -> Handlers:
    """Return the handlers of etcd's API. Other methods fail with UNIMPLEMENTED.

    ``member`` is this node's member ID. ``etcd_address_of`` returns the address at which a member
    serves this API, or "" if there is none or it is unknown. ``progress_s`` is the interval between
    watch progress notifications. ``ttl_s_min`` is the shortest lease TTL, which must outlast a
    leader election.
    """
    own, callers = auth.internal, Callers(auth)
    headers = Headers(own, cluster_id=cluster_id, member=member)
    leases, queues = LeaseIndex(own), queues_of(own)
    common = SharedState.of_node(own, headers, leases, limits)

    def per_caller(make: HandlerFactory) -> Handlers:
        return PerCallerHandlers(callers, make).handlers(auth.anonymous)

    def concurrency_handlers(node: KvService) -> Handlers:
        return Concurrency(node, headers, leases, queues).handlers()

    async def prepare() -> None:
        if not auth.awaits_users:  # Otherwise the handler rejects the call.
            await _begin(own)

    gate = LeaderGate(own, wait_limits)
    watches = Watches(callers, own, headers, gate, progress_s=progress_s)
    key_handlers = _merge(
        KeepAlives(own, callers, headers, leases).handlers(),
        watches.handlers(),
        with_unknown_status(per_caller(concurrency_handlers)),
        per_caller(lambda node: KeyValues(node, common).handlers()),
        per_caller(lambda node: RangeStreams(node, headers, leases).handlers()),
        per_caller(lambda node: Leases(node, headers, leases, ttl_s_min=ttl_s_min).handlers()),
    )
    others = _merge(
        Health(own).handlers(),
        Logins(auth, headers).handlers(),
        per_caller(lambda node: Auth(node, headers).handlers()),
        per_caller(lambda node: ClusterService(node, headers, etcd_address_of).handlers()),
        per_caller(lambda node: Maintenance(node, own, headers).handlers()),
    )
    return _merge(gate.wrap(key_handlers, prepare), gate.wrap(others))


def _merge(*parts: Handlers) -> Handlers:
    return Handlers(
        unary={path: handler for part in parts for path, handler in part.unary.items()},
        stream={path: handler for part in parts for path, handler in part.stream.items()},
    )
