"""Conversions between calls and httpx requests, responses and errors, for a user's transport."""

import httpx

from kvorum.client.errors import InvalidRequest
from kvorum.client.request import Query, Response
from kvorum.client.wire.http import NO_REST_PORT, base_url, connection_failure, context_headers
from kvorum.client.wire.retry import NoResponse, Send

_NO_HTTP = "illegal request line"
"""The error of h11 for a response that starts with a control character (h11/_readers.py)."""

_NEVER_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)


def build_request(
    client: httpx.Client | httpx.AsyncClient, step: Send, default_headers: Query
) -> httpx.Request:
    """Build the httpx request for an attempt. Raise ``InvalidRequest`` for a bad URL or header."""
    call = step.call
    try:
        request = client.build_request(
            call.method,
            base_url(step.endpoint) + call.target,
            headers=[*default_headers, *call.header_list(), *step.headers, *context_headers()],
            content=call.content,
            timeout=httpx.Timeout(step.read_timeout_s, connect=step.connect_s, pool=step.connect_s),
        )
    except (httpx.InvalidURL, UnicodeEncodeError) as error:
        raise InvalidRequest(str(error)) from error
    # Certificates do not include the trailing dot of a fully qualified host name.
    request.extensions["sni_hostname"] = request.url.raw_host.decode("ascii").removesuffix(".")
    return request


def httpx_failure(error: httpx.RequestError) -> NoResponse:
    """Describe an httpx error, and decide whether a node may have received the request.

    It was not received if connecting failed, or if the port does not speak plain HTTP/1.1 (a gRPC
    or TLS port).
    """
    if isinstance(error, httpx.RemoteProtocolError) and str(error) == _NO_HTTP:
        return NoResponse(NO_REST_PORT, was_sent=False, no_server=True)
    was_sent = not isinstance(error, _NEVER_SENT)
    return connection_failure(
        error, was_sent=was_sent, no_server=isinstance(error, httpx.ConnectError)
    )


def to_response(response: httpx.Response, endpoint: str, body: bytes = b"") -> Response:
    return Response(response.status_code, dict(response.headers), body, endpoint)


def set_read_timeout(request: httpx.Request, seconds: float) -> None:
    """Change the read timeout of an open stream, after its headers have arrived."""
    request.extensions["timeout"]["read"] = seconds
