"""The log of slow and large requests omits the files of kvorum's own pages."""

import logging

import pytest
from prometheus_client import CollectorRegistry

from kvorum.rest.app import create_app
from tests.support.rest.asgi import call
from tests.support.rest.fake_auth import auth_disabled
from tests.support.rest.fake_service import OPTIONS, FakeService


async def test_only_api_requests_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    app = create_app(
        auth_disabled(FakeService(slow_request_bytes=1)), OPTIONS, registry=CollectorRegistry()
    )
    with caplog.at_level(logging.INFO, "kvorum.requests"):
        for path in (
            b"/swagger/index.html",
            b"/swagger/swagger-ui-bundle.js",
            b"/console/",
            b"/keys",
        ):
            assert (await call(app, "GET", path)).status == 200
    assert [vars(record)["operation"] for record in caplog.records] == ["GET /keys"]
