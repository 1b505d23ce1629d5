"""Builds the components that report on this node and its cluster."""

from collections.abc import Callable
from functools import partial

from kvorum.node.bootstrap.wiring import Bootstrap
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.integrity.wiring import Integrity
from kvorum.node.kv.wiring import Kv
from kvorum.node.ports import HostSample
from kvorum.node.status.joining import Joining
from kvorum.node.status.load.accounts import Accounts
from kvorum.node.status.load.exchange import LoadExchange
from kvorum.node.status.old_members import ask_members, own_digests
from kvorum.node.status.overview import OwnReport, Reports
from kvorum.node.status.readiness import Readiness
from kvorum.node.status.role_history import RoleHistory
from kvorum.raft.messages import Event
from kvorum.schemas.health_issues import ExpiringCredential


class Status:
    def __init__(
        self,
        context: NodeContext,
        driver: Driver,
        bootstrap: Bootstrap,
        kv: Kv,
        integrity: Integrity,
        *,
        host: Callable[[], HostSample],
        expiring: Callable[[], tuple[ExpiringCredential, ...]],
    ) -> None:
        self.readiness = readiness = Readiness(context, bootstrap, driver.stall)
        self.availability, self.drain = readiness.availability, readiness.drain
        self._roles = RoleHistory(context)
        self._joining = Joining(context, integrity.suspects)
        own_report = OwnReport(
            context,
            self._roles,
            driver.stall,
            driver.links,
            integrity,
            host=host,
            limits=kv.limits.issues,
            expiring=expiring,
            mirrors=partial(own_digests, kv.mirrors),
        )
        self.allows_stale_backup = integrity.quarantine.allows_stale_backup
        self.accounts = Accounts(context, kv.hub.watches)
        self.reports = Reports(
            context, own_report, LoadExchange(context, self.accounts), driver.links, self._joining
        )
        self.connected_mirrors = partial(ask_members, kv.mirrors, self.reports)

    def on_role_changed(self, event: Event) -> None:
        if event.is_transfer:
            self._roles.on_transfer(event.term)
        self._roles.update()

    def tick(self) -> None:
        self.availability.tick()
        self._joining.tick()
        self._roles.update()
