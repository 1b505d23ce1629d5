"""``make gate``: run every release check on one commit, and print one table.

``steps`` lists the checks, ``samples`` shortens the long ones, ``inputs`` decides how long a pass
stays valid, ``schedule`` decides what runs when, and ``report`` formats the results. These do no
I/O. ``changed_tests`` is the program of one step. The package needs only the standard library,
because a step may replace ``.venv``.
"""
