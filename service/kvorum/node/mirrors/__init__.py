"""The running mirrors: asking them before a write, and finding out where a change is in force.

Theory of operation
-------------------
A mirror keeps a stream open to some node, its *holder*, and is then an *instance*. An instance
*checks* if it may write the verdict of its *record*, which names one type of one release of an
application. All others are *plain*. Everything here is in memory. Nothing enters the log, so it all
works in a full store, and losing any of it only leaves a write unchecked.

Holders announce their prefixes and records to their peers (``directory``). A write below a checked
prefix then takes this path::

    the writer's node                          the holder                   an instance
    queues: wait for earlier writes, catch up
    edits: what would the write change?
    asking: ask one holder of each record ---> questions: add the stored
                                               changes that it lacks -----> validate its own keys,
    results: refuse, or propose <------------- pass the answer on <-------- with and without them

``CheckState`` names the results. Only a change that turns valid settings invalid is refused, so a
repair never is. An application can refuse a write, but not stall it: after ``CHECK_S`` of asking,
the write proceeds as unchecked. The check is not atomic with the write. Two writes through
different nodes can be valid apart and invalid together, and a guard against that would turn every
put into a transaction. Instances then keep their last valid settings, and report the rejection.

Each instance reports its progress to its holder (``instances``), which compares that with the
changes of its prefix (``changes``, ``states``). ``listing`` collects the result from all members,
and is the one place that waits for a change to be in force.

Mirrors also store a verdict in the cluster (``verdicts``). Nodes, commands and mirrors of 0.17.0
rely on it. Here it only shows that a release has run recently, although it has no instance now.
"""
