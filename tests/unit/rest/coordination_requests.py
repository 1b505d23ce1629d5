"""Requests for leases, locks and elections, which the fast path serves or declines."""

from kvorum.errors import NoLeader, OutcomeUnknown
from kvorum.mvcc.commands import LeaseGrant, Put
from tests.support.rest.asgi import JSON
from tests.support.rest.fake_service import FakeService
from tests.unit.rest.key_requests import Case, failing


def _held(service: FakeService) -> None:
    """Let the lease ``w`` hold the lock ``n``."""
    service.append(LeaseGrant("grant", "w", 10_000))
    service.append(Put("queue", b"_locks/n/w", b"null", lease="w"))


_NEW = b'{"ttlSeconds":10}'
_WITH_ID = (JSON, (b"idempotency-key", b"mine"))
_USED_ID = (JSON, (b"idempotency-key", b"grant"))

PLAIN = (
    Case("POST", b"/leases", 201, _NEW),
    Case("POST", b"/leases", 201, b'{"ttlSeconds":10,"id":"w"}', _USED_ID, _held),
    Case("POST", b"/leases", 409, b'{"ttlSeconds":10,"id":"w"}', prepare=_held),
    Case("POST", b"/leases", 400, b'{"ttlSeconds":0}'),
    Case("POST", b"/leases/w/keepalive", 200, b"{}", _WITH_ID, _held),
    Case("POST", b"/leases/w/keepalive", 404),
    Case("POST", b"/leases/w/keepalive", 503, prepare=failing(NoLeader("none"))),
    Case("DELETE", b"/leases/w", 200, prepare=_held),
    Case("DELETE", b"/leases/w", 200, headers=((b"x-kvorum-message", b"why"),), prepare=_held),
    Case("DELETE", b"/leases/w", 404),
    Case("DELETE", b"/leases/..", 404),
    Case("DELETE", b"/leases/" + b"w" * 65, 400),
    Case("POST", b"/locks/n", 200, _NEW),
    Case("POST", b"/locks/a%2Fb%C3%BC", 200, _NEW, _WITH_ID),
    Case("POST", b"/locks/observe", 200, _NEW),
    Case("POST", b"/locks/n", 200, b'{"lease":"w","waitSeconds":10}', prepare=_held),
    Case("POST", b"/locks/n", 200, b'{"ttlSeconds":10,"waitSeconds":0.1}', prepare=_held),
    Case("POST", b"/locks/n", 409, b'{"ttlSeconds":10,"queue":false}', prepare=_held),
    Case("POST", b"/locks/n", 404, b'{"lease":"w"}'),
    Case("POST", b"/locks/n", 400, b"{}"),
    Case("POST", b"/locks/" + b"n" * 257, 413, _NEW),
    Case("POST", b"/locks/n", 504, _NEW, _WITH_ID, failing(OutcomeUnknown("late", request_id="x"))),
    Case("POST", b"/elections/n", 200, b'{"lease":"w","value":[1, 2]}', prepare=_held),
    Case("DELETE", b"/locks/n?lease=w", 200, prepare=_held),
    Case("DELETE", b"/elections/n?lease=w", 200, prepare=_held),
)

SPECIAL = (
    Case("POST", b"/leases", 400, b'{"ttlSecond":10}'),
    Case("POST", b"/leases?id=w", 400, _NEW),
    Case("POST", b"/leases/w", 405),
    Case("DELETE", b"/leases", 405),
    Case("DELETE", b"/leases/w/keepalive", 405),
    Case("DELETE", b"/leases/w", 400, headers=((b"if-match", b'"1"'),), prepare=_held),
    Case("DELETE", b"/leases/w", 400, headers=((b"x-kvorum-changeset", b"x"),), prepare=_held),
    Case("POST", b"/locks/n?lease=w", 400, _NEW),
    Case("POST", b"/locks/%FF", 400, _NEW),
    Case("POST", b"/locks/a/b", 200, _NEW),
    Case("POST", b"/locks/n", 400),
    Case("DELETE", b"/locks/n", 400),
)
