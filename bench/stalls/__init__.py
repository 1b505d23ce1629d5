"""How long each REST and etcd operation blocks a node's event loop, in CPU time.

    python -m bench.stalls [--scale 1] [--burst 1000] [--only listTokens Authenticate]

One node is restored from a state at the documented limits (:mod:`.state`). Each operation
(:mod:`.operations`) is sent alone, and then in a burst that arrives while the node is paused. A
probe in the node (:mod:`.probe`) records its longest loop iteration until it is idle again, so
background work and garbage collection count too.

Some operations use what earlier ones have created, and ``--only`` must name those as well. The node
has no peers, so the cost of replication is not measured, and most membership changes are rejected.
Lock waiters have their entries and leases, but no open requests.
"""
