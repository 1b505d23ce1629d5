"""Which releases can be peers of this one, and the message that rejects older ones.

Peers must run ``OLDEST_PEER`` or later. The data of all releases opens.
"""

import re
from collections.abc import Iterable
from typing import Final

OLDEST_PEER: Final = "0.14.0"
_OLDER: Final = re.compile(r"0\.(\d|1[0-3])\.|0\.14\.0-dev")


def is_older_than_peers(release: str) -> bool:
    """Return whether a version that a node reports is older than ``OLDEST_PEER``."""
    return _OLDER.match(release) is not None


def explain_old_peers(names: Iterable[str], newer: str) -> str:
    """Say that the node or release ``newer`` cannot work with the named nodes, and what to do."""
    return (
        f"{', '.join(names)} must run release {OLDEST_PEER} or later to work with {newer}. Upgrade "
        "the cluster one release at a time, after rolling back any node that has skipped one, or "
        "stop all nodes and upgrade them together"
    )
