"""The identity of a test node."""

from kvorum.storage.layout import Identity

IDENTITY = Identity(
    format_version=2,
    node_id="Node-1",
    member_id="kv-0.kv:8001",
    uid="1",
    cluster_id="00ff",
    members=(),
)
