"""An estimate of the room for a change, for nodes of 0.16.0, which cannot check planned writes.

It only adds up sizes, and does not know the shares of a full store's reserve. Delete this module
when the previous release has ``POST /quotas/check``.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from kvorum.client.errors import Refused, UnexpectedAnswer
from kvorum.client.model import PrefixQuota
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire import calls
from kvorum.schemas.space import Limit, describe_prefix_limit, describe_store_limit, reserve_bytes

type Step = Iterable[tuple[str, int]]
"""Each key of a transaction, with its growth in bytes."""


def estimate_prefixes(quotas: Sequence[PrefixQuota], steps: Iterable[Step]) -> str:
    """Describe a prefix's quota that one of these steps exceeds, or return "" for none."""
    total = Counter[PrefixQuota]()
    for step in steps:
        growth = Counter[PrefixQuota]()
        for key, size_bytes in step:
            growth.update({quota: size_bytes for quota in quotas if key.startswith(quota.prefix)})
        total.update(growth)
        for quota in +growth:
            if quota.size_bytes + total[quota] > quota.bytes_max:
                return describe_prefix_limit(
                    quota.prefix,
                    used_bytes=quota.size_bytes,
                    max_bytes=quota.bytes_max,
                    growth_bytes=total[quota],
                )
    return ""


def estimate(client: ToolClient, steps: Sequence[Step]) -> str:
    """Like :func:`estimate_prefixes`, but also for the store. Each step is read twice."""
    try:
        quotas = client.quotas.list()
        return estimate_prefixes(quotas, steps) or _estimate_store(client, steps)
    except Refused, UnexpectedAnswer:  # A proxy may pass only the routes for keys.
        return ""


def _estimate_store(client: ToolClient, steps: Iterable[Step]) -> str:
    store = client.executor.run(calls.node_status()).store
    used_bytes, max_bytes = store["sizeBytes"], store["quotaBytes"]
    limit_bytes = max_bytes + reserve_bytes(max_bytes) if store["isFull"] else max_bytes
    total_bytes = 0
    for step in steps:
        growth_bytes = sum(size_bytes for _, size_bytes in step)
        total_bytes += growth_bytes
        if max_bytes and growth_bytes > 0 and used_bytes + total_bytes > limit_bytes:
            return describe_store_limit(
                Limit.FULL if store["isFull"] else Limit.STORE,
                used_bytes=used_bytes,
                max_bytes=max_bytes,
                growth_bytes=total_bytes,
                budgets_bytes=0,
                largest="",
            )
    return ""
