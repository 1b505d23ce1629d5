"""The documented example of the cluster status."""

from pathlib import Path
from typing import Any

import msgspec

from kvorum.rest.controllers.cluster import ClusterStatusResponse


def documented() -> dict[str, Any]:
    """Return a valid status response in which Node-1 leads and Node-3 does not respond."""
    text = Path(__file__).with_name("cluster_status.json").read_bytes()
    msgspec.json.decode(text, type=ClusterStatusResponse)
    example: dict[str, Any] = msgspec.json.decode(text)
    return example
