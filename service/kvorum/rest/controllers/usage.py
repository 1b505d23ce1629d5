"""The controller for the storage use of a range of keys."""

from typing import Annotated

from litestar import Controller, get

from kvorum.node.api import Usage
from kvorum.rest.errors import TOO_LARGE
from kvorum.rest.framework import (
    Consistency,
    Kv,
    Limit,
    Request,
    RequestId,
    SelectEnd,
    SelectKey,
    SelectPrefix,
    SelectStart,
)
from kvorum.rest.keys import key_text
from kvorum.rest.openapi import READ_ERRORS, errors
from kvorum.rest.schemas import PAGE_LIMIT, IdentifiedResponse, Model, common_fields, doc


class UsageItem(Model, frozen=True):
    """The space that a folder or key uses."""

    name: Annotated[str, doc("A folder, including its final `/`, or a key.", "config/app/")]
    keys: Annotated[int, doc("Number of keys. It is 0 if only history remains.", 1204)]
    size_bytes: Annotated[int, doc("Their cost toward QUOTA_BYTES, with overhead.", 431032)]
    history_bytes: Annotated[int, doc("The size of their changes in the history.", 18720)]
    quota_bytes: Annotated[int | None, doc("The folder's own quota, if it has one.", 67108864)]
    oldest_revision: Annotated[int, doc("Its history has all changes after this revision.", 12)]
    oldest_time_ms: Annotated[int | None, doc("The Unix time of that, if known.", 1795444269000)]


class UsageResponse(IdentifiedResponse, frozen=True, kw_only=True):
    """The space that a range uses, in total and by folder."""

    total: UsageItem
    items: Annotated[list[UsageItem], doc("Sorted by `sizeBytes` + `historyBytes`, descending.")]
    more: Annotated[bool, doc("Whether smaller items are left out. `total` includes them.")]


class UsageController(Controller):
    tags = ("keys",)

    @get("/usage", operation_id="keyUsage", responses=errors(TOO_LARGE, *READ_ERRORS))
    async def usage(
        self,
        request: Request,
        kv: Kv,
        request_id: RequestId,
        key: SelectKey = None,
        prefix: SelectPrefix = None,
        start: SelectStart = None,
        end: SelectEnd = None,
        limit: Limit = PAGE_LIMIT,
        consistency: Consistency = "linearizable",
    ) -> UsageResponse:
        """Measure storage use by folder.

        Returns the largest folders and keys directly below `prefix`. With `key` or `start`/`end`,
        they are those of the top level. The node scans the range while it serves other requests,
        which takes seconds for a million keys. Writes during the scan may or may not be counted.
        """
        report = await kv.usage(
            request_id,
            request.key_range(key, prefix, start, end),
            (prefix or "").encode(),
            limit=limit,
            stale=consistency == "stale",
        )
        return UsageResponse(
            **common_fields(kv, request_id),
            total=_item(report.total),
            items=[_item(row) for row in report.rows],
            more=report.more,
        )


def _item(usage: Usage) -> UsageItem:
    return UsageItem(
        key_text(usage.name),
        usage.keys,
        usage.size_bytes,
        usage.history_bytes,
        usage.quota_bytes or None,
        usage.oldest_revision,
        usage.oldest_unix_ms or None,
    )
