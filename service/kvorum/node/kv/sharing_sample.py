"""Samples who uses the shared space, for the metrics. It reads no keys."""

from collections import Counter
from collections.abc import Iterable

from kvorum.mvcc.space.declaration_table import DECLARATIONS
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.types import prefix_range
from kvorum.node.kv.watches.watch import Watch
from kvorum.telemetry.metrics.sharing import FOLDERS_MAX, PrefixSample, SharingSample


def sharing_sample(machine: StateMachine, watches: Iterable[Watch]) -> SharingSample:
    declarations = machine.table(DECLARATIONS)
    return SharingSample(
        folders=[
            PrefixSample(folder, size_bytes, keys)
            for folder, size_bytes, keys in machine.largest_folders(FOLDERS_MAX)
        ],
        declared=[
            PrefixSample(
                prefix,
                declared.size_bytes,
                machine.count(prefix_range(prefix)),
                declared.limits.quota_bytes or None,
                declarations.locks[prefix].used_bytes if prefix in declarations.locks else None,
            )
            for prefix, declared in declarations.by_prefix.items()
            if declared.limits.has_any
        ],
        leases=machine.leases_by_owner,
        watches=Counter(watch.permissions.user for watch in watches),
    )
