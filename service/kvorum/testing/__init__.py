"""Real nodes for applications' tests.

:class:`kvorum.testing.cluster.LocalCluster` runs temporary nodes, and ``pytest_plugin`` offers them
as fixtures. They use ``node_command``, ``fixture_search`` and ``redirect``, and kvorum-client
includes all five.
"""
