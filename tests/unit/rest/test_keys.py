"""Single keys: reads, writes, preconditions and retries."""

import asyncio
import logging
import time
from collections.abc import Iterator

import pytest
from hypothesis import given
from hypothesis import strategies as st
from litestar.types import ASGIApp, Message, ReceiveMessage

from kvorum.errors import InvalidRequest, NoLeader, OutcomeUnknown, Overloaded, Rejected
from kvorum.mvcc.commands import Compact, Compare, Field, LeaseGrant, Relation
from kvorum.mvcc.state_machine import StateMachine
from kvorum.rest.headers import entity_tag, matches_tag, preconditions
from tests.support.node.fakes import batch
from tests.support.rest.asgi import JSON, Reply, call, http_scope
from tests.support.rest.fake_service import FakeService
from tests.support.rest.routes import DOCUMENT, resolved

# --- Keys -----------------------------------------------------------------------------

PREFER = (b"prefer", b"wait=5, respond-async")


async def put(app: ASGIApp, key: bytes, value: bytes, *headers: tuple[bytes, bytes]) -> Reply:
    body = b'{"value":%b}' % value
    return await call(app, "PUT", b"/key/" + key, headers=[JSON, *headers], body=body)


async def test_a_write_response_has_the_contract_fields_and_its_outcome(app: ASGIApp) -> None:
    reply = await put(app, b"colour", b'"green"')
    assert reply.headers[b"content-type"] == b"application/json"
    assert reply.json == {
        "isLeader": True,
        "leaderId": "Node-1",
        "requestId": "Node-1-1",
        "success": True,
        "message": "success",
        "revision": 1,
    }


async def test_a_read_response_has_the_value_and_its_revisions(app: ASGIApp) -> None:
    for value in (b"1", b"2"):
        await put(app, b"colour", value)
    await put(app, b"other", b"0")
    assert (await call(app, "GET", b"/key/colour")).json == {
        "isLeader": True,
        "leaderId": "Node-1",
        "requestId": "Node-1-4",
        "success": True,
        "message": "success",
        "value": 2,
        "revision": 3,
        "createRevision": 1,
        "modRevision": 2,
        "version": 2,
    }


async def test_a_stale_read_says_how_old_it_may_be(app: ASGIApp, service: FakeService) -> None:
    await put(app, b"colour", b"1")
    service.leads, service.leader_id = False, ""
    reply = await call(app, "GET", b"/key/colour?consistency=stale")
    assert reply.json["value"] == 1
    assert reply.json["isLeader"] is False
    assert reply.json["lastContactMs"] is None
    assert reply.json["appliedIndex"] == reply.json["commitIndex"] == 2
    missing = await call(app, "GET", b"/key/none?consistency=stale")
    assert missing.json["appliedIndex"] == 2


@pytest.mark.parametrize("query", [b"", b"?revision=1", b"?consistency=stale"])
@pytest.mark.parametrize(
    ("path", "key"),
    [(b"none", "none"), (b"a//b", "a//b"), (b"%2Fa%25b%20", "/a%b "), ("к".encode(), "к")],
)
async def test_a_read_says_which_key_is_missing(
    app: ASGIApp, path: bytes, key: str, query: bytes
) -> None:
    await put(app, b"other", b"0")
    missing = await call(app, "GET", b"/key/" + path + query)
    assert missing.status == 404
    assert missing.json["detail"] == missing.json["error"] == f'key "{key}" doesn\'t exist'
    assert missing.json["message"] == "key not found"  # Programs match this text.


@pytest.mark.parametrize(
    ("path", "key"),
    [
        (b"a/b", b"a/b"),
        (b"a//b/", b"a//b/"),
        (b"a%2Fb", b"a/b"),
        (b"/", b"/"),
        (b"a%25b", b"a%b"),
        (b"a+b", b"a+b"),
        (b"./../x", b"./../x"),
        (b"%D0%BA", "к".encode()),
        ("к".encode(), "к".encode()),
        (b"%00%0A", b"\x00\n"),
    ],
)
async def test_a_key_is_stored_as_it_was_named(
    app: ASGIApp, service: FakeService, path: bytes, key: bytes
) -> None:
    assert (await put(app, path, b"1")).status == 200
    assert service.value(key) == b"1"


