"""The output of `kvorum export --changes`."""

from collections.abc import Iterator

from kvorum.bulk.recovery.lost_writes import Selection
from kvorum.bulk.recovery.merging import Merge, exact_key
from kvorum.cli.changes.change_set import change_fields, change_lines
from kvorum.cli.output import counted


def merge_fields(merge: Merge, selection: Selection, *, values: bool) -> dict[str, object]:
    lists = {
        "changes": selection.taken,
        "conflicts": selection.conflicts,
        "uncertain": selection.uncertain,
    }
    fields: dict[str, object] = {
        name: [change_fields(step.change, values=values) for step in steps]
        for name, steps in lists.items()
    }
    return fields | {
        "possiblyDeleted": [step.item.key for step in merge.possibly_deleted],
        "commonRevision": {"min": merge.earliest, "max": merge.latest},
        "clusterRevision": merge.cluster.revision,
    }


def merge_lines(selection: Selection, *, values: bool) -> Iterator[str]:
    for heading, steps in (
        ("An import of the file makes these changes:", selection.taken),
        ("These conflicts are left out, because both sides changed the key:", selection.conflicts),
        ("These conflicts are left out, because either side may be newer:", selection.uncertain),
    ):
        if steps:
            yield heading
            lines = change_lines([step.change for step in steps], values=values)
            yield from (f"  {line}" for line in lines)
    if selection.conflicts or selection.uncertain:
        yield "To use the source's version, repeat the export with --take KEY or --take-all."


def merge_notes(merge: Merge, selection: Selection) -> Iterator[str]:
    """Say where the histories parted. Add a caveat only if it concerns a key."""
    if not merge.is_related:
        yield (
            "The common point is unknown: no write is on both sides. Check that the source "
            "belongs to this cluster."
        )
    elif merge.earliest == merge.latest:
        yield f"The histories parted after revision {merge.earliest}."
    else:
        yield f"The histories parted between revisions {merge.earliest} and {merge.latest}."
    origin = merge.cluster.origin
    if selection.uncertain and origin and origin.backup_revision > merge.source.revision:
        yield (
            f"The source ends at revision {merge.source.revision}, before the backup from which "
            f"the cluster was restored ({origin.backup_revision}), so its values may be outdated."
        )
    if any(merge.is_from_backup(exact_key(step.item)) for step in selection.uncertain):
        yield "The source was restored from a backup, whose values do not count as its changes."
    if merge.possibly_deleted:
        keys = counted(len(merge.possibly_deleted), "key")
        yield (
            f"The source's history starts at revision {merge.source.oldest_revision}. Before that, "
            f"it may have deleted {keys} of the cluster, which the import keeps and -o json lists."
        )
    adds_keys = any(step.old is None for step in selection.taken)
    if adds_keys and not merge.knows_cluster_deletes:
        yield (
            f"The cluster's history starts at revision {merge.cluster.oldest_revision}. It is "
            "unknown whether it had and deleted any of the added keys before that."
        )


def other_copies_note(cluster_id: str, term: int, index: int) -> str:
    """Say how to find the newest copy. No directory shows what its peers accepted without it."""
    return (
        f"The source is one node's copy of cluster {cluster_id}, up to index {index} of term "
        f"{term}. Other nodes may have later writes. Before you import, run `kvorum snapshot "
        "status DIR` on each copy of the lost data, and export from the one with the highest term "
        "and, among those, the highest index."
    )
