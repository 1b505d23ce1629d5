"""Typed values, durations, ordered comparisons and the environment, without a cluster."""

import json
import pickle
import traceback
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from functools import partial
from operator import ge, le
from pathlib import Path
from typing import TYPE_CHECKING, Any, ClassVar, Literal, NotRequired, ReadOnly, TypedDict
from uuid import UUID

import httpx
import msgspec
import pydantic
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import kvorum.client
from kvorum.client import AsyncClient, Client, InvalidRequest, TypeMismatch, errors
from kvorum.client.environment import Environment
from kvorum.client.model import KeyValue
from kvorum.client.request import json_text
from kvorum.client.txn import key
from kvorum.client.typed_settings.fields import Fields
from kvorum.client.values import decode
from kvorum.mvcc.keys.json_compare import json_less
from tests.support.client.scripted import (
    Log,
    entered,
    make_client,
    ok,
    problem_response,
    settled,
    written,
)

if TYPE_CHECKING:
    from logging import Logger

NOON = datetime(2030, 1, 2, 12, tzinfo=UTC)


class Model(pydantic.BaseModel):
    port: int = pydantic.Field(alias="Port", gt=0)
    at: datetime = NOON


class Record(msgspec.Struct):
    price: Decimal
    blob: bytes = b"\xff"


@dataclass
class Outer:
    record: Record
    models: list[Model]


def stored(raw: bytes, content_type: str = "application/json") -> KeyValue:
    return KeyValue("app/k", raw, 1, 1, 1, content_type=content_type)


@pytest.mark.parametrize(
    ("value", "kind"),
    [
        (NOON, datetime),
        (timedelta(seconds=1.5), timedelta),
        (UUID(int=7), UUID),
        (Decimal("0.10000000000000000001"), Decimal),
        (Model(Port=80), Model),
        ({"a": [Model(Port=80)]}, dict[str, list[Model]]),
        (Outer(Record(Decimal("1.50")), [Model(Port=1)]), Outer),
        (None, Record | None),
    ],
)
def test_typed_values_round_trip(value: object, kind: Any) -> None:
    assert decode(stored(json_text(value)), kind) == value


@pytest.mark.parametrize(
    ("raw", "kind", "field"),
    [
        (b'"five"', int, ""),
        (b'{"Port": 0}', Model, "Port"),
        (b"{}", Record, "price"),
        (b'{"record": {"price": []}, "models": []}', Outer, "record.price"),
        (b'{"record": {"price": 1}, "models": [{"Port": "x"}]}', Outer, "models[0].Port"),
    ],
)
def test_a_mismatch_names_the_key_and_field(raw: bytes, kind: Any, field: str) -> None:
    with pytest.raises(TypeMismatch, match="'app/k'") as caught:
        decode(stored(raw), kind)
    error = pickle.loads(pickle.dumps(caught.value))
    assert (error.key, error.field) == ("app/k", field)
    assert field in str(error)


class Account(pydantic.BaseModel):
    balance: Decimal


@dataclass
class Limits:
    log: ClassVar[Logger]
    rate: int = 1


class Frozen(TypedDict):
    rate: ReadOnly[int]
    burst: ReadOnly[NotRequired[int]]


type Tree = list[Tree] | int
type Document = dict[str, Document] | list[Document] | str | int | None
type Items[T = Decimal] = list[T]


class Box[T = Limits](msgspec.Struct):
    item: T


class Nested(msgspec.Struct):
    tree: Tree
    rest: msgspec.Raw


@pytest.mark.parametrize(
    ("raw", "kind", "expected"),
    [
        (b'{"balance": 1.123456789012345678}', Account, Account(balance="1.123456789012345678")),
        (b'{"rate": 5}', Limits, Limits(5)),
        (b'{"rate": 5}', Frozen, {"rate": 5}),
        (b"[1, [2, []]]", Tree, [1, [2, []]]),
        (b'{"a": [1, {"b": null}, "c"]}', Document, {"a": [1, {"b": None}, "c"]}),
        (b"[0.10]", Items, [Decimal("0.10")]),
        (b'{"item": {"rate": 5}}', Box, Box(Limits(5))),
        (b'{"tree": [[1]], "rest": [1.10]}', Nested, Nested([[1]], msgspec.Raw(b"[1.10]"))),
        (b"2028", str, "2028"),
        (b'["5"]', list[int], [5]),
    ],
)
def test_a_value_and_a_mirror_read_alike(raw: bytes, kind: Any, expected: object) -> None:
    assert decode(stored(raw), kind) == expected
    assert Fields("app/", [stored(raw)]).check(dict[str, kind]).value == {"k": expected}


