"""Requests and streams on the wire: the calls, their retries, HTTP, TLS and the choice of a node.

These modules decide what to send and what a response means. ``aio`` and ``sync`` perform the I/O.
"""
