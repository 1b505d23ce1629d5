"""Check that one Go client keeps many leases while every sync of the log is slow.

``python -m bench.scale.many_leases`` grants the leases, slows the disks down, and counts after
three TTLs how many the cluster and the client still have. It fails if one was lost.
"""

import argparse
import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.programs import go_program
from tests.support.processes.nodes import ProcessCluster
from tests.support.processes.ports import free_port

SLOW_SYNCS = """
import os, time

def slow(call):
    def slowly(*arguments):
        if os.path.exists({flag!r}):
            time.sleep({seconds})
        return call(*arguments)
    return slowly

os.pwritev, os.fdatasync = slow(os.pwritev), slow(os.fdatasync)
"""
"""A ``sitecustomize`` module for the nodes. The log syncs with one of these two calls."""
DEFAULT_SETTINGS = {
    "WAL_SEGMENT_BYTES": "64MiB",
    "BROADCAST_TIME_MS": "100",
    "MIN_ELECTION_TIMEOUT_MS": "500",
    "MAX_ELECTION_TIMEOUT_MS": "700",
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.scale.many_leases", description=__doc__)
    parser.add_argument("--leases", type=int, default=100_000)
    parser.add_argument("--ttl-s", type=int, default=30)
    parser.add_argument("--sync-s", type=float, default=1.0)
    parser.add_argument("--nodes", type=int, default=3)
    arguments = parser.parse_args()
    program, seconds = go_program(Path(__file__).with_suffix(".go")), 3 * arguments.ttl_s
    with TemporaryDirectory(prefix="many-leases-") as name:
        flag = Path(name, "slow")
        source = SLOW_SYNCS.format(flag=str(flag), seconds=arguments.sync_s)
        Path(name, "sitecustomize.py").write_text(source)
        with ProcessCluster(
            Path(name), arguments.nodes, PYTHONPATH=name, **DEFAULT_SETTINGS
        ) as nodes:
            for node in nodes.nodes:
                node.environ["ETCD_ADDRESS"] = f"localhost:{free_port()}"
            nodes.start_all()
            leader = nodes.leader()
            served_by = next((node for node in nodes.nodes if node is not leader), leader)
            command = [
                str(program),
                f"-endpoint={served_by.environ['ETCD_ADDRESS']}",
                f"-leases={arguments.leases}",
                f"-ttl={arguments.ttl_s}",
                f"-duration={seconds}s",
            ]
            with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
                assert client.stdout is not None
                client.stdout.readline()  # All leases have been granted.
                flag.touch()
                report = client.stdout.read()
            if client.returncode:
                sys.exit("the client failed; see above")
            if "longer than an election timeout" not in served_by.log and arguments.sync_s >= 1:
                sys.exit("the syncs were not slow, so nothing was measured")
    alive, lost, responses = map(int, report.split())
    print(
        f"{alive} of {arguments.leases} leases are alive after {seconds} s; the client gave up "
        f"{lost}; {responses / seconds:.0f} responses per second; load {os.getloadavg()[0]:.1f}"
    )
    sys.exit(alive < arguments.leases or lost > 0)


if __name__ == "__main__":
    main()