def test_a_field_with_an_undefined_type_is_a_mismatch() -> None:
    @dataclass
    class Handler:
        log: Logger

    with pytest.raises(TypeMismatch, match="not defined at run time: import Logger"):
        decode(stored(b'{"log": 1}'), Handler)


SECRET = "hunter2-s3cret"


class Login(pydantic.BaseModel, extra="forbid"):
    host: str
    password: pydantic.SecretStr
    quotas: dict[str, int] = {}

    @pydantic.field_validator("host")
    @classmethod
    def known(cls, host: str) -> str:
        return {"db": "db"}[host]


@dataclass
class Quoting:
    password: str

    def __post_init__(self) -> None:
        raise ValueError(f"{self.password} is too short")


@pytest.mark.parametrize("method", ["value", "update"])
@pytest.mark.parametrize(
    ("wanted", "value"),
    [
        (Login, {"password": SECRET}),
        (Login, {"host": SECRET, "password": ""}),
        (Login, {"host": "db", "password": "", SECRET: 1}),
        (Login, {"host": "db", "password": "", "quotas": {SECRET: "many"}}),
        (list[Login], [{"password": SECRET}]),
        (Quoting, {"password": SECRET}),
        (Literal["a"], SECRET),
        (dict[int, int], {SECRET: 1}),
    ],
)
def test_no_traceback_shows_a_stored_value(method: str, wanted: Any, value: object) -> None:
    with make_client("sync", lambda _: ok(key="k", value=value, revision=1)) as client:
        read = client.value if method == "value" else partial(client.update, function=lambda v: v)
        with pytest.raises(TypeMismatch) as caught:
            read("k", type=wanted)
    assert caught.value.__cause__ is caught.value.__context__ is None
    assert "hunter" not in f"{traceback.format_exception(caught.value)}{vars(caught.value)}"


@pytest.mark.parametrize(("wanted", "text"), [(list[float], b"[1e400]"), (list[UUID], b'["x"]')])
def test_an_error_of_the_library_blames_no_validator(wanted: Any, text: bytes) -> None:
    with pytest.raises(TypeMismatch, match=r"\[0\] is invalid \("):
        decode(stored(text), wanted)


def test_binary_values_are_read_as_bytes_text_or_json() -> None:
    item = stored(b"[1]", "application/octet-stream")
    assert [decode(item, kind) for kind in (bytes, str, list[int])] == [b"[1]", "[1]", [1]]
    with pytest.raises(TypeMismatch):
        decode(stored(b"\xff", "image/png"), str)


def test_values_that_would_be_stored_wrongly_are_rejected() -> None:
    class Login(pydantic.BaseModel):
        password: pydantic.SecretStr

    login = Login(password=pydantic.SecretStr("s"))
    for value in (login, {"a": b"x"}, object(), Record(float("nan"))):  # type: ignore[arg-type]
        with pytest.raises(InvalidRequest, match="cannot be encoded"):
            json_text(value)


@pytest.mark.usefixtures("virtual_clock")
async def test_durations_accept_timedelta(kind: str) -> None:
    claim = {"name": "l", "lease": "x", "token": 1, "position": 0, "held": True}
    log = Log(lambda _: ok(revision=1, requestId="r", id="x", ttlSeconds=60, **claim))
    minute = timedelta(minutes=1)
    async with entered(make_client(kind, log, timeout_s=minute)) as client:
        await settled(client.put("k", 1, ttl_s=minute, timeout_s=minute))
        async with (
            entered(client.lease(minute)),
            entered(client.lock("l", ttl_s=minute, wait_s=minute)),
        ):
            pass
    bodies = [json.loads(request.content or "{}") for request in log.requests]
    assert [body["ttlSeconds"] for body in bodies if "ttlSeconds" in body] == [60, 60, 60]


NUMBERS = st.integers() | st.floats(allow_nan=False, allow_infinity=False)
TEXTS = st.text(st.sampled_from("\0\1ab\ud7ff\ue000"), min_size=1, max_size=3)


