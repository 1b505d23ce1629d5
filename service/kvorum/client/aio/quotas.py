"""Limits on the size of prefixes."""

from kvorum.client.aio.executor import Namespace
from kvorum.client.model import Duration, PrefixQuota
from kvorum.client.wire import quota_calls


class Quotas(Namespace):
    """The limits on the size of prefixes, available as ``client.quotas``.

    Changes require the role root. With ``dry_run``, a method only raises what it would raise.
    """

    async def list(self, *, timeout_s: Duration | None = None) -> tuple[PrefixQuota, ...]:
        """Return the quotas of the prefixes that the caller may read, in order."""
        return await self._run(quota_calls.list_quotas(), timeout_s)

    async def set(
        self,
        prefix: str,
        *,
        bytes_max: int,
        dry_run: bool = False,
        timeout_s: Duration | None = None,
    ) -> PrefixQuota | None:
        """Limit the size of a prefix, and return its quota as it is afterwards.

        A write that would exceed the quota raises ``Full``. The locks and elections whose names
        start with the prefix may take as much again. The quota may be below the present size, and
        then only writes that need no space succeed.

        Raises:
            Conflict: 256 other prefixes have a quota.
        """
        return await self._run(quota_calls.set_quota(prefix, bytes_max, dry_run=dry_run), timeout_s)

    async def remove(
        self, prefix: str, *, dry_run: bool = False, timeout_s: Duration | None = None
    ) -> None:
        """Remove the quota of a prefix. Raises ``NotFound`` if it has none."""
        await self._run(quota_calls.remove_quota(prefix, dry_run=dry_run), timeout_s)
