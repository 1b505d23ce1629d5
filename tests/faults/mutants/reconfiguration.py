"""Mutants of membership changes, leadership transfers and snapshot transfers."""

from kvorum.node.consensus.snapshots import SnapshotReceiver
from kvorum.raft import (
    compaction,
    core,
    election,
    membership,
    progress,
    replication,
    state,
    transfer,
)
from kvorum.raft import reconfiguration as changes
from kvorum.storage import snapshot_store
from tests.faults.mutants.mutant import Edit, Mutant

RECONFIGURATION = (
    Mutant(
        "joint-counted-once",
        "while a membership is joint, the incoming voters decide alone",
        ("explorer", "model", "simulator"),
        (
            Edit(membership, "quorums_of", "membership.majorities", "membership.majorities[:1]"),
            Edit(
                membership, "election_result", "membership.majorities", "membership.majorities[:1]"
            ),
        ),
    ),
    Mutant(
        "joint-votes-counted-once",
        "while a membership is joint, the outgoing voters elect alone",
        ("model", "simulator"),
        (
            Edit(
                membership, "election_result", "membership.majorities", "membership.majorities[-1:]"
            ),
        ),
    ),
    Mutant(
        "learner-counted",
        "an entry that a learner holds counts like one that a voter holds",
        ("model", "simulator"),
        (
            Edit(
                replication,
                "_quorum_match",
                "for voter in quorum.others]",
                "for voter in (*quorum.others, *state.membership.learners)]",
            ),
            Edit(
                replication,
                "_quorum_match",
                "return committed_index(match)",
                "return sorted(match, reverse=True)[quorum.needed - 1]",
            ),
        ),
    ),
    Mutant(
        "removed-node-campaigns",
        "a node that is no voter asks for votes all the same",
        ("model", "simulator"),
        (
            Edit(
                state.State,
                "may_campaign",
                "return any(",
                "return True or any(",
            ),
        ),
    ),
    Mutant(
        "removed-node-votes",
        "the vote of a node that left counts in an election",
        ("model", "simulator"),
        (
            Edit(
                election,
                "_count_vote",
                "result = election_result(state.membership, state.votes)",
                "needed = len(state.membership.voters) // 2 + 1\n"
                "    result = VoteResult.WON if sum(state.votes.values()) >= needed "
                "else VoteResult.PENDING",
            ),
        ),
    ),
    Mutant(
        "leader-counts-itself-though-removed",
        "a leader that is leaving counts its own log among the incoming voters",
        ("model", "explorer"),
        (
            Edit(
                membership,
                "quorums_of",
                "node in voters, majority",
                "True, majority",
            ),
        ),
    ),
    Mutant(
        "two-changes-at-a-time",
        "a change starts before the previous one is committed",
        ("model", "explorer"),
        (
            Edit(
                changes,
                "_validate_change",
                "if state.pending_change_index is not None:",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "joint-never-left",
        "the leader forgets to leave the joint membership",
        ("model", "explorer"),
        (Edit(changes, "proceed", "if state.membership.is_joint:", "if False:"),),
    ),
    Mutant(
        "joint-left-early",
        "the final membership is appended before the joint one is decided",
        ("model", "explorer"),
        (
            Edit(
                changes,
                "propose",
                "return state.append_entry("
                'EntryKind.MEMBERSHIP, encode_membership(membership)), ""',
                "encoded = encode_membership(membership)\n"
                "    at = state.append_entry(EntryKind.MEMBERSHIP, encoded)\n"
                "    if membership.is_joint:\n"
                "        final = encode_membership(leave_joint(membership))\n"
                "        state.append_entry(EntryKind.MEMBERSHIP, final)\n"
                '    return at, ""',
            ),
        ),
    ),
    Mutant(
        "transfer-without-catching-up",
        "the target gets TimeoutNow although it lacks a part of the log",
        ("rules",),
        (
            Edit(
                transfer,
                "proceed",
                "if state.progress[transfer.target].match < state.log.last_index:",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "transfer-to-a-learner",
        "a learner may be chosen to lead, and campaigns",
        ("model", "simulator"),
        (
            Edit(transfer, "_check_target", "if target in state.membership.learners:", "if False:"),
            Edit(
                transfer,
                "_check_target",
                "if target not in state.membership.voters:",
                "if target not in state.progress:",
            ),
            Edit(election, "on_timeout_now", "state.may_campaign() and ", ""),
        ),
    ),
    Mutant(
        "proposals-during-transfer",
        "a leader that hands over takes proposals, so that its successor never has all",
        ("rules",),
        (
            Edit(
                replication,
                "propose",
                "if state.transfer is not None or state.is_resigning:",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "base-not-written",
        "after a snapshot was installed, the log does not record its new base",
        ("model", "simulator"),
        (Edit(core.Core, "_next_save", "waiting, state.rebase)", "waiting, None)"),),
    ),
    Mutant(
        "install-acknowledged-early",
        "an installed snapshot is acknowledged before the log that it replaces is void on disk",
        ("simulator", "model"),
        (Edit(replication, "_acknowledge", " and state.rebase is None", ""),),
    ),
    Mutant(
        "old-snapshot-installed",
        "a snapshot that was overtaken by the log takes its place all the same",
        ("rules",),
        (Edit(replication, "install", "if _is_covered(state, snapshot):", "if False:"),),
    ),
    Mutant(
        "snapshot-never-asked-again",
        "a lost chunk is not sent again",
        ("model", "simulator"),
        (
            Edit(
                progress.Progress,
                "should_resend_chunk",
                "if self.chunk_ticks < timeout_ticks or self.silent_ticks >= self.chunk_ticks:",
                "if True:",
            ),
        ),
    ),
    Mutant(
        "chunk-offset-ignored",
        "a chunk is appended wherever it belongs",
        ("disk", "simulator"),
        (
            Edit(
                SnapshotReceiver,
                "_store_chunk",
                "if chunk.offset == received and chunk.data:",
                "if chunk.data:",
            ),
            Edit(
                snapshot_store._Inbound,
                "add",
                "if offset != (0 if file is None else file.size_bytes):",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "compacted-without-a-snapshot",
        "the log forgets entries that no snapshot covers",
        ("rules",),
        (
            Edit(
                compaction,
                "offer",
                "min(Index(keep_from - 1), state.snapshot.last.index, log.applied, log.stable)",
                "min(Index(keep_from + 3), log.applied, log.stable)",
            ),
        ),
    ),
    Mutant(
        "installed-membership-ignored",
        "the membership in a snapshot is not taken over",
        ("rules",),
        (
            Edit(
                replication,
                "install",
                "state.restart_log(snapshot)",
                "known = state.membership\n"
                "    state.restart_log(snapshot)\n"
                "    state.memberships.restart(snapshot.last.index, known)\n"
                "    state.use_latest_membership()",
            ),
        ),
    ),
)
