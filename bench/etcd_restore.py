"""Measure `kvorum snapshot restore` on a large snapshot that a real etcd wrote.

``python -m bench.etcd_restore`` fills an etcd until its database has the given size, saves a
snapshot, and prints the time and peak memory of restoring it.
"""

import argparse
import asyncio
import os
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.programs import etcd_program
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.net.http2.client import connect
from kvorum.util.addresses import split_address
from tests.compat.etcd import servers

MIB = 1 << 20
FLAGS = ("--quota-backend-bytes=8589934592", "--max-txn-ops=10000", "--unsafe-no-fsync")


async def fill(address: str, database: Path, size_bytes: int, value_bytes: int) -> None:
    """Put distinct keys with random values, about 1 MiB per transaction."""
    async with connect(*split_address(address)) as client:
        first, count = 0, MIB // (value_bytes + 64)
        limit_bytes = size_bytes + 16 * MIB  # etcd allocates that much ahead.
        while (await asyncio.to_thread(database.stat)).st_size < limit_bytes:
            request = pb.TxnRequest()
            for number in range(first, first + count):
                put = request.success.add().request_put
                put.key, put.value = b"/registry/pods/%012d" % number, os.urandom(value_bytes)
            await client.unary("/etcdserverpb.KV/Txn", request.SerializeToString())
            first += count


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.etcd_restore", description=__doc__)
    parser.add_argument("--mib", type=int, default=1024, help="size of the snapshot")
    parser.add_argument("--value-bytes", type=int, default=900, help="size of each value")
    arguments = parser.parse_args()
    with TemporaryDirectory(prefix="etcd-restore-") as name:
        directory, file = Path(name), Path(name, "snapshot.db")
        with servers.etcd(etcd_program(), directory, *FLAGS) as address:
            database = directory / "etcd/member/snap/db"
            asyncio.run(fill(address, database, arguments.mib * MIB, arguments.value_bytes))
            etcdctl = [str(etcd_program("etcdctl")), f"--endpoints={address}"]
            subprocess.run(
                [*etcdctl, "snapshot", "save", str(file)], check=True, capture_output=True
            )
        words = ["snapshot", "restore", str(file), "--data-dir", str(directory / "data")]
        started_s = time.monotonic()
        command = [sys.executable, "-m", "kvorum.cli.main", *words]
        _, status, usage = os.wait4(os.posix_spawn(sys.executable, command, os.environ), 0)
        if status:
            sys.exit("the restore failed")
        elapsed_s = time.monotonic() - started_s
        print(
            f"{file.stat().st_size / MIB:.0f} MiB restored in {elapsed_s:.1f} s; "
            f"CPU {usage.ru_utime + usage.ru_stime:.1f} s; peak memory {usage.ru_maxrss >> 10} MiB"
        )


if __name__ == "__main__":
    main()
