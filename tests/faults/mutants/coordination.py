"""Mutants of leases, transactions, history, watches, locks and log time."""

from kvorum.mvcc import apply
from kvorum.mvcc.apply import Writes
from kvorum.mvcc.history.histories import Histories
from kvorum.mvcc.keys.store import StoreReads
from kvorum.mvcc.leases.live_leases import Leases
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.space.quota import Quota
from kvorum.node.consensus.log_time import EmptyBatches, LogTime
from kvorum.node.kv import locks, txn_results
from kvorum.node.kv.locks import LockService
from kvorum.node.kv.reads import ReadService
from kvorum.node.kv.watches.fanout import Fanout
from kvorum.node.kv.watches.hub import WatchHub
from kvorum.raft import election
from kvorum.transport.members import KnownDisks
from tests.faults.mutants.mutant import Edit, Mutant

STATES = (
    Mutant(
        "lease-expires-early",
        "a lease expires 100 ms before its deadline",
        ("twin", "simulator"),
        (Edit(apply, "expire_leases", "deadline_ms > now_ms:", "deadline_ms > now_ms + 100:"),),
    ),
    Mutant(
        "renewal-without-effect",
        "a keep-alive does not extend the lease's deadline",
        ("twin", "simulator"),
        (Edit(Leases, "renew", "self.move(lease, now_ms + lease.ttl_ms)", "pass"),),
    ),
    Mutant(
        "deadline-not-restored",
        "a lease loaded from a snapshot restarts its TTL",
        ("twin", "simulator"),
        (
            Edit(
                Leases,
                "load",
                "row[2], intern",
                "row[2] + row[1], intern",
            ),
        ),
    ),
    Mutant(
        "transaction-partly-applied",
        "a transaction applies the operations that precede a rejected one",
        ("twin", "simulator"),
        (
            Edit(
                apply.Branch,
                "__init__",
                "raise CommandRejected(Status.LEASE_NOT_FOUND, missing_lease_message(op.lease))",
                "break",
            ),
        ),
    ),
    Mutant(
        "quota-without-hysteresis",
        "a full store accepts writes again as soon as it is below the quota",
        ("twin", "simulator"),
        (
            Edit(
                Quota,
                "settle",
                "is_relieved(self.used_bytes, self.max_bytes)",
                "self.used_bytes <= self.max_bytes",
            ),
        ),
    ),
    Mutant(
        "leases-not-in-quota",
        "existing leases do not count toward the quota",
        ("twin",),
        (Edit(Quota, "recount", "lease_cost_bytes(state.level)", "0"),),
    ),
    Mutant(
        "recent-history-unbounded",
        "recent revisions are retained regardless of their size",
        ("twin",),
        (Edit(Histories, "_compaction_target", "stamp.history_recent_bytes_max", "1 << 60"),),
    ),
    Mutant(
        "extra-revision-compacted",
        "compaction removes one revision too many",
        ("twin", "simulator"),
        (
            Edit(
                StoreReads,
                "surplus",
                "self.revision - revisions_max",
                "self.revision - revisions_max + 1",
            ),
        ),
    ),
    Mutant(
        "missing-key-fails-not-equal",
        "a not-equal comparison of values fails for a key that does not exist",
        ("twin", "simulator"),
        (
            Edit(
                apply._Comparing,
                "_holds_of",
                "if record is None or not isinstance(operand, bytes):",
                "if record is None:\n            return False\n"
                "        if not isinstance(operand, bytes):",
            ),
        ),
    ),
    Mutant(
        "overwritten-key-keeps-its-lease",
        "a key that is overwritten without a lease stays attached to its previous lease",
        ("twin", "simulator"),
        (Edit(Writes, "put", "if former_id:", "if former_id and lease is not None:"),),
    ),
    Mutant(
        "log-time-decreases",
        "a batch with an earlier timestamp moves log time backwards",
        ("twin", "simulator"),
        (
            Edit(
                Outcomes,
                "advance_time",
                "max(self.now_ms, stamp.time_ms)",
                "stamp.time_ms",
            ),
        ),
    ),
    Mutant(
        "revision-without-a-change",
        "removing a lease that has no keys increments the revision",
        ("twin", "simulator"),
        (Edit(Writes, "end", "if keys:", "if True:"),),
    ),
)

