"""How long each REST and etcd operation blocks a node's event loop, in CPU time.

    python -m bench.stalls [--scale 1] [--burst 1000] [--only listTokens Authenticate]

Two nodes are restored from a state at the documented limits (:mod:`.state`). Each operation
(:mod:`.operations`) is sent to the leader alone, and then in a burst that arrives while the leader
is paused. A probe in each node (:mod:`.probe`) records its longest loop iteration until both are
idle again, so background work and garbage collection count too. Every iteration runs the timers
and reads from the peers, so this is how long a heartbeat can be held up on each hop.

Some operations use what earlier ones have created, and ``--only`` must name those as well. Most
membership changes are rejected. The JSON gateway shares the gRPC handlers, so only the methods with
large messages or streams are repeated through it.
"""
