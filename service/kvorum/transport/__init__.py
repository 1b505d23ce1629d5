"""The gRPC transport between nodes, which implements the node's ``Peers`` port.

Every node dials every peer and sends all its messages for that peer on that one stream. Responses
come back on the stream that the peer dialled. A link is therefore one-way, and each direction fails
and recovers on its own.

Guarantees to the node:

- Messages between two nodes arrive in order and at most once. They can be lost, and snapshot chunks
  can be overtaken by other messages.
- A message is delivered only if its sender passed the handshake for the member that it names.
- Nothing is buffered for a disconnected peer. Raft retransmits what matters, and stale traffic
  would only delay recovery.
- Sending never blocks, and no behaviour of a peer makes the transport fail.

Modules:

- ``transport`` assembles the parts, and ``options`` holds their configuration.
- ``links`` is the sending side, and ``server`` the receiving side. ``connections`` opens the
  connections of both.
- ``hello``, ``handshake``, ``members`` and ``processes`` decide which nodes may talk to each other.
- ``membership_changes`` decides how a rejected handshake changes this node or the membership.
- ``codec`` converts Raft messages to and from protobuf.
- ``grpcio_bridge`` passes everything except peer streams to grpcio.
- ``watch`` serves client watches on the same port. The rules for peers do not apply to them.
- ``pb`` is generated from ``proto/*.proto`` by ``tools/generate_proto.py``.
"""
