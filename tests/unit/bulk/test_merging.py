"""The three-way comparison, checked against a model that knows what each side has changed."""

from random import Random

import pytest

from kvorum.bulk.key_changes import is_same
from kvorum.bulk.recovery.lost_writes import select
from kvorum.bulk.recovery.merging import RESTORE_GAP
from kvorum.cli.changes.exporting import merge_notes
from kvorum.cli.parsers.backups import BUMP
from tests.support.mvcc.forks import ModelStore, merged, names

KEYS = [f"{folder}{number}" for folder in "ab" for number in range(6)]
SEEDS = range(300)


def write_randomly(store, random):
    for _ in range(random.randrange(12)):
        store.write(**{random.choice(KEYS): None if random.random() < 0.3 else random.random()})
    return store


def parted(scenario, random, *, ends_with_kept_key, is_recorded=True):
    """Return the common state, the source and the cluster."""
    base = write_randomly(ModelStore(), random)
    if random.random() < 0.3:
        base.restore(is_recorded=is_recorded)
    write_randomly(base, random)
    if ends_with_kept_key:
        base.write(a_kept=0)
    source, cluster = base.copy(), base.copy()
    if scenario == "undo":
        write_randomly(cluster, random)
        source.restore(above=cluster.revision, is_recorded=is_recorded)
    write_randomly(source, random)
    if scenario != "fork":
        cluster.restore(above=source.revision, is_recorded=is_recorded)
    return base, source, write_randomly(cluster, random)


def missed_keys(source, cluster):
    return {k for k in source.touched if not is_same(source.items.get(k), cluster.items.get(k))}


def traceless_keys(base, store):
    """Return the keys that a side created and deleted again, before its history starts."""
    in_history = {(old or new).key for _, old, new in store.events()}
    return store.touched - base.items.keys() - store.items.keys() - in_history


@pytest.mark.parametrize("prefix", ["", "a"])
@pytest.mark.parametrize("scenario", ["fork", "restore", "undo"])
@pytest.mark.parametrize("is_recorded", [True, False])
def test_exactly_the_sources_own_changes_are_taken(scenario, prefix, is_recorded):
    for seed in SEEDS:
        base, source, cluster = parted(
            scenario, Random(seed), ends_with_kept_key=True, is_recorded=is_recorded
        )
        merge = merged(source, cluster, prefix)
        missed = {key for key in missed_keys(source, cluster) if key.startswith(prefix)}
        contested = cluster.touched - traceless_keys(base, cluster)
        assert names(merge.changes) == missed - contested, seed
        assert names(merge.conflicts + merge.uncertain) == missed & contested, seed
        assert not merge.possibly_deleted, seed
        for step in merge.changes:
            assert step == (cluster.items.get(step.item.key), source.items.get(step.item.key))


@pytest.mark.parametrize("scenario", ["fork", "restore", "undo"])
@pytest.mark.parametrize("is_recorded", [True, False])
def test_with_compacted_histories_no_value_is_lost_or_overwritten_unnoticed(scenario, is_recorded):
    for seed in SEEDS:
        random = Random(seed)
        base, source, cluster = parted(
            scenario, random, ends_with_kept_key=False, is_recorded=is_recorded
        )
        for store in (source, cluster):
            store.compact(random.randint(store.oldest_revision, store.revision))
        merge, missed = merged(source, cluster), missed_keys(source, cluster)
        for step in merge.changes:
            key = step.item.key
            if key in cluster.touched:  # Only a delete that has left no trace can be overlooked.
                assert key.encode() not in merge.cluster.versions, seed
                assert cluster.oldest_revision > merge.earliest, seed
                assert scenario == "undo" or not merge.knows_cluster_deletes, seed
            if is_recorded or scenario != "restore" or step.old:
                assert key in missed, seed
        listed = names(merge.changes + merge.conflicts + merge.uncertain + merge.possibly_deleted)
        for key in missed - listed - traceless_keys(base, source):
            assert key.encode() not in merge.source.versions, seed
            assert source.oldest_revision > merge.earliest, seed


