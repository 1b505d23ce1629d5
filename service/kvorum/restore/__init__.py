"""Turning a backup or a surviving member into the data of a new cluster.

``load`` reads and writes the data, also from an ``etcd_snapshot``. ``users`` chooses the
credentials, and ``checks`` says what an operator must know. ``stopped_node`` replaces or
recovers the data of one stopped node, and ``in_place`` that of a running cluster.
"""
