"""The restore of a running cluster by a Kubernetes Job. ``plan`` describes the protocol.

The Job's ``manifest`` carries a ``request``. The ``coordinator`` collects each ``node_state``,
follows the ``plan``, and gives ``advice``. It calls the ``participant`` on each node, which keeps a
``lineage``, and old data for an ``undo``. These do no I/O; ``job``, ``agent`` and ``calls``
provide it.
"""
