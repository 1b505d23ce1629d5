"""Run the Python clients and their recipes on three real nodes under faults.

``python -m tests.faults.chaos.client_scenario --time 300`` runs it for longer than the test does.
"""

import argparse
import asyncio
import shutil
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import (
    AbstractAsyncContextManager,
    AsyncExitStack,
    asynccontextmanager,
    closing,
    nullcontext,
)
from functools import partial
from itertools import count
from pathlib import Path
from random import Random

from kvorum.client import AsyncClient
from tests.faults.chaos.client_history import Change, ClientHistory, violations
from tests.faults.chaos.client_proxy import Proxy
from tests.faults.chaos.client_workload import STEADY_TTL_S, Application, changes_in
from tests.faults.chaos.places import Loopback, Namespaces, why_no_namespaces
from tests.faults.chaos.processes import SERVICE, Processes
from tests.support.client.scripted import call, client_of, entered
from tests.support.net.fake_dns import FakeDns, Mode, fake_dns
from tests.support.wait import eventually_async, soon

NODES = (1, 2, 3)
KINDS = ("sync", "async", "async")
"""One more application than the semaphore has permits."""
SETTINGS = {"OUTCOMES_AGE_S_MAX": "20", "SNAPSHOT_ENTRIES": "2000", "ALLOWED_HOSTS": "*"}
POLL_S = 0.02
WAIT_S = 90.0
PEER_LINKS = {
    "between the followers": ((1, 2), (2, 1)),
    "between the leader and a follower": ((0, 1), (1, 0)),
    "from a follower to the leader": ((1, 0),),
}
"""The senders and receivers of a broken link. The leader is 0."""
_THREADS = 48  # Each call of a sync client blocks one.


type Fault = Callable[[], Awaitable[None]]
type Meanwhile = Callable[[], AbstractAsyncContextManager[None]]
"""Further checks or faults, which are entered before a fault and left before it is healed."""