@pytest.mark.parametrize(
    "value",
    [b"null", b"[1, 2.50,{ }]", b"1e999999", b'"\\u0041\\/"', '"ключ"'.encode(), b"-0", b"1" * 900],
)
async def test_a_value_is_stored_and_returned_byte_for_byte(
    app: ASGIApp, service: FakeService, value: bytes
) -> None:
    await put(app, b"k", b" \n" + value + b"\t")
    assert service.value(b"k") == value
    assert b'"value":%b,' % value in (await call(app, "GET", b"/key/k")).body


async def test_compare_and_set_compares_values_not_texts(
    app: ASGIApp, service: FakeService
) -> None:
    await put(app, b"k", b'{"a": 1, "b": [2]}')
    body = b'{"oldValue":{"b":[2.0],"a":1e0},"newValue":"done"}'
    assert (await call(app, "PATCH", b"/key/k", body=body)).status == 200
    assert service.value(b"k") == b'"done"'


async def test_a_repeated_idempotency_key_gets_the_first_outcome(
    app: ASGIApp, service: FakeService
) -> None:
    first = await put(app, b"k", b"1", (b"idempotency-key", b'"order 1"'.replace(b" ", b"-")))
    await put(app, b"k", b"2")
    again = await put(app, b"k", b"1", (b"idempotency-key", b"order-1"))
    assert first.json["requestId"] == "order-1"
    assert (again.status, again.body) == (first.status, first.body)
    assert service.value(b"k") == b"2"


async def test_respond_async_returns_202_before_the_outcome(
    app: ASGIApp, service: FakeService
) -> None:
    service.held = []
    reply = await put(app, b"k", b"1", PREFER, (b"idempotency-key", b"a/b?"))
    assert reply.status == 202
    assert reply.headers[b"preference-applied"] == b"respond-async"
    assert reply.headers[b"location"] == b"/command/a%2Fb%3F"
    assert reply.json == {"isLeader": True, "leaderId": "Node-1", "requestId": "a/b?"}
    service.release()
    found = await call(app, "GET", reply.headers[b"location"])
    assert found.json["info"]["success"] is True


async def test_other_reads_do_not_evict_the_result_of_an_async_read(app: ASGIApp) -> None:
    await put(app, b"k", b"1")
    reply = await call(app, "GET", b"/key/k", headers=[PREFER])
    for _ in range(4096):
        await call(app, "GET", b"/key/k")
    found = await call(app, "GET", reply.headers[b"location"])
    assert found.json["info"]["value"] == 1


async def test_respond_async_is_ignored_if_the_previous_value_is_requested(app: ASGIApp) -> None:
    await call(app, "PUT", b"/key/k", headers=[JSON], body=b'{"value": 1}')
    reply = await call(
        app, "PUT", b"/key/k?previous=true", headers=[JSON, PREFER], body=b'{"value": 2}'
    )
    assert (reply.status, reply.json["previous"]["value"]) == (200, 1)


async def test_respond_async_returns_immediate_rejections(
    app: ASGIApp, service: FakeService
) -> None:
    service.failure = NoLeader("no leader is known")
    assert (await put(app, b"k", b"1", PREFER)).status == 503


async def test_a_failure_after_202_is_logged_quietly(
    app: ASGIApp, service: FakeService, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG, "kvorum.rest")
    service.held = []
    service.failure = Overloaded("full")
    assert (await put(app, b"k", b"1", PREFER)).status == 202
    service.release()
    for _ in range(3):  # the future's callbacks run in the next turns of the loop
        await asyncio.sleep(0)
    assert [record.levelname for record in caplog.records] == ["DEBUG"]


