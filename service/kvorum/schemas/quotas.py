"""A prefix that has a quota, and a write that is checked against the quotas, in the REST API."""

from collections.abc import Iterable, Iterator
from typing import Annotated, Final

from msgspec import Meta, Struct

from kvorum.schemas.health_issues import HealthIssue, IssueKind
from kvorum.schemas.lock_keys import lock_prefixes
from kvorum.schemas.member_status import doc
from kvorum.schemas.space import KEY_BYTES, QUOTA_BYTES_MAX
from kvorum.util.sizes import size_text

CHECKED_WRITES_MAX: Final = 8192
"""The most writes, and the most transactions, that one request can check."""
NEAR_QUOTA_PERCENT: Final = 80
"""The alert KvorumPrefixQuotaLow has the same threshold."""
AT_QUOTA_PERCENT: Final = 95
_NOTICES_MAX: Final = 10


class QuotaItem(Struct, frozen=True, rename="camel", kw_only=True):
    """A prefix that has a quota, and how much of it is used."""

    prefix: Annotated[str, doc("The declared prefix.", "shop/")]
    bytes_max: Annotated[int, doc("The quota.", 67108864)]
    size_bytes: Annotated[int, doc("What its keys count toward the quota.", 8123)]
    keys: Annotated[int, doc("Number of its keys.", 17)]
    is_counting: Annotated[
        bool, doc("Whether the sizes still lack some keys, as they do for a moment.", False)
    ]
    lock_bytes: Annotated[
        int | None,
        doc(
            "The size of the locks and elections whose names start with the prefix. The quota "
            "limits it separately. Null below format level 13.",
            612,
        ),
    ] = None
    warning: Annotated[
        str, doc(f"Empty unless a size has reached {NEAR_QUOTA_PERCENT} % of the quota.", "")
    ] = ""


class PlannedWrite(
    Struct, frozen=True, rename="camel", forbid_unknown_fields=True, omit_defaults=True
):
    """A put without a TTL, or a delete."""

    key: Annotated[str, Meta(min_length=1), doc("The key.", "shop/colour")]
    value_bytes: Annotated[
        Annotated[int, Meta(ge=0, le=QUOTA_BYTES_MAX)] | None,
        doc("The size of the new value, or null for a delete.", 7),
    ]
    content_type: Annotated[str, doc("The media type of a value that is not JSON.", "")] = ""


def quota_warning(prefix: str, bytes_max: int, size_bytes: int, lock_bytes: int) -> str:
    """Say that a prefix's keys or locks are at or near its quota, or else return ""."""
    used_bytes = max(size_bytes, lock_bytes)
    has_no_room = bytes_max - used_bytes < 2 * KEY_BYTES  # for a small key
    is_reached = has_no_room or used_bytes * 100 >= bytes_max * AT_QUOTA_PERCENT
    if not is_reached and used_bytes * 100 < bytes_max * NEAR_QUOTA_PERCENT:
        return ""
    surplus = "keys"
    if lock_bytes > size_bytes:
        surplus = f"the keys that `once` has left below {lock_prefixes(prefix)[0]!r}"
    return (
        f"the prefix {prefix!r} is {'at' if is_reached else 'near'} its quota of "
        f"{size_text(bytes_max)}: its keys use {size_text(size_bytes)}"
        + (f", and its locks and elections {size_text(lock_bytes)}" if lock_bytes else "")
        + f". Writes that would exceed it are rejected; delete {surplus}, or raise it with "
        "`kvorum quota set`"
    )


def check_quotas(items: Iterable[QuotaItem]) -> Iterator[HealthIssue]:
    """Yield notices for the fullest prefixes, which do not make the cluster unhealthy."""
    warned = sorted((item for item in items if item.warning), key=_fill, reverse=True)
    for item in warned[:_NOTICES_MAX]:
        yield HealthIssue(IssueKind.PREFIX_QUOTA, item.warning)
    if more := len(warned[_NOTICES_MAX:]):
        text = f"{more} more of the quotas are nearly or fully used; see `kvorum quota list`"
        yield HealthIssue(IssueKind.PREFIX_QUOTA, text)


def _fill(item: QuotaItem) -> float:
    return max(item.size_bytes, item.lock_bytes or 0) / item.bytes_max
