"""Who sent a request, and the service that does what they may do.

Both travel with the request, in its scope: what answers it gets no other service.
"""

from typing import Final, cast

from msgspec.structs import replace

from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import Guard
from kvorum.node.service import KvService
from kvorum.node.status import Leadership
from kvorum.rest.http.asgi import HTTPScope
from kvorum.rest.http.login_cookie import token_of
from kvorum.rest.http.paths import shown_path
from kvorum.rest.http.problems import Context

ORIGIN: Final = "kvorum.origin"
"""In a scope's state: the caller as the connection knows it, without ``Authorization``."""
_SERVICE: Final = "kvorum.service"
_UNTOLD: Final = Leadership(False, "")


def caller_of(scope: HTTPScope, guard: Guard) -> Caller:
    """Two headers ``Authorization`` make one that nobody knows."""
    sent = [value for name, value in scope["headers"] if name == b"authorization"]
    if not sent and (token := token_of(scope, guard.cluster_id)):
        sent = [b"Bearer " + token]
    origin = cast("Caller | None", scope["state"].get(ORIGIN))
    if origin is None:
        client = scope["client"]
        origin = Caller(address=client[0] if client else "")
    return replace(origin, authorization=b", ".join(sent)) if sent else origin


def serve_with(scope: HTTPScope, service: KvService) -> None:
    """From now on the request is answered with that."""
    scope["state"][_SERVICE] = service


def service_of(scope: HTTPScope, guard: Guard) -> KvService:
    """That of strangers if nobody asked the guard."""
    return cast("KvService", scope["state"].get(_SERVICE, guard.open))


def context_of(scope: HTTPScope, guard: Guard, request_id: str = "") -> Context:
    """What a problem says of the request; who leads is told to those who are served."""
    service = service_of(scope, guard)
    is_stranger = service is guard.open and not guard.serves_strangers
    leadership = _UNTOLD if is_stranger else service.leadership()
    return Context(shown_path(scope["raw_path"]), leadership, request_id)
