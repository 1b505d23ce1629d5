"""Mutants of continuous backups: timelines, the choice of a point, retention and merging."""

from kvorum.backup import choice, timelines
from kvorum.backup.archive import Archive
from kvorum.backup.feed import Feed
from kvorum.backup.follower import Follower
from kvorum.backup.timelines import Timeline
from kvorum.backup.writer import Writer
from kvorum.restore import load as restore_backup
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, description: str, edit: Edit) -> Mutant:
    return Mutant(name, description, ("backups",), (edit,))


BACKUPS = (
    _mutant(
        "latest-timeline-by-clock",
        "of several timelines, a restore chooses the one with the latest timestamp",
        Edit(
            choice, "choose", "tips_of(timelines)", "[max(timelines, key=lambda t: t.end.time_ms)]"
        ),
    ),
    _mutant(
        "continued-timeline-superseded",
        "a restore supersedes a timeline whose cluster kept running after it",
        Edit(Timeline, "supersedes", ">= other.end.index", ">= 0"),
    ),
    _mutant(
        "retention-crosses-timelines",
        "a restored cluster deletes the backup chains of its source cluster",
        Edit(
            Follower,
            "_expired",
            "return expired(own,",
            "return expired(Timeline(sum((t.files for t in self._catalog.timelines()), [])),",
        ),
    ),
    _mutant(
        "merge-without-deletes",
        "segments are merged in a target that rejects deletes",
        Edit(Writer, "merge", "self._target.remove(", "str("),
    ),
    _mutant(
        "recreated-cluster-continued",
        "a recreated cluster with the same ID and enough revisions continues the old backup chain",
        Edit(Feed, "_fetch_after", "is_uninterrupted or is_proven", "True"),
    ),
    _mutant(
        "latest-users-ignores-descendants",
        "a restore ignores the users of related timelines, such as a restored cluster's",
        Edit(Archive, "_family", "timeline.ancestry & ancestry", "timeline is restored"),
    ),
    _mutant(
        "clock-step-not-detected",
        "a clock step does not start a new series",
        Edit(Feed, "poll", "<= TOLERANCE_MS", "<= 10**9"),
    ),
    _mutant(
        "outage-time-guessed",
        "a write from before an outage is treated as made after it",
        Edit(Archive, "restore", "earliest_ms < request.time_ms - TOLERANCE_MS", "False"),
    ),
    _mutant(
        "latest-state-before-gap",
        "the end of the last chain is restored as the latest state, although later changes exist",
        Edit(choice, "_to_end", "if following and", "if False and"),
    ),
    _mutant(
        "status-skips-latest-state",
        "the backup status does not check that the latest state can be restored",
        Edit(Archive, "problems", "sorted({timeline.end.prefix for timeline in timelines})", "()"),
    ),
    _mutant(
        "restore-reuses-revisions",
        "a restored cluster ignores the highest revision that clients have seen",
        Edit(restore_backup, "first_revision", "highest_revision + bump_revision", "bump_revision"),
    ),
    _mutant(
        "merge-drops-a-segment",
        "a merged file lacks its first segment",
        Edit(Writer, "merge", "encode_merged(members)", "encode_merged(members[1:])"),
    ),
    _mutant(
        "gap-starts-timeline",
        "after a gap, a cluster is not matched to its own timeline",
        Edit(timelines, "identify", "for name in reversed(own):", "for name in ():"),
    ),
)
