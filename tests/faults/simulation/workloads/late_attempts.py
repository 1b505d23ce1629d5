"""Abandoned attempts that arrive after the outcome of their retry was evicted.

The client dates its attempts as the Python client does (:mod:`kvorum.node.kv.writes`), and the
oracle fails if a request is executed twice. A run must last longer than the retry window to show
anything, so this workload is not in the catalogue.
"""

import asyncio
from asyncio import Future
from contextvars import copy_context
from functools import partial
from random import Random

from msgspec.structs import replace

from kvorum.errors import AttemptTooOld, InvalidRequest, OutcomeUnknown, Rejected
from kvorum.mvcc.types import Outcome
from kvorum.node.consensus.log_time import RETRY_WINDOW_MS
from kvorum.node.service import KvService
from kvorum.node.types import ATTEMPT
from tests.simulator.sim_clients import ClientOptions, Line
from tests.simulator.sim_cluster import ClusterOptions
from tests.simulator.told import Write
from tests.simulator.workloads.base import Workload

_RETENTION_S = RETRY_WINDOW_MS // 1000
_ATTEMPTS = 4
"""Few enough that a call ends within the retry window."""


class LateAttempts(Workload):
    """Clients behind a proxy that holds many requests for up to twice the retention of outcomes."""

    @classmethod
    def configure(cls, options: ClusterOptions, _random: Random) -> ClusterOptions:
        node = replace(options.node, outcomes_age_s_max=_RETENTION_S)
        # The other clients do not date their attempts, so none of theirs is late.
        return replace(options, node=node, clients=ClientOptions(clients=1, coordinators=0))

    def start(self) -> None:
        options = replace(self.cluster.options.clients, late=0.4, late_s=2 * _RETENTION_S)
        self.line = Line(self.loop, self.random, options)
        self._after_index = 0
        for _ in range(4):
            self.add_client(self._put, pause_s=0.2)

    async def _put(self) -> None:
        request_id, after_index = self.new_id(), self._after_index
        for _ in range(_ATTEMPTS):
            try:
                outcome = await self.call(partial(self._serve, request_id, after_index))
            except AttemptTooOld as error:
                self._after_index = after_index = error.index
            except Rejected, OutcomeUnknown, InvalidRequest:
                await asyncio.sleep(self.random.random() * 0.3)
            else:
                self.cluster.told.writes.append(Write(request_id, outcome.status, outcome.revision))
                self.counts["dated writes"] += 1
                return

    def _serve(self, request_id: str, after_index: int, service: KvService) -> Future[Outcome]:
        """Submit an attempt as the REST API does."""
        context = copy_context()
        context.run(ATTEMPT.set, (request_id, after_index))
        try:
            return context.run(service.put, request_id, b"late/key", f'"{request_id}"'.encode())
        except AttemptTooOld:
            self.counts["attempts too old"] += 1
            raise
