"""Keeping the membership in step with a StatefulSet. The `kvorum` command parses and prints.

``plan`` derives the next step from the leader's view, without I/O. ``loop`` repeats that until the
plan is finished, and reaches the world through a ``Leader`` and a ``Reporter``, which tests
replace. ``phases`` has the two runs of that loop, before and after the pods change.

``credentials`` creates a release's Secrets before its first pod.
"""
