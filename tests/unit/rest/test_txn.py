"""Transactions and batches."""

from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st
from litestar.types import ASGIApp

from kvorum.errors import InvalidRequest, NoLeader, OutcomeUnknown, TooLarge
from kvorum.mvcc.commands import Compact, Compare, Field, LeaseGrant, Relation, WriteOp
from kvorum.rest import txn
from kvorum.rest.json_body import decode_body
from kvorum.rest.schemas import BatchBody, TxnBody
from kvorum.rest.types import RestOptions, TxnRequest
from kvorum.schemas.space import KEY_BYTES
from tests.support.rest.asgi import JSON, Reply, call
from tests.support.rest.fake_service import OPTIONS, FakeService
from tests.support.rest.routes import DOCUMENT

# --- Txns -----------------------------------------------------------------------------


async def post(app: ASGIApp, path: bytes, body: Any, *headers: tuple[bytes, bytes]) -> Reply:
    encoded = body if isinstance(body, bytes) else msgspec.json.encode(body)
    return await call(app, "POST", path, headers=[JSON, *headers], body=encoded)


async def run_txn(app: ASGIApp, body: Any, *headers: tuple[bytes, bytes]) -> Reply:
    return await post(app, b"/txn", body, *headers)


async def fill(app: ASGIApp, **values: Any) -> None:
    for key, value in values.items():
        body = msgspec.json.encode({"value": value})
        assert (await call(app, "PUT", b"/key/" + key.encode(), body=body)).status == 200


def put(key: str, value: Any = 1, **more: Any) -> dict[str, Any]:
    return {"put": {"key": key, "value": value, **more}}


# --- execution --------------------------------------------------------------------------


async def test_the_branch_is_chosen_by_all_comparisons(app: ASGIApp, service: FakeService) -> None:
    await fill(app, a=1, b=2)
    body = {
        "compare": [
            {"key": "a", "target": "value", "op": "=", "value": 1.0},
            {"key": "b", "target": "version", "op": ">", "value": 1},
        ],
        "then": [put("chosen", "then")],
        "else": [put("chosen", "else")],
    }
    reply = await run_txn(app, body)
    assert reply.json == {
        "isLeader": True,
        "leaderId": "Node-1",
        "requestId": "Node-1-3",
        "succeeded": False,
        "revision": 3,
        "results": [{"put": {}}],
    }
    await fill(app, b=3)
    assert (await run_txn(app, body)).json["succeeded"] is True
    assert service.value(b"chosen") == b'"then"'


async def test_everything_happens_at_one_revision(app: ASGIApp, service: FakeService) -> None:
    await fill(app, a=1, b=2, c=3)
    reply = await run_txn(
        app,
        {
            "then": [
                put("d", {"x": [1]}),
                {"delete": {"prefix": "b"}},
                {"put": {"key": "e", "valueBase64": "iQ==", "contentType": "image/png"}},
                {"delete": {"key": "none"}},
                {"delete": {"start": "c", "end": "d", "limit": 1}},
            ]
        },
    )
    assert reply.json["revision"] == 4
    assert reply.json["results"] == [
        {"put": {}},
        {"delete": {"deleted": 1}},
        {"put": {}},
        {"delete": {"deleted": 0}},
        {"delete": {"deleted": 1}},
    ]
    assert [item["key"] for item in (await call(app, "GET", b"/keys")).json["items"]] == [
        "a",
        "d",
        "e",
    ]
    record = service.machine.get(b"e")
    assert record is not None
    assert (record.value, record.content_type, record.mod_revision) == (b"\x89", "image/png", 4)


