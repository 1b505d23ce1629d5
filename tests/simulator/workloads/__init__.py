"""The optional parts of a simulation. Each seed runs some of them beside the basic clients.

A :class:`~tests.simulator.workloads.base.Workload` bundles clients, faults and their checks in one
module, and is listed in ``catalogue``. These modules are internal.
"""
