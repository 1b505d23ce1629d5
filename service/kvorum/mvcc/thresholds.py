"""The thresholds that select the state machine's rare paths. Only tests change them."""

from typing import Final

from msgspec import Struct

from kvorum.mvcc.commands import DELETE_KEYS_MAX


class Thresholds(Struct, frozen=True, kw_only=True):
    """Limits and slice sizes. The simulator lowers them, so that small workloads reach them."""

    # These decide outcomes, so replicas with different values would diverge.
    delete_keys_max: int = DELETE_KEYS_MAX
    """The most keys that are deleted without a pause, and so the most that a ``Txn`` may delete."""
    compared_keys_max: int = 10_000
    """The most keys that the range comparisons of a ``Txn`` may read, to bound its duration."""
    expire_keys_max: int = 512
    """A batch expires no more leases after deleting this many keys. An empty lease counts as 1."""
    counted_keys_max: int = 2048
    """The keys of a newly declared prefix that one batch adds to its size, in about 2 ms."""
    leases_max: int = 1_000_000
    """The most leases that clients may hold. Implicit leases are bounded by the quota instead."""
    folder_histories_max: int = 256
    """The most folders that have a history of their own."""
    empty_folders_kept: int = 64
    """The most recently emptied folders, whose histories never give way to a new folder's."""

    # These decide only how the work is done.
    step_keys: int = 1024
    """The keys that are compared or written in one step, which takes about 2 ms. At least 2."""
    puts_min: int = 4
    """The shortest run of puts, or of deletions in a ``Txn``, for which the fast path is faster."""


THRESHOLDS: Final = Thresholds()
