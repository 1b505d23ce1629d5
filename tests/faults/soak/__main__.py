"""``make soak``: repeat every kind of request, and check that the nodes' resources stay flat."""

import argparse
import shutil
import tempfile
from functools import partial
from pathlib import Path

import uvloop

from kvorum.util.compiling import is_compiled
from tests.faults.soak.run import soak


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.soak", description=__doc__)
    parser.add_argument(
        "--time", type=float, default=3600, help="seconds (default: 3600); 0 runs ten rounds"
    )
    parser.add_argument("--cpu", type=float, default=100, help="the most cores to use on average")
    arguments = parser.parse_args()
    if arguments.cpu <= 0:
        parser.error("--cpu must be greater than 0")
    say = partial(print, flush=True)
    directory = Path(tempfile.mkdtemp(prefix="kvorum-soak-"))
    say(f"testing the {'compiled' if is_compiled() else 'pure Python'} build in {directory}")
    uvloop.run(soak(directory, arguments.time, cpu_share=arguments.cpu, say=say))
    shutil.rmtree(directory)  # After a failure, the logs are kept.
    say("passed: objects, memory, descriptors and metric series stayed flat")


if __name__ == "__main__":
    main()
