"""The output of `kvorum export --changes`."""

from collections.abc import Iterator

from kvorum.bulk.lost_writes import Selection
from kvorum.bulk.merging import Merge
from kvorum.cli.change_set import change_fields, change_lines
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
        "notes": list(_notes(merge)),
    }


def merge_lines(merge: Merge, selection: Selection, *, values: bool) -> Iterator[str]:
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
    yield from _notes(merge)


def _notes(merge: Merge) -> Iterator[str]:
    """Say where the histories parted, and what they no longer show."""
    if not merge.earliest:
        yield (
            "The common point is unknown: no write is on both sides. Check that the source "
            "belongs to this cluster."
        )
    elif merge.earliest == merge.latest:
        yield f"The histories parted after revision {merge.earliest}."
    else:
        bounds = f"between revisions {merge.earliest} and {merge.latest}"
        yield f"The exact common point is unknown: it is {bounds}."
    if merge.source_restore:
        yield "The source was restored from a backup, whose values do not count as its changes."
    if merge.source.oldest_revision > merge.earliest:
        yield (
            f"The source's history starts at revision {merge.source.oldest_revision}, so some "
            "earlier deletes may be unknown."
        )
    if merge.possibly_deleted:
        keys = counted(len(merge.possibly_deleted), "key")
        yield f"That concerns {keys} of the cluster, which the import keeps and -o json lists."
    adds_keys = any(step.old is None for step in merge.changes)
    if adds_keys and merge.cluster.oldest_revision > merge.earliest:
        yield (
            f"The cluster's history starts at revision {merge.cluster.oldest_revision}. It is "
            "unknown whether it had and deleted any of the added keys before that."
        )
