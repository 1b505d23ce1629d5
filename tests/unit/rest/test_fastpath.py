"""The fast path's parser agrees with an HTTP parser, and each request gets exactly one result."""

from typing import Any, cast

import httptools
import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvorum.errors import OutcomeUnknown
from kvorum.mvcc.types import Status
from kvorum.node.service import KvService
from kvorum.rest.fastpath import (
    HEAD_BYTES_MAX,
    HEADS_MAX,
    Connection,
    FastRequest,
    RequestParser,
    prepare_request,
)
from kvorum.rest.types import ParsedHead, ParsedRequest
from kvorum.rest.urls import KEY_ROUTE
from tests.support.node.fakes import STAMP, Bench, batch, entry, outcome, put_command
from tests.support.rest.fake_service import OPTIONS

# --- The parser -----------------------------------------------------------------------

HOST = b"Host: k\r\n"
CURL = b"Host: localhost:8081\r\nUser-Agent: curl/8.5.0\r\nAccept: */*\r\n"
BODY = b'{"value":1}'
LENGTH = b"Content-Length: 11\r\n"
JSON = b"Content-Type: application/json\r\n"


def request(
    head: bytes, *, body: bytes = b"", method: bytes = b"PUT", target: bytes = b"/key/colour"
) -> bytes:
    return b"%s %s HTTP/1.1\r\n%s\r\n%s" % (method, target, head, body)


def of_key(
    method: str, key: bytes, body: bytes = b"", query: bytes = b"", **head: bytes
) -> ParsedRequest:
    return ParsedRequest(method, "/key/{key}", ParsedHead(len(body), **head), body, key, query)


