"""The configuration of a client, and the parts of its executor that perform no I/O."""

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple
from weakref import WeakKeyDictionary

from kvorum.client.coordination.clock import RecentOutage, lease_clock
from kvorum.client.errors import ClientClosed, InvalidRequest
from kvorum.client.fork_locks import import_lock
from kvorum.client.log import log
from kvorum.client.model import Duration
from kvorum.client.request import Call, to_seconds
from kvorum.client.wire.cluster_tag import KnownCluster, SourceCluster
from kvorum.client.wire.dialing import random_share
from kvorum.client.wire.http import (
    FileName,
    Identity,
    TracerProvider,
    authorization,
    parse_origin,
    socket_endpoint,
    span_maker,
)
from kvorum.client.wire.outage_log import OutageLog
from kvorum.client.wire.retry import (
    Limits,
    NoResponse,
    Reply,
    Router,
    Send,
    Steps,
    attempts,
    single_endpoint_router,
)
from kvorum.util import client_hooks
from kvorum.util.dns import AddressBook, Name

if TYPE_CHECKING:
    from kvorum.client.wire.tls import FileContext


_RECOVERED = "the cluster is available again"


class imported_property[T](cached_property[T]):  # noqa: N801  # a decorator, named like its base
    """A cached property whose function imports a module, and therefore holds ``import_lock``."""

    def __get__(self, instance: object, owner: type[Any] | None = None) -> T:  # type: ignore[override]  # only instances are typed
        with import_lock:
            return super().__get__(instance, owner)


def tls_context(
    endpoints: Sequence[str], ca_file: FileName, cert_file: FileName, key_file: FileName
) -> FileContext | None:
    """Return the TLS context, or None if no endpoint uses https, since loading CAs is slow.

    Servers are verified against ``ca_file``, else ``SSL_CERT_FILE`` and ``SSL_CERT_DIR``, else
    certifi. ``cert_file`` is the client certificate, and may also contain the key.
    """
    if not any(endpoint.startswith("https:") for endpoint in endpoints):
        return None
    with import_lock:
        from kvorum.client.wire.tls import FileContext  # noqa: PLC0415  # slow import
    return FileContext(ca_file, cert_file, key_file)


def _log_warning(text: str) -> None:
    log.warning("%s", text)


class Config(NamedTuple):
    """The validated arguments of a client. ``transport`` is an httpx transport, or None."""

    endpoints: tuple[str, ...]
    limits: Limits
    identity: Identity
    tls: FileContext | None
    transport: Any
    socket_file: FileName
    tracer_provider: TracerProvider | None
    cluster_uid: str = ""

    @property
    def targets(self) -> tuple[str, ...]:
        """The endpoints that requests really go to. A socket file replaces the URLs."""
        if self.socket_file is None or self.transport is not None:
            return self.endpoints
        return (socket_endpoint(self.socket_file),)


class ClientState:
    """The base class of both executors."""

    is_for_tests = False
    """Whether the pytest plugin controls it. It then leaves other clusters' cache files alone."""

    router: Router
    outage: RecentOutage
    address_book: AddressBook

    def __init__(self, config: Config, predecessor: ClientState | None = None) -> None:
        """With ``predecessor``, continue with what that closed executor knew of the cluster."""
        self._config = config
        self.limits = config.limits
        self.clock = time.monotonic
        self._span = span_maker(config.tracer_provider)
        self.is_closed = False
        self._close_deadline_s: float | None = None
        self.outage_log = OutageLog(_RECOVERED)
        self.checkpoints: WeakKeyDictionary[Any, Callable[[], None]] = WeakKeyDictionary()
        """For the pytest plugin: each mirror, with the function that resets it between tests."""
        if predecessor is None:
            self._forget_cluster()
            client_hooks.created(self, is_from_env=False)
        else:
            self.router = predecessor.router
            self.outage = predecessor.outage
            self.address_book = predecessor.address_book

    def redirect(self, endpoints: Sequence[str], token: str) -> None:
        """Make an open client use test nodes, with a token or "" in place of its credentials."""
        urls, identity = tuple(endpoints), Identity(authorization(token=token))
        if not self.is_closed and (token or self._config.endpoints != urls):
            self._config = self._config._replace(
                endpoints=urls, identity=identity, socket_file=None, cluster_uid=""
            )
            self.outage_log = OutageLog(_RECOVERED)
            self._forget_cluster()

    def _forget_cluster(self) -> None:
        """Start with no knowledge of the configured nodes, their addresses or their outages."""
        cluster = KnownCluster(self._config.cluster_uid)
        self.router = Router(self._config.targets, jitter=random_share, cluster=cluster)
        self.outage = RecentOutage()
        self.address_book = AddressBook(_log_warning)

    def check_open(self) -> None:
        """Raise ``ClientClosed`` if the client has been closed."""
        if self.is_closed:
            raise ClientClosed("the client is closed")

    def status_router(self, endpoint: str) -> Router:
        """Return a router for asking one endpoint about itself: of any cluster, unless pinned."""
        return single_endpoint_router(endpoint, KnownCluster(self._config.cluster_uid))

    def origin(self) -> SourceCluster:
        """Return what the client knows about the identity of its cluster."""
        return SourceCluster(self._config.endpoints, self.router.cluster.uid)

    def _known_cluster(self) -> KnownCluster:
        return self.router.cluster

    def _dns_names(self) -> list[Name]:
        """Return the hosts that the client itself connects to."""
        names = []
        if self._config.transport is None and self._config.socket_file is None:
            for endpoint in self._config.endpoints:
                with suppress(InvalidRequest):  # A call that uses this endpoint raises it.
                    names.append(parse_origin(endpoint).dns_name)
        return names

    def _attempts[T](self, call: Call[T], timeout_s: Duration | None, router: Router) -> Steps[T]:
        limit_s = to_seconds(timeout_s)
        return attempts(call, router, self.limits, self.clock, lease_clock, timeout_s=limit_s)

    def _warn(self, step: Send, reply: Reply, last_warning: str) -> str:
        """Log a warning if opening a stream failed permanently, as with a rejected certificate.

        Each reason is logged once; the return value is the next ``last_warning``. If no endpoint
        was ever reached, nothing is logged, because the call fails instead.
        """
        if not (step.call.is_stream and isinstance(reply, NoResponse) and reply.is_permanent):
            return last_warning
        if reply.reason != last_warning and self.router.was_reached:
            operation = step.call.operation
            log.warning("%s at %s: %s. Retrying", operation, step.endpoint, reply.reason)
        return reply.reason
