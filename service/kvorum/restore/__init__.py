"""Turning a backup or a surviving member into the data of a new cluster.

``load`` reads and writes the data, and ``checks`` says what an operator must know about it. A
running cluster is restored in place for a ``request``, which a Job's ``manifest`` carries. The
``coordinator`` takes a ``survey`` of each ``node_state``, follows the ``plan`` if it has
``consent``, and gives ``advice``. It calls the ``participant`` on each node, which keeps a
``lineage`` for the status's ``notices``, and old data for an ``undo``. These do no I/O; ``job``,
``agent``, ``agent_protocol``, ``calls``, ``chart_files`` and ``own_pod`` provide it.
"""
