"""Protocols and sockets below the front ends and the transport: HTTP/2, TLS and ASGI."""
