"""The headers by which a proxy shows that it has forwarded a request."""

from typing import Final

FORWARDING_HEADERS: Final = frozenset(
    {
        "forwarded",  # RFC 7239
        "via",  # RFC 9110 §7.6.3
        "x-forwarded-for",
        "x-forwarded-host",
        "x-forwarded-port",
        "x-forwarded-proto",
        "x-forwarded-server",
        "x-real-ip",
    }
)
"""Their values are never used, because a client can send any."""

RAW_FORWARDING_HEADERS: Final = frozenset(name.encode() for name in FORWARDING_HEADERS)