async def test_reads_show_the_state_before_the_writes(app: ASGIApp) -> None:
    await fill(app, a=1, b=2)
    reply = await run_txn(
        app,
        {
            "then": [
                put("a", 9),
                {"get": {"key": "a"}},
                {"get": {"prefix": "", "limit": 1}},
                {"get": {"start": "b"}},
                {"get": {"key": "none"}},
            ]
        },
    )
    a = {"key": "a", "value": 1, "createRevision": 1, "modRevision": 1, "version": 1}
    b = {"key": "b", "value": 2, "createRevision": 2, "modRevision": 2, "version": 1}
    assert reply.json["results"] == [
        {"put": {}},
        {"get": {"items": [a], "more": False}},
        {"get": {"items": [a], "more": True}},
        {"get": {"items": [b], "more": False}},
        {"get": {"items": [], "more": False}},
    ]


async def test_the_first_transaction_of_a_store_meets_nothing(app: ASGIApp) -> None:
    body = {"then": [put("a"), {"get": {"prefix": ""}}, {"delete": {"prefix": "b"}}]}
    assert (await run_txn(app, body)).json["results"] == [
        {"put": {}},
        {"get": {"items": [], "more": False}},
        {"delete": {"deleted": 0}},
    ]


@pytest.mark.parametrize(
    ("compare", "holds"),
    [
        ({"key": "a", "target": "exists"}, True),
        ({"key": "a", "target": "exists", "value": False}, False),
        ({"key": "a", "target": "exists", "op": "!=", "value": False}, True),
        ({"key": "none", "target": "exists"}, False),
        ({"key": "none", "target": "exists", "value": False}, True),
        ({"prefix": "a", "target": "exists", "value": False}, False),
        ({"prefix": "none", "target": "exists", "value": False}, True),
        ({"prefix": "a", "target": "exists", "op": "!="}, False),
        ({"key": "a", "target": "value", "value": 5}, True),
        ({"key": "a", "target": "value", "op": "!=", "value": 5}, False),
        ({"key": "a", "target": "value", "op": "<", "value": 5.5}, True),
        ({"key": "a", "target": "value", "op": ">", "value": "5"}, False),
        ({"key": "none", "target": "value", "value": None}, False),
        ({"key": "raw", "target": "value", "valueBase64": "iQ=="}, True),
        ({"key": "raw", "target": "value", "op": ">", "valueBase64": "iA=="}, True),
        ({"key": "a", "target": "version", "value": 1}, True),
        ({"key": "none", "target": "version", "value": 0}, True),
        ({"key": "a", "target": "createRevision", "value": 1}, True),
        ({"key": "a", "target": "modRevision", "op": "<", "value": 2}, True),
        ({"key": "leased", "target": "lease", "value": "worker"}, True),
        ({"key": "leased", "target": "lease", "op": "!=", "value": ""}, True),
        ({"key": "a", "target": "lease", "value": ""}, True),
        ({"prefix": "", "target": "modRevision", "op": "<", "value": 4}, True),
        ({"start": "a", "end": "b", "target": "version", "value": 1}, True),
        ({"start": "a", "target": "version", "op": ">", "value": 1}, False),
    ],
)
async def test_every_target_and_relation(
    app: ASGIApp, service: FakeService, compare: dict[str, Any], holds: bool
) -> None:
    await fill(app, a=5)
    service.append(LeaseGrant("grant", "worker", 60_000))
    await call(app, "PUT", b"/key/leased", body=b'{"value":1,"lease":"worker"}')
    headers = [(b"content-type", b"image/png")]
    await call(app, "PUT", b"/key/raw", headers=headers, body=b"\x89")
    reply = await run_txn(app, {"compare": [compare]})
    assert reply.status == 200, reply.body
    assert reply.json["succeeded"] is holds
    assert reply.json["results"] == []


async def test_a_lease_and_a_time_to_live(app: ASGIApp, service: FakeService) -> None:
    service.append(LeaseGrant("grant", "worker", 60_000))
    operations = [put("a", lease="worker"), put("b", ttlSeconds=2.5)]
    reply = await post(app, b"/batch", {"operations": operations})
    assert (reply.status, reply.json["changed"]) == (200, 2)
    a, b = service.machine.get(b"a"), service.machine.get(b"b")
    assert a is not None
    assert b is not None
    assert a.lease == "worker"
    assert service.lease(b.lease).ttl_ms == 2500
    gone = await post(app, b"/batch", {"operations": [put("c", lease="gone"), put("d")]})
    assert (gone.status, gone.json["type"]) == (404, "urn:kvorum:problem:lease-not-found")
    assert service.value(b"d") is None