class Faults:
    """Each method injects a fault, waits for what must still work, and heals it."""

    def __init__(
        self,
        processes: Processes,
        applications: list[Application],
        direct: AsyncClient,
        dns: FakeDns,
    ) -> None:
        self._dns = dns
        self.injected = Counter[str]()
        self._processes = processes
        self._applications = applications
        self._direct = direct

    async def round(self, random: Random, *, is_brief: bool) -> None:
        """Inject every fault once, while held requests grow older than their outcomes.

        A brief round has two of the partial faults, and waits for no keep-alive during them.
        """
        await self.progress()
        marker = await self._hold_requests()
        faults: list[Fault] = [
            self._kill_leader,
            self._pause_leader,
            self._lose_responses,
            self._cut_off_holders,
        ]
        brief = [partial(self._break_dns, "silent"), self._break_client_links]
        faults += brief if is_brief else self._partial_faults()
        for fault in random.sample(faults, len(faults)):
            await fault()
        await self._deliver_requests(marker)
        await self.progress()

    async def progress(self, *names: str) -> None:
        """Wait until each application has completed these activities, by default all, again."""
        before = [
            (each, name, each.successes[name])
            for each in self._applications
            for name in names or each.activities
        ]
        await soon(
            lambda: all(each.successes[name] > n for each, name, n in before),
            within_s=WAIT_S,
            poll_s=POLL_S,
        )

    async def _hold_requests(self) -> str:
        """Hold back first attempts, and return the id of a write that followed their retries."""
        writes = ("put", "burst", "increment", "update", "once", "mirror")
        for each in self._applications:
            each.proxy.is_holding = True
        await self.progress(*writes)
        await self.progress(*writes)  # The first calls may have started earlier.
        for each in self._applications:
            each.proxy.is_holding = False
        await self.progress(*writes)
        return (await self._direct.put("marker", 0)).request_id

    async def _deliver_requests(self, marker: str) -> None:
        async def is_evicted() -> bool:
            return not (await self._direct.outcome(marker)).found

        await eventually_async("outcomes are evicted", is_evicted, within_s=WAIT_S)
        for each in self._applications:
            self.injected["late request"] += await each.proxy.deliver_held()

    async def _kill_leader(self) -> None:
        leader = await self._processes.leader()
        self._processes.kill([leader])
        await self.progress("put", "increment")
        self._processes.start([leader])
        await self._processes.ready()
        self.injected["kill -9 leader"] += 1

    async def _pause_leader(self) -> None:
        leader = await self._processes.leader()
        self._processes.pause([leader])
        await self._processes.leader([node for node in NODES if node != leader])
        await self.progress("put", "increment")
        self._processes.go_on([leader])
        await self._processes.ready()
        self.injected["SIGSTOP leader"] += 1

    async def _lose_responses(self) -> None:
        for each in self._applications:
            each.proxy.loss, each.proxy.lost = 0.3, 0
        await soon(
            lambda: all(each.proxy.lost >= 20 for each in self._applications),
            within_s=WAIT_S,
            poll_s=POLL_S,
        )
        for each in self._applications:
            each.proxy.loss = 0.0
            self.injected["lost response"] += each.proxy.lost

    async def _cut_off_holders(self) -> None:
        await self._cut_off(self._applications[0], "lock")
        await self._cut_off(self._applications[1], "leader")

    async def _cut_off(self, holder: Application, kind: str) -> None:
        """Cut an application off while it holds, until another has taken over."""
        others = [each for each in self._applications if each is not holder]
        await soon(lambda: kind in holder.holding, within_s=WAIT_S, poll_s=POLL_S)
        holder.proxy.is_up.clear()
        await soon(
            lambda: any(kind in each.holding for each in others), within_s=WAIT_S, poll_s=POLL_S
        )
        await self._progress_of(others[0], kind)
        holder.proxy.is_up.set()
        self.injected["holder cut off"] += 1

    def _partial_faults(self) -> list[Fault]:
        """Return the faults that no client may lose a lease to."""
        modes: tuple[Mode, ...] = ("failing", "unknown name", "slow", "silent")
        faults: list[Fault] = [
            *(partial(self._break_dns, mode, self._renewals) for mode in modes),
            partial(self._break_dns, "silent", self._lose_leader),
            partial(self._break_client_links, self._renewals),
        ]
        if isinstance(self._processes.places, Namespaces):
            faults += [partial(self._break_peer_link, shape) for shape in PEER_LINKS]
        return faults

    async def _break_dns(self, mode: Mode, meanwhile: Meanwhile = nullcontext) -> None:
        """Break DNS and all connections, until every activity has succeeded on new ones."""
        async with meanwhile():
            self._dns.mode = mode
            for each in self._applications:
                await each.proxy.disconnect()
            await self.progress()
        await self._mirrors_follow()
        self._dns.mode = "working"
        self.injected[f"DNS {mode}"] += 1

    @asynccontextmanager
    async def _lose_leader(self) -> AsyncIterator[None]:
        async with self._renewals():
            yield
            await self._kill_leader()

    async def _break_client_links(self, meanwhile: Meanwhile = nullcontext) -> None:
        """Silently break the link between each client and the leader, which they prefer."""
        async with meanwhile():
            leader = self._processes.places.clients[await self._processes.leader()]
            for each in self._applications:
                each.proxy.broken.add(leader)
            await self.progress()
        for each in self._applications:
            each.proxy.broken.clear()
            await each.proxy.disconnect()  # Or a watch would wait for its heartbeat to time out.
        self.injected["client link broken"] += 1

    async def _break_peer_link(self, shape: str) -> None:
        network = self._processes.places
        assert isinstance(network, Namespaces)
        leader = await self._processes.leader()
        nodes = (leader, *(node for node in NODES if node != leader))
        async with self._renewals():
            network.block([(nodes[one], nodes[other]) for one, other in PEER_LINKS[shape]])
            await self.progress()
        network.block(())
        await self._processes.ready()
        self.injected[f"link broken: {shape}"] += 1

    @asynccontextmanager
    async def _renewals(self) -> AsyncIterator[None]:
        """Give each application a lease, and wait after the block until it has been renewed."""
        async with AsyncExitStack() as stack:
            leases = [
                await stack.enter_async_context(entered(each.new_steady_lease()))
                for each in self._applications
            ]
            yield
            renewed_s = time.monotonic() + STEADY_TTL_S

            def are_renewed() -> bool:
                assert not any(one.lost.is_set() for one in leases), "a lease was lost"
                return all(time.monotonic() + one.remaining_s > renewed_s for one in leases)

            await soon(are_renewed, within_s=WAIT_S, poll_s=POLL_S)

    async def _mirrors_follow(self) -> None:
        revision = (await self._direct.put("data/mirrored/marker", 0)).revision
        mirrors = [each.mirror for each in self._applications]
        await soon(
            lambda: all(m.revision >= revision for m in mirrors), within_s=WAIT_S, poll_s=POLL_S
        )

    async def _progress_of(self, application: Application, name: str) -> None:
        before = application.successes[name]
        await soon(lambda: application.successes[name] > before, within_s=WAIT_S, poll_s=POLL_S)