@pytest.mark.parametrize(
    ("data", "expected"),
    [
        (request(HOST, method=b"GET"), of_key("GET", b"colour")),
        (request(CURL, method=b"GET"), of_key("GET", b"colour")),
        (request(HOST + LENGTH, body=BODY), of_key("PUT", b"colour", BODY)),
        (request(CURL + JSON + LENGTH, body=BODY), of_key("PUT", b"colour", BODY)),
        (
            request(HOST + b"connection:keep-alive\r\n" + LENGTH, body=BODY, method=b"POST"),
            of_key("POST", b"colour", BODY),
        ),
        (request(HOST, method=b"GET", target=b"/key/a//b/"), of_key("GET", b"a//b/")),
        (
            request(HOST, method=b"GET", target=b"/key/a%2F?x=1"),
            of_key("GET", b"a%2F", query=b"x=1"),
        ),
        (
            request(b"Idempotency-Key: a\r\n" + HOST + b'if-match:"1"\r\n' + LENGTH, body=BODY),
            of_key("PUT", b"colour", BODY, idempotency_key=b"a", if_match=b'"1"'),
        ),
        (
            request(HOST + b"Authorization: Bearer t\r\nIf-None-Match: *\r\n", method=b"GET"),
            of_key("GET", b"colour", authorization=b"Bearer t", if_none_match=b"*"),
        ),
        (
            request(
                HOST + b"X-Forwarded-For: ::1\r\nAccept: image/png\r\nVia: 1.1 a\r\n", method=b"GET"
            ),
            of_key("GET", b"colour", accept=b"image/png", is_forwarded=True),
        ),
        (request(HOST, method=b"DELETE"), of_key("DELETE", b"colour")),
        (request(HOST + LENGTH, body=BODY, method=b"PATCH"), of_key("PATCH", b"colour", BODY)),
        (
            request(HOST, method=b"GET", target=b"/key/colour?consistency=stale"),
            of_key("GET", b"colour", query=b"consistency=stale"),
        ),
        (
            request(HOST + LENGTH, body=BODY, method=b"POST", target=b"/txn"),
            ParsedRequest("POST", "/txn", ParsedHead(len(BODY)), BODY),
        ),
        (
            request(CURL + JSON + LENGTH, body=BODY, method=b"POST", target=b"/batch"),
            ParsedRequest("POST", "/batch", ParsedHead(len(BODY)), BODY),
        ),
        (
            request(HOST, method=b"GET", target=b"/keys"),
            ParsedRequest("GET", "/keys", ParsedHead(0), b""),
        ),
        (
            request(HOST, method=b"GET", target=b"/keys?"),
            ParsedRequest("GET", "/keys", ParsedHead(0), b""),
        ),
        (
            request(HOST, method=b"GET", target=b"/keys?prefix=a%2Fb/c&limit=3&reverse"),
            ParsedRequest(
                "GET", "/keys", ParsedHead(0), b"", query=b"prefix=a%2Fb/c&limit=3&reverse"
            ),
        ),
    ],
)
def test_simple_requests_parse_the_same_with_a_cached_head(
    data: bytes, expected: ParsedRequest
) -> None:
    requests = RequestParser()
    assert requests.parse(data) == expected
    assert requests.parse(data) == expected


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(request(HOST, method=b"HEAD"), id="another method"),
        pytest.param(request(HOST, method=b"GET", target=b"/leases"), id="another route"),
        pytest.param(request(HOST, method=b"GET", target=b"/keys/"), id="a slash at the end"),
        pytest.param(request(HOST, method=b"GET", target=b"/keys?a#b"), id="a fragment"),
        pytest.param(request(HOST, method=b"DELETE", target=b"/keys?all"), id="many deletions"),
        pytest.param(request(HOST, method=b"PUT", target=b"/txn"), id="a method that is not there"),
        pytest.param(request(HOST, method=b"POST", target=b"/txn?a=1"), id="a query for nothing"),
        pytest.param(request(HOST, method=b"POST", target=b"/txns"), id="a longer route"),
        pytest.param(request(HOST, method=b"GET", target=b"/key/"), id="no key"),
        pytest.param(request(HOST, method=b"GET", target="/key/é".encode()), id="not ASCII"),
        pytest.param(request(HOST, method=b"GET").replace(b"/1.1", b"/1.0"), id="HTTP/1.0"),
        pytest.param(request(HOST + LENGTH, body=BODY[:-1]), id="half a body"),
        pytest.param(request(HOST + LENGTH, body=BODY + b"G"), id="another request behind it"),
        pytest.param(request(HOST + LENGTH * 2, body=BODY), id="a header twice"),
        pytest.param(request(HOST + b"Content-Length: +11\r\n", body=BODY), id="a strange length"),
        pytest.param(request(LENGTH, body=BODY), id="no host"),
        pytest.param(request(b"", method=b"GET"), id="no headers"),
        pytest.param(request(HOST + b"Transfer-Encoding: chunked\r\n"), id="chunks"),
        pytest.param(request(HOST + b"Expect: 100-continue\r\n" + LENGTH, body=BODY), id="expects"),
        pytest.param(request(HOST + b"Connection: close\r\n", method=b"GET"), id="the last"),
        pytest.param(request(HOST + b"Upgrade: h2c\r\n", method=b"GET"), id="an upgrade"),
        pytest.param(request(HOST + b"Idempotency-Key: a\r\n" * 2), id="two ids"),
        pytest.param(request(HOST + b"Idempotency-Key: a \r\n"), id="a padded id"),
        pytest.param(request(HOST + b"Idempotency-Key:\r\n"), id="an empty id"),
        pytest.param(request(b"Host: k\nIf-Match: *\r\n"), id="a condition after a bare line feed"),
        pytest.param(request(HOST + b"Prefer: respond-async\r\n", method=b"GET"), id="a wish"),
        pytest.param(request(HOST + b"Traceparent: 00\r\n" * 2, method=b"GET"), id="two traces"),
        pytest.param(request(HOST + b"What: ever\r\n", method=b"GET"), id="who knows"),
        pytest.param(request(HOST + b" folded: 1\r\n", method=b"GET"), id="a folded line"),
        pytest.param(request(HOST + b"Pragma : x\r\n", method=b"GET"), id="blank before the colon"),
        pytest.param(request(HOST + b"Pragma: a\x00b\r\n", method=b"GET"), id="a NUL"),
        pytest.param(request(HOST, method=b"GET").replace(b"\r\n", b"\n"), id="bare line feeds"),
        pytest.param(
            request(HOST + b"Pragma: %s\r\n" % (b"x" * HEAD_BYTES_MAX), method=b"GET"),
            id="a long head",
        ),
        pytest.param(request(HOST, method=b"GET")[:-2], id="half a head"),
        pytest.param(b"", id="nothing"),
    ],
)
def test_unusual_requests_are_declined(data: bytes) -> None:
    requests = RequestParser()
    assert requests.parse(data) is None
    assert requests.parse(data) is None


def test_a_trace_context_is_ignored_without_tracing() -> None:
    data = request(HOST + b"Traceparent: 00\r\n", method=b"GET")
    assert RequestParser(is_tracing=False).parse(data) == of_key("GET", b"colour")


