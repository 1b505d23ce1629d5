"""Mutants of the rules for initial voters that start late."""

from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.empty_directories import EmptyDirectories
from kvorum.raft import election, late_voters
from kvorum.transport.members import MemberRules
from tests.faults.mutants.mutant import Edit, Mutant

LATE_VOTERS = (
    Mutant(
        "registered-voter-called-new",
        "an empty node may vote although the log registers a data directory for it",
        ("rules",),  # In a cluster, the handshake rejects that node as well.
        (Edit(late_voters, "confirmed_as_new", " if voter not in registrations]", "]"),),
    ),
    Mutant(
        "new-voter-confirmed-by-a-minority",
        "an empty node may vote without a majority of the registered voters",
        ("late voters",),
        (
            Edit(
                late_voters,
                "confirmed_as_new",
                "if confirmations < majority(len(registrations)):",
                "if False:",
            ),
        ),
    ),
    Mutant(
        "new-voter-needs-no-confirmation",
        "every empty node votes and counts, as in plain Raft",
        ("late voter steps",),
        (
            Edit(election, "may_vote_when_empty", "request.is_new_voter and ", ""),
            Edit(late_voters, "countable_votes", "[1:]", "[:0]"),
        ),
    ),
    Mutant(
        "uncommitted-registrations-confirm",
        "voters whose registrations were replaced confirm an empty node",
        ("rules",),
        (
            Edit(
                late_voters,
                "confirmed_as_new",
                "_count_committed(state, registrations)",
                "len(registrations)",
            ),
        ),
    ),
    Mutant(
        "late-voters-join-together",
        "two late voters commit entries without a majority of the registered voters",
        ("late voters",),
        (Edit(late_voters, "must_wait", "if follower not in late:", "if True:"),),
    ),
    Mutant(
        "late-voters-elect-together",
        "two late voters elect a leader that cannot commit",
        ("late voters",),
        (Edit(late_voters, "countable_votes", "[1:]", "[:0]"),),
    ),
    Mutant(
        "deposed-leader-reaches-empty-node",
        "a leader links to an empty data directory without being confirmed by a quorum",
        ("late starts",),
        (Edit(EmptyDirectories, "admit", "return is_confirmed or ", "return True or "),),
    ),
    Mutant(
        "returning-directory-admitted",
        "a leader admits an empty directory that it has seen before, in another process",
        ("late voters",),
        (Edit(MemberRules, "_check_leadership", "reply.incarnation", "reply.uid"),),
    ),
    Mutant(
        "promoted-voters-are-late",
        "a restarted voter takes promoted voters for late ones, and counts one of their votes",
        ("late voters",),
        (Edit(late_voters, "_count_committed", "if added_at_index(voter)", "if False"),),
    ),
    Mutant(
        "commit-of-registrations-not-saved",
        "a restarted voter has forgotten that the late voters have joined",
        ("late voters",),
        (Edit(Driver, "_save_registrations", "self._core.save_commit()", "pass"),),
    ),
)
