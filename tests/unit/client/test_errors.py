"""Client errors can be pickled, and share no state."""

import copy
import pickle
from collections.abc import Iterator

import pytest

from kvorum.client import errors
from kvorum.client.errors import ClientError, Compacted, Problem


def classes(base: type[ClientError] = ClientError) -> Iterator[type[ClientError]]:
    yield base
    for one in base.__subclasses__():
        yield from classes(one)


@pytest.mark.parametrize("kind", dict.fromkeys(classes()))
def test_errors_can_be_pickled_and_copied(kind: type[ClientError]) -> None:
    problem = Problem(409, "conflict", "why", fields={"modRevision": 7})
    error = kind("why", problem=problem)
    error.reasons = {"http://a": "timed out"}
    error.request_id = "mine"  # type: ignore[attr-defined]  # of some it is a part
    for again in (pickle.loads(pickle.dumps(error)), copy.deepcopy(error)):
        assert type(again) is kind
        assert str(again) == "why"
        assert vars(again) == vars(error)


def test_errors_share_no_mutable_defaults() -> None:
    first, second = ClientError("a"), Compacted("b")
    assert first.reasons is not second.reasons
    assert errors.Problem(500, "", "").fields == {}
