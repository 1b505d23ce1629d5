"""An answer that repeats an earlier outcome says that it does."""

import pytest
from litestar.types import ASGIApp

from kvorum.mvcc.state_machine import StateMachine
from kvorum.rest.api import openapi_document
from tests.unit.node.fakes import batch
from tests.unit.rest.asgi import JSON, Reply, call
from tests.unit.rest.routes import resolved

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
async def test_only_the_repetition_says_so(app: ASGIApp, write: tuple[str, bytes, bytes]) -> None:
    await call(app, "POST", b"/leases", headers=[JSON], body=b'{"ttlSeconds":60,"id":"worker-7"}')
    first, again = await send(app, *write), await send(app, *write)
    assert b"idempotent-replayed" not in first.headers
    assert again == Reply(
        first.status, first.headers | {b"idempotent-replayed": b"true"}, first.body
    )


@pytest.mark.parametrize("write", WRITES, ids=lambda write: f"{write[0]} {write[1].decode()}")
async def test_the_document_says_so_too(app: ASGIApp, write: tuple[str, bytes, bytes]) -> None:
    method, target, _ = write
    await send(app, *write)
    status = (await send(app, *write)).status
    path = target.decode().partition("?")[0]
    path = path.replace("/key/a", "/key/{key}").replace("worker-7", "{id}")
    responses = openapi_document()["paths"][path][method.lower()]["responses"]
    assert "Idempotent-Replayed" in resolved(responses[str(status)])["headers"]


async def test_another_write_under_the_same_id_is_told(app: ASGIApp) -> None:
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
        assert "Idempotency-Key job-7" in reply.json["detail"]


def test_a_duplicate_in_the_log_is_marked_as_repeated() -> None:
    machine = StateMachine()
    first = machine.apply(1, batch("job-7"))
    again = machine.apply(2, batch("job-7"))
    assert again == first
    assert type(again[0]) is not type(first[0])
