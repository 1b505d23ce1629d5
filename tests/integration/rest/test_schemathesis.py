"""A real node responds as the OpenAPI document specifies, to valid and invalid requests.

The requests are generated from the document and are the same in every run. Every response must have
a documented status, headers and body. None may be a 5xx, because the node is healthy. Endless
streams are opened, read briefly and closed.
"""

import re
from collections.abc import Iterator
from typing import Any

import httpx
import pytest
import requests
import schemathesis
from hypothesis import HealthCheck, settings
from schemathesis import Case, GenerationMode
from schemathesis.checks import not_a_server_error
from schemathesis.config import (
    ChecksConfig,
    CoveragePhaseConfig,
    ExamplesPhaseConfig,
    GenerationConfig,
    PhasesConfig,
    ProjectConfig,
    ProjectsConfig,
    SchemathesisConfig,
)
from schemathesis.config._checks import NegativeDataRejectionConfig
from schemathesis.specs.openapi.checks import (
    content_type_conformance,
    negative_data_rejection,
    response_headers_conformance,
    response_schema_conformance,
    status_code_conformance,
)

from kvorum.rest.app import openapi_document
from tests.support.processes.nodes import NodeProcess

pytest_plugins = ["schemathesis.pytest.plugin"]

EXAMPLES = 15
WAIT_S_MAX = 0.02
STREAMS = ["watchKeys", "observeElection"]
IN_CI = [
    "getKey",
    "putKey",
    "compareAndSetKey",
    "listKeys",
    "keyHistory",
    "txn",
    "grantLease",
    "acquireLock",
    "proclaim",
    "login",
    "addRole",
    "createToken",
    "clusterStatus",
    "transferLeadership",
    "setRetention",
    "readyz",
]
"""Operations from each group of routes. ``tests/unit/rest/test_openapi.py`` covers all of them."""
REFUSALS = ["4xx"]  # For invalid requests. A mutated path may get a 404.
_REQUEST_ID = re.compile(r"[!-~]{1,90}")

_generation = GenerationConfig(
    modes=[GenerationMode.POSITIVE, GenerationMode.NEGATIVE],
    max_examples=EXAMPLES,
    deterministic=True,
    allow_extra_parameters=False,  # The key routes ignore unknown parameters.
    database="none",
)
_project = ProjectConfig(
    generation=_generation,
    checks=ChecksConfig(
        negative_data_rejection=NegativeDataRejectionConfig(expected_statuses=REFUSALS)
    ),
    request_timeout=20,
    max_stream_events=1,
    phases=PhasesConfig(
        examples=ExamplesPhaseConfig(enabled=True),
        coverage=CoveragePhaseConfig(enabled=True),
    ),
)
schema = schemathesis.openapi.from_dict(
    openapi_document(),
    config=SchemathesisConfig(projects=ProjectsConfig(default=_project)),
)
type AnyCase = Case[Any]
CHECKS = [
    not_a_server_error,
    status_code_conformance,
    content_type_conformance,
    response_schema_conformance,
    response_headers_conformance,
    negative_data_rejection,
]


@schema.hook
def map_body(_context: Any, body: Any) -> Any:
    """Cap ``waitSeconds``, because the documented maximum would make the tests too slow."""
    wait = body.get("waitSeconds") if isinstance(body, dict) else None
    if isinstance(wait, int | float) and WAIT_S_MAX < wait <= 60:
        return body | {"waitSeconds": WAIT_S_MAX}
    return body


@schema.hook
def map_headers(context: Any, headers: Any) -> Any:
    """Prefix request IDs with the operation, so that operations do not share cached outcomes."""
    name = "Idempotency-Key"
    if headers and _REQUEST_ID.fullmatch(str(headers.get(name, ""))) and '"' not in headers[name]:
        operation = context.operation.definition.raw["operationId"]
        headers[name] = f"{operation}.{headers[name]}"
    return headers


@pytest.fixture(scope="module")
def base_url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    node = NodeProcess(tmp_path_factory.mktemp("node"))
    try:
        # The timeouts of other tests are so short that a stall on a busy host loses the leader.
        # A quota would reject the largest budget of a retention with 507.
        node.start(MIN_ELECTION_TIMEOUT_MS="500", MAX_ELECTION_TIMEOUT_MS="700", QUOTA_BYTES="0")
        yield f"http://{node.environ['REST_ADDRESS']}"
        assert node.stop() == 0
        assert "Traceback" not in node.log
    finally:
        node.close()


@pytest.fixture(scope="module")
def session() -> Iterator[requests.Session]:
    with requests.Session() as session:
        yield session


@pytest.fixture
def furnished(base_url: str) -> None:
    """Create the lease, lock, election and key that the OpenAPI examples refer to."""
    with httpx.Client(base_url=base_url) as client:
        client.post("/leases", json={"ttlSeconds": 3600, "id": "worker-7"})
        for path in ("/locks/reports", "/elections/scheduler"):
            client.post(path, json={"lease": "worker-7"}).raise_for_status()
        client.put("/key/colour", json={"value": {"colour": "green"}}).raise_for_status()


in_ci = schema.include(operation_id=IN_CI)
others = schema.exclude(operation_id=[*IN_CI, *STREAMS])
streamed = schema.include(operation_id=STREAMS)
bounded = settings(
    max_examples=EXAMPLES,
    derandomize=True,
    deadline=None,
    suppress_health_check=list(HealthCheck),  # fixtures are meant for all examples
)


@in_ci.parametrize()
@bounded
@pytest.mark.usefixtures("furnished")
def test_responses_match_the_openapi_document(
    case: AnyCase, base_url: str, session: requests.Session
) -> None:
    case.call_and_validate(base_url=base_url, session=session, checks=CHECKS)


@pytest.mark.long
@others.parametrize()
@bounded
@pytest.mark.usefixtures("furnished")
def test_the_other_responses_match_the_openapi_document(
    case: AnyCase, base_url: str, session: requests.Session
) -> None:
    case.call_and_validate(base_url=base_url, session=session, checks=CHECKS)


def test_the_sampled_operations_exist() -> None:
    found = [each.ok().definition.raw["operationId"] for each in in_ci.get_all_operations()]
    assert sorted(found) == sorted(IN_CI)


@streamed.parametrize()
@bounded
@pytest.mark.usefixtures("furnished")
def test_streams_start_with_the_documented_event(case: AnyCase, base_url: str) -> None:
    """The response is an endless stream, so only its first event is read."""
    response = case.call_and_validate(base_url=base_url, checks=CHECKS)
    if response.status_code == 200:
        assert re.match(rb"retry: \d+\n(id: \d+\n)?event: (opened|leader)\n", response.content)
