# Generated from ../aio/holders.py by tools/generate_client.py.
"""The holders of all locks, semaphores and elections, for operators."""

from functools import partial

from kvorum.client.model import Acquisition, Duration, HeldQueue
from kvorum.client.sync.changesets import Changeset, run_write
from kvorum.client.sync.executor import Namespace
from kvorum.client.sync.streams import Items
from kvorum.client.wire import holder_calls
from kvorum.client.wire.feeds import Pager


class Holders(Namespace):
    """The holders of locks, semaphores and elections, available as ``client.holders``."""

    def list(
        self, prefix: str = "", *, limit: int | None = None, timeout_s: Duration | None = None
    ) -> Items[HeldQueue]:
        """Iterate over up to ``limit`` elections, locks and semaphores that the caller may read.

        Only the names that start with ``prefix`` are listed.
        """
        pager = Pager(partial(holder_calls.list_holders, prefix), limit=limit)
        return Items(self._executor, pager, timeout_s)

    def release(
        self,
        queue: HeldQueue,
        holder: Acquisition,
        *,
        message: str = "",
        changeset: Changeset | None = None,
        request_id: str = "",
        timeout_s: Duration | None = None,
    ) -> int:
        """Release one of the acquisitions that ``list`` has returned, and return the revision.

        Its lease and the lease's other keys stay. Stop a holder that is still running first,
        because it can overlap with the next one until it notices.

        Raises:
            Conflict: The acquisition has ended, even if its lease holds the lock again.
        """
        call = holder_calls.release_holder(queue, holder, request_id=request_id)
        return run_write(self._executor, call, message, changeset, timeout_s)
