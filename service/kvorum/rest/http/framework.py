"""Routes and errors of Litestar."""

import logging
from collections.abc import Callable
from typing import Any

from litestar import Request, Response, route
from litestar.exceptions import HTTPException
from litestar.handlers import HTTPRouteHandler

from kvorum.errors import InvalidRequest
from kvorum.node.authenticator import Guard
from kvorum.rest.http.answer import BODILESS, Answer
from kvorum.rest.http.callers import context_of
from kvorum.rest.http.problems import Context, problem_of
from kvorum.rest.http.request_errors import MethodNotAllowed, UnknownRoute
from kvorum.rest.http.request_handler import Handle, Methods, RequestHandler, Routes

_logger = logging.getLogger("kvorum.rest")

AnyRequest = Request[Any, Any, Any]


def handlers(requests: RequestHandler, routes: Routes) -> list[HTTPRouteHandler]:
    """Each route in the framework's terms."""
    return [_handler(requests, *each) for each in routes]


def _handler(
    requests: RequestHandler, methods: Methods, path: str, handle: Handle
) -> HTTPRouteHandler:
    @route(path, http_method=methods, status_code=200)
    async def answer(request: AnyRequest) -> Response[bytes]:
        return to_response(await requests.answer(request.scope, request.receive, handle))

    return answer


def to_response(answer: Answer) -> Response[bytes]:
    """The answer in the framework's terms."""
    headers = {name.decode("ascii"): value.decode("latin-1") for name, value in answer.headers}
    headers["cache-control"] = answer.caching.decode("ascii")
    if answer.status not in BODILESS:  # as a header: the framework adds a charset to media types
        headers["content-type"] = answer.media_type.decode("ascii")
    return Response(answer.body, status_code=answer.status, headers=headers)


def error_handler(guard: Guard) -> Callable[[AnyRequest, Exception], Response[bytes]]:
    """Makes problems of the framework's own errors; routes answer theirs."""

    def handle(request: AnyRequest, error: Exception) -> Response[bytes]:
        context = context_of(request.scope, guard)
        if isinstance(error, HTTPException) and error.status_code < 500:
            return to_response(_refusal(request, error, context))
        _logger.error(
            "unexpected error while answering %s %s", request.method, context.path, exc_info=error
        )
        return to_response(problem_of(error, context))

    return handle


def _refusal(request: AnyRequest, error: HTTPException, context: Context) -> Answer:
    if error.status_code == 404:
        unknown = UnknownRoute("there is nothing at this path; the routes are listed at /swagger")
        return problem_of(unknown, context)
    if error.status_code == 405:
        allowed = (error.headers or {}).get("allow", "GET, OPTIONS")
        return problem_of(MethodNotAllowed(request.method, allowed), context)
    return problem_of(InvalidRequest(error.detail), context)
