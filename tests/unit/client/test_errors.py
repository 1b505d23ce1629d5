"""Client errors can be pickled, share no state, and are caught under either module's name."""

import ast
import copy
import pickle
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvorum import errors as node_errors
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


SHARED_NAMES = sorted({kind.__name__ for kind in classes()} & vars(node_errors).keys())


@pytest.mark.parametrize("name", SHARED_NAMES)
def test_the_name_in_kvorum_errors_catches_the_clients_error(name: str) -> None:
    problem = Problem(400, "", "why")
    with pytest.raises(getattr(node_errors, name)) as caught:
        raise getattr(errors, name)("why", problem=problem)
    assert (caught.value.detail, caught.value.problem) == ("why", problem)
    assert not issubclass(getattr(node_errors, name), ClientError)


def test_a_caught_error_has_the_attributes_of_the_nodes_class() -> None:
    pairs = {
        Compacted("why"): node_errors.Compacted("why", oldest_revision=0),
        errors.Full("why"): node_errors.Full("why"),
        errors.OutcomeUnknown("why"): node_errors.OutcomeUnknown("why", request_id=""),
    }
    for ours, theirs in pairs.items():
        assert {name: getattr(ours, name) for name in vars(theirs)} == vars(theirs)


def test_code_that_uses_the_client_does_not_catch_the_nodes_errors_of_the_same_name() -> None:
    """It would catch the client's too. The layers keep the client out of all other packages."""
    package = Path(node_errors.__file__).parent
    users = ("cli", "migration", "backup", "bulk", "rollout")
    forbidden = {("kvorum", "errors"), *(("kvorum.errors", name) for name in SHARED_NAMES)}
    found = [
        (file, alias.name)
        for user in users
        for file in (package / user).rglob("*.py")
        if "errors" in (source := file.read_text(encoding="utf-8"))
        for node in ast.parse(source).body
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if (node.module, alias.name) in forbidden
    ]
    assert not found


@pytest.mark.parametrize("path", ["feeds\nBackupHead", "leasing\nEntryRemoved"])
def test_a_pickle_of_an_earlier_release_finds_its_class(path: str) -> None:
    kind = pickle.loads(f"ckvorum.client.{path}\n.".encode())
    assert kind.__name__ == path.split()[1]
