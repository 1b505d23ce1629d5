"""The benchmark of event loop stalls sends every operation, and its probe sees a stall."""

import io
import json
import re
import threading
import time
from pathlib import Path

import pytest

from bench.stalls.operations import Rest, operations
from bench.stalls.probe import Probe
from bench.stalls.runner import FULL_COLLECTION, measure
from bench.stalls.state import sizes_at
from kvorum.etcd.api import METHODS
from kvorum.etcd.gateway import ROUTES as GATEWAY_ROUTES

SMALL = sizes_at(0, burst=2)
OPERATIONS = operations(SMALL, "127.0.0.1:1")
OPENAPI = json.loads((Path(__file__).parents[3] / "api/swagger.json").read_text())
ROUTES = {
    operation["operationId"]: (method.upper(), path)
    for path, methods in OPENAPI["paths"].items()
    for method, operation in methods.items()
}


def test_every_operation_is_measured() -> None:
    assert {operation.id for operation in OPERATIONS} == ROUTES.keys() | METHODS.keys()


def test_each_request_is_for_the_operation_that_it_names() -> None:
    for operation in OPERATIONS:
        request = operation.request(1)
        if isinstance(request, Rest) and request.port == "ETCD_ADDRESS":
            assert GATEWAY_ROUTES[request.target] == operation.id
        elif isinstance(request, Rest):
            method, path = ROUTES[operation.id]
            pattern = re.sub(r"\{\w+\}", "[^/]+", path.replace("{key}", ".+"))
            assert request.method == method, operation.name
            assert re.fullmatch(pattern, request.target.partition("?")[0]), operation.name
        else:
            METHODS[operation.id].request(**request)


def test_the_probe_records_cpu_time_and_not_waiting() -> None:
    output = io.StringIO()
    probe = Probe(output)
    probe.read()
    until_s = time.thread_time() + 0.05
    while time.thread_time() < until_s:
        pass
    threading.Event().wait(0.2)
    probe.read()
    assert 0.05 <= float(output.getvalue().split()[0]) < 0.2


@pytest.mark.system
async def test_a_few_operations_are_measured_on_real_nodes() -> None:
    stalls = [stall async for stall in measure(SMALL, {"getKey", "Unlock"})]
    assert [(stall.operation, stall.requests) for stall in stalls] == [
        ("getKey", 1),
        ("getKey", 2),
        ("Unlock", 1),
        ("Unlock", 2),
        ("Unlock (awaited)", 1),
    ]


@pytest.mark.long
@pytest.mark.timeout(600)
async def test_every_operation_gets_the_expected_responses() -> None:
    measured = {stall.operation async for stall in measure(SMALL)}
    assert measured == {FULL_COLLECTION, *(operation.name for operation in OPERATIONS)}
