# Generated from ../aio/lease.py by tools/generate_client.py.
"""A lease that is kept alive by a background thread, and the checks of the locks that use it."""

import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from copy import copy
from functools import partial
from typing import Self

from kvorum.client.coordination.clock import lease_clock
from kvorum.client.coordination.exclusive import Exclusive
from kvorum.client.coordination.leasing import (
    QUEUE_POLL_S,
    EntryRemoved,
    HeldEntry,
    Holder,
    Keeper,
    is_transient,
    new_lease_id,
)
from kvorum.client.errors import ClientError, DeadlineExceeded, LeaseNotFound, Refused
from kvorum.client.interruptions import suppress_failures
from kvorum.client.log import log
from kvorum.client.model import Duration, LeaseInfo
from kvorum.client.request import Call, to_seconds
from kvorum.client.sync.background import Background, Work, contained
from kvorum.client.sync.connections import Lost
from kvorum.client.sync.executor import Executor
from kvorum.client.wire import calls

type OnLost = Callable[[], object]


_REVOCATIONS_MAX = 64
"""How many revocations of a client wait for the end of an outage. Each needs a thread."""

_REVOCATION_PAUSE_S = 1.0


class LateRevocation:
    """A revocation that continues in the background, until it succeeds or the client is closed.

    It must outlast the outage, because a lease does not expire while the cluster has no leader, and
    an unconfirmed acquire may be applied only afterwards. Beyond :data:`_REVOCATIONS_MAX`, a
    revocation ends after ``timeout_s``.
    """

    def __init__(self, executor: Executor, undo: Sequence[Call[int]], timeout_s: float) -> None:
        self._executor = executor
        self._background = Background()
        timeout_s = min(timeout_s, executor.limits.timeout_s)
        executor.adopt(self)
        with suppress_failures(RuntimeError):  # No thread can start while the interpreter exits.
            self._background.start(partial(self._run, undo, timeout_s), "kvorum-revoke")

    def _run(self, undo: Sequence[Call[int]], timeout_s: float) -> None:
        waiting = self._executor.late_revocations
        if len(waiting) < _REVOCATIONS_MAX:
            waiting.add(self)
        try:
            with contained(), suppress(ClientError):  # The caller was warned of the expiry.
                while not self._revoke(undo, timeout_s):
                    if not (self in waiting and self._background.pause(_REVOCATION_PAUSE_S)):
                        break
        except Exception:  # noqa: BLE001 - no caller is waiting for it
            log.exception("stopped revoking a lease after an unexpected error")
        finally:
            waiting.discard(self)

    def _revoke(self, undo: Sequence[Call[int]], timeout_s: float) -> bool:
        """Make the calls, and return False if the cluster is still unavailable."""
        try:
            for call in undo:
                self._executor.run(call, timeout_s, stop=self._background.stopped)
        except DeadlineExceeded:
            return False
        return True

    def close(self) -> None:
        self._background.stop()


def revoke_on_exit(executor: Executor, lease_id: str, *, retry_s: float) -> None:
    """Revoke a lease, or raise ``DeadlineExceeded`` soon. With ``retry_s``, keep trying then."""
    call = calls.revoke_lease(lease_id)
    try:
        with suppress(LeaseNotFound):  # It has already expired.
            executor.run_on_exit(call)
    except DeadlineExceeded:
        if retry_s:
            LateRevocation(executor, (call,), retry_s)
        raise


def revoke_or_warn(executor: Executor, lease_id: str, revoke: Work[None]) -> None:
    """Run ``revoke`` to its end, and only log an error, because the caller's work is done."""
    try:
        executor.unwind(revoke, lease_id)
    except ClientError as error:
        log.warning(
            "the lease %s could not be revoked, and will expire after its TTL: %s", lease_id, error
        )


