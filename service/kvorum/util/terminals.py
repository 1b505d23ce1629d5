"""What a terminal can display."""

import os
from typing import TextIO


def takes_escapes(stream: TextIO) -> bool:
    """Return whether a stream is a terminal that can be redrawn and coloured.

    CI jobs and editors set TERM=dumb for a terminal that only appends text.
    """
    return stream.isatty() and os.environ.get("TERM") not in ("dumb", "unknown")
