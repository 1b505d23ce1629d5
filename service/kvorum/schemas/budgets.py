"""What errors, health issues and logs say about the quota that retention budgets reserve.

A budget counts in full from its declaration on, so deleting keys does not free that space.
"""

from typing import Final

from kvorum.util.sizes import size_text

FULL_MIN: Final = 0.9
"""A store at or below this fraction of its quota is not full because of its own size."""
_LOWER: Final = "lower a budget with `kvorum retention set PREFIX --bytes SIZE`"


def advice_for_space(usual: str, reserved_bytes: int, quota_bytes: int) -> str:
    """Return how to get space in a store. ``usual`` is the advice for one without budgets."""
    if not reserved_bytes:
        return usual
    reserved = f"retention budgets reserve {size_text(reserved_bytes)}"
    if 0 < quota_bytes * FULL_MIN < reserved_bytes:
        return (
            f"{reserved}, so deleting keys cannot free enough: {_LOWER}, or raise QUOTA_BYTES on "
            "all nodes"
        )
    return f"{usual}. Of the used space, {reserved}; to free some of that, {_LOWER}"


def large_budgets_warning(reserved_bytes: int, quota_bytes: int) -> str:
    """Return a warning if the budgets exceed half of the quota, or else ""."""
    if not 0 < quota_bytes < 2 * reserved_bytes:
        return ""
    left_bytes = max(quota_bytes - reserved_bytes, 0)
    return (
        f"retention budgets reserve {size_text(reserved_bytes)}, more than half of the quota of "
        f"{size_text(quota_bytes)}, which leaves {size_text(left_bytes)} for keys: {_LOWER}, or "
        "raise QUOTA_BYTES on all nodes"
    )
