"""Administration that is told to the audit log; watches, too, if reads are."""

from collections.abc import Iterable
from functools import partial
from typing import Any

from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import EVERYTHING, KeyRange
from kvorum.node.asked import Asked, member_change
from kvorum.node.audit.telling import Telling, followed
from kvorum.node.cluster.log_pages import LogPage
from kvorum.node.cluster.members_list import MembersView
from kvorum.node.cluster.status import Leadership
from kvorum.node.rights import Need
from kvorum.node.service import KvService
from kvorum.node.snapshots.backup import Backup
from kvorum.node.watches.watch import Watch
from kvorum.raft.membership import Change
from kvorum.raft.types import NodeId


class AuditedService(KvService):
    def __init__(self, telling: Telling, *parts: Any, **named: Any) -> None:
        """``parts`` and ``named`` as of the base class."""
        super().__init__(*parts, **named)
        self._telling = telling

    @property
    def is_bounded(self) -> bool:
        """Front ends say what they need, so that it can be told."""
        return self._telling.has_reads or super().is_bounded

    def checked(self, *needs: Need, leases: Iterable[str] = ()) -> KvService:
        service = super().checked(*needs, leases=leases)
        read = [keys for access, keys in needs if access is Access.READ]
        if read:
            self._telling.read("read", read, self._telling.whence())
        return service

    def watch(self, keys: KeyRange, **options: Any) -> Watch:
        watch = super().watch(keys, **options)
        whence = self._telling.whence()
        watch.address = whence.address
        self._telling.read("watch", (keys,), whence)
        return watch

    def cluster_log(self, first_index: int, limit: int) -> LogPage:
        page = super().cluster_log(first_index, limit)
        self._telling.read("clusterLog", (EVERYTHING,), self._telling.whence())
        return page

    async def open_backup(self, *, stale: bool = False) -> Backup:
        ended = partial(self._telling.administration, Asked("backup"))
        return await followed(super().open_backup(stale=stale), ended)

    async def change_members(self, change: Change) -> MembersView:
        ended = partial(self._telling.administration, member_change(change))
        return await followed(super().change_members(change), ended)

    def drain_member(self, member: NodeId, seconds: float) -> None:
        asked = Asked("drain", member)
        try:
            super().drain_member(member, seconds)
        except Exception as error:
            self._telling.administration(asked, error)
            raise
        self._telling.administration(asked, None)

    async def transfer_leadership(self, target: NodeId | None) -> Leadership:
        ended = partial(self._telling.administration, Asked("transfer", target or ""))
        return await followed(super().transfer_leadership(target), ended)