def test_trace_contexts_are_extracted_and_do_not_fill_the_cache() -> None:
    requests = RequestParser()
    for number in range(3):
        head = HOST + b"Traceparent: %d\r\ntracestate: a=1\r\n" % number
        parsed = requests.parse(request(head, method=b"GET"))
        assert parsed is not None
        assert (parsed.head.traceparent, parsed.head.tracestate) == (str(number), "a=1")
    assert len(requests._heads) == 1


@pytest.mark.parametrize(
    "request_id", [b"b", b"b c", b"b ", b"", b"b\nIf-Match: *", b"b\r\nidempotency-key: c", b"\xff"]
)
@pytest.mark.parametrize(
    "others", [b"", b"x-kvorum-after-index: 7\r\n", b"authorization: Bearer t\r\nif-match: *\r\n"]
)
def test_an_earlier_request_id_does_not_affect_the_next(request_id: bytes, others: bytes) -> None:
    first, second = (
        request(HOST + b"idempotency-key: %s\r\n" % each + others + LENGTH, body=BODY)
        for each in (b"a", request_id)
    )
    requests = RequestParser()
    assert requests.parse(first) is not None
    assert requests.parse(second) == RequestParser().parse(second)


@pytest.mark.parametrize(("credentials", "cached"), [(b"Bearer t", 1), (b"Basic c2VjcmV0", 0)])
def test_writes_share_a_cached_head_unless_it_has_a_password(
    credentials: bytes, cached: int
) -> None:
    requests = RequestParser()
    for number in range(3):
        head = HOST + b"authorization: %s\r\nidempotency-key: %d\r\n" % (credentials, number)
        parsed = requests.parse(request(head))
        assert parsed is not None
        assert parsed.head.authorization == credentials
        assert parsed.head.idempotency_key == b"%d" % number
    assert (len(requests._heads), len(requests._write_heads)) == (1, cached)


def test_more_heads_than_are_remembered_do_no_harm() -> None:
    requests = RequestParser()
    for number in range(2 * HEADS_MAX + 1):
        head = HOST + b"User-Agent: %d\r\n" % number
        assert requests.parse(request(head, method=b"GET")) is not None
        assert requests.parse(request(head + b"idempotency-key: a\r\n")) is not None
    assert max(len(requests._heads), len(requests._write_heads)) <= HEADS_MAX


class _Seen:
    """Callbacks that record what the regular HTTP parser finds in a request."""

    def __init__(self) -> None:
        self.url = self.body = b""
        self.headers: dict[bytes, bytes] = {}
        self.complete = 0

    def on_url(self, url: bytes) -> None:
        self.url += url

    def on_header(self, name: bytes, value: bytes) -> None:
        assert name.lower() not in self.headers
        self.headers[name.lower()] = value

    def on_body(self, body: bytes) -> None:
        self.body += body

    def on_message_complete(self) -> None:
        self.complete += 1


_LINES = st.sampled_from(
    [
        *(b"Host: k", b"host:k", b"Host:", b"Content-Length: 3", b"Content-Length: 0"),
        *(
            b"content-length: 3 ",
            b"Content-Length: 03",
            b"Accept: */*",
            b"Accept: application/json",
        ),
        *(b"Accept:*/*, */*", b"Connection: keep-alive", b"Connection: close", b"Pragma:  no"),
        *(b"Transfer-Encoding: chunked", b"Cache-Control: a b"),
        *(b"Idempotency-Key: a", b"idempotency-key:b c", b"If-Match: *", b"If-Match: * "),
        b"idempotency-key: d",
        *(b"Content-Type: application/json", b"Content-Type: text/plain", b"User-Agent: a:b: c"),
    ]
)
_STARTS = st.sampled_from(
    [
        *(b"GET /key/a", b"PUT /key/a/b", b"POST /key/a;b=c", b"GET /key/a#b", b"GET //key/a"),
        *(b"PUT /key/a?b", b"get /key/a", b"GET  /key/a", b"GET /key/..", b"GET /key/a b"),
        *(b"GET /key/a?consistency=stale", b"DELETE /key/a", b"PATCH /key/a", b"PATCHED /key/a"),
        *(b"GET /keys", b"GET /keys?", b"GET /keys?prefix=%61&limit=1", b"GET /keys?a#b"),
        *(b"POST /txn", b"POST /batch", b"POST /txn?a", b"POST //txn", b"POST /txn/"),
    ]
)
_ENDS = st.sampled_from([b" HTTP/1.1", b" HTTP/1.0", b" HTTP/1.1 ", b"", b" HTTP/11"])
_BODIES = st.sampled_from([b"", b"abc", b"ab", b"abcd", b"\r\n\r\n"])
_BREAKS = st.sampled_from([b"\r\n", b"\r\n", b"\r\n", b"\n"])


