"""TLS for asyncio connections, and loading and reloading of certificate files.

A server wraps its protocols in a :class:`~kvorum.net.tls.connection.Gate`, which inspects the first
byte of each connection so that one port can serve both TLS and plaintext. ``ssl.SSLObject`` does
the cryptography directly, because the event loop's own TLS takes twice as long for a small request.
"""
