"""`export --diff` names the keys that an import may leave wrong."""

import pytest
from msgspec.structs import replace

from kvorum.bulk.lost_writes import KeysToReview, keys_to_review
from kvorum.bulk.readers import LOCK_PREFIXES
from tests.support.mvcc.forks import ModelStore, merged


@pytest.mark.parametrize(
    ("in_source", "in_cluster", "exported", "named"),
    [
        pytest.param({"a": 1}, {"a": 2}, ["a"], {"conflicts": ["a"]}, id="both at one revision"),
        pytest.param({"a": 1}, {"a": 1}, [], {}, id="both alike"),
        pytest.param({"a": 1}, {}, ["a"], {}, id="source is newer"),
        pytest.param({}, {"a": 2}, ["a"], {"conflicts": ["a"]}, id="cluster is newer"),
        pytest.param({"b": 1, "a": 1}, {"a": 0}, ["a", "b"], {"conflicts": ["a"]}, id="rewritten"),
        pytest.param({"a": None}, {}, [], {"deleted": ["a"]}, id="deleted"),
        pytest.param({"a": None}, {"a": 2}, [], {"possibly_deleted": ["a"]}, id="deleted, changed"),
        pytest.param({}, {"b": 2}, [], {}, id="new in the cluster"),
    ],
)
def test_a_fork(in_source, in_cluster, exported, named):
    source, cluster = ModelStore(a=0).write(**in_source), ModelStore(a=0).write(**in_cluster)
    merge = merged(source, cluster)
    assert [step.item.key for step in merge.differing if step.new] == exported
    assert keys_to_review(merge, lambda _item: True) == KeysToReview(**named)
    assert keys_to_review(merge, lambda _item: False) == KeysToReview()


@pytest.mark.parametrize("field", ["content_type", "lease"])
def test_equal_bytes_at_one_revision_can_still_conflict(field):
    cluster = ModelStore(a=0).compact()
    cluster.items["a"] = replace(cluster.items["a"], **{field: "other"})
    assert keys_to_review(merged(ModelStore(a=0), cluster), lambda _item: True).conflicts == ["a"]


def test_a_lock_key_differs_so_that_it_counts_as_skipped_but_is_no_change():
    merge = merged(ModelStore(**{f"{LOCK_PREFIXES[0]}a": 0}), ModelStore())
    assert (len(merge.differing), merge.changes) == (1, [])
