"""Locks that are safe to hold while another thread forks."""

import os
import threading


def fork_lock() -> threading.RLock:
    """Return a module-level lock that is held during ``fork``, and released in both processes.

    An ordinary lock could stay locked in the child, where the thread that held it does not exist.
    A module that is imported at first use must not call this: a fork that is waiting for that
    import would release the lock without having acquired it.
    """
    lock = threading.RLock()
    if hasattr(os, "register_at_fork"):  # not on Windows
        os.register_at_fork(
            before=lock.acquire, after_in_parent=lock.release, after_in_child=lock.release
        )
    return lock


import_lock = fork_lock()
"""Held during an import at first use, so that no thread forks meanwhile.

The child would wait forever for the importing thread, which exists only in the parent.
"""