async def test_an_unknown_outcome_says_how_to_find_out(app: ASGIApp, service: FakeService) -> None:
    service.failure = OutcomeUnknown("no answer within 5000 ms", request_id="id-1")
    reply = await put(app, b"k", b"1", (b"idempotency-key", b"id-1"))
    assert reply.status == 504
    assert reply.json["requestId"] == "id-1"
    assert "GET /command/id-1" in reply.json["detail"]
    assert "Idempotency-Key: id-1" in reply.json["detail"]
    assert reply.headers[b"location"] == b"/command/id-1"


async def test_retry_after_is_rounded_up_to_seconds(app: ASGIApp, service: FakeService) -> None:
    service.failure = NoLeader("no leader is known", retry_after_s=1.2)
    reply = await put(app, b"k", b"1")
    assert reply.headers[b"retry-after"] == b"2"
    assert reply.json["requestId"] == "Node-1-1"


@pytest.mark.parametrize(
    ("failure", "closes"),
    [
        (Rejected("this node stopped serving; ask another one"), True),
        (NoLeader("no leader is known"), False),
        (Overloaded("the queue is full"), False),
    ],
)
async def test_a_node_that_sends_clients_elsewhere_closes_their_connection(
    app: ASGIApp, service: FakeService, failure: Rejected, closes: bool
) -> None:
    service.failure = failure
    reply = await put(app, b"k", b"1")
    assert (reply.headers.get(b"connection") == b"close") is closes


async def test_an_unexpected_error_is_logged_and_not_shown(
    app: ASGIApp, service: FakeService, caplog: pytest.LogCaptureFixture
) -> None:
    service.raised = RuntimeError("secret")
    reply = await put(app, b"k", b"1")
    assert reply.status == 500
    assert b"secret" not in reply.body
    assert "secret" in caplog.text


async def test_curls_default_content_type_gets_the_remedy(app: ASGIApp) -> None:
    form = (b"content-type", b"application/x-www-form-urlencoded")
    reply = await call(app, "POST", b"/key/k", headers=[form], body=b'{"value":1}')
    assert reply.status == 415
    assert "-H 'Content-Type: application/json'" in reply.json["detail"]


async def test_a_huge_body_is_rejected_unread_and_the_connection_closed(app: ASGIApp) -> None:
    reply = await call(
        app, "PUT", b"/key/k", headers=[JSON, (b"content-length", b"99999999")], body=[b""] * 2
    )
    assert reply.status == 413
    assert reply.headers[b"connection"] == b"close"


async def test_a_slightly_large_body_keeps_the_connection(app: ASGIApp) -> None:
    reply = await call(app, "PUT", b"/key/k", headers=[JSON], body=b" " * 20_000)
    assert reply.status == 413
    assert b"connection" not in reply.headers


async def test_a_client_that_leaves_amid_its_body_writes_nothing(
    app: ASGIApp, service: FakeService
) -> None:
    pieces = [b'{"value":1}']
    statuses: list[int] = []

    async def receive() -> ReceiveMessage:
        if pieces:
            return {"type": "http.request", "body": pieces.pop(), "more_body": True}
        return {"type": "http.disconnect"}

    async def send(message: Message) -> None:
        if message["type"] == "http.response.start":
            statuses.append(message["status"])

    await app(http_scope("PUT", b"/key/k"), receive, send)
    assert statuses == [400]
    assert service.machine.revision == 0


# --- Preconditions --------------------------------------------------------------------

type Header = tuple[bytes, bytes]


async def write(app: ASGIApp, method: str, *headers: Header, body: bytes = b"") -> Reply:
    body = body or {"PATCH": b'{"oldValue":1,"newValue":2}', "DELETE": b""}.get(
        method, b'{"value":2}'
    )
    return await call(app, method, b"/key/k", headers=[JSON, *headers], body=body)


def if_match(value: bytes) -> Header:
    return b"if-match", value


def if_none_match(value: bytes) -> Header:
    return b"if-none-match", value