@given(_STARTS, _ENDS, st.lists(_LINES, max_size=4), _BREAKS, _BODIES)
def test_the_fast_path_parser_agrees_with_httptools(
    start: bytes, end: bytes, lines: list[bytes], line_break: bytes, body: bytes
) -> None:
    data = line_break.join((start + end, *lines, b"", body))
    plain = RequestParser().parse(data)
    if plain is None:
        return
    seen = _Seen()
    parser: Any = httptools.HttpRequestParser(seen)
    parser.feed_data(data)
    assert seen.complete == 1
    assert parser.should_keep_alive()
    assert parser.get_http_version() == "1.1"
    path = plain.route.encode().replace(b"{key}", plain.key)
    url: Any = httptools.parse_url(seen.url)
    assert (parser.get_method().decode(), url.path, seen.body) == (plain.method, path, plain.body)
    assert (url.query or b"", url.fragment) == (plain.query, None)
    variable = {b"idempotency-key": plain.head.idempotency_key, b"if-match": plain.head.if_match}
    allowed = {b"host", b"content-length", b"accept", b"connection", b"pragma", b"cache-control"}
    assert seen.headers.keys() <= allowed | {b"user-agent", b"content-type", *variable}
    assert {name: seen.headers.get(name, b"") for name in variable} == variable


def test_the_generated_requests_can_reach_the_fast_path() -> None:
    assert RequestParser().parse(
        b"PUT /key/a/b HTTP/1.1\r\nHost: k\r\nContent-Length: 3\r\n\r\nabc"
    )


# --- Waiters --------------------------------------------------------------------------


class SilentService:
    """A service that accepts a write and lets the test complete it."""

    expires_in_s = 0

    def new_request_id(self) -> str:
        return "r"

    def submit(self, *_: object, **__: object) -> None:
        pass


def waiting_at(answers: list[FastRequest]) -> FastRequest:
    request = prepare_request(
        ParsedRequest("PUT", KEY_ROUTE, ParsedHead(11), b'{"value":1}', b"k"), OPTIONS
    )
    assert request is not None
    connection = cast("Connection", cast("Any", None))
    request.start(cast("KvService", SilentService()), connection, answers.append)
    return request


def queue(bench: Bench, waiting: FastRequest) -> None:
    bench.proposals.submit("r", put_command("r"), waiting)
    bench.proposals.take_batches(STAMP)


async def test_a_completed_write_is_not_failed_by_its_timeout() -> None:
    bench, responses = Bench(), list[FastRequest]()
    waiting = waiting_at(responses)
    queue(bench, waiting)
    bench.proposals.on_applied(entry(1, 2, batch("r")), [outcome("r")])
    bench.clock.advance(2 * bench.options.request_timeout_s)
    bench.proposals.expire()
    assert responses == [waiting]
    assert waiting.result == outcome("r")
    assert waiting.error is None


async def test_a_timed_out_write_is_reported_as_unknown_once() -> None:
    bench, responses = Bench(), list[FastRequest]()
    waiting = waiting_at(responses)
    queue(bench, waiting)
    for _ in range(2):
        bench.clock.advance(2 * bench.options.request_timeout_s)
        bench.proposals.expire()
    bench.proposals.on_applied(entry(1, 2, batch("r")), [outcome("r")])
    assert responses == [waiting]
    assert isinstance(waiting.error, OutcomeUnknown)


async def test_a_rejected_write_completes_with_its_outcome() -> None:
    responses: list[FastRequest] = []
    waiting = waiting_at(responses)
    assert not waiting.done()
    refused = outcome("r")
    refused = type(refused)("r", Status.FULL, "full", 1, 0)
    waiting.set_result(refused)
    assert waiting.done()
    assert responses[0].result is refused


async def test_two_writes_with_the_same_id_both_get_the_outcome() -> None:
    """Both get the outcome, as if they had chosen the same ID, and no pending bytes leak."""
    bench, responses = Bench(), list[FastRequest]()
    guessed = bench.submit("r", put_command("r"))
    waiting = waiting_at(responses)
    queue(bench, waiting)
    bench.proposals.on_applied(entry(1, 2, batch("r")), [outcome("r")])
    assert await guessed == outcome("r")
    assert responses == [waiting]
    assert bench.proposals.writes.size_bytes == 0