NODES = (
    Mutant(
        "pagination-ignores-revision",
        "each page of a range is read at the latest revision instead of the requested one",
        ("simulator",),
        (Edit(ReadService, "_range", "revision=query.revision,", "revision=0,"),),
    ),
    Mutant(
        "transaction-reads-its-writes",
        "a transaction's reads return the state after its writes instead of before them",
        ("simulator",),
        (Edit(txn_results, "revision_before", "outcome.revision - 1 if", "outcome.revision if"),),
    ),
    Mutant(
        "lock-queue-ordered-by-key",
        "the waiter with the smallest lease id holds the lock, not the earliest waiter",
        ("simulator",),
        (Edit(locks, "_sort_key", "record.create_revision, key", "0, key"),),
    ),
    Mutant(
        "every-waiter-holds-lock",
        "every waiter is reported to hold the lock",
        ("simulator",),
        (Edit(LockService, "_find", "token, position, value", "token, 0, value"),),
    ),
    Mutant(
        "non-leader-proclaims",
        "an election candidate that is not the leader can proclaim a value",
        ("long queues",),
        (Edit(LockService, "proclaim", "entry is None or not entry.is_held", "entry is None"),),
    ),
    Mutant(
        "idle-log-time-stalls",
        "log time does not advance in an idle cluster, so leases do not expire",
        ("simulator",),
        (
            Edit(EmptyBatches, "_update_due", "self.is_due = True", "pass"),
            Edit(EmptyBatches, "_update_due", "bool(machine.lease_count and", "bool(False and"),
        ),
    ),
    Mutant(
        "log-time-jumps-after-election",
        "a new leader takes log time from its own clock if that is ahead",
        ("simulator",),
        (
            Edit(
                LogTime,
                "observe",
                "self.is_running and self._is_ours() and time_ms <= self.now_ms()",
                "time_ms <= self.now_ms()",
            ),
            Edit(LogTime, "stamp_ms", "self._base_s = self._clock.monotonic_s()", "pass"),
        ),
    ),
    Mutant(
        "watch-skips-history",
        "a watch switches to live events before it has read all of the history",
        ("simulator",),
        (
            Edit(
                WatchHub,
                "_advance",
                "if watch.position >= self._machine.revision:",
                "if watch.feed is None:\n        watch.position = self._machine.revision",
            ),
        ),
    ),
    Mutant(
        "watch-misses-snapshot",
        "changes installed with a snapshot are not sent to watchers",
        ("simulator",),
        (
            Edit(
                WatchHub,
                "restored",
                "self.applied(0, 0)",
                "self._fanout.seen = self._machine.revision",
            ),
        ),
    ),
    Mutant(
        "watch-ignores-compaction",
        "a watch skips compacted revisions without reporting it",
        ("rules",),
        (Edit(Fanout, "_skip_compacted", "if watch.position < compacted_revision:", "if False:"),),
    ),
)

RULES = (
    Mutant(
        "empty-node-votes",
        "a node with empty state votes for a candidate that has a log",
        ("rules",),
        (
            Edit(
                election,
                "has_no_term_or_entry",
                "not state.term and state.log.last == ORIGIN",
                "False",
            ),
        ),
    ),
    Mutant(
        "directory-checked-too-early",
        "an empty data directory is checked while another one's registration is not applied yet",
        ("rules",),
        (
            Edit(
                KnownDisks,
                "can_check",
                "all(unapplied == uid for unapplied in own_node.unapplied_uids(member))",
                "True",
            ),
        ),
    ),
)

COORDINATION = (*STATES, *NODES, *RULES)
