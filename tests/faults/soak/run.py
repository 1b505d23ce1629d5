"""Repeat rounds of requests on two real nodes, and report what keeps growing.

A round sends every kind of request once to each port of one node. Successive rounds alternate
between the nodes, and between plaintext and TLS. Both nodes are measured after each round, and the
first third of the rounds is the warm-up. The folders' histories are filled first, and each round
then pushes some of their changes out.
"""

import asyncio
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, closing
from pathlib import Path
from typing import Any

from kvorum.etcd.api import METHODS
from tests.faults.soak.checked_writes import repeat_checks
from tests.faults.soak.clients import STEP_S_MAX, TransientRejection, abandon_dials
from tests.faults.soak.cluster import DESCRIPTORS, FOLDER_BYTES, RESIDENT, SERIES, SoakCluster
from tests.faults.soak.etcd_requests import (
    fill_tables,
    repeat_gateway,
    repeat_grpc,
    repeat_native_grpc,
    write_folders,
)
from tests.faults.soak.growth import SAMPLES_MIN, growth, has_full_folders, leaks
from tests.faults.soak.node import BLOCKS
from tests.faults.soak.outages import abandon_writes, stop_during_requests
from tests.faults.soak.rest_requests import OPERATIONS, repeat_rest, revoke_leases
from tests.support.processes.tracebacks import tracebacks
from tests.support.telemetry.otlp_receiver import otlp_receiver

WARM_UP_ROUNDS_MIN = 4
ROUNDS_PER_OUTAGE = 11
SETTLED_ROUNDS = 30
"""A shorter warm-up leaves the histories with changes that are unlike those of the rounds."""
REPORT_S = 120
REPORTED = (BLOCKS, RESIDENT, DESCRIPTORS, SERIES, FOLDER_BYTES)
INTERRUPTED_SHARE_MAX = 0.1
"""Elections on a busy machine may interrupt some steps, but not so many that a leak could hide."""


@asynccontextmanager
async def soak_cluster(directory: Path, **changes: str) -> AsyncIterator[SoakCluster]:
    """Start the nodes. On exit, stop them and fail if they or this event loop logged an error."""
    errors: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
    with closing(SoakCluster(directory, **changes)) as cluster:
        await stop_during_requests(cluster)
        await asyncio.to_thread(cluster.start_all)
        await cluster.log_in()
        yield cluster
        node = cluster[1]  # The other is killed: as leader, it would wait for a successor.
        assert await asyncio.to_thread(node.stop) == 0, node.log[-4000:]
    found = [each for node in cluster.nodes for each in tracebacks(node.full_log)]
    assert not found, f"the nodes logged {len(found)} tracebacks, starting with: {found[0]}"
    assert not errors, f"errors in the client's event loop: {errors}"