async def test_the_etag_of_a_read_is_the_condition_of_a_write(app: ASGIApp) -> None:
    await put(app, b"k", b"1")
    etag = (await call(app, "GET", b"/key/k")).headers[b"etag"]
    assert (await write(app, "PUT", if_match(etag))).status == 200
    late = await write(app, "PUT", if_match(etag))
    assert late.status == 412
    assert late.json["type"] == "urn:kvorum:problem:precondition-failed"
    assert late.json["modRevision"] == 2
    assert late.json["success"] is False
    assert "revision 2" in late.json["detail"]


@pytest.mark.parametrize("method", ["PUT", "POST", "PATCH", "DELETE"])
async def test_every_write_heeds_if_match(app: ASGIApp, service: FakeService, method: str) -> None:
    await put(app, b"k", b"1")
    revision = service.machine.revision
    assert (await write(app, method, if_match(b'"77"'))).status == 412
    assert (service.value(b"k"), service.machine.revision) == (b"1", revision)
    assert (await write(app, method, if_match(b'"1"'))).status == 200
    assert service.value(b"k") == (None if method == "DELETE" else b"2")


@pytest.mark.parametrize("method", ["PUT", "POST", "PATCH", "DELETE"])
async def test_any_tag_matches_whatever_exists(app: ASGIApp, method: str) -> None:
    missing = await write(app, method, if_match(b"*"))
    assert (missing.status, missing.json["modRevision"]) == (412, 0)
    assert "does not exist" in missing.json["detail"]
    await put(app, b"k", b"1")
    assert (await write(app, method, if_match(b"*"))).status == 200


@pytest.mark.parametrize("method", ["PUT", "POST"])
async def test_a_key_is_created_once(app: ASGIApp, service: FakeService, method: str) -> None:
    assert (await write(app, method, if_none_match(b"*"))).status == 200
    again = await write(app, method, if_none_match(b"*"), body=b'{"value":3}')
    assert (again.status, again.json["modRevision"]) == (412, 1)
    assert service.value(b"k") == b"2"


async def test_both_conditions_must_hold(app: ASGIApp) -> None:
    await put(app, b"k", b"1")
    assert (await write(app, "PUT", if_match(b"*"), if_none_match(b'"1"'))).status == 412
    assert (await write(app, "PUT", if_match(b'"1"'), if_none_match(b'"5", "6"'))).status == 200


async def test_a_conditional_deletion_of_nothing_is_a_missing_key(app: ASGIApp) -> None:
    reply = await write(app, "DELETE", if_none_match(b'"5"'))
    assert reply.status == 404
    assert reply.json["message"] == 'key "k" doesn\'t exist'


async def test_a_conditional_swap_compares_values_not_texts(
    app: ASGIApp, service: FakeService
) -> None:
    await put(app, b"k", b"1.0")
    assert (await write(app, "PATCH", if_match(b'"1"'))).status == 200
    assert service.value(b"k") == b"2"


async def test_a_conditional_swap_leaves_the_key_in_its_lease(
    app: ASGIApp, service: FakeService
) -> None:
    service.append(LeaseGrant("grant", "worker", 60_000))
    await write(app, "PUT", body=b'{"value":1,"lease":"worker"}')
    revision = service.machine.revision
    assert (await write(app, "PATCH", if_match(b'"%d"' % revision))).status == 200
    record = service.machine.get(b"k")
    assert record is not None
    assert (record.value, record.lease) == (b"2", "worker")


async def test_no_swap_matches_bytes_that_look_like_the_value(
    app: ASGIApp, service: FakeService
) -> None:
    text = [(b"content-type", b"text/plain")]
    await call(app, "PUT", b"/key/k", headers=text, body=b"1")
    for headers in ([], [if_match(b'"1"')], [if_match(b"*")]):
        reply = await write(app, "PATCH", *headers)
        assert (reply.status, reply.json["message"]) == (409, "old value does not match"), headers
    assert service.value(b"k") == b"1"


