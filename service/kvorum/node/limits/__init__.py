"""Protection against overload: the limits that clients share, memory, and the store's quota.

A limit that only one component has stays with it, and is registered here to be reported.
``limit_monitor.LimitMonitor`` builds the components.
"""
