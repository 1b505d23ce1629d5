"""One run of a migration: connect to both clusters, copy, follow, and check the result."""

import asyncio
import ssl
import time
from collections.abc import Awaitable, Callable, Container, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from kvorum.bulk.key_changes import KeyChange
from kvorum.bulk.planning.revert_limits import RevertLimits
from kvorum.bulk.writing.journal import HISTORY_CHECK_S, Journal
from kvorum.client import AsyncClient
from kvorum.client.aio.changesets import Changeset
from kvorum.client.errors import ClientError
from kvorum.migration.etcd_store import EtcdStore, FailoverClient, Store, StoreFailed, Unreachable
from kvorum.migration.handover import EtcdAuth, Handover, revision_advice, users_left_in
from kvorum.migration.kvorum_store import KvorumStore, change_of
from kvorum.migration.migrator import MARKER_PREFIX, Callbacks, Difference, Migrator, is_text
from kvorum.util.reporting import Reporter
from kvorum.util.text import counted

REPORT_EVERY_S: Final = 5.0
FINAL_CHECK_S: Final = 2.0
"""The timeout of the final check of both stores after an interrupt."""


@dataclass(frozen=True, kw_only=True)
class MigrationOptions:
    """The keys to copy and the connection to etcd. ``is_import`` means from etcd to kvorum."""

    is_import: bool
    addresses: Sequence[tuple[str, int]]
    timeout_s: float
    tls: ssl.SSLContext | None = None
    credentials: tuple[str, str] | None = field(default=None, repr=False)
    prefix: str = ""
    once: bool = False
    replace: bool = False
    dry_run: bool = False


class Migration:
    """A migration whose attributes describe its progress, also after it failed or was cancelled."""

    def __init__(self, options: MigrationOptions, reporter: Reporter, journal: Journal) -> None:
        self.names = ("etcd", "kvorum") if options.is_import else ("kvorum", "etcd")
        """The names of the source and the target."""
        self.migrator: Migrator | None = None
        self.handover: Handover | None = None
        self.source_revision = 0
        """The revision of the source when the migration was cancelled, or 0 if it is unknown."""
        self.to_write = 0
        self.to_delete: list[str] = []
        self.to_overwrite: list[str] = []
        self.to_recreate: list[str] = []
        self.revert_limits = RevertLimits()
        """What a dry run has found."""
        self.changed_keys: Container[str] = ()
        """The keys in the target's history. A dry run lists a missing one in ``to_recreate``."""
        self.on_change: Callable[[KeyChange], None] = lambda _change: None
        """Called with each write that a dry run finds, except for registrations."""
        self._options = options
        self._reporter = reporter
        self._journal = journal
        self._reported_s = 0.0
        self._left_in_etcd = ["any users and roles of etcd: an import does not copy them"]
        self._revision_advice = "revisions: etcd counts its own, so resumed watches may hang"

    async def run(self, client: AsyncClient) -> None:
        """Copy the keys. Unless ``once`` is set, then mirror changes until cancelled."""
        options = self._options
        calls = FailoverClient(
            options.addresses, options.timeout_s, options.tls, options.credentials
        )
        try:
            etcd = EtcdStore(calls, options.prefix.encode(), self._reporter.warn)
            auth = EtcdAuth(calls)
            if options.is_import:
                ours = KvorumStore(client, options.prefix, self._begin(client))
                await self._migrate(etcd, ours, partial(self._after_import, auth))
                if call := self._journal.history_check():
                    with suppress(ClientError):
                        await client._executor.run(call, HISTORY_CHECK_S)  # noqa: SLF001  # as below
            else:
                ours = KvorumStore(client, options.prefix)
                self.handover = Handover(client, auth, options.prefix)
                hand_over = partial(self._hand_over, self.handover, ours, etcd)
                await self._migrate(ours, etcd, hand_over)
        finally:
            await calls.close()

    def _begin(self, client: AsyncClient) -> Changeset:
        changeset = client.changeset(self._journal.message)
        router = client._executor.router  # noqa: SLF001  # not part of the public API
        self._journal.changeset = changeset
        self._journal.cluster_uid = lambda: router.cluster.uid
        return changeset

    async def _migrate(
        self,
        source: Store,
        target: Store,
        after_first_copy: Callable[[], Awaitable[None]],
    ) -> None:
        cluster_id = await source.cluster_id()
        if cluster_id == await target.cluster_id():
            raise StoreFailed("both addresses belong to the same cluster")
        mark = f"{cluster_id}/{self._options.prefix}".encode()
        callbacks = Callbacks(
            note=self._reporter.warn,
            failure=lambda key, reason: self._reporter.failure(key_text(key), reason),
            copying=partial(self._reporter.progress, "copying"),
            copied=self._report_copied,
            reached=self._report_reached,
            after_first_copy=after_first_copy,
        )
        self.migrator = Migrator(source, target, MARKER_PREFIX + mark, callbacks, self._journal)
        follows, replaces = not self._options.once, self._options.replace
        if self._options.dry_run:
            async for difference in self.migrator.preview(replaces=replaces):
                self._add_to_preview(difference)
            return
        try:
            await self.migrator.run(follows=follows, replaces=replaces)
        except asyncio.CancelledError:
            with suppress(Unreachable, StoreFailed, TimeoutError):
                async with asyncio.timeout(FINAL_CHECK_S):
                    await self.migrator.confirm()
                    self.source_revision = await source.revision()
                    await self._compare_revisions(source, target)
            raise

    def _add_to_preview(self, difference: Difference) -> None:
        entry, replaced = difference
        key = key_text(entry.key)
        if is_text(entry.key) and not entry.lease:
            self.on_change(change_of(entry))
        if replaced is not None:
            self.revert_limits.add(replaced.key, replaced.lease)
        if entry.value is None:
            self.to_delete.append(key)
            return
        self.to_write += 1
        if replaced is None:
            if key in self.changed_keys:
                self.to_recreate.append(key)
        elif replaced.value != entry.value:
            self.to_overwrite.append(key)

    async def _after_import(self, etcd: EtcdAuth) -> None:
        self._left_in_etcd = await users_left_in(etcd)

    async def _hand_over(self, handover: Handover, source: Store, target: Store) -> None:
        await handover.run()
        with suppress(Unreachable):  # The migration itself deals with an outage.
            await self._compare_revisions(source, target)

    async def _compare_revisions(self, source: Store, target: Store) -> None:
        if self.handover is not None:
            ours, theirs = await source.revision(), await target.revision()
            self._revision_advice = revision_advice(ours, theirs)

    def leased_keys(self) -> list[str]:
        """Return the keys that only the target has, and that stay because they have a lease."""
        return [] if self.migrator is None else [key_text(key) for key in self.migrator.leased]

    def not_copied(self) -> list[str]:
        """Describe what the migration has left behind, apart from rejected keys."""
        if self.handover is None:
            return self._left_in_etcd
        return [*self.handover.left, self._revision_advice]

    def _report_copied(self) -> None:
        assert self.migrator is not None
        self._reported_s = time.monotonic()
        keys, revision = counted(self.migrator.keys, "key"), self.migrator.revision
        source = self.names[0]
        self._reporter.warn(
            f"copied {keys} of {source} at revision {revision}; following until Ctrl-C"
        )

    def _report_reached(self, revision: int) -> None:
        if time.monotonic() - self._reported_s >= REPORT_EVERY_S:
            self._reported_s = time.monotonic()
            self._reporter.warn(f"following {self.names[0]}, up to revision {revision}")


def key_text(key: bytes) -> str:
    return key.decode(errors="backslashreplace")
