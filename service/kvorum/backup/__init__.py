"""Taking, storing and reading backups. The `kvorum` command only parses options and prints.

A single backup is one snapshot file (``single``, ``source``). A continuous backup adds
the stream of changes, and its decisions are functions of the target's file names, without I/O:

- ``files``: the names and contents of the files.
- ``timelines``: which files belong to one history, how histories are related, and what expires.
- ``choice``: which files a restore needs, or why it must fail.

``feed``, ``follower`` and ``archive`` carry the decisions out. They reach the world only through a
``FollowedCluster``, a ``Target``, a ``Clock`` and a ``Log``, which tests replace. ``process`` runs
the follower's steps on threads.
"""
