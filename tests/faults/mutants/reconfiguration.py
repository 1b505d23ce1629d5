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
        "joint-ignores-outgoing-voters",
        "during joint consensus, the incoming voters alone commit and elect",
        ("explorer", "model", "simulator"),
        (
            Edit(membership, "quorums_of", "membership.majorities", "membership.majorities[:1]"),
            Edit(
                membership, "election_result", "membership.majorities", "membership.majorities[:1]"
            ),
        ),
    ),
    Mutant(
        "joint-ignores-incoming-votes",
        "during joint consensus, the outgoing voters alone elect a leader",
        ("model", "simulator"),
        (
            Edit(
                membership, "election_result", "membership.majorities", "membership.majorities[-1:]"
            ),
        ),
    ),
    Mutant(
        "learner-counted",
        "a learner's acknowledgement counts toward the quorum",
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
        "a node that is not a voter starts an election",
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
        "the vote of a removed node counts in an election",
        ("model", "simulator"),
        (
            Edit(
                election,
                "_count_vote",
                "result = _result(state, state.votes)",
                "needed = len(state.membership.voters) // 2 + 1\n"
                "    result = VoteResult.WON if sum(state.votes.values()) >= needed "
                "else VoteResult.PENDING",
            ),
        ),
    ),
    Mutant(
        "removed-leader-counts-itself",
        "a leader that is being removed counts itself toward the incoming quorum",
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
        "a membership change starts before the previous one is committed",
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
        "the leader never leaves joint consensus",
        ("model", "explorer"),
        (Edit(changes, "proceed", "if state.membership.is_joint:", "if False:"),),
    ),
    Mutant(
        "joint-left-early",
        "the final membership is appended before the joint one is committed",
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
        "the target of a leadership transfer gets TimeoutNow before it has caught up",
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
        "leadership can be transferred to a learner, which then campaigns",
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
        "a leader accepts proposals during a transfer, so the target never catches up",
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
        "an installed snapshot is acknowledged before the log's new base is durable",
        ("simulator", "model"),
        (Edit(replication, "_acknowledge", " and state.rebase is None", ""),),
    ),
    Mutant(
        "old-snapshot-installed",
        "a snapshot replaces a log that has already advanced past it",
        ("rules",),
        (Edit(replication, "install", "if _is_covered(state, snapshot):", "if False:"),),
    ),
    Mutant(
        "snapshot-chunk-not-resent",
        "a lost snapshot chunk is not resent",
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
        "a snapshot chunk is appended regardless of its offset",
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
        "compaction drops entries that no snapshot covers",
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
        "the membership in an installed snapshot is ignored",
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