class EntryChecks:
    """Detects that another client has released a lock, which leaves the holder's lease alive.

    The reads have their own thread, so that they never delay a keep-alive. ``entries`` is the
    lease's table, which holders leave before they release.
    """

    def __init__(self, executor: Executor, entries: dict[str, HeldEntry]) -> None:
        self._executor = executor
        self._entries = entries
        self._reading: Background | None = None

    def check_once(self, older_than_s: float) -> None:
        """Start a background read of the entries that have been held for at least ``older_than_s``.

        Do nothing while the previous read is still running.
        """
        limit_s = lease_clock() - older_than_s
        due = [entry for entry in tuple(self._entries.values()) if entry.since_s <= limit_s]
        if due and (self._reading is None or self._reading.stopped.is_set()):
            reading = self._reading = Background()
            with suppress_failures(RuntimeError):  # Without a thread, the next call tries again.
                reading.start(partial(self._run_once, due, reading), "kvorum-lock-check")

    def check_every(self, interval_s: float, is_wanted: Callable[[], object]) -> None:
        """Keep checking in the background, for a lease that this client does not renew."""
        reading = self._reading = Background()

        def run() -> None:
            while reading.pause(interval_s) and self._entries and is_wanted():
                if callbacks := self._check([*self._entries.values()], reading):
                    reading.notify(callbacks)

        self._executor.adopt(self)
        reading.start(run, "kvorum-lock-check")

    def _run_once(self, entries: list[HeldEntry], reading: Background) -> None:
        callbacks = self._check(entries, reading)
        reading.stopped.set()
        reading.notify(callbacks)

    def _check(self, entries: list[HeldEntry], reading: Background) -> list[OnLost]:
        """Mark the entries that are gone as lost, and return their callbacks."""
        callbacks = []
        for entry in entries:
            if self._is_gone(entry, reading) and self._entries.get(entry.key) is entry:
                self._entries.pop(entry.key, None)
                callbacks += entry.removed()
        return callbacks

    def _is_gone(self, entry: HeldEntry, reading: Background) -> bool:
        if reading.stopped.is_set():
            return False
        try:
            with contained(), suppress(ClientError):  # In an outage, the lease decides.
                found = self._executor.run(calls.find(entry.key), stop=reading.stopped)
                return found is None and not reading.stopped.is_set()
        except Exception:  # noqa: BLE001 - the checks must continue
            log.exception("cannot check the queue entry %r", entry.key)
        return False

    def close(self) -> None:
        if self._reading is not None:
            self._reading.stop()


