"""Where callers are told apart: before any route, so strangers do not learn which there are."""

from typing import Final

from msgspec.structs import replace

from kvorum.errors import InvalidRequest, Rejected, Unauthenticated
from kvorum.node.auth.login import Caller
from kvorum.node.authenticator import Guard
from kvorum.node.service import KvService
from kvorum.rest.http.answer import Answer
from kvorum.rest.http.asgi import HTTPScope
from kvorum.rest.http.callers import caller_of, context_of, serve_with
from kvorum.rest.http.problems import problem_of

READYZ: Final = "/readyz"
OPEN_PATHS: Final = frozenset({"/livez", READYZ, "/auth/login"})
"""Everybody is answered here, whatever they send along."""
METRICS: Final = "/metrics"
"""Open until a new cluster has users: else nobody would hear that it does not form."""
CONSOLE: Final = "/console/"
"""Its files hold nothing of the cluster, and people sign in there."""


async def at_door(scope: HTTPScope, guard: Guard) -> Answer | None:
    """An answer if the request goes no further: 401, 429, or 503 if nobody can tell now."""
    path = scope["path"].rstrip("/")
    if _is_open(path, guard):
        serve_with(scope, await _visitors(scope, guard) if path == READYZ else guard.open)
        return None
    caller = caller_of(scope, guard)
    is_renewal = path.startswith("/leases/") and path.endswith("/keepalive")
    try:
        service = guard.known(caller) or await guard.service_for(caller, is_patient=is_renewal)
    except (InvalidRequest, Rejected) as error:
        answer = problem_of(error, context_of(scope, guard))
        return _with_basic(answer, scope) if isinstance(error, Unauthenticated) else answer
    serve_with(scope, service)
    return None


def _is_open(path: str, guard: Guard) -> bool:
    if path in OPEN_PATHS or f"{path}/".startswith(CONSOLE):
        return True
    return path == METRICS and guard.awaits_users


async def _visitors(scope: HTTPScope, guard: Guard) -> KvService:
    """A probe needs no credentials, and wrong ones do not make a node unready."""
    caller = caller_of(scope, guard)
    if caller == Caller(address=caller.address):
        return guard.open
    try:
        return await guard.service_for(caller)
    except (InvalidRequest, Rejected):
        return guard.open


def _with_basic(answer: Answer, scope: HTTPScope) -> Answer:
    """Also offers Basic, unless a page's script asks: its browser would open a dialog."""
    if _is_script(dict(scope["headers"])):
        return answer
    challenge = b'Bearer, Basic realm="kvorum", charset="UTF-8"'
    return replace(answer, headers=((b"www-authenticate", challenge),))


def _is_script(headers: dict[bytes, bytes]) -> bool:
    """Browsers tell the mode only where they trust the connection."""
    mode = headers.get(b"sec-fetch-mode")
    if mode is not None:
        return mode != b"navigate"
    is_browser = headers.get(b"user-agent", b"").startswith(b"Mozilla/")
    return is_browser and b"text/html" not in headers.get(b"accept", b"")
