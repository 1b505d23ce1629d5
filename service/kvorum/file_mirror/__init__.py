"""`kvorum mirror`: keep a file equal to the keys below a prefix, and give verdicts on them.

It is the Python client's mirror with another validator. That mirror reads and watches the keys,
finds the revision that is at fault, and keeps the verdict and the copy in the cluster
(``following``). The validator renders the file (``rendering``, ``templates``), runs the check, and
leaves out invalid registrations (``validation``).

Each change is validated at once, so that its writer gets a verdict. The file changes later, when
``schedule`` finds a valid state that is no part of an unfinished changeset. The main thread does
both (``running``), because only it can be interrupted by a time limit. It replaces the file
(``target``), and another thread runs the reload command (``reloading``).
"""
