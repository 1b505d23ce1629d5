"""Mutants of continuous backups: timelines, the choice of a point, retention and merging."""

from kvorum.backup import choice, timelines
from kvorum.backup.archive import Archive
from kvorum.backup.feed import Feed
from kvorum.backup.follower import Follower
from kvorum.backup.timelines import Timeline
from kvorum.backup.writer import Writer
from kvorum.restore import load as restore_backup
from tests.faults.mutants.mutant import Edit, Mutant


def _mutant(name: str, story: str, edit: Edit) -> Mutant:
    return Mutant(name, story, ("backups",), (edit,))


BACKUPS = (
    _mutant(
        "newest-by-clock",
        "of several histories, the one with the latest file is the newest state",
        Edit(
            choice, "choose", "tips_of(timelines)", "[max(timelines, key=lambda t: t.end.time_ms)]"
        ),
    ),
    _mutant(
        "superseded-though-it-went-on",
        "a restore hides a cluster that kept running after it",
        Edit(Timeline, "supersedes", ">= other.end.index", ">= 0"),
    ),
    _mutant(
        "retention-of-any-history",
        "a restored cluster deletes the chains of the one that it came from",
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
        "a cluster with the same ID and enough revisions continues the old one's changes",
        Edit(Feed, "_fetch_after", "is_uninterrupted or is_proven", "True"),
    ),
    _mutant(
        "restore-unrelated",
        "a restored cluster's users are not looked at by --latest-users",
        Edit(Archive, "_latest_users", "one.ancestry & ancestry", "one is restored"),
    ),
    _mutant(
        "clock-steps-unnoticed",
        "a step of the clock does not start a new series",
        Edit(Feed, "poll", "<= TOLERANCE_MS", "<= 10**9"),
    ),
    _mutant(
        "outage-time-guessed",
        "a write from before an outage counts as made after it",
        Edit(Archive, "restore", "earliest_ms < request.time_ms - TOLERANCE_MS", "False"),
    ),
    _mutant(
        "newest-before-a-hole",
        "the end of the last chain is the newest state, although later changes exist",
        Edit(choice, "_to_end", "if following and", "if False and"),
    ),
    _mutant(
        "status-ignores-the-newest",
        "status does not check that the newest state can be restored",
        Edit(Archive, "problems", "sorted({one.end.prefix for one in timelines})", "()"),
    ),
    _mutant(
        "revisions-from-the-point",
        "a restored cluster ignores the highest revision that clients have seen",
        Edit(restore_backup, "first_revision", "highest_revision + bump_revision", "bump_revision"),
    ),
    _mutant(
        "merge-drops-a-segment",
        "a merged file lacks its first segment",
        Edit(Writer, "merge", "encode_merged(members)", "encode_merged(members[1:])"),
    ),
    _mutant(
        "gap-starts-a-history",
        "a cluster's own mark is ignored after a gap",
        Edit(timelines, "identify", "for one in reversed(own):", "for one in ():"),
    ),
)
