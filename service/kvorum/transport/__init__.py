"""Peers over gRPC: the ``Peers`` port of the node, and the server that peers and clients call.

Every node dials every peer and sends all its messages for that peer on the one
stream it dialled; answers come back on the peer's own stream. A link is therefore
one-way, and either direction may fail or recover alone.

What this package promises to the node: messages between two nodes arrive in the
order they were sent (bytes of a snapshot may be overtaken), at most once, or not at
all, and only from whoever may speak for the member that they name. It never buffers for a peer that
is away (Raft repeats what matters; stale traffic only delays the recovery), never
blocks the sender, and never ends because of what a peer does.

Who that is, ``handshake`` decides: by the node's configuration, by the membership
(``known_members``), and by the data directories that introduced themselves in the log
(``known_disks``, ``member_rules``). ``reply_effects`` tells the node, an
:class:`~kvorum.node.status.OwnFacts`, what follows from a peer's answer: that it
was given another id or removed, or that the peer's disk is lost.

A connection that begins with the stream of a peer is served by ``kvorum.http2``, which costs less
than grpcio does. Every other one is carried on to a server of grpcio in this process
(``grpcio_relay``), which has all the rest: health, reflection, the unary calls, watches.
``connections`` is the only place that makes a connection, on either side.

Clients get their watches on the same port (``client_watches``); no rule for peers applies to
them.

Only ``messages`` and the codecs see protobuf types, only ``server``, ``call_counter``,
``grpcio_context`` and ``peers.unary_calls`` see grpcio;
``tools/generate_proto.py`` writes ``pb`` from ``proto/*.proto``.
"""
