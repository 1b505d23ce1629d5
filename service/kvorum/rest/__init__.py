"""The REST API: JSON over HTTP, with RFC 9457 problem documents and an OpenAPI document.

A request enters in one of two ways:

- ``fastpath`` serves the most frequent requests from the bytes on the socket.
- Everything else passes through ``middleware`` into the Litestar application, whose routes are
  declared in ``controllers``. ``app`` assembles this stack.

Both ways share ``keys``, ``ranges``, ``txn`` and the handlers of leases and locks, so they return
the same responses.
"""
