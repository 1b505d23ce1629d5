"""`kvorum mirror`: keep a file equal to the keys below a prefix, and check changes to them.

It is the Python client's mirror with another validator (``following``). That mirror reads and
watches the keys, keeps the verdict and the copy in the cluster, and is the instance that a node
asks before a write. The validator renders the file (``rendering``, ``templates``), runs the check,
and leaves out invalid registrations (``validation``).

Each change is validated at once. The file changes later, when ``schedule`` finds a valid state that
is no part of an unfinished changeset. The main thread does both (``running``, ``once``), because
only it can be interrupted by a time limit. It replaces the file (``target``), and another thread
runs the reload command (``reloading``). Only then is the revision reported as in force.
"""
