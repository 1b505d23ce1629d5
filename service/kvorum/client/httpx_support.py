"""Calls over httpx: streams, and all over a transport that the client was given.

Threads import it when there is one: httpx takes as long to import as most commands take to run.
"""

import httpx

from kvorum.client.errors import InvalidRequest
from kvorum.client.http import NO_REST_PORT, connection_failure, context_headers
from kvorum.client.request import Query, Response
from kvorum.client.retry import NoResponse, Send

POOL = httpx.Limits(max_connections=1000, max_keepalive_connections=0)
"""Each stream has a connection of its own, which does not outlast it: the next one may lead to
another node, and nobody would close those of a former client."""

_NO_HTTP = "illegal request line"
"""What h11 says of an answer that begins with a control character (h11/_readers.py)."""

_NEVER_SENT = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout)


def build_request(
    client: httpx.Client | httpx.AsyncClient, step: Send, default_headers: Query
) -> httpx.Request:
    """As httpx will send it, with the ``standing`` headers of all requests.

    Raises ``InvalidRequest`` for what no URL or header can hold.
    """
    call = step.call
    try:
        request = client.build_request(
            call.method,
            step.endpoint + call.target,
            headers=[*default_headers, *call.header_list(), *context_headers()],
            content=call.content,
            timeout=httpx.Timeout(step.read_timeout_s, connect=step.connect_s, pool=step.connect_s),
        )
    except (httpx.InvalidURL, UnicodeEncodeError) as error:
        raise InvalidRequest(str(error)) from error
    # The name that the certificate is for: a dot at the end says that the host's is whole.
    request.extensions["sni_hostname"] = request.url.raw_host.decode("ascii").removesuffix(".")
    return request


def httpx_failure(error: httpx.RequestError) -> NoResponse:
    """Only what failed before a connection stood was certainly not sent.

    Nor can it be taken by what speaks no HTTP/1.1: another node's gRPC port, or TLS.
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
    """From now on each read of the stream may take so long; the head had a limit of its own."""
    request.extensions["timeout"]["read"] = seconds
