"""How kvorum's errors are converted for a migration."""

import httpx
import pytest

from kvorum.client.errors import NotSignedIn
from kvorum.migration.etcd_store import Entry, Mark, WriteRejected
from kvorum.migration.kvorum_store import KvorumStore
from tests.support.client.scripted import key_page, make_client, problem_response


@pytest.mark.parametrize(
    ("response", "error"),
    [
        (problem_response(403, "permission-denied"), WriteRejected),  # It may concern only one key.
        (problem_response(401, "unauthenticated"), NotSignedIn),
    ],
)
async def test_a_failed_login_is_not_blamed_on_a_key(
    response: httpx.Response, error: type[Exception]
) -> None:
    async with make_client("async", lambda _request: response) as client:
        with pytest.raises(error):
            await KvorumStore(client, "").write([Entry(b"a", b"1")], Mark(b"_moves/x", b"", 0))


async def test_a_lease_may_be_granted_twice_at_once() -> None:
    """A restarted copy and the lease keepalive can both grant it."""

    def node(request: httpx.Request) -> httpx.Response:
        if request.url.path.endswith("/keepalive"):
            return problem_response(404, "lease-not-found")
        return problem_response(409, "conflict", "this lease id is taken")

    async with make_client("async", node) as client:
        assert await KvorumStore(client, "").hold("w", 60)


async def test_reading_the_revision_needs_only_permission_for_the_prefix() -> None:
    def node(request: httpx.Request) -> httpx.Response:
        if not request.url.params.get("start", "").startswith("app/"):
            return problem_response(403, "permission-denied")
        return key_page([], revision=7)

    async with make_client("async", node) as client:
        assert await KvorumStore(client, "app/").revision() == 7
