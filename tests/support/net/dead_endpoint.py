"""An endpoint that rejects connections."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def dead_endpoint() -> Iterator[str]:
    """Yield the URL of a port that is reserved but not listening, so connections fail."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{bound.getsockname()[1]}"