@given(st.tuples(NUMBERS, NUMBERS) | st.tuples(TEXTS, TEXTS))
@example((4.999999999999999, 5))
@example((-5e-324, 0))
@example((1.7e308, 1.7e308))
def test_inclusive_comparisons_agree_with_python(pair: tuple[Any, Any]) -> None:
    for value, operand in (pair, pair[::-1], (pair[0], pair[0])):
        left, right = (x if isinstance(x, str) else Decimal(repr(x)) for x in (value, operand))
        at_most, at_least = (op(key("k").value, operand).fields for op in (le, ge))
        assert (at_most["op"], at_least["op"]) == ("<", ">")
        assert json_less(json_text(value), bytes(at_most["value"])) == le(left, right)
        assert json_less(bytes(at_least["value"]), json_text(value)) == ge(left, right)


def test_inclusive_comparisons_of_revisions_stay_integers() -> None:
    assert (key("k").version >= 3).fields == (key("k").version > 2).fields
    assert (key("k").mod_revision <= 3).fields == (key("k").mod_revision < 4).fields


@pytest.mark.parametrize("operand", [None, True, "", b"x", float("inf"), Decimal(1), NOON])
def test_operands_without_an_order_are_rejected(operand: Any) -> None:
    with pytest.raises(InvalidRequest, match="need a number"):
        ge(key("k").value, operand)


def test_all_errors_are_exported() -> None:
    kinds = [kind for kind in vars(errors).values() if isinstance(kind, type)]
    names = {kind.__name__ for kind in kinds if issubclass(kind, errors.ClientError)}
    assert names <= set(kvorum.client.__all__)


async def test_from_env_connects_and_rereads_the_token(
    kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "token"
    file.write_text("old\n")
    monkeypatch.setenv("KVORUM_ENDPOINT", "a:1")
    monkeypatch.setenv("KVORUM_TOKEN_FILE", str(file))
    log = Log(
        lambda request: (
            written()
            if request.headers["authorization"] == "Bearer new"
            else problem_response(401, "unauthenticated")
        )
    )
    made = (Client if kind == "sync" else AsyncClient).from_env(transport=httpx.MockTransport(log))
    file.write_text("new\n")
    async with entered(made) as client:
        await settled(client.put("k", 1))
    assert (log.hosts, log.header("authorization")) == (["a", "a"], ["Bearer old", "Bearer new"])


def test_arguments_take_precedence_over_variables(tmp_path: Path) -> None:
    (tmp_path / "password").write_text("secret\n")
    environment = Environment(
        {
            "KVORUM_ENDPOINT": "a:1,b:2",
            "KVORUM_USER": "ann",
            "KVORUM_PASSWORD_FILE": str(tmp_path / "password"),
            "KVORUM_CERT": "c.pem",
        }
    )
    found = environment.options({})
    assert found["endpoints"] == ("http://a:1", "http://b:2")
    assert (found["user"], found["password"], found["cert_file"]) == ("ann", "secret", "c.pem")
    found = environment.options({"token": "t", "endpoints": "c:3"})
    assert (found["token"], found["endpoints"], "user" in found) == ("t", "c:3", False)


@pytest.mark.parametrize(
    ("environ", "message"),
    [
        ({"KVORUM_ENDPOINT": "host"}, "KVORUM_ENDPOINT: 'host' has no port"),
        ({"KVORUM_ENDPOINT": ""}, "KVORUM_ENDPOINT is empty"),
        ({"KVORUM_ENDPOINTS": "a:1"}, "reads KVORUM_ENDPOINT, without the S"),
        ({"KVORUM_CLUSTER_UID": " "}, "KVORUM_CLUSTER_UID is empty"),
        ({"KVORUM_TOKEN_FILE": ""}, "KVORUM_TOKEN_FILE is empty"),
        ({"KVORUM_USER": "ann"}, "set KVORUM_PASSWORD_FILE"),
        ({"KVORUM_TOKEN_FILE": "missing"}, "missing cannot be read"),
    ],
)
def test_invalid_variables_are_reported(environ: dict[str, str], message: str) -> None:
    with pytest.raises(InvalidRequest, match=message):
        Environment(environ).options({})


def test_an_argument_overrides_an_empty_variable() -> None:
    environment = Environment({"KVORUM_ENDPOINT": "", "KVORUM_CLUSTER_UID": "", "KVORUM_USER": ""})
    found = environment.options({"endpoints": "a:1", "cluster_uid": "", "token": "t"})
    assert (found["endpoints"], found["token"]) == ("a:1", "t")
