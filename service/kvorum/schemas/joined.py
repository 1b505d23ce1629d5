"""The request that carries several concurrent calls of the Python client to a node.

The body of ``POST /joined`` is a MessagePack array of whole HTTP/1.1 requests. The response is an
array of their HTTP responses, with nil for each request that has to be sent singly. Such a
request has had no effect. The route is not a part of the public API.
"""

from typing import Final

JOINED_ROUTE: Final = "/joined"
JOINED_TYPE: Final = "application/vnd.msgpack"

CALLS_MAX: Final = 32
"""The calls in one request. With several requests in flight, client and node work in parallel."""
REQUEST_BYTES_MAX: Final = 2 << 10
"""The size of a joined request, with its headers. A larger one would delay the others."""
RESPONSE_BYTES_MAX: Final = 16 << 10
"""The size of a joined read's response."""
JOINED_BYTES_MAX: Final = CALLS_MAX * (REQUEST_BYTES_MAX + 8)
