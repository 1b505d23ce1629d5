"""Benchmarks of etcd's gRPC API, with identical h2load calls to kvorum and etcd.

h2load repeats a single message, so all calls of a workload use the same key.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median

from msgspec import Struct

from bench.checking import check_replicas, check_run, check_writes, writes_between
from bench.dialects import Keys
from bench.generators import grpc_frame, h2load
from bench.results import Row
from bench.stage import Effort, Scene, Stage
from bench.systems import System
from bench.throughput import CHECK_S, Timed, timed
from kvorum.etcd.pb import etcd_pb2 as pb


def _put(keys: Keys) -> pb.PutRequest:
    return pb.PutRequest(key=keys.name(0).encode(), value=keys.value(0).encode())


def _range(keys: Keys) -> pb.RangeRequest:
    return pb.RangeRequest(key=keys.name(0).encode())


def _txn(keys: Keys) -> pb.TxnRequest:
    """Build a Kubernetes-style update. It compares an absent key so that it can be repeated."""
    unchanged = pb.Compare(
        target=pb.Compare.MOD, key=f"{keys.name(0)}/none".encode(), mod_revision=0
    )
    return pb.TxnRequest(
        compare=[unchanged],
        success=[pb.RequestOp(request_put=_put(keys))],
        failure=[pb.RequestOp(request_range=_range(keys))],
    )


class EtcdCall(Struct, frozen=True):
    """A gRPC call. ``writes`` is the number of key writes per call."""

    method: str
    message: Callable[[Keys], pb.PutRequest | pb.RangeRequest | pb.TxnRequest]
    writes: int


CALLS: Mapping[str, EtcdCall] = {
    "gRPC put": EtcdCall("Put", _put, 1),
    "gRPC range of one key": EtcdCall("Range", _range, 0),
    "gRPC transaction: compare, put, else range": EtcdCall("Txn", _txn, 1),
}


@dataclass(frozen=True)
class EtcdCalls:
    """A benchmark step that runs one workload from ``CALLS``."""

    load: str
    in_flight: int
    keys: Keys
    group: str = "grpc"
    scene: Scene = Scene()  # noqa: RUF009 - it is frozen

    @property
    def at(self) -> str:
        return f"{self.in_flight} in flight"

    @property
    def title(self) -> str:
        return f"{self.load}: {self.at}"

    def takes_s(self, effort: Effort) -> float:
        return CHECK_S + effort.rounds * 2 * (effort.seconds + 0.6)

    def run(self, stage: Stage) -> Sequence[Row]:
        stage.fill(self.keys)
        call = CALLS[self.load]
        body = stage.scratch / "call.body"
        body.write_bytes(grpc_frame(call.message(self.keys).SerializeToString()))
        before = {name: check_replicas(each, self.keys) for name, each in stage.systems.items()}
        found: dict[str, list[Timed]] = {name: [] for name in stage.systems}
        for _ in range(stage.effort.rounds):
            for name, system in stage.systems.items():
                timed_run = self._ask(system, call, body, stage.effort.seconds)
                what = f"{name}, {self.title}"
                check_run(what, timed_run.run, call, self.keys.value_bytes)
                found[name].append(timed_run)
        for name, system in stage.systems.items():
            writes = writes_between(before[name], check_replicas(system, self.keys))
            requests = sum(each.run.requests for each in found[name])
            cut_off = len(found[name]) * self.in_flight
            check_writes(f"{name}, {self.title}", call, writes, requests, cut_off)
        return self._rows(stage, found)

    def _ask(self, system: System, call: EtcdCall, body: Path, seconds: int) -> Timed:
        url, method = system.grpc_url(system.cluster.leader()), f"etcdserverpb.KV/{call.method}"
        return timed(system, lambda: h2load(url, method, body, self.in_flight, seconds))

    def _rows(self, stage: Stage, found: Mapping[str, Sequence[Timed]]) -> Sequence[Row]:
        rates = {name: [each.run.per_s for each in runs] for name, runs in found.items()}
        costs = {name: [each.processor_us for each in runs] for name, runs in found.items()}
        summary = (f"{name} {median(values):,.0f}/s" for name, values in rates.items())
        stage.progress.found(", ".join(summary))
        return [
            Row(self.load, self.at, "per second", rates),
            Row(self.load, self.at, "µs", costs),
        ]