async def test_a_repeated_request_gets_the_first_outcome(app: ASGIApp) -> None:
    await put(app, b"k", b"1")
    ident = (b"idempotency-key", b"once")
    first = await write(app, "PUT", if_match(b'"1"'), ident)
    assert first.status == 200
    again = await write(app, "PUT", if_match(b'"1"'), ident)
    assert (again.status, again.body) == (first.status, first.body)
    refused = await write(app, "PUT", if_match(b'"1"'), (b"idempotency-key", b"late"))
    await write(app, "DELETE")
    again = await write(app, "PUT", if_match(b'"1"'), (b"idempotency-key", b"late"))
    assert (again.status, again.body) == (refused.status, refused.body)


async def test_a_replay_after_compaction_omits_the_previous_value(
    app: ASGIApp, service: FakeService
) -> None:
    await put(app, b"k", b"1")
    for ident, headers in ((b"a", [if_match(b'"9"')]), (b"b", [])):
        await write(app, "PUT", *headers, (b"idempotency-key", ident))
    await put(app, b"k", b"1")
    service.append(Compact("compact", service.machine.revision))
    late = await write(app, "PUT", if_match(b'"9"'), (b"idempotency-key", b"a"))
    assert late.status == 412
    assert "modRevision" not in late.json
    again = await call(
        app,
        "PUT",
        b"/key/k?previous=true",
        headers=[JSON, (b"idempotency-key", b"b")],
        body=b'{"value":2}',
    )
    assert again.status == 200
    assert "previous" not in again.json


async def test_a_client_that_has_the_state_gets_304(app: ASGIApp) -> None:
    await put(app, b"k", b"1")
    for value in (b'"1"', b'W/"1"', b'"7", "1"', b"*"):
        reply = await call(app, "GET", b"/key/k", headers=[if_none_match(value)])
        assert (reply.status, reply.body) == (304, b""), value
        assert reply.headers == {
            b"kvorum-cluster": b"cluster",
            b"cache-control": b"no-store",
            b"etag": b'"1"',
            b"vary": b"accept",
        }
    for value in (b'"2"', b"1", b"rubbish", b'"', b""):
        reply = await call(app, "GET", b"/key/k", headers=[if_none_match(value)])
        assert reply.status == 200, value


async def test_several_header_lines_are_one_list(app: ASGIApp) -> None:
    await put(app, b"k", b"1")
    headers = [if_none_match(b'"7"'), if_none_match(b'"1"')]
    assert (await call(app, "GET", b"/key/k", headers=headers)).status == 304
    assert (await write(app, "PUT", *headers)).status == 412


@pytest.mark.parametrize("field", [b"42", b' "42" ', b'"42"'])
def test_a_bare_number_is_taken_for_a_tag(field: bytes) -> None:
    assert preconditions(b"k", field, b"") == (
        Compare(b"k", Field.MOD_REVISION, Relation.EQUAL, 42),
    )


@pytest.mark.parametrize(
    "field",
    [b'"x"', b'""', b'"1', b"x", b'"0"', b'"1";"2"', b"-1", b'"9999999999999999999"', b"**", b","],
)
def test_a_foreign_etag_is_rejected_for_writes(field: bytes) -> None:
    for head in ((field, b""), (b"", field)):
        with pytest.raises(InvalidRequest, match="modRevision"):
            preconditions(b"k", *head)


def joined(revisions: list[int]) -> Iterator[bytes]:
    yield b", ".join(map(entity_tag, revisions))
    yield b",".join(b"W/" + entity_tag(revision) for revision in revisions)


@given(st.lists(st.integers(1, 99), min_size=1, max_size=5), st.integers(1, 99))
def test_a_tag_list_matches_exactly_its_revisions(revisions: list[int], mod_revision: int) -> None:
    for field in joined(revisions):
        assert matches_tag(field, entity_tag(mod_revision)) == (mod_revision in revisions)


@given(st.binary(max_size=40))
def test_any_bytes_are_conditions_or_rejected(field: bytes) -> None:
    matches_tag(field, entity_tag(1))
    for head in ((field, b""), (b"", field)):
        try:
            found = preconditions(b"k", *head)
        except InvalidRequest:
            continue
        assert bool(found) == bool(field.strip())


