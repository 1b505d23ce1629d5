"""Mutants for the simulator's workloads. Each is paired with the check that must detect it."""

from kvorum.etcd import txn
from kvorum.etcd.concurrency import Candidates
from kvorum.etcd.kv import KeyValues
from kvorum.etcd.leader import _RetryingCall
from kvorum.etcd.watch import ClientWatch
from kvorum.mvcc.apply import PlainPuts
from kvorum.mvcc.changes import Replay
from kvorum.mvcc.keys import json_compare
from kvorum.mvcc.keys.etcd_txn import Decision
from kvorum.mvcc.keys.store import Listing
from kvorum.mvcc.requests import results
from kvorum.mvcc.state_machine import StateMachine
from kvorum.mvcc.users import auth
from kvorum.node.consensus.membership import MembershipChanges
from kvorum.node.mirrors.changes import PrefixChanges
from kvorum.node.mirrors.queues import _Round
from kvorum.restore import load
from kvorum.transport.members import KnownMembers
from tests.faults.mutants.mutant import Edit, Mutant

VERDICTS = (
    (
        Mutant(
            "etcd-nested-branch-swapped",
            "a nested transaction is logged with its branches swapped",
            ("etcd",),
            (Edit(txn, "_ops", "nested.then, nested.orelse", "nested.orelse, nested.then"),),
        ),
        "the response to|should cause|INTERNAL",
    ),
    (
        Mutant(
            "etcd-range-compared-in-part",
            "a comparison of a range ends after its first slice",
            ("etcd",),
            (Edit(Decision, "_holds_in_range", "if not page.more:", "if True:"),),
        ),
        "log says|response to|revision",
    ),
    (
        Mutant(
            "etcd-range-from-local-state",
            "a linearizable range is read without catching up",
            ("etcd with stalls",),
            (Edit(KeyValues, "_read", "if not is_serializable:", "if False:"),),
        ),
        "had been seen|future revision is wrong",
    ),
    (
        Mutant(
            "etcd-timeout-retried",
            "the node retries a write whose outcome is unknown, or reports it as rejected",
            ("etcd with stalls",),
            (Edit(_RetryingCall, "fail", "text == _NO_LEADER", "status is Status.UNAVAILABLE"),),
        ),
        "applied, but rejected|applied 2 times",
    ),
    (
        Mutant(
            "etcd-watch-skips-on-resume",
            "a resumed watch loses the first revision of each slice of the history",
            ("etcd",),
            (Edit(ClientWatch, "_add_to_batch", "_batch += changes", "_batch += changes[1:]"),),
        ),
        "the etcd watch of",
    ),
    (
        Mutant(
            "etcd-lock-without-waiting",
            "a lock is granted while an older key is in its queue",
            ("etcd locks",),
            (Edit(Candidates, "hold", "if predecessor is None:", "if True:"),),
        ),
        "was granted, but the queue was",
    ),
    (
        Mutant(
            "sliced-delete-visible",
            "readers see a revision while it is only partly applied",
            ("etcd",),
            (Edit(StateMachine, "resume", "if shadow is None else shadow", ""),),
        ),
        "log says|the etcd watch of",
    ),
    (
        Mutant(
            "burst-reports-earlier-revisions",
            "puts that share a log entry each return the revision before their own",
            ("bulk",),
            (
                Edit(
                    PlainPuts,
                    "apply",
                    "add_puts(request_ids, fingerprints, first_revision,",
                    "add_puts(request_ids, fingerprints, first_revision - 1,",
                ),
            ),
        ),
        "log says|had been seen",
    ),
    (
        Mutant(
            "folder-offset-ignores-start",
            "the offsets of folders count from the start of the page",
            ("bulk",),
            (Edit(Listing, "entries", "self._keys.count(self._prefix, start)", "0"),),
        ),
        "the listing of",
    ),
    (
        Mutant(
            "increment-returns-wrong-value",
            "an increment returns a different number than it stored",
            ("values",),
            (Edit(results, "incremented_value", "result.value if", "result.value + 1 if"),),
        ),
        "an increment returned",
    ),
    (
        Mutant(
            "json-compared-as-bytes",
            "two encodings of the same JSON value compare as unequal",
            ("values",),
            (Edit(json_compare, "json_equal", "if differ_trivially(a, b):", "if True:"),),
        ),
        "log says",
    ),
    (
        Mutant(
            "permission-not-replaced",
            "a new permission for a range does not replace the old one",
            ("administration",),
            (Edit(auth, "_grant_permission", "permissions[slot] = permission", "pass"),),
        ),
        "the auth table|log says|not in the log",
    ),
    (
        Mutant(
            "restore-keeps-later-writes",
            "a restore to a revision keeps the rest of the batch that contains it",
            ("continuous backup",),
            (Edit(Replay, "finish", "self._undo.items()", "()"),),
        ),
        "a restore to",
    ),
    (
        Mutant(
            "replica-not-added",
            "only a node without a leader adds a read replica",
            ("replicas",),
            (Edit(MembershipChanges, "add_replica", "leader is not None", "leader is None"),),
        ),
        "joins as a read replica",
    ),
    (
        Mutant(
            "moved-member-not-dialled",
            "peers keep dialling the address in a member's ID",
            ("moves",),
            (
                Edit(
                    KnownMembers,
                    "peer_address",
                    "    return self",
                    "    return address_of(member) or self",
                ),
            ),
        ),
        "within",
    ),
    (
        Mutant(
            "check-misses-changed-keys",
            "an instance is not sent the first change after its last question",
            ("checks",),
            (Edit(PrefixChanges, "keys_after", "<= revision:", "<= revision + 1:"),),
        ),
        "asked on top of",
    ),
    (
        Mutant(
            "check-gives-another-writes-answer",
            "every write of a group gets the answer about the first",
            ("checks",),
            (Edit(_Round, "answers_for", "results[position]", "results[0]"),),
        ),
        "which no instance has said",
    ),
    (
        Mutant(
            "recovery-drops-unconfirmed",
            "a recovery discards the entries that the survivor does not know to be committed",
            ("quorum loss",),
            (
                Edit(
                    load,
                    "_replayed",
                    "for entry in log.entries:",
                    "for entry in [each for each in log.entries if each.index <= log.commit]:",
                ),
            ),
        ),
        "a recovery keeps",
    ),
)
"""Each mutant, and a pattern for the violation that its kit reports."""

WORKLOADS = tuple(mutant for mutant, _ in VERDICTS)
