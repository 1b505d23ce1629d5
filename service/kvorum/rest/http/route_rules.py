"""Which routes there are, by which methods, and which parameters their queries may have.

The one rule for all of them: what a route does not know is refused, since to ignore it would be to
do something else than was asked for. That holds for methods, parameters and preconditions.
"""

import re
from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

from kvorum.errors import InvalidRequest
from kvorum.node.authenticator import Guard
from kvorum.rest.http.answer import Answer
from kvorum.rest.http.asgi import HTTPScope
from kvorum.rest.http.callers import context_of
from kvorum.rest.http.headers import read_head
from kvorum.rest.http.paths import KEY_PREFIX, normal
from kvorum.rest.http.problems import problem_of
from kvorum.rest.http.query import Query
from kvorum.rest.http.request_errors import MethodNotAllowed
from kvorum.rest.http.route_labels import OTHER

Parameters = tuple[str, ...] | None
"""None: any. Probes, scrapers and browsers add some of their own."""

_SELECTION = ("key", "prefix", "start", "end")
_PAGE = ("after", "limit")
_PUT = ("lease", "ttlSeconds", "previous")
_WATCH = (
    *_SELECTION,
    "fromRevision",
    "previous",
    "types",
    "heartbeatSeconds",
    "bookmarks",
    "preview",
)
LIST_PARAMETERS = (
    *_SELECTION,
    *("limit", "cursor", "reverse", "keysOnly", "countOnly", "revision", "consistency"),
    *("offset", "delimiter", "contains", "preview"),
)
DELETE_PARAMETERS = (*_SELECTION, "limit", "all")

ROUTES: Final[Mapping[str, Mapping[str, Parameters]]] = MappingProxyType(
    {
        "/": {"GET": None},
        "/key/{key}": {
            "GET": ("consistency", "revision"),
            "POST": _PUT,
            "PUT": _PUT,
            "PATCH": ("previous",),
            "DELETE": ("previous",),
        },
        "/keys": {"GET": LIST_PARAMETERS, "DELETE": DELETE_PARAMETERS},
        "/history": {"GET": ("key", "before", "limit", "preview", "consistency")},
        "/txn": {"POST": ()},
        "/batch": {"POST": ()},
        "/watch": {"GET": _WATCH},
        "/leases": {"GET": _PAGE, "POST": ()},
        "/leases/{id}": {"GET": ("keys",), "DELETE": ()},
        "/leases/{id}/keepalive": {"POST": ()},
        "/locks": {"GET": _PAGE},
        "/locks/{name}": {"GET": ("limit",), "POST": (), "DELETE": ("lease",)},
        "/elections": {"GET": _PAGE},
        "/elections/{name}": {"GET": ("limit",), "POST": (), "PUT": (), "DELETE": ("lease",)},
        "/elections/{name}/observe": {"GET": ("heartbeatSeconds",)},
        "/auth/login": {"POST": ()},
        "/auth/logout": {"POST": ()},
        "/auth/me": {"GET": ()},
        "/auth/me/password": {"PUT": ()},
        "/auth/mode": {"GET": (), "PUT": ()},
        "/auth/users": {"GET": ()},
        "/auth/users/{name}": {"GET": (), "PUT": (), "PATCH": (), "DELETE": ()},
        "/auth/users/{name}/roles/{role}": {"PUT": (), "DELETE": ()},
        "/auth/roles": {"GET": ()},
        "/auth/roles/{name}": {"GET": (), "PUT": (), "DELETE": ()},
        "/auth/roles/{name}/permissions": {"POST": (), "DELETE": _SELECTION},
        "/auth/tokens": {"GET": ("user",), "POST": (), "DELETE": ("user", "all")},
        "/auth/tokens/{id}": {"DELETE": ()},
        "/auth/tokens/{id}/rotate": {"POST": ()},
        "/command/{id}": {"GET": ("consistency",)},
        "/cluster/info": {"GET": ()},
        "/cluster/status": {"GET": ()},
        "/cluster/log": {"GET": ("from", "limit")},
        "/cluster/members": {"GET": (), "POST": ()},
        "/cluster/members/{id}": {"DELETE": ()},
        "/cluster/members/{id}/drain": {"POST": ()},
        "/cluster/members/{id}/promote": {"POST": ()},
        "/cluster/transfer": {"POST": ()},
        "/compact": {"POST": ()},
        "/snapshot": {"GET": ("consistency",)},
        "/livez": {"GET": None},
        "/readyz": {"GET": None},
        "/metrics": {"GET": None},
        "/console": {"GET": None},
        "/console/{asset}": {"GET": None},
        "/swagger": {"GET": None},
        "/swagger/{asset}": {"GET": None},
    }
)
_TEMPLATES = tuple(
    (re.compile(re.sub(r"\{\w+\}", ".+", template)), template)  # names may hold slashes
    for template in sorted(ROUTES, key=len, reverse=True)  # actions before what they are about
    if "{" in template
)
_READING = ("GET", "HEAD")


def allowed(template: str) -> str:
    """The methods of a route, as ``Allow`` has them."""
    methods = list(ROUTES[template])
    if "GET" in methods:
        methods.insert(1, "HEAD")
    return ", ".join((*methods, "OPTIONS"))


def find_route(path: str) -> str | None:
    """The template of a path."""
    if path in ROUTES:
        return path
    path = normal(path)
    if path in ROUTES:
        return path
    return next((template for pattern, template in _TEMPLATES if pattern.fullmatch(path)), None)


def route_label(path: str) -> str:
    """For metrics and spans: a label must not take as many values as there are paths."""
    return find_route(path) or OTHER


def at_route(scope: HTTPScope, guard: Guard) -> Answer | None:
    """An answer if the request goes no further: to OPTIONS, and to what a route does not know.

    The path is in one form already. Single keys have rules of their own.
    """
    if scope["raw_path"].startswith(KEY_PREFIX):
        return None
    path = scope["path"]
    if scope["method"] == "OPTIONS" and path == "*":
        return _options("/key/{key}")  # which has them all
    template = find_route(path)
    if template is None:
        return None
    if scope["method"] == "OPTIONS":
        return _options(template)
    try:
        _check(template, scope)
    except InvalidRequest as error:
        return problem_of(error, context_of(scope, guard))
    return None


def _options(template: str) -> Answer:
    return Answer(204, b"", headers=((b"allow", allowed(template).encode("ascii")),))


def _check(template: str, scope: HTTPScope) -> None:
    method, methods = scope["method"], ROUTES[template]
    known = "GET" if method == "HEAD" else method
    if known not in methods:
        raise MethodNotAllowed(method, allowed(template))
    parameters = methods[known]
    if scope["query_string"] and parameters is not None:
        Query(scope["query_string"]).refuse_all_but(parameters)
    if method not in _READING and read_head(scope["headers"]).is_conditional:
        raise InvalidRequest(
            "If-Match and If-None-Match have no use here, and nothing was done: compare in POST "
            "/txn, or write a single key at /key"
        )
