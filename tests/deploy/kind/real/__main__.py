"""Check the chart on kind with three workers: `make kind-test`.

Arguments after `--` are passed to the image build.
"""

import argparse
import sys
import time
import traceback

from tests.deploy.kind.real import cluster, release
from tests.deploy.kind.real.checks import CHECKS

STARTED = time.monotonic()


def report(text):
    print(f"kind-test: {time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def run_checks(names, image):
    """Run the checks up to the first failure, which may leave a machine off. Return success."""
    for name in names:
        release.reset()
        try:
            for line in CHECKS[name](image):
                report(f"{name}: {line}")
        except Exception:  # noqa: BLE001 - reported, with the state of the cluster
            report(f"{name}: FAILED\n{traceback.format_exc()}")
            report(f"pods, events and logs are in {release.save_diagnostics(name)}")
            return False
    report("all checks passed")
    return True


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.deploy.kind.real", description=__doc__)
    parser.add_argument("checks", nargs="*", help=f"any of {', '.join(CHECKS)}; default: all")
    parser.add_argument("--keep", action="store_true", help="keep the cluster for the next run")
    words = [*sys.argv[1:], "--"]
    end = words.index("--")
    arguments, build_arguments = parser.parse_args(words[:end]), words[end + 1 : -1]
    if unknown := [name for name in arguments.checks if name not in CHECKS]:
        parser.error(f"unknown check {unknown[0]!r}; choose from {', '.join(CHECKS)}")
    cluster.select()
    try:
        image = cluster.start(build_arguments)
        return 0 if run_checks(arguments.checks or list(CHECKS), image) else 1
    finally:
        if not arguments.keep:
            cluster.delete()


if __name__ == "__main__":
    sys.exit(main())
