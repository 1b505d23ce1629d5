"""Operations on leases by ID."""

from kvorum.client.aio.changesets import Changeset, run_write
from kvorum.client.aio.executor import Namespace
from kvorum.client.aio.streams import Items
from kvorum.client.model import Duration, LeaseInfo
from kvorum.client.wire import calls
from kvorum.client.wire.feeds import Pager


class Leases(Namespace):
    """Operations on leases by ID, available as ``client.leases``.

    The caller sends the keep-alives. ``client.lease()`` does that automatically.
    """

    async def grant(
        self,
        ttl_s: Duration,
        *,
        lease_id: str = "",
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> LeaseInfo:
        """Grant a lease with a TTL between one second and one year.

        The ID is generated unless ``lease_id`` is given. Raises ``Conflict`` if it is in use.
        """
        return await self._run(calls.grant_lease(ttl_s, lease_id, request_id=request_id), timeout_s)

    async def keep_alive(self, lease_id: str, *, timeout_s: Duration | None = None) -> LeaseInfo:
        """Restart a lease's TTL. Raise ``LeaseNotFound`` if it has expired or was revoked."""
        return await self._run(calls.keep_alive(lease_id), timeout_s)

    async def revoke(
        self,
        lease_id: str,
        *,
        message: str = "",
        changeset: Changeset | None = None,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> int:
        """Revoke a lease, and return the number of keys that were deleted with it.

        Raises ``LeaseNotFound`` if the lease does not exist.
        """
        call = calls.revoke_lease(lease_id, request_id=request_id)
        return await run_write(self._executor, call, message, changeset, timeout_s)

    async def show(
        self, lease_id: str, *, keys: bool = False, timeout_s: Duration | None = None
    ) -> LeaseInfo:
        """Return a lease's remaining time and key count, and its keys if ``keys`` is true.

        Raises ``LeaseNotFound`` if the lease does not exist.
        """
        return await self._run(calls.show_lease(lease_id, keys=keys), timeout_s)

    def list(
        self, *, limit: int | None = None, timeout_s: Duration | None = None
    ) -> Items[LeaseInfo]:
        """Iterate over up to ``limit`` leases, ordered by ID."""
        return Items(self._executor, Pager(calls.list_leases, limit=limit), timeout_s)