async def test_a_batch_writes_all_at_one_revision(app: ASGIApp) -> None:
    await fill(app, a=1, b=2)
    operations = [put("c"), {"delete": {"prefix": "a"}}, {"delete": {"key": "none"}}]
    reply = await post(app, b"/batch", {"operations": operations})
    assert reply.json == {
        "isLeader": True,
        "leaderId": "Node-1",
        "requestId": "Node-1-3",
        "revision": 3,
        "changed": 2,
    }


async def test_a_transaction_without_changes_makes_no_revision(app: ASGIApp) -> None:
    await fill(app, a=1)
    reply = await post(app, b"/batch", {"operations": [{"delete": {"key": "none"}}]})
    assert (reply.json["revision"], reply.json["changed"]) == (1, 0)
    assert (await run_txn(app, {"then": [{"get": {"key": "a"}}]})).json["revision"] == 1


async def test_a_repeated_transaction_gets_its_first_outcome(app: ASGIApp) -> None:
    ident = (b"idempotency-key", b"once")
    body = {
        "compare": [{"key": "a", "target": "exists", "value": False}],
        "then": [put("a", 1), {"get": {"prefix": ""}}],
        "else": [put("a", 2)],
    }
    first = await run_txn(app, body, ident)
    await fill(app, a=3)
    again = await run_txn(app, body, ident)
    assert (again.status, again.body) == (first.status, first.body)
    assert first.json["requestId"] == "once"


