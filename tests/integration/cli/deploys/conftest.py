"""The sequences of this directory share one real node."""

from tests.support.cli.shared_node import kvorum, node, own
from tests.support.cli.team import team

__all__ = ["kvorum", "node", "own", "team"]
