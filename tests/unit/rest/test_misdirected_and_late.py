"""Requests for another cluster, and late attempts, have no effect on either request path."""

import json

import pytest

from tests.support.net.http1_wire import connected
from tests.support.rest.connections import fast_path, framework_app
from tests.support.rest.fake_service import FakeService
from tests.support.wait import soon

WRITES = [
    ("PUT /key/k", {"value": 1}),
    ("PATCH /key/k", {"oldValue": 0, "newValue": 1}),
    ("DELETE /key/k", None),
    ("POST /increment/k", None),
    ("POST /txn", {"then": [{"put": {"key": "k", "value": 1}}]}),
    ("POST /batch", {"operations": [{"put": {"key": "k", "value": 1}}]}),
    ("DELETE /keys?prefix=k", None),
    ("POST /leases", {"ttlSeconds": 10_000}),
    ("POST /locks/l", {"ttlSeconds": 10_000}),
]


class FrontEnd:
    def __init__(self, *, is_fast: bool) -> None:
        self.service = FakeService()
        self.fast_path = fast_path(self.service)
        self._is_fast = is_fast

    async def send(
        self, line: str, body: object = None, **headers: object
    ) -> tuple[int, dict[str, str]]:
        """Return the status and headers of the response."""
        content = "" if body is None else json.dumps(body)
        fields = {"host": "k", "content_length": len(content), **headers}
        head = "".join(f"{name.replace('_', '-')}: {value}\r\n" for name, value in fields.items())
        protocol, transport = connected(
            framework_app(self.service), self.fast_path if self._is_fast else None
        )
        protocol.data_received(f"{line} HTTP/1.1\r\n{head}\r\n{content}".encode())
        await soon(lambda: protocol.cycle.response_complete)
        protocol.connection_lost(None)
        status, *lines = bytes(transport.written).partition(b"\r\n\r\n")[0].decode().split("\r\n")
        return int(status.split()[1]), dict(each.split(": ", 1) for each in lines)

    def evict_outcomes(self) -> None:
        self.service.pass_time(3601)


@pytest.fixture(params=[True, False], ids=["fast path", "framework"])
async def node(request: pytest.FixtureRequest) -> FrontEnd:
    node = FrontEnd(is_fast=request.param)
    await node.send("PUT /key/k", {"value": 0})
    return node


@pytest.mark.parametrize(("line", "body"), [*WRITES, ("GET /key/k", None), ("GET /watch", None)])
async def test_a_request_for_another_cluster_gets_421(
    node: FrontEnd, line: str, body: object
) -> None:
    before = node.service.machine.applied_index
    status, headers = await node.send(line, body, x_kvorum_cluster="other:cluster")
    assert (status, node.service.machine.applied_index) == (421, before)
    status, _ = await node.send("GET /key/k", x_kvorum_cluster=headers["kvorum-cluster"])
    assert status == 200


async def test_both_headers_keep_a_request_on_the_fast_path() -> None:
    node = FrontEnd(is_fast=True)
    tag = (await node.send("PUT /key/k", {"value": 0}))[1]["kvorum-cluster"]
    headers = {"x_kvorum_cluster": tag, "x_kvorum_after_index": 0, "idempotency_key": "id"}
    assert (await node.send("PUT /key/k", {"value": 1}, **headers))[0] == 200
    assert node.fast_path.taken == 2


@pytest.mark.parametrize(("line", "body"), WRITES)
async def test_a_late_attempt_is_not_applied_again(node: FrontEnd, line: str, body: object) -> None:
    attempt = {"idempotency_key": "id", "x_kvorum_after_index": 0}
    assert (await node.send(line, body, **attempt))[0] in (200, 201)
    node.evict_outcomes()
    before = node.service.machine.applied_index
    status, headers = await node.send(line, body, **attempt)
    assert (status, node.service.machine.applied_index) == (412, before)
    assert headers["kvorum-index"] == str(before)


async def test_a_retained_outcome_is_replayed_whatever_the_index(node: FrontEnd) -> None:
    """A newer index would postdate the outcome, and so not protect against a late duplicate."""
    node.evict_outcomes()
    write = ("PUT /key/k", {"value": 1})
    _, headers = await node.send(*write, idempotency_key="id", x_kvorum_after_index=0)
    index = headers["kvorum-index"]
    assert (await node.send(*write, idempotency_key="id", x_kvorum_after_index=index))[0] == 200
    status, headers = await node.send(*write, idempotency_key="id", x_kvorum_after_index=0)
    assert (status, headers["idempotent-replayed"]) == (200, "true")
    assert (await node.send(*write, idempotency_key="undated"))[0] == 200


@pytest.mark.parametrize("index", ["-1", "1.5", "x", "9" * 30])
async def test_an_invalid_index_gets_400(node: FrontEnd, index: str) -> None:
    attempt = {"idempotency_key": "id", "x_kvorum_after_index": index}
    assert (await node.send("PUT /key/k", {"value": 1}, **attempt))[0] == 400


@pytest.mark.parametrize("header", ["if_match", "if_none_match", "x_kvorum_after_index"])
async def test_an_empty_precondition_gets_400(node: FrontEnd, header: str) -> None:
    before = node.service.machine.applied_index
    status, _ = await node.send("PUT /key/k", {"value": 1}, idempotency_key="id", **{header: ""})
    assert (status, node.service.machine.applied_index) == (400, before)
