"""The ``WWW-Authenticate`` header of a 401 response (RFC 9110 §11.6.1), by kind of client.

Many HTTP libraries send a password only after a 401, and some read only the first challenge, so
Basic comes first. A browser answers Basic with a password dialog of its own, so its scripts are not
offered Basic. For a page that the user opens, Basic comes second, where Chromium ignores it.
"""

from collections.abc import Mapping
from typing import Final

FOR_PROGRAMS: Final = b'Basic realm="kvorum", charset="UTF-8", Bearer realm="kvorum"'
FOR_NAVIGATION: Final = b'Bearer, Basic realm="kvorum", charset="UTF-8"'
FOR_SCRIPTS: Final = b"Bearer"

_MARKS_OF_PROGRAMS: Final = (b"PowerShell/", b"(compatible;")
"""Parts of a User-Agent that starts like a browser's, but is not. WinHTTP sends the second."""


def challenges_for(headers: Mapping[bytes, bytes]) -> bytes:
    """Return the value of ``WWW-Authenticate`` for a request with these headers."""
    mode = headers.get(b"sec-fetch-mode")  # Browsers send it only over trusted connections.
    if mode is not None:
        return FOR_NAVIGATION if mode == b"navigate" else FOR_SCRIPTS
    if not _is_browser(headers.get(b"user-agent", b"")):
        return FOR_PROGRAMS
    return FOR_NAVIGATION if b"text/html" in headers.get(b"accept", b"") else FOR_SCRIPTS


def _is_browser(user_agent: bytes) -> bool:
    if any(mark in user_agent for mark in _MARKS_OF_PROGRAMS):
        return False
    return user_agent.startswith(b"Mozilla/")
