"""The state behind ``/readyz`` and ``/metrics``."""

import asyncio
from typing import Final

from prometheus_client import CollectorRegistry

from kvorum.net.asgi import TEXT_TYPE, EncodedResponse, metrics_response
from kvorum.node.api import Authenticator, KvService
from kvorum.rest.errors import NOT_READY, RETRY_SOON, RequestFailed
from kvorum.telemetry.metrics.meters import VisibleMetrics

PROBE_PATHS: Final = frozenset({"/livez", "/readyz", "/metrics"})
START_WAIT_MS_MAX: Final = 60_000
OK: Final = EncodedResponse(200, b"ok", TEXT_TYPE)
_POLL_S: Final = 0.02


class Probes:
    """The readiness probe and the metrics of one node."""

    def __init__(self, auth: Authenticator, registry: CollectorRegistry) -> None:
        self._auth = auth
        self._registry = registry
        self._has_been_ready = False

    async def readyz(
        self, *, has_details: bool, verbose: bool, start_wait_ms: int
    ) -> EncodedResponse:
        """Return 200 if the node is ready, or raise a 503 error.

        Until the node is ready for the first time, wait up to ``start_wait_ms`` for that, unless
        it is stopping. Without ``has_details``, the response gives no reason and no Raft state.
        """
        loop = asyncio.get_running_loop()
        deadline_s = loop.time() + start_wait_ms / 1000
        while True:
            ready, reason = self._auth.anonymous.is_ready()
            self._has_been_ready = self._has_been_ready or ready
            is_stopping = self._auth.anonymous.readiness.is_stopping
            if self._has_been_ready or is_stopping or loop.time() >= deadline_s:
                break
            await asyncio.sleep(_POLL_S)  # Readiness has no event to wait for.
        text = "ok" if ready else "not ready"
        if has_details:
            text += "" if ready else f": {reason}"
            text += f"\n{_raft_state(self._auth.internal)}" if verbose else ""
        if not ready:
            raise RequestFailed(NOT_READY, text, RETRY_SOON)
        return EncodedResponse(200, text.encode(), TEXT_TYPE)

    def metrics(self, accept: bytes, caller: KvService | None) -> EncodedResponse:
        """Return the metrics. They name prefixes only to a ``caller`` that may use the store."""
        if caller is None or self._auth.awaits_users:
            return metrics_response(self._registry, accept)
        return metrics_response(VisibleMetrics(self._registry, caller.may_monitor), accept)


def _raft_state(kv: KvService) -> str:
    info = kv.cluster_info()
    leader = kv.leadership().leader_id or "none"
    return (
        f"node {info.node_id}: {info.role}, leader {leader}, term {info.current_term}, "
        f"applied {info.last_applied} of {info.commit_index} committed"
    )
