"""What data costs in the store's quota, and the wording of a write that does not fit.

Nodes decide by these costs, so changing one would make replicas of different releases diverge.
"""

from enum import IntEnum
from typing import Final

from kvorum.schemas.lock_keys import lock_prefixes, start_of_names
from kvorum.util.sizes import size_text

KEY_BYTES: Final = 256
"""The fixed cost of a key, in addition to its name, value and content type."""
LEASE_BYTES: Final = 320
"""The cost of a granted lease, and of a key's own TTL."""
VALUE_BYTES_PADDED: Final = 16
"""In deciding whether a write grows, a smaller value counts as this size (format level 13)."""
RELIEF_PERCENT: Final = 90
"""A full store accepts growth again once its size is at or below this share of the quota."""
RESERVE_PERCENT: Final = 5
"""How far all but the largest folder may grow beyond the store's quota."""
QUOTAS_MAX: Final = 256
"""The most prefixes that can have a quota."""
QUOTA_BYTES_MIN: Final = 1 << 10
QUOTA_BYTES_MAX: Final = 1 << 40


def charge(key: bytes, value_bytes: int, content_type: str, *, has_ttl: bool) -> int:
    """Return the bytes that a key counts toward a quota, which approximate its memory use.

    ``content_type`` is "" for JSON. ``has_ttl`` is false for a key that is attached to a lease.
    """
    size_bytes = KEY_BYTES + len(key) + value_bytes + len(content_type)
    return size_bytes + LEASE_BYTES if has_ttl else size_bytes


def is_relieved(used_bytes: int, quota_bytes: int) -> bool:
    """Return whether a store that was full has shrunk enough to accept growth again."""
    return used_bytes * 100 <= quota_bytes * RELIEF_PERCENT


def reserve_bytes(quota_bytes: int) -> int:
    """Return the size of the reserve above a store's quota."""
    return quota_bytes * RESERVE_PERCENT // 100


def folder_text(folder: str) -> str:
    """Name a folder in a message. The one without a name has the keys that are in no other.

    A longer prefix of the keys of locks stands for the locks and elections that it selects.
    """
    if start := start_of_names(folder):
        return f"the locks and elections of {start!r}"
    return f"the folder {folder!r}" if folder else "the keys outside of folders"


def leases_text(owner: str) -> str:
    """Name the leases of a user, or of anonymous clients, in a message."""
    return f"the leases of user {owner!r}" if owner else "the leases without an owner"


class Limit(IntEnum):
    """The limit that rejected a write. The numbers are stored in snapshots."""

    ALARM = 0  # An operator has raised the NOSPACE alarm.
    STORE = 1  # The write alone would exceed QUOTA_BYTES, but smaller ones still fit.
    FULL = 2  # The store is full until it is relieved.
    RESERVE = 3  # The store is full, and the write exceeds its folder's share of the reserve.
    PREFIX = 4  # The write would exceed the quota of a prefix.
    LOCKS = 5  # The same for its locks and elections (format level 13).


LOWER_A_BUDGET: Final = "lower a budget with `kvorum retention set PREFIX --bytes SIZE`"
_RAISE: Final = "raise QUOTA_BYTES on all nodes"
ALARM_RAISED: Final = (
    "the store is marked full because the NOSPACE alarm was raised; clear it with "
    "`etcdctl alarm disarm`"
)


def describe_prefix_limit(
    prefix: str, *, used_bytes: int, max_bytes: int, growth_bytes: int
) -> str:
    """Say that a write exceeds the quota of a prefix, and what to do."""
    return (
        f"the prefix {prefix!r} has no room for {size_text(growth_bytes)} more: "
        f"{_usage(used_bytes, max_bytes)} of its quota are used; delete keys there, or raise the "
        "quota with `kvorum quota set`"
    )


def describe_lock_limit(prefix: str, *, used_bytes: int, max_bytes: int, growth_bytes: int) -> str:
    """Say that a write exceeds what the quota of a prefix allows its locks, and what to do."""
    return (
        f"the locks and elections of the prefix {prefix!r} have no room for "
        f"{size_text(growth_bytes)} more: they use {_usage(used_bytes, max_bytes)}; delete the "
        f"keys that `once` has left below {lock_prefixes(prefix)[0]!r}, hold fewer locks, or raise "
        "the prefix's quota with `kvorum quota set`"
    )


def describe_store_limit(
    limit: Limit,
    *,
    used_bytes: int,
    max_bytes: int,
    growth_bytes: int,
    budgets_bytes: int,
    largest: str,
) -> str:
    """Say why the store rejects a write that needs ``growth_bytes``, and what to do.

    ``budgets_bytes`` is the part of ``used_bytes`` that retention budgets reserve. ``largest``
    describes the largest consumer of space, or is "".
    """
    if limit is Limit.ALARM:
        return ALARM_RAISED
    used = f"{_usage(used_bytes, max_bytes)} are used (the leader's QUOTA_BYTES)"
    if largest:
        used += f", the most by {largest}"
    problem = "the store is full"
    usual = f"delete keys until at most {RELIEF_PERCENT} % are used, or {_RAISE}"
    if limit is Limit.RESERVE:
        problem += f", and {size_text(growth_bytes)} more exceed this write's share of the reserve"
    elif limit is Limit.STORE:
        problem = f"a write that needs {size_text(growth_bytes)} does not fit"
        usual = f"write less, delete keys, or {_RAISE}"
    return f"{problem}: {used}; {advice_for_space(usual, budgets_bytes, max_bytes)}"


_UNITS: Final = ((1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"))
_UNITS_MIN: Final = 10  # With fewer units, rounding would hide too much.


def _usage(used_bytes: int, max_bytes: int) -> str:
    for unit_bytes, unit in _UNITS:
        if max_bytes >= _UNITS_MIN * unit_bytes:
            return f"{used_bytes / unit_bytes:,.0f} of {max_bytes / unit_bytes:,.0f} {unit}"
    return f"{used_bytes:,} of {max_bytes:,} bytes"


def advice_for_space(usual: str, reserved_bytes: int, quota_bytes: int) -> str:
    """Return how to get space in a store. ``usual`` is the advice for one without budgets.

    A budget counts in full from its declaration on, so deleting keys does not free that space.
    """
    if not reserved_bytes:
        return usual
    reserved = f"retention budgets reserve {size_text(reserved_bytes)}"
    if quota_bytes and not is_relieved(reserved_bytes, quota_bytes):
        return (
            f"{reserved}, so deleting keys cannot free enough: {LOWER_A_BUDGET}, or raise "
            "QUOTA_BYTES on all nodes"
        )
    return f"{usual}. Of the used space, {reserved}; to free some of that, {LOWER_A_BUDGET}"