async def play(
    processes: Processes, *, seconds: float, seed: int, is_brief: bool
) -> tuple[ClientHistory, Counter[str]]:
    """Run rounds of faults for ``seconds``, at least one. Return the history and the faults."""
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(_THREADS))
    await processes.ready()
    random, history, numbers = Random(seed), ClientHistory(), count(1)
    nodes = [processes.places.clients[node] for node in NODES]
    async with AsyncExitStack() as stack:
        endpoints = [f"{host}:{port}" for host, port in nodes]
        direct = await stack.enter_async_context(
            AsyncClient(endpoints, timeout_s=WAIT_S, attempt_timeout_s=2)
        )
        applications, dns = [], stack.enter_context(fake_dns())
        for number, kind in enumerate(KINDS):
            proxy = Proxy(random)
            stack.push_async_callback(proxy.close)
            urls = zip(NODES, await proxy.listen(nodes), strict=True)
            names = [dns.point(f"node-{node}.for-{number}.test", url) for node, url in urls]
            client = client_of(kind, ",".join(names), attempt_timeout_s=1)
            await stack.enter_async_context(entered(client))
            shared = {"direct": direct, "history": history, "numbers": numbers}
            applications.append(Application(f"{kind}-{number}", client, proxy, **shared))
            await stack.enter_async_context(entered(applications[-1].mirror))
        faults, end_s = Faults(processes, applications, direct, dns), time.monotonic() + seconds
        async with asyncio.TaskGroup() as tasks:
            running = [tasks.create_task(each.run()) for each in applications]
            for each in applications:
                tasks.create_task(each.follow_watch())
            await faults.round(random, is_brief=is_brief)
            while time.monotonic() < end_s:
                await faults.round(random, is_brief=is_brief)
            for each in applications:
                each.is_stopping = True
            await asyncio.wait(running)
            history.changes = await _all_changes(direct)
            for each in applications:
                await _finish_reading(each, history)
                faults.injected["joined request"] += each.proxy.joined_requests
    return history, faults.injected


async def _all_changes(direct: AsyncClient) -> list[Change]:
    """Write a last change that every mirror and watch must see, and return all up to that."""
    last = (await direct.put("data/mirrored/last", 0)).revision
    changes: list[Change] = []
    async with direct.watch(prefix="data/", from_revision=1) as watch:
        while not changes or changes[-1].revision < last:
            changes += changes_in(await anext(watch))
    return changes


async def _finish_reading(application: Application, history: ClientHistory) -> None:
    last, watched = history.changes[-1], history.watches[application.name]
    await soon(lambda: application.mirror.revision >= last.revision, within_s=WAIT_S, poll_s=POLL_S)
    await soon(lambda: last in watched[-1:], within_s=WAIT_S, poll_s=POLL_S)
    application.record_mirror()
    await call(application.watch.close)


async def run(
    *, seconds: float, seed: int, service: Path = SERVICE, is_brief: bool = False
) -> tuple[list[str], Counter[str]]:
    """Run the scenario on new nodes. Return its problems, and count its faults and calls."""
    places = Loopback(NODES) if is_brief or why_no_namespaces() else Namespaces(NODES)
    with closing(places), Processes(places, service=service, settings=SETTINGS) as processes:
        processes.start()
        history, counts = await play(processes, seconds=seconds, seed=seed, is_brief=is_brief)
        problems = violations(history) + processes.surprises()
    if problems:
        problems.append(f"logs and data: {processes.keep()}")
    else:
        shutil.rmtree(processes.directory)
    counts.update(f"{write.outcome} write" for write in history.writes)
    counts.update(hold.kind for hold in history.holds)
    return problems, counts


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--time", type=float, default=300.0, help="seconds")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--service", type=Path, default=SERVICE, help="another build to run")
    given = parser.parse_args()
    problems, counts = asyncio.run(run(seconds=given.time, seed=given.seed, service=given.service))
    print(f"seed {given.seed}: {dict(counts)}", *problems, sep="\n")
    if reason := why_no_namespaces():
        print(f"links between the nodes were not broken: {reason}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