class Lease:
    """A lease that ``with`` grants, keeps alive in the background, and revokes on exit.

    Blocks can nest or overlap, and the last one to exit revokes the lease.

    Attributes:
        id: The lease ID, for attaching keys.
        lost: An event that is set once the lease has or may have expired: the cluster reported it
            gone, or no keep-alive succeeded for a whole TTL. ``on_lost`` is then called once, in
            the keep-alive thread.
    """

    def __init__(
        self,
        executor: Executor,
        ttl_s: Duration,
        *,
        lease_id: str = "",
        on_lost: OnLost | None = None,
        lost: Lost | None = None,
    ) -> None:
        self.id = lease_id or new_lease_id()
        self.lost: Lost = lost or Lost()
        self._has_own_id = not lease_id
        self._executor = executor
        self._ttl_s = to_seconds(ttl_s)
        self._on_lost = on_lost
        self._keeper: Keeper | None = None
        self._renewing = Background()
        self._granting = Exclusive("this lease is already being granted: create a new one")
        self._has_failed = False  # Whether the keep-alives ended because of an error.
        self._checks = EntryChecks(executor, self.lost.validity.entries)
        self._blocks: list[object] = []  # A token for each open block. The first one grants.

    @property
    def ttl_s(self) -> float:
        """The TTL in seconds: as granted by the cluster, or as requested before the grant."""
        return self._keeper.ttl_s if self._keeper else self._ttl_s

    @property
    def remaining_s(self) -> float:
        """A lower bound on the time until expiry without further keep-alives; 0 once it is lost."""
        if self._keeper is None or self.lost.is_set():
            return 0.0
        return self._keeper.remaining_s(lease_clock())

    def grant(self) -> Self:
        """Grant the lease and start the keep-alives, for use without a ``with`` block.

        Raises ``Conflict`` if the ID is in use, and ``RuntimeError`` if this object was already
        granted.
        """
        with self._granting:
            if self._keeper is not None:
                raise RuntimeError("this lease was already granted: create a new one")
            self._executor.settled(self.id)
            self._renewing = Background()
            keeper = self._grant()
            try:
                return self._keep(keeper)
            except BaseException:
                revoke = partial(revoke_on_exit, self._executor, self.id, retry_s=0)
                revoke_or_warn(self._executor, self.id, revoke)
                raise

    def _grant(self) -> Keeper:
        while True:
            call = calls.grant_lease(self._ttl_s, self.id)
            with suppress(LeaseNotFound):  # It expired before the response arrived.
                return self._executor.run_or_undo(
                    partial(self._granted, call), partial(self._undo_grant, call), self.id
                )

    def _granted(self, grant: Call[LeaseInfo]) -> Keeper:
        """Grant the lease, and renew it at once if the grant was slow.

        The TTL may have started at an early attempt whose response was lost.
        """
        sent_s = lease_clock()
        info = self._executor.run(grant)
        keeper = Keeper(info.id, info.ttl_s, sent_s)
        if keeper.is_due(sent_s := lease_clock()):
            timeout_s = min(self._executor.limits.timeout_s, info.ttl_s * 2 / 3)  # Allows a retry.
            info = self._executor.run(calls.keep_alive(info.id), timeout_s)
            keeper.renewed(sent_s, info.ttl_s)
        return keeper

    def _undo_grant(self, grant: Call[LeaseInfo]) -> None:
        # Repeat the grant first. That proves ownership, and stops a late attempt from reviving it.
        self._executor.run(grant)
        self._executor.run(calls.revoke_lease(self.id))

    def _keep(self, keeper: Keeper) -> Self:
        """Start the keep-alives for a lease that is already granted."""
        if self._renewing.stopped.is_set():
            raise LeaseNotFound(f"the lease {keeper.lease} was closed or revoked during its grant")
        self.id = keeper.lease
        self.lost.refusal = None
        self.lost.validity.start(lambda: keeper.remaining_s(lease_clock()))
        self._executor.adopt(self)
        renew, idle_s = partial(self._run, keeper), keeper.due_in_s(lease_clock())
        self._executor.start_idle(self._renewing, renew, f"kvorum-lease-{self.id}", idle_s)
        self._keeper = keeper
        return self

    def _run(self, keeper: Keeper) -> None:
        try:
            with contained():
                self._renew_until_lost(keeper)
        except Exception:  # noqa: BLE001 - any error means that the lease is lost
            self._has_failed = True
            log.exception("stopped renewing the lease %s after an unexpected error", self.id)
        finally:
            if not self._renewing.stopped.is_set():
                self.lost.set()
                self._executor.disown(self)
        if not self._renewing.stopped.is_set():
            callbacks = [] if self._on_lost is None else [self._on_lost]
            for entry in tuple(self.lost.validity.entries.values()):
                callbacks += entry.lose(self.lost.refusal)
            self._renewing.notify(callbacks)

    def _renew_until_lost(self, keeper: Keeper) -> None:
        while self._renewing.pause(keeper.pause_s(lease_clock())):
            if not self._renew(keeper):
                break
        if isinstance(self.lost.refusal, EntryRemoved):  # The check has logged it.
            return
        has_failed = self.lost.refusal is not None or keeper.has_ended(lease_clock())
        if has_failed and not self._renewing.stopped.is_set():
            self._has_failed = True
            reason = self.lost.refusal or "no keep-alive succeeded within its TTL"
            entries = tuple(self.lost.validity.entries.values())
            has_callback = self._on_lost or any(entry.has_callback for entry in entries)
            # An application with an on_lost callback decides itself whether to warn.
            level = logging.INFO if has_callback else logging.WARNING
            log.log(level, "lost the lease %s: %s", self.id, reason)

    def _renew(self, keeper: Keeper) -> bool:
        """Send one keep-alive, and return whether the lease is still valid."""
        if keeper.has_ended(sent_s := lease_clock()) or self.lost.is_set():
            return False
        self._executor.refresh_addresses()
        call = calls.keep_alive(keeper.lease)
        timeout_s = keeper.remaining_s(sent_s)
        try:
            info = self._executor.run(call, timeout_s, stop=self._renewing.stopped)
        except ClientError as error:
            # A copy has no traceback, whose frames would keep this caller and its locks in memory.
            self.lost.refusal = copy(error) if isinstance(error, Refused) else None
            return is_transient(error) and not keeper.has_ended(lease_clock())
        if keeper.has_ended(lease_clock()) or self.lost.is_set():
            return False  # Already reported lost. If revived, it would never be revoked.
        keeper.renewed(sent_s, info.ttl_s)
        self.lost.refusal = None
        self._checks.check_once(older_than_s=keeper.ttl_s / 4)
        now_s = lease_clock()
        due_s = now_s + keeper.pause_s(now_s)  # the next keep-alive
        pending_releases = self.lost.validity.pending_releases
        for release in tuple(pending_releases):
            if release(due_s):
                pending_releases.remove(release)
        return True

    def close(self) -> None:
        """Stop the keep-alives without revoking the lease, which then expires after its TTL."""
        if self.lost.validity.is_inherited:
            return  # The parent process keeps it alive.
        self._executor.disown(self)
        self._renewing.stop()
        self._checks.close()

    def revoke(self) -> None:
        """Revoke the lease now, which deletes its keys. Does nothing in a forked child."""
        if self.lost.validity.is_inherited:
            return
        self._executor.finish(self._revoke, self.id)

    def _revoke(self) -> None:
        self.close()
        with suppress(LeaseNotFound):  # It has already expired.
            self._executor.run(calls.revoke_lease(self.id))
        self.lost.validity.is_released = True

    def _revoke_on_exit(self) -> None:
        self.close()
        # A caller that chose the ID may grant it again, and a late revocation would end that lease.
        revoke_on_exit(self._executor, self.id, retry_s=self.ttl_s if self._has_own_id else 0)
        self.lost.validity.is_released = True

    @property
    def _has_ended(self) -> bool:
        """Whether a revocation is pointless. ``lost`` is also set after a cancellation."""
        return self.lost.validity.is_over or self._has_failed

    def __enter__(self) -> Self:
        self._blocks.append(block := object())
        try:
            while self._keeper is None and self._blocks[0] is not block:
                self._executor.pause(QUEUE_POLL_S)
                self._executor.check_open()
            return self._enter()
        except BaseException:
            if self._keeper is None:
                self._blocks.remove(block)
            else:
                del self._blocks[-1:]
                if not self._renewing.stopped.is_set():
                    self._revoke_if_unused()
            raise

    def _enter(self) -> Self:
        if self._keeper is None:
            return self.grant()
        if self._renewing.stopped.is_set():
            raise RuntimeError("this lease was closed or revoked: create a new one")
        return self

    def __exit__(self, _kind: object, _error: object, _trace: object) -> None:
        try:
            del self._blocks[-1:]
            self._revoke_if_unused()
        except BaseException:
            if not (self._blocks or self._has_ended):
                self._executor.after_interruption(self._revoke_on_exit, self.id)
            raise

    def _revoke_if_unused(self) -> None:
        if not (self._blocks or self._has_ended):
            revoke_or_warn(self._executor, self.id, self._revoke_on_exit)


class OwnLease(Lease):
    """The lease that a lock granted for itself while it waited. Creating it starts keep-alives."""

    def __init__(self, executor: Executor, keeper: Keeper, holder: Holder[Lost]) -> None:
        super().__init__(executor, keeper.ttl_s, lost=holder.lost)
        self._holder = holder
        self._keep(keeper)

    def _renew(self, keeper: Keeper) -> bool:
        """Renew only for a holder. After an interruption, nothing else may know of this lease."""
        if self._holder.claim is None:
            self.close()
            return False
        return super()._renew(keeper)

    def release(self, *, is_exit: bool) -> None:
        """Revoke the lease. With ``is_exit``, wait only briefly for the cluster."""
        if self._has_ended:
            return
        if is_exit:
            self._executor.unwind(self._revoke_on_exit, self.id)
        else:
            self._executor.finish(self._revoke, self.id)
