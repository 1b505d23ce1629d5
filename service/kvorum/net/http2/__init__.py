"""A small HTTP/2 and gRPC implementation on asyncio, built for a low cost per call.

Applications use ``calls`` (the handler interface and the limits), ``server`` and ``client``. The
layers below them, from the bottom up:

- ``frames`` and ``hpack`` encode and decode the wire format;
- ``stream`` handles message framing and flow control;
- ``connection`` holds the connection state that both sides share;
- ``server_calls`` and ``client_calls`` implement gRPC calls on streams.
"""
