"""The tests of this directory share one real node."""

from tests.support.cli.shared_node import kvorum, nobody, node, own, unused_endpoint
from tests.support.cli.team import team

__all__ = ["kvorum", "nobody", "node", "own", "team", "unused_endpoint"]
