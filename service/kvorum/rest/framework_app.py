"""Every route but those that stream, on Litestar: :mod:`kvorum.rest.app` finds many without it."""

from litestar import Litestar
from prometheus_client import CollectorRegistry

from kvorum.node.authenticator import Guard
from kvorum.rest.claims.claim_api import ClaimApi
from kvorum.rest.cluster.maintenance import COMPACT_ROUTES
from kvorum.rest.cluster.member_api import MEMBER_ROUTES
from kvorum.rest.cluster.overview_api import OVERVIEW_ROUTES
from kvorum.rest.cluster.status_api import STATUS_ROUTES
from kvorum.rest.http.framework import error_handler, handlers
from kvorum.rest.http.request_handler import RequestHandler
from kvorum.rest.keys.key_api import KEY_ROUTES
from kvorum.rest.leases.lease_api import LEASE_ROUTES
from kvorum.rest.probes import probe_routes
from kvorum.rest.ranges.history_api import HISTORY_ROUTES
from kvorum.rest.ranges.range_api import RANGE_ROUTES
from kvorum.rest.request_outcome import COMMAND_ROUTES
from kvorum.rest.site.console import Console
from kvorum.rest.site.swagger_ui import site_routes
from kvorum.rest.txns.txn_api import TXN_ROUTES
from kvorum.rest.users.sign_in_api import SIGN_IN_ROUTES
from kvorum.rest.users.token_api import TOKEN_ROUTES
from kvorum.rest.users.user_api import USER_ROUTES


def framework_app(guard: Guard, requests: RequestHandler, registry: CollectorRegistry) -> Litestar:
    """``/key/{key}`` included: the hot path is only a short cut."""
    locks = ClaimApi(lambda service: service.locks, "/locks")
    elections = ClaimApi(lambda service: service.elections, "/elections")
    routes = (
        *KEY_ROUTES,
        *RANGE_ROUTES,
        *HISTORY_ROUTES,
        *TXN_ROUTES,
        *LEASE_ROUTES,
        *SIGN_IN_ROUTES,
        *USER_ROUTES,
        *TOKEN_ROUTES,
        *locks.lock_routes(),
        *elections.election_routes(),
        *STATUS_ROUTES,
        *OVERVIEW_ROUTES,
        *MEMBER_ROUTES,
        *COMPACT_ROUTES,
        *COMMAND_ROUTES,
        *probe_routes(guard, registry),
        *site_routes(),
        *Console().routes(),
    )
    return Litestar(
        route_handlers=handlers(requests, routes),
        exception_handlers={Exception: error_handler(guard)},
        openapi_config=None,
        logging_config=None,
    )