async def test_a_transaction_that_read_too_much_is_carried_out_without_results(
    app: ASGIApp, service: FakeService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("kvorum.node.kv.txn_results.RESULTS_BYTES_MAX", 20)
    await fill(app, a="x" * 20)
    reply = await run_txn(app, {"then": [put("b", 1), {"get": {"prefix": "a"}}]})
    assert (reply.status, reply.json["succeeded"], reply.json["revision"]) == (200, True, 2)
    assert "results" not in reply.json
    assert b"idempotent-replayed" not in reply.headers
    assert service.machine.get(b"b") is not None


async def test_a_replayed_transaction_may_lack_its_read_results(
    app: ASGIApp, service: FakeService
) -> None:
    ident = (b"idempotency-key", b"once")
    body = {"then": [put("a", 1), {"get": {"key": "a"}}]}
    await fill(app, a=0)
    assert (await run_txn(app, body, ident)).json["results"]
    await fill(app, a=2)
    service.append(Compact("compact", 3))
    again = await run_txn(app, body, ident)
    assert (again.status, again.json["succeeded"], again.json["revision"]) == (200, True, 2)
    assert "results" not in again.json
    assert again.headers[b"idempotent-replayed"] == b"true"
    put_only = (b"idempotency-key", b"put")
    for _ in range(2):
        assert (await run_txn(app, {"then": [put("a", 3)]}, put_only)).json["results"] == [
            {"put": {}}
        ]
        service.append(Compact("compact 4", 4))


async def test_an_error_names_the_request(app: ASGIApp, service: FakeService) -> None:
    ident = (b"idempotency-key", b"id")
    for failure, status in (
        (NoLeader("none"), 503),
        (OutcomeUnknown("no answer in time", request_id="id"), 504),
    ):
        service.failure = failure
        for path, body in (
            (b"/txn", {"then": [put("a")]}),
            (b"/batch", {"operations": [put("a")]}),
        ):
            reply = await post(app, path, body, ident)
            assert (reply.status, reply.json["requestId"]) == (status, "id")


async def test_a_full_store_takes_no_transaction_that_lets_it_grow(
    app: ASGIApp, service: FakeService
) -> None:
    service.quota_bytes = KEY_BYTES + 60
    assert (await run_txn(app, {"then": [put("a", "x" * 40)]})).status == 200
    full = await run_txn(app, {"then": [put("b", "x" * 40)]})
    assert (full.status, full.json["type"]) == (507, "urn:kvorum:problem:full")
    assert full.json["detail"].startswith("the store is full: 299 of 316 bytes are used")
    swap = {"then": [{"delete": {"key": "a"}}, put("b", "x" * 30)]}
    assert (await run_txn(app, swap)).status == 200


# --- validation -------------------------------------------------------------------------

DELETE_A = {"delete": {"key": "a"}}

WRONG: list[tuple[Any, str]] = [
    ({}, "the transaction is empty"),
    ([], "JSON object"),
    ({"than": []}, "unknown 'than'"),
    ({"then": 5}, "then must be an array, not an integer"),
    ({"then": [5]}, "then[0] must be an object, not an integer"),
    ({"then": [{}]}, "then[0] must have exactly one of put, delete and get"),
    ({"then": [put("a"), {"put": {}, "get": {}}]}, "then[1].put: missing field 'key'"),
    ({"else": [{**put("a"), **DELETE_A}]}, "else[0] must have exactly one"),
    ({"then": [{"get": {"key": "a"}}, {"Put": {}}]}, "then[1]: unknown field 'Put'"),
    ({"then": [put("a", color=1)]}, "then[0].put: unknown field 'color'"),
    ({"then": [put("")]}, "then[0].put.key is empty"),
    ({"then": [{"put": {"key": "a"}}]}, "then[0].put is missing 'value'"),
    ({"then": [put("a", valueBase64="")]}, "then[0].put.value and then[0].put.valueBase64"),
    ({"then": [put("a"), put("b", ttlSeconds="x")]}, "then[1].put.ttlSeconds must be a number"),
    ({"then": [put("a", ttlSeconds=0.5)]}, "31536000 seconds, but then[0].put.ttlSeconds is 0.5"),
    ({"then": [put("a", lease="a b")]}, "then[0].put.lease"),
    ({"then": [put("a", lease="a", ttlSeconds=5)]}, "then[0].put.lease and then[0].put.ttl"),
    ({"then": [{"put": {"key": "a", "valueBase64": "?"}}]}, "then[0].put.valueBase64"),
    ({"then": [{"delete": {}}]}, "then[0].delete needs either"),
    ({"else": [{"delete": {"start": "a", "end": ""}}]}, "else[0].delete.end is empty"),
    ({"then": [{"delete": {"end": ""}}]}, "then[0].delete.end is empty"),
    ({"then": [{"delete": {"key": ""}}]}, "then[0].delete.key is empty"),
    ({"then": [{"delete": {"key": "a", "prefix": "a"}}]}, "then[0].delete selects keys in several"),
    ({"then": [{"delete": {"prefix": "a", "limit": 0}}]}, "then[0].delete.limit must be 1 to"),
    ({"then": [{"get": {"start": "b", "end": "a"}}]}, "then[0].get.start is not before"),
    ({"then": [{"get": {"key": "a", "limit": 10_001}}]}, "then[0].get.limit must be 1 to 10000"),
    ({"then": [{"get": {"key": "a", "limit": 1.5}}]}, "then[0].get.limit must be an integer"),
    ({"then": [{"get": {"prefix": "a", "limit": 6000}}] * 2}, "then reads up to 12000 keys"),
    ({"then": [put("a"), put("b"), put("a")]}, "then[2] writes a key that then[0] also writes"),
    ({"then": [{"delete": {"prefix": "a"}}, put("ab")]}, "then[1] writes a key that then[0]"),
    ({"then": [put("ab"), {"delete": {"prefix": "a"}}]}, "then[1] writes a key that then[0]"),
    ({"else": [{"delete": {"start": "b"}}, put("z")]}, "else[1] writes a key that else[0]"),
    ({"then": [{"delete": {"all": True}}, put("")]}, "then[1].put.key is empty"),
    ({"then": [put(str(number)) for number in range(513)]}, "then has 513 items; at most 512"),
    ({"compare": [{}]}, "compare[0]: missing field 'target'"),
    ({"compare": [{"target": "exists"}]}, "compare[0] selects no keys"),
    ({"compare": [{"key": "a", "target": "size", "value": 1}]}, "compare[0].target must be one"),
    ({"compare": [{"key": "a", "target": "value"}]}, "compare[0] is missing 'value'"),
    ({"compare": [{"key": "a", "target": "value", "op": "=="}]}, "compare[0].op must be one of"),
    ({"compare": [{"key": "a", "target": "version"}]}, "compare[0].value must be an integer"),
    (
        {"compare": [{"key": "a", "target": "version", "value": -1}]},
        "compare[0].value must be an integer",
    ),
    (
        {"compare": [{"key": "a", "target": "modRevision", "value": "1"}]},
        "compare[0].value must be an integer",
    ),
    (
        {"compare": [{"key": "a", "target": "version", "valueBase64": "AA=="}]},
        "compare[0].value must be an integer",
    ),
    (
        {"compare": [{"key": "a", "target": "lease", "value": 1}]},
        "compare[0].value must be a lease id",
    ),
    (
        {"compare": [{"key": "a", "target": "lease", "value": "?"}]},
        "compare[0].value '?' is not a valid lease id",
    ),
    (
        {"compare": [{"key": "a", "target": "lease", "op": "<", "value": ""}]},
        "compare[0].op must be = or !=",
    ),
    ({"compare": [{"key": "a", "target": "exists", "value": 1}]}, "compare[0].value must be true"),
    ({"compare": [{"key": "a", "target": "exists", "op": "<"}]}, "compare[0].op must be = or !="),
    ({"compare": [{"prefix": "a", "target": "exists"}]}, "required to be empty"),
    ({"compare": [{"key": "a", "target": "exists"}] * 513}, "compare has 513 items; at most 512"),
    (b'{"then":[', "end of input"),
    (b'{"then":[{"put":{"key":"\xff","value":1}}]}', "not UTF-8"),
    (b'{"then":[{"put":{"key":"a","value":%b}}]}' % (b"[" * 5000), "nested deeper than 100"),
    (b'{"then":[{"put":{"key":"a","value":%b}}]}' % (b"[" * 101 + b"]" * 101), "nested deeper"),
]


@pytest.mark.parametrize(("body", "named"), WRONG, ids=lambda part: str(part)[:60])
async def test_a_wrong_field_is_named_by_its_place(
    app: ASGIApp, service: FakeService, body: Any, named: str
) -> None:
    reply = await run_txn(app, body)
    assert reply.status == 400
    assert named in reply.json["detail"]
    assert len(reply.json["detail"]) < 400
    assert service.machine.revision == 0


@pytest.mark.parametrize(
    ("body", "named"),
    [
        ({}, "missing 'operations'"),
        ({"operations": []}, "operations is empty"),
        ({"operations": [{"get": {"key": "a"}}]}, "operations[0]: unknown field 'get'"),
        ({"operations": [put("a"), DELETE_A]}, "operations[1] writes a key that operations[0]"),
        ({"operations": [put("a", ttlSeconds=[])]}, "operations[0].put.ttlSeconds must be"),
        ({"operations": [put("a")], "then": []}, "unknown 'then'"),
    ],
)
async def test_an_invalid_batch_field_is_named(app: ASGIApp, body: Any, named: str) -> None:
    reply = await post(app, b"/batch", body)
    assert reply.status == 400
    assert named in reply.json["detail"]


@pytest.mark.parametrize(
    ("body", "named"),
    [
        ({"then": [put("k" * 65)]}, "then[0].put.key has 65 bytes"),
        ({"then": [{"get": {"prefix": "k" * 65}}]}, "then[0].get.prefix has 65 bytes"),
        ({"compare": [{"end": "k" * 66, "target": "exists"}]}, "compare[0].end has 66 bytes"),
        ({"then": [put("a"), put("k", "v" * 999)]}, "then[1].put.value has 1001 bytes"),
        (
            {"compare": [{"key": "a", "target": "value", "value": "v" * 999}]},
            "compare[0].value has 1001 bytes",
        ),
        (
            {"compare": [{"key": "a", "target": "value", "valueBase64": "AAAA" * 334}]},
            "compare[0].valueBase64 has 1002 bytes",
        ),
        (b" " * 1_100_000, "the body is larger than"),
    ],
)
async def test_an_oversized_field_is_named_by_its_path(app: ASGIApp, body: Any, named: str) -> None:
    reply = await run_txn(app, body)
    assert reply.status == 413
    assert named in reply.json["detail"]


async def test_the_limits_themselves_are_allowed(app: ASGIApp) -> None:
    body = {
        "compare": [{"key": "a", "target": "exists", "value": False}] * 512,
        "then": [put(str(number)) for number in range(512)],
        "else": [{"get": {"key": "a", "limit": 10_000}}],
    }
    assert (await run_txn(app, body)).status == 200


@pytest.mark.parametrize("path", ["/txn", "/batch"])
async def test_the_documents_examples_work(app: ASGIApp, path: str) -> None:
    content = DOCUMENT["paths"][path]["post"]["requestBody"]["content"]["application/json"]
    await call(app, "PUT", b"/key/stock%2Fnuts", body=b'{"value":12}')
    reply = await post(app, path.encode(), content["example"])
    assert reply.status == 200
    assert reply.json.get("succeeded", True) is True


# --- Requests -------------------------------------------------------------------------


def parse_txn(body: bytes, options: RestOptions) -> TxnRequest:
    return txn.parse_txn(decode_body(body, TxnBody), options)


def parse_batch(body: bytes, options: RestOptions) -> tuple[WriteOp, ...]:
    return txn.parse_batch(decode_body(body, BatchBody), options)


def test_an_existing_range_is_a_version_of_all_its_keys() -> None:
    body = b'{"compare":[{"prefix":"a","target":"exists","value":false}]}'
    assert parse_txn(body, OPTIONS).compares == (
        Compare(b"a", Field.VERSION, Relation.EQUAL, 0, b"b"),
    )


texts = st.sampled_from(["key", "prefix", "start", "end", "limit", "target", "op", "value", "a"])
leaves = st.none() | st.booleans() | st.integers(-2, 99999) | st.floats(allow_nan=False) | texts
anything = st.recursive(
    leaves,
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(
            texts | st.sampled_from(["put", "delete", "get", "compare", "then", "else"]),
            inner,
            max_size=4,
        )
    ),
    max_leaves=12,
)


