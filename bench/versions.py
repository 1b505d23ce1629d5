"""Compare this checkout of kvorum with another checkout or a wheel.

    python -m bench.versions ../kvorum-before
    python -m bench.versions dist/kvorum-0.4.0-cp311-cp311-linux_x86_64.whl --loads put:64,get:64

Both run three nodes throughout, and the measurements alternate so that background load affects them
equally. Each ratio is the other version's rate divided by this one's in adjacent runs.
"""

import argparse
import zipfile
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from msgspec import Struct

from bench.dialects import LOADS, Keys
from bench.generators import frames, wrk
from bench.local_cluster import local_cluster
from bench.systems import Kvorum

HERE = Path(__file__).resolve().parent.parent
LOADS_BY_DEFAULT = "put:1,put:16,put:64,put:256,get:64,range:64,txn:64,batch:64"
PORTS = 1000
"""The port offset between the two clusters."""


class Found(Struct, frozen=True):
    """The result of one run. CPU times are in µs per request."""

    per_s: float
    p50_ms: float
    leader_us: float
    follower_us: float


def package_of(program: Path, scratch: Path) -> Path:
    """Return the import root of a checkout or wheel, unpacking a wheel into ``scratch``."""
    if program.is_dir():
        return program / "service"
    with zipfile.ZipFile(program) as wheel:
        wheel.extractall(scratch)
    return scratch


def run(system: Kvorum, requests: Path, connections: int, seconds: int) -> Found:
    leader = system.cluster.leader()
    before = {node: system.processor_s(node) for node in system.cluster.nodes}
    ran = wrk(requests, system.url(leader), connections, seconds)
    took_us = {
        node: (system.processor_s(node) - start_s) / ran.requests * 1e6
        for node, start_s in before.items()
    }
    leader_us = took_us.pop(leader)
    return Found(ran.per_s, ran.p50_ms or 0.0, leader_us, median(took_us.values()))


def compare(
    systems: Mapping[str, Kvorum],
    scratch: Path,
    load: str,
    connections: int,
    effort: tuple[int, int],
) -> None:
    """Run a workload on both versions, and print their results and the ratio."""
    rounds, seconds = effort
    files = {}
    for name, system in systems.items():
        files[name] = scratch / f"{name} {load}"
        files[name].write_bytes(frames(LOADS[load].requests(system.dialect, Keys("few/"))))
        wrk(files[name], system.url(system.cluster.leader()), connections, 1)
    found: dict[str, list[Found]] = {name: [] for name in systems}
    for number in range(rounds):
        for name in sorted(systems, reverse=bool(number % 2)):
            found[name].append(run(systems[name], files[name], connections, seconds))
    ratios = [
        there.per_s / here.per_s for here, there in zip(found["here"], found["there"], strict=True)
    ]
    print(f"{load}, connections: {connections}: ", end="")
    print(f"{median(ratios):.2f} × ({min(ratios):.2f}–{max(ratios):.2f})")
    for name, runs in found.items():
        per_s, p50_ms, leader_us, follower_us = (
            median(getattr(run, field) for run in runs) for field in Found.__struct_fields__
        )
        print(
            f"  {name:5}  {per_s:9,.0f}/s  p50 {p50_ms:.2f} ms  "
            f"leader {leader_us:.0f} µs, follower {follower_us:.0f} µs",
            flush=True,
        )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("other", type=Path, help="a checkout, or a wheel")
    parser.add_argument(
        "--loads", default=LOADS_BY_DEFAULT, help="comma-separated LOAD:CONNECTIONS"
    )
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--seconds", type=int, default=2, help="duration of each run")
    options = parser.parse_args()
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(TemporaryDirectory()))
        packages = {"here": HERE / "service", "there": package_of(options.other, scratch / "there")}
        systems = {}
        for number, (name, package) in enumerate(packages.items()):
            environ = {"PYTHONPATH": str(package)}
            cluster = stack.enter_context(local_cluster(3, environ, offset=number * PORTS))
            systems[name] = Kvorum(cluster)
            systems[name].fill(Keys("few/"))
        for choice in options.loads.split(","):
            load, _, connections = choice.partition(":")
            effort = options.rounds, options.seconds
            compare(systems, scratch, load, int(connections), effort)


if __name__ == "__main__":
    main()
