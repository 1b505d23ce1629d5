"""TLS on connections of the event loop, and the files of certificates behind it.

Servers put a :class:`~kvorum.tls.connection.Gate` before their protocols. It looks at the
first byte of
a connection, so one port can speak TLS and plain text. ``ssl.SSLObject`` does the cryptography;
the event loop's own TLS would take twice as long for a small request.
"""
