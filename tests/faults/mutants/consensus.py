"""Mutants of elections, replication and the commit rule."""

from kvorum.raft import core, election, log, progress, replication, state
from tests.faults.mutants.mutant import Edit, Mutant

CONSENSUS = (
    Mutant(
        "vote-not-synced",
        "a vote is sent before it is durable, and is lost in a crash",
        ("explorer", "model", "simulator"),
        (Edit(election, "respond_to_vote", "if granted and request.pre:", "if granted:"),),
    ),
    Mutant(
        "own-vote-not-synced",
        "a candidate requests votes before its own vote is durable",
        ("explorer", "model"),
        (Edit(election, "campaign", "state.send_after_sync(", "state.send("),),
    ),
    Mutant(
        "vote-in-same-term-not-saved",
        "the hard state is saved when the term changes, but not when only the vote does",
        ("model", "simulator", "explorer"),
        (
            Edit(
                core.Core,
                "_next_save",
                "changed = (state.term, state.vote) != (state.durable.term, state.durable.vote)",
                "changed = state.term != state.durable.term",
            ),
        ),
    ),
    Mutant(
        "two-votes-in-a-term",
        "a node grants its vote although it has voted for another candidate in the term",
        ("model", "simulator", "explorer"),
        (Edit(election, "check_vote", "state.vote in (None, request.sender)", "True"),),
    ),
    Mutant(
        "stale-vote-counted",
        "a vote from an earlier term is counted in the current election",
        ("model", "explorer", "simulator"),
        (
            Edit(
                core,
                "_on_response",
                "elif response.term < state.term:",
                "elif response.term < state.term and not isinstance(response, VoteResponse):",
            ),
        ),
    ),
    Mutant(
        "longer-log-wins",
        "a voter compares logs by their last index and ignores their last term",
        ("model", "simulator"),
        (
            Edit(
                election,
                "check_vote",
                "if request.last < state.log.last",
                "if request.last.index < state.log.last.index",
            ),
        ),
    ),
    Mutant(
        "ack-before-sync",
        "a follower acknowledges entries before they are durable",
        ("explorer", "model", "simulator"),
        (
            Edit(
                replication,
                "_acknowledge",
                "if is_stable and state.durable.term == state.term:",
                "if True:",
            ),
        ),
    ),
    Mutant(
        "heartbeat-acknowledges-all",
        "a heartbeat response acknowledges entries that may not match the leader's log",
        ("model", "simulator"),
        (
            Edit(
                replication,
                "on_append_entries",
                "min(end, log.stable)",
                "min(log.last_index, log.stable)",
            ),
        ),
    ),
    Mutant(
        "own-entries-counted-unsynced",
        "a leader counts its own entries toward the quorum before they are durable",
        ("model", "explorer", "simulator"),
        (
            Edit(
                replication,
                "_quorum_match",
                "match.append(state.log.stable)",
                "match.append(state.log.last_index)",
            ),
        ),
    ),
    Mutant(
        "old-term-by-counting",
        "entries of earlier terms are committed by counting replicas (Figure 3.7)",
        ("simulator", "model", "figure"),
        (Edit(replication, "advance_commit", " and log.term_at(index) == state.term", ""),),
    ),
    Mutant(
        "no-op-not-appended",
        "a new leader does not append a no-op entry",
        ("simulator", "model"),
        (Edit(replication, "become_leader", 'state.append_entry(EntryKind.NOOP, b"")', "pass"),),
    ),
    Mutant(
        "truncates-on-delayed-append",
        "a delayed AppendEntries truncates the entries that a later one added",
        ("model", "simulator", "explorer"),
        (
            Edit(
                log.RaftLog,
                "splice",
                "for entry in entries:",
                "if entries and entries[-1].index < self.last_index:\n"
                "        del self._entries[entries[-1].index - self._offset :]\n"
                "        self.last_index = entries[-1].index\n"
                "        self.stable = min(self.stable, self.last_index)\n"
                "    for entry in entries:",
            ),
        ),
    ),
    Mutant(
        "stable-survives-truncation",
        "truncation does not lower the stable index, so the new entries count as durable",
        ("model", "explorer", "simulator"),
        (
            Edit(
                log.RaftLog, "_truncate", "self.stable = min(self.stable, self.last_index)", "pass"
            ),
        ),
    ),
    Mutant(
        "stale-save-makes-stable",
        "a save that started before a truncation marks the new entries as durable",
        ("explorer", "model", "simulator"),
        (
            Edit(
                log.RaftLog,
                "saved",
                "self.term_at(last.index) == last.term",
                "last.index <= self.last_index",
            ),
        ),
    ),
    Mutant(
        "no-consistency-check",
        "a follower appends entries without checking the term of the previous entry",
        ("model", "explorer", "simulator"),
        (
            Edit(
                replication,
                "on_append_entries",
                "not log.contains(append.prev)",
                "append.prev.index > log.last_index",
            ),
        ),
    ),
    Mutant(
        "unmatched-entries-committed",
        "a follower commits entries that may not match the leader's log",
        ("model", "simulator", "explorer"),
        (
            Edit(
                replication,
                "on_append_entries",
                "min(append.commit, end)",
                "min(append.commit, log.last_index)",
            ),
        ),
    ),
    Mutant(
        "match-from-sent",
        "the match index advances when entries are sent, not when they are acknowledged",
        ("explorer", "model", "simulator"),
        (
            Edit(
                progress.Progress,
                "sent",
                "self.next = Index(last + 1)",
                "self.next = Index(last + 1)\n    self.match = last",
            ),
        ),
    ),
    Mutant(
        "next-index-skips-entry",
        "an acknowledgement advances the next index by one entry too many",
        ("explorer", "model"),
        (Edit(progress.Progress, "accepted", "Index(match + 1)", "Index(match + 2)"),),
    ),
    Mutant(
        "next-index-not-lowered",
        "a rejected AppendEntries is retried at the same index",
        ("model", "simulator"),
        (
            Edit(
                replication,
                "_on_rejected",
                "progress.rejected(min(retry, response.rejected))",
                "progress.rejected(progress.next)",
            ),
        ),
    ),
    Mutant(
        "commit-hint-not-durable",
        "the saved commit index covers entries that are not durable yet",
        ("model", "simulator", "explorer"),
        (
            Edit(
                core.Core,
                "_next_save",
                "min(log.commit, log.stable)",
                "log.commit",
            ),
        ),
    ),
    Mutant(
        "stale-leader-accepted",
        "a follower accepts AppendEntries from an earlier term",
        ("model", "explorer", "simulator"),
        (
            Edit(
                core,
                "_on_leader_message",
                "if message.term < state.term or is_own_term:",
                "if is_own_term:",
            ),
        ),
    ),
    Mutant(
        "pre-vote-off",
        "a partitioned node increments its term without a pre-vote",
        ("rules",),
        (Edit(election, "on_election_timeout", "pre_campaign(state)", "campaign(state)"),),
    ),
    Mutant(
        "check-quorum-off",
        "a partitioned leader does not step down",
        ("rules",),
        (Edit(replication, "tick", "if not is_quorum_active(state):", "if False:"),),
    ),
    Mutant(
        "membership-survives-truncation",
        "a membership stays in effect after its entry is truncated",
        ("rules",),
        (
            Edit(
                state.State,
                "splice_entries",
                "if removed is not None and self.memberships.latest_index >= removed:",
                "if False:",
            ),
        ),
    ),
)
