"""Snapshots that etcd wrote."""

import gzip

from tests.compat.etcd.write_snapshot import SNAPSHOTS


def recorded(version: str = "3.5.16") -> bytes:
    return gzip.decompress((SNAPSHOTS / f"{version}.db.gz").read_bytes())


RECORDED = recorded()
