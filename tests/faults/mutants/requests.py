"""Mutants of the write and read paths of a node, and of their cleanup."""

from kvorum.mvcc import snapshot
from kvorum.mvcc.keys.store import Store
from kvorum.mvcc.requests.outcome_table import OUTCOMES
from kvorum.mvcc.requests.outcomes import Outcomes
from kvorum.mvcc.state_machine import StateMachine
from kvorum.node.consensus.applier import Applier
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.linearizable import LinearizableReads
from kvorum.node.consensus.proposals import PendingWrites, Proposals
from kvorum.node.consensus.snapshots import SnapshotTaker
from kvorum.node.integrity.state_check import StateComparison
from kvorum.node.kv.writes import ReadWriteService
from kvorum.raft import read_only
from kvorum.raft.log import RaftLog
from kvorum.raft.state import ReadQueue
from tests.faults.mutants.mutant import Edit, Mutant

REQUESTS = (
    Mutant(
        "read-round-reused",
        "all ReadIndex rounds have the same number, so an old acknowledgement confirms a new round",
        ("model", "simulator"),
        (Edit(ReadQueue, "start_round", "self.round += 1", "self.round = 1"),),
    ),
    Mutant(
        "read-ticket-reused",
        "the response to an earlier batch of reads serves a later one",
        ("rules",),
        (
            Edit(
                LinearizableReads,
                "on_read_state",
                "not self._first_ticket <= state.ticket <= self._last_ticket",
                "False",
            ),
        ),
    ),
    Mutant(
        "read-before-apply",
        "a read is served before its index is applied",
        ("rules",),
        (
            Edit(
                LinearizableReads,
                "_serve",
                "while confirmed and confirmed[0][0].is_reached(applied, "
                "self._log.term_at(applied)):",
                "while confirmed:",
            ),
        ),
    ),
    Mutant(
        "lease-read-after-pause",
        "a recent response counts as a confirmation, but a paused leader does not tick",
        ("rules",),
        (
            Edit(
                read_only,
                "confirm",
                "progress[v].round_acked >= reads.round",
                "progress[v].silent_ticks < state.options.election_ticks_min",
            ),
        ),
    ),
    Mutant(
        "stale-leader-reads",
        "a leader serves reads without confirming its leadership",
        ("model", "simulator"),
        (Edit(read_only, "confirm", "if not is_majority(", "if False and not is_majority("),),
    ),
    Mutant(
        "read-confirmed-by-other-term",
        "a follower's ReadIndex request from another term counts as confirming the leadership",
        ("rules",),
        (Edit(read_only, "_sender_completes_quorum", "read.term == state.term and ", ""),),
    ),
    Mutant(
        "follower-read-confirms-round",
        "a follower's ReadIndex request also confirms all other pending reads",
        ("rules",),
        (
            Edit(
                read_only,
                "on_read_index",
                "        state.respond_to_read(request, state.visible_index)\n",
                "        state.respond_to_read(request, state.visible_index)\n"
                "        for other in state.reads.drop():\n"
                "            state.respond_to_read(other, state.visible_index)\n",
            ),
        ),
    ),
    Mutant(
        "read-without-own-entry",
        "a new leader returns a read index before an entry of its own term is committed",
        ("model", "simulator"),
        (
            Edit(read_only, "start_round", "state.has_committed_in_term and ", ""),
            Edit(read_only, "on_read_index", " and state.has_committed_in_term", ""),
        ),
    ),
    Mutant(
        "write-acknowledged-at-append",
        "a write is acknowledged once it is in the leader's log, before it is committed",
        ("simulator",),
        (
            Edit(
                Proposals,
                "on_receipt",
                "    if batch is None:\n        return\n",
                "    if batch is None:\n        return\n"
                "    if receipt.entry is not None:\n"
                "        from kvorum.mvcc.types import Status\n"
                "        for write in batch.writes:\n"
                "            self.writes.resolve(\n"
                '                [Outcome(write.request_id, Status.SUCCESS, "done", 0, 0)]\n'
                "            )\n"
                "        return\n",
            ),
        ),
    ),
    Mutant(
        "retried-under-a-new-id",
        "a batch that is proposed again gets new request ids, so it is executed twice",
        ("simulator",),
        (
            Edit(
                Proposals,
                "_requeue",
                "self.queue.appendleft(write)",
                "self.queue.appendleft(write)\n"
                "            from msgspec import msgpack\n"
                "            from msgspec.structs import replace\n"
                "            from kvorum.mvcc.commands import Command, encode_command\n"
                "            command = msgpack.decode(write.command, type=Command)\n"
                "            again = replace(command, request_id=command.request_id + '+')\n"
                "            write.command = encode_command(again)",
            ),
        ),
    ),
    Mutant(
        "unknown-outcome-called-rejected",
        "a write that may have been appended is reported as not applied",
        ("simulator",),
        (
            Edit(
                PendingWrites,
                "_time_out",
                "if write.in_doubt or not write.queued:",
                "if not write.queued:",
            ),
        ),
    ),
    Mutant(
        "superseded-write-succeeds",
        "a batch's writes succeed although another entry was applied at its index",
        ("simulator",),
        (
            Edit(
                Proposals,
                "on_applied",
                "self._supersede(batch)",
                "from kvorum.mvcc.types import Status\n"
                "            for write in batch.writes:\n"
                "                self.writes.resolve(\n"
                '                    [Outcome(write.request_id, Status.SUCCESS, "done", 0, 0)]\n'
                "                )",
            ),
        ),
    ),
    Mutant(
        "request-not-deduplicated",
        "a request id that was executed before is executed again",
        ("simulator",),
        (
            Edit(
                StateMachine,
                "_execute_one",
                "outcome = self._earlier_outcome(command)",
                "outcome = None\n    if self._outcomes.get(command.request_id) is not None:\n"
                "        outcome = self._execute_new(command)",
            ),
        ),
    ),
    Mutant(
        "time-from-the-local-clock",
        "outcomes are timestamped and evicted by each node's clock instead of log time",
        ("simulator",),
        (
            Edit(
                Applier,
                "apply",
                "self._state_machine.start(entry.index, entry.data)",
                "self._state_machine.start(entry.index, _restamped(self, entry.data))",
            ),
            Edit(
                Applier,
                "apply",
                "for entry in entries:",
                "from kvorum.mvcc.commands import decode_batch, stamped\n"
                "    from msgspec.structs import replace\n\n"
                "    def _restamped(self, data):\n"
                "        stamp = replace(decode_batch(data)[0], time_ms=self._log_time.now_ms())\n"
                "        return stamped(data, stamp)\n\n"
                "    for entry in entries:",
            ),
        ),
    ),
    Mutant(
        "outcomes-evicted-locally",
        "a node that takes a snapshot evicts outcomes that the other nodes retain",
        ("simulator",),
        (
            Edit(
                StateMachine,
                "freeze",
                "state = self._state()",
                "state, outcomes = self._state(), self._outcomes\n"
                "    from kvorum.mvcc.commands import Stamp\n"
                "    outcomes.evict(Stamp(outcomes.now_ms, len(outcomes) // 2, 1 << 30))",
            ),
        ),
    ),
    Mutant(
        "outcomes-evicted-early",
        "all nodes evict outcomes while clients still retry, and do not record the eviction",
        ("simulator",),
        (
            Edit(
                Outcomes,
                "evict",
                "surplus = len(self._by_id) - stamp.outcomes_count_max\n    oldest",
                "stamp = type(stamp)(stamp.time_ms, 2, stamp.outcomes_age_s_max)\n"
                "    surplus = len(self._by_id) - stamp.outcomes_count_max\n    oldest",
            ),
            Edit(
                Outcomes,
                "_drop_from_first_segment",
                "self.forgotten_index = segment.indexes[end - 1]",
                "pass",
            ),
        ),
    ),
    Mutant(
        "snapshot-without-outcomes",
        "a snapshot omits the outcomes of executed requests",
        ("simulator",),
        (
            Edit(snapshot, "_head_of", "outcome_count=len(outcomes),", "outcome_count=0,"),
            Edit(type(OUTCOMES), "freeze", "past=map(_outcome_block, batches)", ""),
        ),
    ),
    Mutant(
        "snapshot-index-ahead-of-data",
        "a snapshot records a later index than that of the state it contains",
        ("simulator",),
        (
            Edit(
                SnapshotTaker,
                "_write",
                "frozen = self._machine.freeze()",
                "frozen = self._machine.freeze()\n"
                "    await asyncio.sleep(0.05)\n"
                "    last = EntryId(last.term, Index(self._machine.applied_index))",
            ),
        ),
    ),
    Mutant(
        "snapshot-not-frozen",
        "a snapshot includes changes that are applied while it is written",
        ("rules",),
        (Edit(Store, "_set", "if self._view is not None:", "if False:"),),
    ),
    Mutant(
        "install-keeps-old-data",
        "installing a snapshot advances the applied index but does not replace the data",
        ("simulator",),
        (
            Edit(
                StateMachine,
                "adopt",
                "= other._contents, self._contents",
                "= self._contents, other._contents",
            ),
        ),
    ),
    Mutant(
        "applied-before-committed",
        "entries are applied as soon as they are appended",
        ("model", "simulator"),
        (
            Edit(
                RaftLog,
                "take_committed",
                "commit, size = self.commit -",
                "commit, size = self.last_index -",
            ),
            # Disable the core's own assertion, so that the kits' checks must find the bug.
            Edit(RaftLog, "take_committed", "assert self._offset", "assert True or self._offset"),
        ),
    ),
    Mutant(
        "late-attempt-accepted",
        "an abandoned attempt is applied although the outcome of its retry may have been evicted",
        ("late attempts",),
        (
            Edit(
                ReadWriteService, "_check_attempt", "attempt[1] < machine.forgotten_index", "False"
            ),
        ),
    ),
    Mutant(
        "failed-write-ignored",
        "a failed log write counts as durable",
        ("simulator",),
        (Edit(Driver, "_finish_save", "written.result()", "written.exception()"),),
    ),
    Mutant(
        "state-hash-not-compared",
        "replicas exchange their state hashes but do not compare them",
        ("rules",),
        (Edit(StateComparison, "_compare", "if right is None:", "if True:"),),
    ),
)
