"""Locks that are safe to hold while another thread forks.

A fork takes all such locks, in the reverse order of their registration. A thread that holds one
may therefore take only those that were registered earlier, which is why all are defined here.
"""

import logging  # noqa: F401 - registers its own lock, which the holders of ours need
import os
import threading


def _fork_lock() -> threading.RLock:
    """Return a lock that is held during ``fork``, and released in both processes.

    An ordinary lock could stay locked in the child, where the thread that held it does not exist.
    """
    lock = threading.RLock()
    if hasattr(os, "register_at_fork"):  # not on Windows
        os.register_at_fork(
            before=lock.acquire, after_in_parent=lock.release, after_in_child=lock.release
        )
    return lock


decoder_lock = _fork_lock()
"""Held while a JSON decoder is created."""

import_lock = _fork_lock()
"""Held during an import at first use, so that no thread forks meanwhile.

The child would wait forever for the importing thread, which exists only in the parent.
"""

worker_lock = _fork_lock()
"""Held while a recipe's worker is replaced."""
