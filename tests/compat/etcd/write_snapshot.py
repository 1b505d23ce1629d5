"""Record a snapshot of a real etcd, and what etcd said it contains, in ``snapshots/``.

``python -m tests.compat.etcd.write_snapshot PROGRAM`` uses the etcd at that path.
"""

import gzip
import json
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.programs import etcd_program
from tests.compat.etcd import servers

SNAPSHOTS = Path(__file__).with_name("snapshots")
LONG_PASSWORD = "0123456789" * 7 + "ab"
PASSWORDS = {"root": "root's", "app": "pässword", "long": LONG_PASSWORD}
LEASE_TTL_S = 86_400


def etcdctl(address: str, *words: str | bytes, stdin: bytes = b"") -> str:
    command = [str(etcd_program("etcdctl")), f"--endpoints={address}", *words]
    done = subprocess.run(command, input=stdin, capture_output=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.decode()


def _write_keys(run: Callable[..., str]) -> None:
    """Produce branch and overflow pages, free pages, tombstones and a compacted history."""
    for batch in range(3):
        puts = "".join(f"put many/{batch}/{number:03} v{number}\n" for number in range(100))
        run("txn", stdin=f"\n{puts}\n\n".encode())
    run("put", "gone", "secret that was deleted")
    run("del", "gone")
    run("compaction", "--physical", "6")
    run("del", "--prefix", "many/1/")
    for number in range(3):
        run("put", "rewritten", str(number))
    run("put", "recreated", "old")
    run("del", "recreated")
    run("put", "recreated", "new")
    run("put", "json", '{"a":[1,2]}')
    run("put", "empty", "")
    run("put", b"binary/\xff\xfe", stdin=bytes(range(256)))
    run("put", "large", stdin=b"0123456789" * 2000)
    for ttl_s, keys in ((LEASE_TTL_S, ("leased/a", "leased/b")), (2 * LEASE_TTL_S, ())):
        lease = run("lease", "grant", str(ttl_s)).split()[1]
        for key in keys:
            run("put", key, "1", f"--lease={lease}")
    run("put", "app/last", "1")
    run("del", "app/last")


def _write_users(run: Callable[..., str]) -> None:
    for name, password in PASSWORDS.items():
        run("user", "add", f"{name}:{password}")
    run("user", "add", "certificate", "--no-password")
    for role in ("app", "reader", "kvorum:operator"):
        run("role", "add", role)
        run("user", "grant-role", "long" if role == "reader" else "app", role)
    for grant in (
        ("app", "readwrite", "app/", "--prefix"),
        ("app", "read", "json"),
        ("app", "write", "m", "n"),
        ("app", "read", "x", "--from-key"),
        ("reader", "read", "", "--prefix"),
    ):
        run("role", "grant-permission", *grant)
    run("user", "grant-role", "root", "root")
    run("auth", "enable")


def main(program: Path) -> None:
    version = subprocess.check_output([program, "--version"], text=True).split()[2]
    with TemporaryDirectory() as place, servers.etcd(program, Path(place)) as address:
        _write_keys(partial(etcdctl, address))
        _write_users(partial(etcdctl, address))
        as_root = partial(etcdctl, address, f"--user=root:{PASSWORDS['root']}")
        as_root("snapshot", "save", f"{place}/db")
        listed = json.loads(as_root("get", "", "--prefix", "-w", "json"))
        expected = {"revision": listed["header"]["revision"], "kvs": listed["kvs"]}
        contents = {"db": Path(place, "db").read_bytes(), "json": json.dumps(expected).encode()}
    for suffix, content in contents.items():
        (SNAPSHOTS / f"{version}.{suffix}.gz").write_bytes(gzip.compress(content, mtime=0))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
