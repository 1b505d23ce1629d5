"""Building transactions with the client."""

from collections.abc import Callable
from typing import Any
from unittest.mock import Mock
from uuid import UUID

import msgspec
import pytest

from kvorum.client.errors import ClientError, InvalidRequest
from kvorum.client.request import Response
from kvorum.client.txn import (
    Comparison,
    Operation,
    Write,
    delete,
    delete_range,
    get,
    get_range,
    key,
    keys,
    many,
    many_of,
    put,
)
from kvorum.client.wire import calls


@pytest.mark.parametrize(
    ("made", "fields"),
    [
        (lambda: key("a").version == 0, {"target": "version", "op": "=", "value": 0}),
        (lambda: key("a").create_revision != 4, {"target": "createRevision", "op": "!="}),
        (lambda: key("a").mod_revision < 4, {"target": "modRevision", "op": "<"}),
        (lambda: key("a").mod_revision > 4, {"target": "modRevision", "op": ">"}),
        (lambda: key("a").lease == "l", {"target": "lease", "op": "="}),
        (lambda: key("a").exists, {"target": "exists", "op": "=", "value": True}),
        (lambda: key("a").is_missing, {"target": "exists", "op": "=", "value": False}),
        (lambda: key("a").value == b"\x00", {"valueBase64": "AA=="}),
    ],
)
def test_comparisons(made: Callable[[], Comparison], fields: dict[str, Any]) -> None:
    written = dict(made().fields)
    assert written["key"] == "a"
    assert "contentType" not in written
    for name, value in fields.items():
        shown = written[name]
        assert (shown if isinstance(shown, str) else msgspec.json.decode(shown)) == value


def test_every_key_of_a_range_can_be_compared() -> None:
    assert (keys(prefix="p/").version == 1).fields["prefix"] == "p/"
    compared = keys(start="a", end="b").version == 1
    assert (compared.fields["start"], compared.fields["end"]) == ("a", "b")


def test_comparisons_cannot_be_joined_by_accident() -> None:
    with pytest.raises(TypeError, match="as a list"):
        bool((key("a").version == 0) and (key("b").version == 0))
    with pytest.raises(TypeError):
        {key("a").version}  # hashing it is the point


@pytest.mark.parametrize(
    ("operation", "fields"),
    [
        (delete("a"), {"delete": {"key": "a"}}),
        (delete_range(start="a"), {"delete": {"start": "a"}}),
        (delete_range(everything=True), {"delete": {"start": "\0"}}),
        (get("a"), {"get": {"key": "a"}}),
        (get_range(prefix="p", limit=3), {"get": {"prefix": "p", "limit": 3}}),
        (get_range(), {"get": {"prefix": ""}}),
    ],
)
def test_operations(operation: Any, fields: dict[str, Any]) -> None:
    assert msgspec.to_builtins(operation) == fields


@pytest.mark.parametrize(
    "keys",
    [
        *({}, {"prefix": ""}, {"prefix": b""}, {"start": ""}, {"start": "", "end": "m"}),
        *({"start": "a", "end": ""}, {"prefix": "a", "everything": True}),
    ],
)
def test_a_delete_of_all_keys_or_an_open_range_must_be_explicit(keys: Any) -> None:
    with pytest.raises(InvalidRequest, match="everything=True"):
        delete_range(**keys)


def test_bytes_are_the_text_that_they_encode() -> None:
    """Bytes keys are UTF-8, as in single-key calls, and not Base64."""
    name: Any = "größe".encode()
    assert put(name, 1) == put("größe", 1)
    assert delete(name) == delete("größe")
    assert get(name) == get("größe")
    assert key(name).exists.fields == key("größe").exists.fields
    assert keys(prefix=name).exists.fields == keys(prefix="größe").exists.fields
    assert delete_range(start=name, end=name) == delete_range(start="größe", end="größe")
    assert get_range(prefix=name) == get_range(prefix="größe")


@pytest.mark.parametrize("word", [key, get, delete, lambda name: put(name, 1)])
def test_a_key_has_to_be_text(word: Callable[[Any], object]) -> None:
    with pytest.raises(InvalidRequest, match="the key is not UTF-8"):
        word(b"\xff")


def test_a_uuid_can_be_a_key() -> None:
    name: Any = UUID(int=7)
    assert msgspec.json.encode(delete(name).fields) == msgspec.json.encode({"key": str(name)})


def test_a_put_has_one_lifetime() -> None:
    assert put("a", 1, ttl_s=2).fields["ttlSeconds"] == 2
    assert put("a", 1, lease="l").fields["lease"] == "l"
    with pytest.raises(InvalidRequest):
        put("a", 1, ttl_s=2, lease="l")


def test_one_or_several() -> None:
    assert many(get("a")) == (get("a"),)
    assert many([get("a"), get("b")]) == (get("a"), get("b"))
    assert many(iter([get("a")])) == (get("a"),)


@pytest.mark.parametrize(
    ("kind", "given", "expected"),
    [
        (Comparison, False, "not a valid comparison: compare"),  # key("k") == 1
        (Operation, key("k").exists, "not a valid operation: use put"),
        (Write, [put("k", 1), get("k")], "not a valid write: use put"),
    ],
)
def test_wrong_argument_types_are_rejected_with_advice(
    kind: Any, given: Any, expected: str
) -> None:
    with pytest.raises(InvalidRequest, match=expected):
        many_of(kind, given)


def test_a_lease_stands_for_its_id() -> None:
    assert put("k", 1, lease=Mock(id="l")) == put("k", 1, lease="l")


def test_accessing_unavailable_results_raises() -> None:
    body = msgspec.json.encode({"succeeded": True, "revision": 4, "requestId": "r"})
    result = calls.txn((), get("a"), ()).read(Response(200, {}, body))
    assert (result.succeeded, result.revision) == (True, 4)
    looks: tuple[Callable[[Any], object], ...] = (list, tuple, len, bool, lambda one: one[0])
    for look in (*looks, lambda one: one == (), lambda one: None in one):
        with pytest.raises(ClientError, match=r"was applied, .* read the keys again"):
            look(result.results)
    assert "results=<unavailable: " in repr(result)
