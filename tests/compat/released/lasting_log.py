"""A log with everything that format level 10 adds, and the states that it leads to.

A node's data set cannot hold all of it: erasing a key compacts the history that other tests watch.
"""

from typing import Any

import msgspec
from msgspec.structs import replace

from kvorum.mvcc.commands import (
    Delete,
    DeleteOp,
    EtcdTxn,
    ForgetKey,
    Put,
    PutOp,
    RemoveRetention,
    SetRetention,
)
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import EVERYTHING, prefix_range
from tests.support.mvcc.dated_log import (
    ADMIN_SOCKET,
    ANN,
    ROOT,
    DatedLog,
    blocks_of,
    changes_of,
    loaded,
)


def write_log() -> DatedLog:
    log = DatedLog()
    log.stamp = replace(log.stamp, quota_bytes=100_000)
    limits = {
        b"age/": (9000, 5),
        b"budget/": (1024, 0),
        b"forget/": (9000, 0),
        "ключ/".encode(): (9000, 0),
    }
    log.apply(*(SetRetention("", prefix, *each) for prefix, each in limits.items()))
    log.apply(
        SetRetention("", b"removed/", 2000),
        SetRetention("", b"age/x", 2000),
        SetRetention("", b"large/", 100_000),
        SetRetention("", b"age/", 1024, 6, only_raises=True),
        RemoveRetention("", b"missing/"),
    )
    log.apply(*(SetRetention("", b"many/%02d" % number, 1) for number in range(60)))
    log.apply(*(RemoveRetention("", b"many/%02d" % number) for number in range(59)))
    log.enable_authentication()
    for author in (ANN, ROOT, ADMIN_SOCKET, ""):
        log.apply(*(Put(author, prefix + b"a", b'"%b"' % author.encode()) for prefix in limits))
    log.apply(Put(ANN, b"forget/b", b"1", ttl_ms=1000), Put(ROOT, b"removed/a", b"1"))
    log.apply(RemoveRetention(ROOT, b"removed/"), ForgetKey(ROOT, b"forget/a"))
    twice = PutOp(b"other", b"1"), DeleteOp(b"forget/", b"forget0"), PutOp(b"forget/a", b"2")
    log.apply(EtcdTxn(ANN, (), twice))
    dated = log.stamp
    log.stamp = replace(dated, unix_ms=0)
    log.apply(Put(ANN, b"forget/unstamped", b"\xff", content_type="image/gif"))
    log.stamp = replace(log.stamp, unix_ms=dated.unix_ms - 60_000)
    log.apply(Delete(ROOT, b"budget/a"))
    return log


def describe(machine: StateMachine) -> Any:
    """Return the starts and changes of all histories, as JSON values."""
    tables = machine.retention.histories
    ranges = [EVERYTHING, *(prefix_range(table.declaration.prefix) for table in tables)]
    heads = [(table.declaration, table.start) for table in tables]
    changes = [
        [
            (
                past.event.revision,
                past.event.key,
                past.event.previous,
                past.event.record,
                past.attribution,
            )
            for past in changes_of(machine, keys)
        ]
        for keys in ranges
    ]
    return msgspec.json.decode(msgspec.json.encode({"heads": heads, "changes": changes}))


def restored_from(backup: list[bytes]) -> StateMachine:
    machine = loaded(backup)
    machine.rebase(1000)
    return machine


def record() -> dict[str, Any]:
    """Return the contents of ``lasting-log.json.xz``."""
    log = write_log()
    backup = blocks_of(log.machine, with_past=False)
    return {
        "entries": [entry.hex() for entry in log.entries],
        "hashes": log.hashes,
        "histories": describe(log.machine),
        "snapshot": [block.hex() for block in blocks_of(log.machine)],
        "backup": [block.hex() for block in backup],
        "restored": [block.hex() for block in blocks_of(restored_from(backup))],
    }
