"""Prints each stall as it is measured, and then the longest. Exits with 1 above the target."""

import argparse
import asyncio
import resource
import sys
from collections.abc import Collection

from bench import stalls
from bench.stalls.operations import operations
from bench.stalls.runner import Stall, measure
from bench.stalls.state import Sizes, sizes_at

TARGET_S = 0.05
"""The longest acceptable stall of the compiled package."""
SHOWN = 10


def line(stall: Stall) -> str:
    name = f"{stall.operation} × {stall.requests}"
    return f"{stall.seconds * 1000:6.0f} ms  {name:34} {stall.where}"


async def report(sizes: Sizes, only: Collection[str]) -> int:
    found = []
    async for stall in measure(sizes, only):
        print(line(stall), flush=True)
        found.append(stall)
    above = sum(stall.seconds > TARGET_S for stall in found)
    print(f"\n{above} of {len(found)} are above {TARGET_S * 1000:.0f} ms. The longest:")
    print("\n".join(map(line, sorted(found, reverse=True)[:SHOWN])))
    return 1 if above else 0


def main() -> int:
    parser = argparse.ArgumentParser(
        description=stalls.__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--scale", type=float, default=1.0, help="the fraction of the limits")
    parser.add_argument("--burst", type=int, default=1000, help="the requests in a burst")
    known = sorted({operation.id for operation in operations(sizes_at(0, 0), "")})
    parser.add_argument("--only", nargs="+", default=(), choices=known, metavar="OPERATION")
    arguments = parser.parse_args()
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    return asyncio.run(report(sizes_at(arguments.scale, arguments.burst), arguments.only))


if __name__ == "__main__":
    sys.exit(main())
