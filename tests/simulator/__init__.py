"""A deterministic simulator of a cluster.

:func:`tests.simulator.simulation.run_seed` runs real nodes, clients and injected faults in virtual
time. It checks invariants after every step, and the client history at the end. ``python -m
tests.simulator.simulate`` runs seeds until stopped, or replays one with a trace.

The modules can also be used separately::

    virtual_time       an event loop with virtual time; gates that pause and kill a process
    memory_fs          a file system that loses and tears unsynced writes
    sim_network, sim_transport, sim_disk, sim_clock     the environment of a node
    sim_boot, sim_node, sim_cluster                     nodes and clusters
    sim_clients, history                                clients and their recorded operations
    sim_faults, sim_machine_faults, sim_network_faults, sim_operator     fault injection
    checks             the Raft invariants
    linearizability    the linearizability checker
    oracle             a reference model that replays the committed log
    workloads          further clients, operators and faults, each with its checks
"""
