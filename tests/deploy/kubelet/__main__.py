"""Check the chart on a real single-node Kubernetes: `make kubelet`. Needs root and Debian."""

import argparse
import fcntl
import os
import signal
import sys
import time
import traceback
from pathlib import Path

from tests.deploy.kubelet import host, release
from tests.deploy.kubelet.checks import CHECKS
from tests.deploy.kubelet.cluster import KubeletCluster

STARTED = time.monotonic()


def report(text):
    print(f"kubelet: {time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def run_checks(names):
    host.shield_host()
    cluster = KubeletCluster()
    cluster.start()
    report("Kubernetes is running")
    failed = []
    for position, name in enumerate(names):
        if position:
            release.remove()
        try:
            for line in CHECKS[name](cluster):
                report(f"{name}: {line}")
        except Exception:  # noqa: BLE001 - reported, and the other checks still run
            report(f"{name}: FAILED\n{traceback.format_exc()}")
            release.save_diagnostics(name)
            failed.append(name)
    report(
        f"FAILED: {' '.join(failed)}; logs are in {host.LOGS}" if failed else "all checks passed"
    )
    return 1 if failed else 0


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.deploy.kubelet", description=__doc__)
    parser.add_argument("checks", nargs="*", help=f"any of {', '.join(CHECKS)}; default: all")
    parser.add_argument("--pip-conf", type=Path, help="pip's configuration for the image build")
    parser.add_argument("--prepare", action="store_true", help="only download and build")
    parser.add_argument("--isolated", action="store_true", help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if unknown := [name for name in arguments.checks if name not in CHECKS]:
        parser.error(f"unknown check {unknown[0]!r}; choose from {', '.join(CHECKS)}")
    if arguments.isolated:
        return run_checks(arguments.checks or list(CHECKS))
    if os.geteuid() != 0:
        parser.error("run this as root")

    host.CACHE.mkdir(exist_ok=True)
    with (host.CACHE / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            parser.error("another run is in progress")
        if host.has_kubelet():
            parser.error("a kubelet is running on this machine; stop it or use another machine")
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, signal.default_int_handler)
        host.install_programs()
        report("preparing the images")
        is_built = host.build_images(arguments.pip_conf and arguments.pip_conf.resolve())
        report("built the images" if is_built else "the images are up to date")
        if arguments.prepare:
            return 0
        return host.run_isolated(
            [sys.executable, "-m", __package__, "--isolated", *arguments.checks]
        )


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("kubelet: interrupted")
