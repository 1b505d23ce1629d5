"""`export --diff` names the keys that an import may leave wrong."""

import pytest
from msgspec.structs import replace

from kvorum.bulk.comparing import KeysToReview, compare
from tests.support.forks import ModelStore


@pytest.mark.parametrize(
    ("in_source", "in_cluster", "exported", "named"),
    [
        pytest.param({"a": 1}, {"a": 2}, ["a"], {"conflicts": ["a"]}, id="both at one revision"),
        pytest.param({"a": 1}, {"a": 1}, [], {}, id="both alike"),
        pytest.param({"a": 1}, {}, ["a"], {}, id="source is newer"),
        pytest.param({}, {"a": 2}, ["a"], {"conflicts": ["a"]}, id="cluster is newer"),
        pytest.param({"b": 1, "a": 1}, {"a": 0}, ["b", "a"], {"conflicts": ["a"]}, id="rewritten"),
        pytest.param({"a": None}, {}, [], {"deleted": ["a"]}, id="deleted"),
        pytest.param({"a": None}, {"a": 2}, [], {"possibly_deleted": ["a"]}, id="deleted, changed"),
        pytest.param({}, {"b": 2}, [], {}, id="new in the cluster"),
    ],
)
def test_a_fork(in_source, in_cluster, exported, named):
    source, cluster = ModelStore(a=0).write(**in_source), ModelStore(a=0).write(**in_cluster)
    difference = compare(source, cluster, lambda _item: True)
    assert [item.key for item in difference.items] == exported
    assert difference.named == KeysToReview(**named)
    assert compare(source, cluster, lambda _item: False).named == KeysToReview()


@pytest.mark.parametrize("field", ["content_type", "lease"])
def test_equal_bytes_at_one_revision_can_still_conflict(field):
    source = ModelStore(a=0)
    served = [replace(item, **{field: "other"}) for item in source]
    assert compare(source, served, lambda _item: True).named.conflicts == ["a"]
