"""Deploys that merge a file with the changes made since the last one: ``import --merge``.

- ``three_way``: which keys to write, which to keep, and which conflict. It does no I/O.
- ``bases``: the key in which the cluster stores the last deployed file of a prefix.
- ``conflicts``: the errors of a merge, and the keys that they list.
- ``merging``: one deploy, from its plan to its last write.
"""