class Soak:
    """The rounds of one run, and the measurements after each."""

    def __init__(self, cluster: SoakCluster, say: Callable[[str], None]) -> None:
        self._cluster = cluster
        self._say = say
        self.samples: list[list[Counter[str]]] = []  # by round and node
        self._steps = self._interrupted = 0
        self._operations: set[tuple[str, str]] = set()
        self._methods: set[str] = set()

    async def run(self, seconds: float, cpu_share: float) -> list[str]:
        """Run rounds for ``seconds``, but at least enough for a verdict. Return the problems."""
        cluster, started_s, used_s = self._cluster, time.monotonic(), self._cluster.cpu_s()
        await asyncio.gather(*map(cluster.measure, cluster.nodes))  # This freezes what exists.
        await fill_tables(cluster.endpoint(cluster[1], "ETCD_ADDRESS"))
        reports = 0
        while (elapsed_s := time.monotonic() - started_s) < seconds or (
            len(self.samples) < WARM_UP_ROUNDS_MIN + SAMPLES_MIN
        ):
            await self._round(len(self.samples))
            if elapsed_s >= reports * REPORT_S:
                reports += 1
                self._report(elapsed_s)
            due_s = started_s + (cluster.cpu_s() - used_s) / cpu_share
            await asyncio.sleep(max(0, due_s - time.monotonic()))
        self._report(time.monotonic() - started_s)
        return self._problems()

    async def _round(self, count: int) -> None:
        cluster, number, tls = self._cluster, 1 + count % 2, count % 4 >= 2
        rest, etcd, peer = (
            cluster.endpoint(cluster[number], variable, tls=tls)
            for variable in ("REST_ADDRESS", "ETCD_ADDRESS", "SELF_ADDRESS")
        )
        holder = cluster.endpoint(cluster[3 - number], "REST_ADDRESS", tls=tls)
        if count % ROUNDS_PER_OUTAGE == 0:
            await self._step(abandon_writes(cluster, number, f"o{count}", tls=tls))

        async def other_ports() -> None:
            await self._step(write_folders(etcd))
            await self._step(repeat_grpc(etcd, f"g{count}", self._methods))
            await self._step(repeat_gateway(etcd, f"j{count}", self._methods))
            await self._step(repeat_native_grpc(etcd))
            await self._step(repeat_native_grpc(peer))
            await self._step(repeat_checks(rest, holder, f"c{count}", self._operations))

        rest_port = self._step(repeat_rest(rest, f"r{count}", self._operations))
        await asyncio.gather(rest_port, other_ports())
        await self._step(revoke_leases(rest))
        self.samples.append(await asyncio.gather(*map(cluster.measure, cluster.nodes)))

    async def _step(self, requests: Awaitable[None]) -> None:
        self._steps += 1
        try:
            async with asyncio.timeout(STEP_S_MAX):
                await requests
        except (TransientRejection, ConnectionError, asyncio.IncompleteReadError) as error:
            self._interrupted += 1
            self._say(f"round {len(self.samples)} was interrupted: {error!r}")
            await asyncio.to_thread(self._cluster.await_ready, (1, 2))

    def _report(self, elapsed_s: float) -> None:
        for number, counts in enumerate(self.samples[-1], 1):
            shown = ", ".join(f"{counts[name]} {name}" for name in REPORTED)
            self._say(f"{elapsed_s:.0f} s, {len(self.samples)} rounds, node {number}: {shown}")

    def _problems(self) -> list[str]:
        warm_up = max(WARM_UP_ROUNDS_MIN, len(self.samples) // 3)
        is_settled = warm_up >= SETTLED_ROUNDS
        if not is_settled:
            self._say(f"more growth is tolerated, because {3 * SETTLED_ROUNDS} rounds have not run")
        problems = []
        for number, samples in enumerate(zip(*self.samples[warm_up:], strict=True), 1):
            self._say(f"largest rises on node {number}: {dict(growth(samples).most_common(5))}")
            problems += [f"node {number}: {leak}" for leak in leaks(samples, is_settled=is_settled)]
            if not all(map(has_full_folders, samples)):
                problems.append(f"node {number}: the folders' histories were not at their limit")
        unsent = [" ".join(each) for each in OPERATIONS if each not in self._operations]
        unsent += sorted(METHODS.keys() - self._methods)
        if unsent:
            problems.append(f"the soak never sent {', '.join(unsent)}")
        if self._interrupted > INTERRUPTED_SHARE_MAX * self._steps:
            problems.append(f"{self._interrupted} of {self._steps} steps were interrupted")
        return problems


async def soak(
    directory: Path, seconds: float, *, cpu_share: float = 100.0, say: Callable[[str], None] = print
) -> None:
    """Run the soak with at most ``cpu_share`` cores. Raise AssertionError if it finds a problem."""
    with otlp_receiver() as receiver:
        async with soak_cluster(
            directory, OTEL_EXPORTER_OTLP_ENDPOINT=receiver.endpoint
        ) as cluster:
            problems = await Soak(cluster, say).run(seconds, cpu_share)
            assert not problems, "\n".join(problems)


async def abandon_requests(directory: Path) -> None:
    """Run only the checks of abandoned requests, with ample time for them to arrive."""
    async with soak_cluster(directory, MAX_ELECTION_TIMEOUT_MS="3000") as cluster:
        await abandon_writes(cluster, 1, "once", tls=False)
        await abandon_dials(cluster.endpoint(cluster[1], "SELF_ADDRESS"))