def test_a_repeated_write_at_the_same_revision_does_not_move_the_common_point():
    merge = merged(ModelStore(a=0, lost=1, again=1), ModelStore(a=0, other=2, again=1))
    assert (merge.earliest, merge.latest, names(merge.changes)) == (1, 1, {"lost"})


def test_after_an_undo_the_backups_values_are_not_even_conflicts():
    backup = ModelStore(price=0, revoked=0)
    source = backup.copy().restore().write(order=1)
    cluster = backup.write(price=2, revoked=None, rescued=2).restore(above=source.revision)
    merge = merged(source, cluster)
    assert names(merge.changes) == {"order"}
    assert merge.conflicts == merge.uncertain == merge.possibly_deleted == []


def test_the_keys_of_another_clusters_backup_are_not_taken():
    source = ModelStore(x=0, y=0, z=0).restore().write(order=1)
    merge = merged(source, ModelStore(own=0).restore(above=source.revision))
    assert (merge.earliest, names(merge.changes)) == (0, {"order"})


def test_a_compacted_delete_is_taken_only_if_the_key_is_older_than_a_common_write():
    cluster = ModelStore(old=0, kept=0, new=0)
    merge = merged(cluster.copy().write(old=None, new=None).compact(), cluster)
    assert (names(merge.changes), names(merge.possibly_deleted)) == ({"old"}, {"new"})


def test_a_restore_before_a_fork_does_not_revive_a_key():
    source = ModelStore(a=0).restore().write(revoked=0)
    merge = merged(source, source.copy().write(revoked=None).compact())
    assert (merge.changes, names(merge.uncertain)) == ([], {"revoked"})


def test_a_default_restore_leaves_a_gap():
    assert BUMP >= RESTORE_GAP


@pytest.mark.parametrize("prefix", ["", "a"])
@pytest.mark.parametrize("restores", [1, 2, 3])
def test_a_source_that_is_older_than_the_restored_backup_has_no_changes(restores, prefix):
    for seed in SEEDS:
        random = Random(seed)
        source, _, cluster = parted("fork", random, ends_with_kept_key=False)
        for _ in range(restores):
            write_randomly(cluster.restore(), random)
        assert merged(source, cluster, prefix).changes == [], seed


def test_the_origin_is_only_a_bound_because_a_fork_has_the_same_cluster_id():
    source = ModelStore(shared=0, late=1)
    merge = merged(source, ModelStore(shared=0, lost=2, also_lost=2).restore())
    assert (merge.latest, names(merge.changes)) == (1, {"late"})


def notes(source, cluster):
    merge = merged(source, cluster)
    return list(merge_notes(merge, select(merge, lambda _item: True, (), takes_all=False)))


@pytest.mark.parametrize("scenario", ["restore", "undo"])
def test_a_plain_restore_or_undo_has_no_caveat(scenario):
    for seed in SEEDS:
        _, source, cluster = parted(scenario, Random(seed), ends_with_kept_key=False)
        [note] = notes(source, cluster)
        assert note.startswith("The histories parted"), seed


def test_each_caveat_appears_where_it_applies():
    base = ModelStore(kept=0, job=0)
    emptied = base.copy().write(job=None)
    added = base.copy().write(order=1)
    assert "may be outdated" in notes(base, emptied.copy().restore())[-1]
    assert "may have deleted 1 key" in notes(emptied.copy().compact(), base)[-1]
    assert "had and deleted" in notes(added, base.copy().restore().write(x=0).compact())[-1]
    assert "had and deleted" in notes(added, base.copy().restore(is_recorded=False))[-1]
    assert "do not count as its changes" in notes(added.copy().restore(), base)[-1]
    assert "belongs to this cluster" in notes(ModelStore(other=0), base)[0]