@given(anything)
def test_any_json_is_a_transaction_or_rejected(value: object) -> None:
    body = msgspec.json.encode(value)
    for parse in (parse_txn, parse_batch):
        try:
            parse(body, OPTIONS)
        except InvalidRequest, TooLarge:
            continue


spans = st.tuples(st.sampled_from("abcd"), st.sampled_from(["", "b", "c", "d", None]))


@given(st.lists(spans, max_size=4))
def test_no_key_is_written_twice(spans: list[tuple[str, str | None]]) -> None:
    """The overlap check is compared with a test of every key of one or two letters."""
    wanted = [(start, end) for start, end in spans if not end or start < end]
    operations = [
        {"put": {"key": start, "value": 1}}
        if end is None
        else {"delete": {"start": start, "end": end} if end else {"start": start}}
        for start, end in wanted
    ]
    if not operations:
        return
    universe = [first + second for first in "abcde" for second in ("", "a", "z")]
    writers = [
        sum(
            key == start if end is None else start <= key and (not end or key < end)
            for start, end in wanted
        )
        for key in universe
    ]
    body = msgspec.json.encode({"operations": operations})
    if max(writers) > 1:
        with pytest.raises(InvalidRequest, match="also writes"):
            parse_batch(body, OPTIONS)
    else:
        assert len(parse_batch(body, OPTIONS)) == len(operations)
