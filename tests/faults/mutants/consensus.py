"""Mutants of elections, replication and the commit rule."""

from kvorum.raft import core, election, log, progress, replication, state
from tests.faults.mutants.mutant import Edit, Mutant

CONSENSUS = (
    Mutant(
        "vote-not-synced",
        "a vote leaves before the disk knows of it, and is forgotten in a crash",
        ("explorer", "model", "simulator"),
        (Edit(election, "respond_to_vote", "if granted and request.pre:", "if granted:"),),
    ),
    Mutant(
        "own-vote-not-synced",
        "a candidate asks for votes before its own is durable",
        ("explorer", "model"),
        (Edit(election, "campaign", "state.send_after_sync(", "state.send("),),
    ),
    Mutant(
        "vote-alone-not-saved",
        "a save is thought to be needed for a new term, but not for a vote in the present one",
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
        "every candidate gets a vote, even if another already has it",
        ("model", "simulator", "explorer"),
        (Edit(election, "check_vote", "state.vote in (None, request.sender)", "True"),),
    ),
    Mutant(
        "votes-of-earlier-terms",
        "a vote from an earlier campaign is counted in the present one",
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
        "logs are compared by their length alone when a vote is given",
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
        "a follower acknowledges entries that its disk does not hold yet",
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
        "a heartbeat response acknowledges the whole log, compared with the leader's or not",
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
        "a leader counts its own log to its end, not to what its disk holds",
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
        "entries of earlier terms are committed by counting (Figure 3.7)",
        ("simulator", "model", "figure"),
        (Edit(replication, "advance_commit", " and log.term_at(index) == state.term", ""),),
    ),
    Mutant(
        "no-no-op",
        "a leader opens its term without an entry",
        ("simulator", "model"),
        (Edit(replication, "become_leader", 'state.append_entry(EntryKind.NOOP, b"")', "pass"),),
    ),
    Mutant(
        "truncates-on-delayed-append",
        "what stands behind the entries of a message is removed, although a later one brought it",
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
        "entries that replace others count as durable because those were",
        ("model", "explorer", "simulator"),
        (
            Edit(
                log.RaftLog, "_truncate", "self.stable = min(self.stable, self.last_index)", "pass"
            ),
        ),
    ),
    Mutant(
        "stale-save-makes-stable",
        "a save that was overtaken by a truncation makes the new entries durable",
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
        "entries are taken without looking whether the log before them agrees",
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
        "commits-the-unchecked",
        "the leader's commit index is believed for entries that it was not compared for",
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
        "what was sent to a follower counts as stored there",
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
        "next-beyond-the-end",
        "after an acknowledgement the next entry is skipped",
        ("explorer", "model"),
        (Edit(progress.Progress, "accepted", "Index(match + 1)", "Index(match + 2)"),),
    ),
    Mutant(
        "refusal-not-retried",
        "a refused append is sent again from the same place",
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
        "hint-ahead-of-the-disk",
        "the commit hint covers entries that the disk may never hold",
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
        "stale-leader-not-refused",
        "an append of an earlier term is followed",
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
        "an isolated node raises its term at once",
        ("rules",),
        (Edit(election, "on_election_timeout", "pre_campaign(state)", "campaign(state)"),),
    ),
    Mutant(
        "check-quorum-off",
        "an isolated leader does not step down",
        ("rules",),
        (Edit(replication, "tick", "if not is_quorum_active(state):", "if False:"),),
    ),
    Mutant(
        "membership-survives-truncation",
        "a membership stays in force although its entry was replaced",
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
