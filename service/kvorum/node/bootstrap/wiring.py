"""Builds the components that set up a new or upgraded cluster."""

from kvorum.node.bootstrap.format_level import FormatLevel
from kvorum.node.bootstrap.introduction import OriginRecord, SelfIntroduction
from kvorum.node.bootstrap.new_cluster import ClusterUid, FirstRevision, FirstUsers
from kvorum.node.consensus.context import NodeContext
from kvorum.node.consensus.driver import Driver
from kvorum.node.consensus.internal_writes import InternalWrites


class Bootstrap:
    def __init__(self, context: NodeContext, driver: Driver) -> None:
        uid_writes = InternalWrites("cluster-uid", context.options, driver.proposals)
        self._introduction = SelfIntroduction(context, proposals=driver.proposals)
        self._origin = OriginRecord(context, proposals=driver.proposals)
        self._format_level = FormatLevel(context, propose=driver.propose_level)
        self.cluster_uid = ClusterUid(context, propose=uid_writes.write)
        self.first_revision = FirstRevision(context, proposals=driver.proposals)
        self.first_users = FirstUsers(context)

    def on_elected(self) -> None:
        self._format_level.tick()  # A new cluster's first write must follow its format level.

    def tick(self) -> None:
        self._introduction.tick()
        self._origin.tick()
        self._format_level.tick()
        self.cluster_uid.tick()
        self.first_revision.tick()