@pytest.mark.parametrize(
    "piece", [b'"', b'""', b'"1"', b'"1",', b"1", b"1,", b" ", b", ", b"W/", b'W/"', b'"1" ,']
)
def test_a_hostile_condition_takes_linear_time(piece: bytes) -> None:
    field = piece * 20_000
    start_s = time.thread_time()
    matches_tag(field, entity_tag(1))
    for head in (
        (b"", field + b"x"),
        (b'"1"' + field + b"x", b""),
    ):
        with pytest.raises(InvalidRequest):
            preconditions(b"k", *head)
    assert time.thread_time() - start_s < 1


# --- Replays --------------------------------------------------------------------------

NAMED = (b"idempotency-key", b"job-7")
PUT = ("PUT", b"/key/a", b'{"value":1}')
WRITES = [
    PUT,
    ("PUT", b"/key/a", b'{"value":1,"lease":"none"}'),
    ("PATCH", b"/key/a", b'{"oldValue":1,"newValue":2}'),
    ("DELETE", b"/key/a", b""),
    ("DELETE", b"/keys?prefix=a", b""),
    ("POST", b"/txn", b'{"then":[{"put":{"key":"a","value":1}}]}'),
    ("POST", b"/batch", b'{"operations":[{"put":{"key":"a","value":1}}]}'),
    ("POST", b"/leases", b'{"ttlSeconds":60}'),
    ("DELETE", b"/leases/worker-7", b""),
]


async def send(app: ASGIApp, method: str, target: bytes, body: bytes) -> Reply:
    return await call(app, method, target, headers=[JSON, NAMED], body=body)


@pytest.mark.parametrize("write", WRITES, ids=lambda write: f"{write[0]} {write[1].decode()}")
async def test_only_a_replay_has_the_idempotent_replayed_header(
    app: ASGIApp, write: tuple[str, bytes, bytes]
) -> None:
    await call(app, "POST", b"/leases", headers=[JSON], body=b'{"ttlSeconds":60,"id":"worker-7"}')
    first, again = await send(app, *write), await send(app, *write)
    assert b"idempotent-replayed" not in first.headers
    assert again == Reply(
        first.status, first.headers | {b"idempotent-replayed": b"true"}, first.body
    )


@pytest.mark.parametrize("write", WRITES, ids=lambda write: f"{write[0]} {write[1].decode()}")
async def test_the_idempotent_replayed_header_is_documented(
    app: ASGIApp, write: tuple[str, bytes, bytes]
) -> None:
    method, target, _ = write
    await send(app, *write)
    status = (await send(app, *write)).status
    path = target.decode().partition("?")[0]
    path = path.replace("/key/a", "/key/{key}").replace("worker-7", "{id}")
    responses = DOCUMENT["paths"][path][method.lower()]["responses"]
    assert "Idempotent-Replayed" in resolved(responses[str(status)])["headers"]


async def test_a_reused_idempotency_key_is_reported_without_fingerprints(
    app: ASGIApp, service: FakeService
) -> None:
    service.stop_fingerprints()
    await send(app, *PUT)
    other = await send(app, "PUT", b"/key/b", b'{"value":1}')
    assert (other.status, other.headers[b"idempotent-replayed"]) == (200, b"true")
    assert (await call(app, "GET", b"/key/b")).status == 404
    for target, body in (
        (b"/leases", b'{"ttlSeconds":60}'),
        (b"/locks/a", b'{"ttlSeconds":60}'),
        (b"/compact", b'{"revision":1}'),
    ):
        reply = await send(app, "POST", target, body)
        assert (reply.status, reply.json["type"]) == (409, "urn:kvorum:problem:conflict")
        assert " job-7" in reply.json["detail"]


def test_a_duplicate_in_the_log_is_marked_as_repeated() -> None:
    machine = StateMachine()
    first = machine.apply(1, batch("job-7"))
    again = machine.apply(2, batch("job-7"))
    assert again == first
    assert type(again[0]) is not type(first[0])
