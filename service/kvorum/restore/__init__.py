"""Turning a backup or a surviving member into the data of a new cluster.

``load`` reads and writes the data, and ``checks`` says what an operator must know about it. A
running cluster is restored in place by a ``job``, which follows a ``plan`` and calls the ``agent``
of each node.
"""
