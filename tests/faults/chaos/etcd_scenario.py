"""Faults under Kubernetes-shaped gRPC traffic, on five nodes of kvorum or of etcd itself.

python -m tests.faults.chaos.etcd_scenario [--etcd] [--time SECONDS] [--seed SEED]
"""

import argparse
import asyncio
import itertools
import shutil
import time
from collections import Counter
from collections.abc import Mapping, Sequence
from random import Random
from typing import Any

from bench.programs import etcd_program
from tests.faults.chaos import network_faults, process_faults
from tests.faults.chaos.arena import Arena, Step
from tests.faults.chaos.etcd_history import UNKNOWN, check, summary
from tests.faults.chaos.etcd_workload import EtcdWorkload
from tests.faults.chaos.places import Loopback, Namespaces, Places, why_no_namespaces
from tests.faults.chaos.processes import Processes
from tests.faults.chaos.rest_client import Broken, NotSent
from tests.faults.chaos.storm import storm
from tests.support.processes.ports import free_port

SHORT = (network_faults.leader_in_minority, process_faults.pause_leader, process_faults.kill_leader)
PROCESS_FAULTS = (*process_faults.KILLS.steps, *process_faults.PAUSES.steps, storm(12))


class KvorumNodes(Processes):
    """Five kvorum nodes that serve the etcd API."""

    def __init__(self, places: Places) -> None:
        super().__init__(places)
        self.grpc = {node: f"{places.clients[node][0]}:{free_port()}" for node in places.nodes}

    def _environment(self, node: int) -> dict[str, str]:
        return {**super()._environment(node), "ETCD_ADDRESS": self.grpc[node]}


class EtcdNodes(Processes):
    """Five etcd members with kvorum's timeouts, for checking the checker."""

    def __init__(self, places: Places) -> None:
        super().__init__(places)
        self.grpc = {node: "{}:{}".format(*places.clients[node]) for node in places.nodes}
        self._names: dict[str, str] = {}

    def _command(self, node: int) -> Sequence[str]:
        peers = {each: f"http://{self.address(each)}" for each in self.places.nodes}
        options = {
            "name": f"Node-{node}",
            "data-dir": self.data(node),
            "listen-client-urls": f"http://{self.grpc[node]}",
            "advertise-client-urls": f"http://{self.grpc[node]}",
            "listen-peer-urls": peers[node],
            "initial-advertise-peer-urls": peers[node],
            "initial-cluster": ",".join(f"Node-{each}={url}" for each, url in peers.items()),
            "election-timeout": 500,
        }
        return [str(etcd_program()), *(f"--{name}={value}" for name, value in options.items())]

    async def _body(self, node: int, *request: Any) -> Mapping[str, Any] | None:
        try:
            response = await self.rest.ask(node, *request, timeout_s=1.0)
        except NotSent, Broken:
            return None
        return response.body if response.status == 200 else None

    async def info(self, node: int) -> Mapping[str, Any] | None:
        status = await self._body(node, "POST", "/v3/maintenance/status", {})
        if status is None:
            return None
        self._names[status["header"]["member_id"]] = f"Node-{node}"
        leader = self._names.get(status.get("leader"), "")
        return {"leaderId": leader, "info": {"currentTerm": status["raftTerm"]}}

    async def is_ready(self, node: int) -> bool:
        assert not self.surprises(), self.surprises()
        return await self._body(node, "GET", "/health") is not None


async def play(
    nodes: KvorumNodes | EtcdNodes, steps: Sequence[Step], *, seconds: float, seed: int
) -> dict[str, int]:
    """Run each step once, and repeat them for ``seconds``. Check the history and summarize it."""
    random, faults = Random(seed), Counter()
    nodes.start()
    await nodes.ready()
    end_s = time.monotonic() + seconds
    try:
        async with EtcdWorkload(list(nodes.grpc.values()), random) as workload:
            for number, step in enumerate(itertools.cycle(steps)):
                await workload.progress(20)
                if number >= len(steps) and time.monotonic() > end_s:
                    break
                await step(Arena(nodes, workload, random, faults, {}))
                await nodes.ready()
            await workload.finish()
    finally:
        nodes.rest.close()
    check(workload.history)
    assert not (logged := nodes.new_tracebacks()), "\n".join(logged)
    unknown = sum(call.error == UNKNOWN for call in workload.history.calls)
    return {**dict(summary(workload.history)), "unknown outcomes": unknown, **faults}


def run(
    kind: type[KvorumNodes | EtcdNodes], steps: Sequence[Step], *, seconds: float, seed: int
) -> dict[str, int]:
    """Play the steps on a new cluster. Its logs and data are kept if they fail."""
    places = Loopback() if why_no_namespaces() else Namespaces()
    nodes = kind(places)
    try:
        with nodes:
            counts = asyncio.run(play(nodes, steps, seconds=seconds, seed=seed))
    except AssertionError as error:
        error.add_note(f"seed {seed}; logs and data: {nodes.keep()}")
        raise
    finally:
        places.close()
    shutil.rmtree(nodes.directory)
    return counts


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--etcd", action="store_true", help="run etcd instead of kvorum")
    parser.add_argument("--time", type=float, default=0.0, help="repeat the faults for this long")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    arguments = parser.parse_args()
    steps = [*PROCESS_FAULTS]
    if problem := why_no_namespaces():
        print(f"no partitions: {problem}")
    else:
        steps += network_faults.PARTITIONS.steps
    print(f"{len(steps)} faults, seed {arguments.seed}; this takes a few minutes", flush=True)
    kind = EtcdNodes if arguments.etcd else KvorumNodes
    counts = run(kind, steps, seconds=arguments.time, seed=arguments.seed)
    print("the history is correct:", ", ".join(f"{n} × {what}" for what, n in counts.items()))


if __name__ == "__main__":
    main()
