"""Compare two builds of kvorum side by side, under the loads of etcd's Go client.

    python -m bench.cost.builds OLD NEW [--only put lock] [--pairs 16] [--seconds 2]

``OLD`` and ``NEW`` are directories that contain the package ``kvorum``, such as the result of
``make compiled-package COMPILE_LEVEL=3 COMPILED_DIR=…``. Each runs as three nodes. The builds
alternate, and so does the one that goes first. Ratios are computed per pair.
"""

import argparse
import signal
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median, quantiles
from threading import Event

import uvloop

from bench.clusters.local_cluster import GRPC_PORT, local_cluster
from bench.clusters.systems import Kvorum, System
from bench.clusters.zones import delayed
from bench.comparison.failover import Writer, end_leader
from bench.comparison.go_client import PODS, fill_system, generate

type Sample = Mapping[str, float]
type Measure = Callable[[System, float], Sample]
_PORT_OFFSETS = (0, 200)


def load(name: str, clients: int, system: System, seconds: float) -> Sample:
    report = generate(system, name, PODS, clients, seconds)
    return {"CPU µs": report.cpu_us, "per second": report.requests / report.seconds}


def idle(system: System, seconds: float) -> Sample:
    before_s = system.total_processor_s()
    Event().wait(seconds)
    return {"% of a core": 100 * (system.total_processor_s() - before_s) / seconds}


def failover(system: System, _seconds: float) -> Sample:
    writer = Writer(system, system.cluster.nodes)
    return {"pause in ms": 1000 * uvloop.run(end_leader(writer, signal.SIGKILL))}


MEASURES: Mapping[str, Measure] = {
    "idle": idle,
    "put": partial(load, "put", 1),
    "get": partial(load, "get", 1),
    "update": partial(load, "update", 1),
    "lock": partial(load, "mutex", 32),
    "mix": partial(load, "mix", 16),
    "put-64": partial(load, "put", 64),
    "failover": failover,
}


@contextmanager
def running_build(build: Path, offset: int, *, is_delayed: bool) -> Iterator[System]:
    """Run three nodes of a build, with the keys that the loads expect."""
    with ExitStack() as stack:
        if is_delayed:
            stack.enter_context(delayed(GRPC_PORT + offset + node for node in (1, 2, 3)))
        environ = {"PYTHONPATH": str(build)}
        cluster = local_cluster(3, environ, offset=offset, is_delayed=is_delayed)
        system = Kvorum(stack.enter_context(cluster))
        fill_system(system, PODS)
        yield system


def compare(name: str, old: System, new: System, *, pairs: int, seconds: float) -> None:
    """Take one measurement of both builds ``pairs`` times, and print the result."""
    measure = MEASURES[name]
    samples: dict[System, list[Sample]] = {old: [], new: []}
    print(f"{name} ", end="", flush=True)
    for system in samples:
        measure(system, seconds)  # Warm up.
    for pair in range(pairs):
        for system in (new, old) if pair % 2 else (old, new):
            samples[system].append(measure(system, seconds))
        print(".", end="", flush=True)
    print()
    for unit in samples[old][0]:
        before = [sample[unit] for sample in samples[old]]
        after = [sample[unit] for sample in samples[new]]
        print(f"  {unit}: {summary(before, after)}", flush=True)


def summary(before: Sequence[float], after: Sequence[float]) -> str:
    low, middle, high = quantiles(new / old for old, new in zip(before, after, strict=True))
    medians = f"{median(before):,.1f} -> {median(after):,.1f}"
    return f"{medians}, ratio {middle:.3f} (quartiles {low:.3f} and {high:.3f})"


def build_directory(text: str) -> Path:
    """Reject a directory without the package, since its nodes would run the installed one."""
    if not Path(text, "kvorum", "version.py").is_file():
        raise argparse.ArgumentTypeError(f"{text} does not contain the package kvorum")
    return Path(text).resolve()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("old", type=build_directory)
    parser.add_argument("new", type=build_directory)
    parser.add_argument("--only", nargs="+", choices=MEASURES, default=["put", "lock"])
    parser.add_argument("--pairs", type=int, default=16)
    parser.add_argument("--seconds", type=float, default=2, help="the duration of one run")
    parser.add_argument("--zones", action="store_true", help="delay messages between the nodes")
    options = parser.parse_args()
    if options.pairs < 2 or options.seconds <= 0:
        parser.error("--pairs must be at least 2, and --seconds must be positive")
    with (
        running_build(options.old, _PORT_OFFSETS[0], is_delayed=options.zones) as old,
        running_build(options.new, _PORT_OFFSETS[1], is_delayed=options.zones) as new,
    ):
        for name in options.only:
            compare(name, old, new, pairs=options.pairs, seconds=options.seconds)


if __name__ == "__main__":
    main()
