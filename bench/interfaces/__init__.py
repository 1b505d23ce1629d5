"""Each feature through each interface, beside etcd: ``make bench ONLY=interfaces``.

``steps`` lists the rows, and starts a ``worker`` process for each side of a row. The worker repeats
one of the ``loads``, which calls a *driver* and checks what it returns. A driver wraps one client
of one system, and has a method for each feature of that client.

All drivers' methods are coroutines, so that each load and its checks are written once. Those of
blocking clients never suspend, and run without an event loop.
"""
