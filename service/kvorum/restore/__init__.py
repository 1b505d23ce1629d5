"""Turning a backup or a surviving member into the data of a new cluster.

``load`` reads and writes the data, and ``checks`` says what an operator must know about it. A
running cluster is restored in place for a ``request``: a ``coordinator`` follows the ``plan``, and
calls the ``participant`` on each node. These do no I/O; ``job`` and ``agent`` provide it.
"""
