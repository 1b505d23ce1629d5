"""Mutants of leases, transactions, history, watches, locks and log time."""

from kvorum.mvcc import apply
from kvorum.mvcc.apply import Quota, Writes
from kvorum.mvcc.leases import Leases
from kvorum.mvcc.outcome_table import OutcomeTable
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.store import StoreReads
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
        "lease-reaped-early",
        "a lease ends a little before its deadline",
        ("twin", "simulator"),
        (Edit(apply, "expire_leases", "deadline_ms > now_ms:", "deadline_ms > now_ms + 100:"),),
    ),
    Mutant(
        "renewal-without-effect",
        "keeping a lease alive does not move its deadline",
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
                "Lease(*row)",
                "Lease(row[0], row[1], row[2] + row[1])",
            ),
        ),
    ),
    Mutant(
        "part-of-a-transaction",
        "a transaction writes what comes before an operation that must be refused",
        ("twin", "simulator"),
        (
            Edit(
                apply.Branch,
                "__init__",
                "raise BranchRejected(Status.LEASE_NOT_FOUND, missing_lease_message(op.lease))",
                "break",
            ),
        ),
    ),
    Mutant(
        "full-without-relief",
        "a full store takes writes again as soon as they fit",
        ("twin", "simulator"),
        (
            Edit(
                Quota,
                "settle",
                "* 100 > quota_bytes * RELIEF_PERCENT",
                "> quota_bytes",
            ),
        ),
    ),
    Mutant(
        "leases-are-free",
        "a lease that was granted earlier does not count toward the quota",
        ("twin",),
        (Edit(Quota, "_used_bytes", "self.lease_bytes * self._leases.granted", "0"),),
    ),
    Mutant(
        "recent-history-unbounded",
        "recent revisions are kept whatever their size",
        ("twin",),
        (Edit(StateMachine, "_compact_history", "stamp.history_recent_bytes_max", "1 << 60"),),
    ),
    Mutant(
        "history-one-short",
        "one revision more is forgotten than has to be",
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
        "missing-is-not-different",
        "the value of a key that does not exist is not different from any",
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
        "a key that is put without a lease still ends with the one it had",
        ("twin", "simulator"),
        (Edit(Writes, "put", "if former_id:", "if former_id and lease is not None:"),),
    ),
    Mutant(
        "time-goes-back",
        "a batch with an earlier stamp turns the log's time back",
        ("twin", "simulator"),
        (
            Edit(
                OutcomeTable,
                "advance_time",
                "max(self.now_ms, stamp.time_ms)",
                "stamp.time_ms",
            ),
        ),
    ),
    Mutant(
        "revision-without-a-change",
        "the end of a lease takes a revision although it has no keys",
        ("twin", "simulator"),
        (Edit(Writes, "end", "if keys:", "if True:"),),
    ),
)

NODES = (
    Mutant(
        "pages-of-several-revisions",
        "every page of a range shows the newest revision",
        ("simulator",),
        (Edit(ReadService, "_range", "revision=query.revision,", "revision=0,"),),
    ),
    Mutant(
        "transaction-reads-its-writes",
        "what a transaction reads is what it has written",
        ("simulator",),
        (Edit(txn_results, "revision_before", "outcome.revision - 1 if", "outcome.revision if"),),
    ),
    Mutant(
        "queue-by-key",
        "the waiter with the smallest lease id holds the lock",
        ("simulator",),
        (Edit(locks, "_sort_key", "record.create_revision, key", "0, key"),),
    ),
    Mutant(
        "nobody-waits-for-a-lock",
        "every waiter is reported to hold the lock",
        ("simulator",),
        (Edit(LockService, "_find", "token, position, value", "token, 0, value"),),
    ),
    Mutant(
        "whoever-waits-speaks",
        "a claim that does not lead may proclaim all the same",
        ("simulator",),
        (Edit(LockService, "proclaim", "entry is None or not entry.is_held", "entry is None"),),
    ),
    Mutant(
        "nobody-brings-time",
        "leases do not expire in an idle cluster",
        ("simulator",),
        (
            Edit(EmptyBatches, "_update_due", "self.is_due = True", "pass"),
            Edit(EmptyBatches, "_update_due", "bool(machine.lease_count and", "bool(False and"),
        ),
    ),
    Mutant(
        "own-clock-after-an-election",
        "a new leader stamps what its own clock says, if that is later",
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
        "watch-with-a-seam",
        "a watch goes over from the history to what is new before it has read all of the former",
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
        "watch-across-a-snapshot",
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
        "gap-not-told",
        "a watch continues across compacted revisions",
        ("rules",),
        (Edit(Fanout, "_skip_compacted", "if watch.position < compacted_revision:", "if False:"),),
    ),
)

RULES = (
    Mutant(
        "no-past-and-a-vote",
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
        "judged-while-undecided",
        "an empty data directory is judged while another introduction is undecided",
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
