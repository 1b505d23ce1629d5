"""Whether a node may lead, or elect itself."""

from kvorum.node.health.fence import Fence
from kvorum.raft.core import Core


class Fitness:
    """It may while it runs steadily, has a place in its cluster, and nothing has fenced it off."""

    def __init__(self, core: Core, fence: Fence) -> None:
        self._core = core
        self._fence = fence
        self._is_steady = self._takes_part = True

    def set_steady(self, steady: bool) -> None:
        """False: this node is a follower whose disk has stalled."""
        self._is_steady = steady
        self.judge()

    def set_taking_part(self, takes_part: bool) -> None:
        """False: the cluster knows this node under another id, or not at all."""
        self._takes_part = takes_part
        self.judge()

    def judge(self) -> None:
        """Tell the core, also after the fence was raised."""
        self._core.set_able(self._is_steady and self._takes_part and self._fence.reason is None)
