"""``/livez``, ``/readyz`` and ``/metrics``: for those who run a node."""

import asyncio
from typing import Final

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from kvorum.node.authenticator import Guard
from kvorum.node.service import KvService
from kvorum.rest.http.answer import TEXT_TYPE, Answer
from kvorum.rest.http.query import Query
from kvorum.rest.http.request_errors import NotReady
from kvorum.rest.http.request_handler import Exchange, Routes

WAIT_MS_MAX: Final = 60_000
_LOOK_S: Final = 0.02


class FirstReadiness:
    """Lets a probe wait for the end of the start; from then on each gets its answer at once."""

    def __init__(self, service: KvService) -> None:
        self._service = service
        self._has_been_ready = False

    async def look(self, wait_ms: int) -> tuple[bool, str]:
        """Whether clients should be sent here, and why (not)."""
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + wait_ms / 1000
        while True:
            ready, reason = self._service.is_ready()
            self._has_been_ready = self._has_been_ready or ready
            if self._has_been_ready or loop.time() >= deadline_s:
                return ready, reason
            await asyncio.sleep(_LOOK_S)  # a poll: nothing tells of readiness


def probe_routes(guard: Guard, registry: CollectorRegistry) -> Routes:
    """Probes and metrics."""
    first = FirstReadiness(guard.open)

    async def livez(_: Exchange) -> Answer:
        """That it is sent at all is the news: the event loop turns."""
        return Answer(200, b"ok", TEXT_TYPE)

    async def readyz(exchange: Exchange) -> Answer:
        """200 if requests should come here; raises :class:`NotReady`. Strangers get no reason."""
        service, query = exchange.service, exchange.scope["query_string"]
        waits = b"startWaitMs" in query  # probes may add what they like, and as much
        wait_ms = Query(query).whole("startWaitMs", 0, WAIT_MS_MAX) if waits else None
        ready, reason = await first.look(wait_ms or 0)
        if service is guard.open and not guard.serves_strangers:
            if not ready:
                raise NotReady("not ready")
            return Answer(200, b"ok", TEXT_TYPE)
        is_verbose = any(each.partition(b"=")[0] == b"verbose" for each in query.split(b"&"))
        details = f"\n{_standing(service)}" if is_verbose else ""
        if not ready:
            raise NotReady(f"not ready: {reason}{details}")
        return Answer(200, f"ok{details}".encode(), TEXT_TYPE)

    async def metrics(exchange: Exchange) -> Answer:
        """The registry as Prometheus text or, if ``Accept`` asks for it, as OpenMetrics."""
        try:
            encoder, content_type = choose_encoder(exchange.head.accept.decode("latin-1"))
        except (TypeError, ValueError):  # a version that it cannot compare: any format will do
            encoder, content_type = choose_encoder("")
        return Answer(200, encoder(registry), content_type.encode("latin-1"))

    return ("GET", "/livez", livez), ("GET", "/readyz", readyz), ("GET", "/metrics", metrics)


def _standing(service: KvService) -> str:
    info = service.cluster_info()
    leader = service.leadership().leader_id or "none"
    return (
        f"node {info.node_id}: {info.role}, leader {leader}, term {info.current_term}, "
        f"applied {info.last_applied} of {info.commit_index} committed"
    )
