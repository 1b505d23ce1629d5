"""The calls that ask the running mirrors about a change, and list them. No I/O."""

import math
from collections.abc import Iterable

from msgspec import Struct

from kvorum.client.errors import InvalidRequest
from kvorum.client.model import Duration
from kvorum.client.request import Call, encode, flag, selector, to_seconds
from kvorum.client.txn import Write, many_of
from kvorum.client.wire.calls import reader
from kvorum.schemas.checks import CHECKS_ROUTE, CheckReport
from kvorum.schemas.instances import MIRRORS_ROUTE, Mirrors

POLL_S = 5.0
"""The length of one long poll. A node that freezes during it is noticed that much later."""


def check(operations: Write | Iterable[Write]) -> Call[CheckReport]:
    """Build the question whether the applications would accept these writes."""
    content = encode({"operations": many_of(Write, operations)})
    read = reader(CheckReport)
    return Call("check", "POST", CHECKS_ROUTE, read, content=content, stores_nothing=True)


class MirrorsQuery(Struct, frozen=True, kw_only=True):
    """The parameters of ``GET /mirrors``. Without ``key`` and ``prefix``, it lists all mirrors."""

    key: str | None = None
    prefix: str | None = None
    revision: int = 0
    followers: str = ""
    brief: bool = False

    def poll(self, wait_s: float = 0.0) -> Call[Mirrors]:
        """Build one request, which the node holds for up to ``wait_s`` while instances lag."""
        if type(self.revision) is not int or self.revision < 0:
            raise InvalidRequest(f"revision must be a write's revision, not {self.revision!r}")
        selected = selector(key=self.key, prefix=self.prefix, start=None, end=None)
        wait_s = round(max(wait_s, 0.0), 3)
        options = {"revision": self.revision, "followers": self.followers, "wait": wait_s}
        query = (
            *selected.items(),
            *((name, str(value)) for name, value in options.items() if value),
            *flag("brief", self.brief),
        )
        return Call("mirrors", "GET", MIRRORS_ROUTE, reader(Mirrors), query, long_poll_s=wait_s)


def deadline_of(wait_s: Duration | None, now_s: float) -> float:
    """Return the end of a wait for instances. None leaves it to the node."""
    return math.inf if wait_s is None else now_s + to_seconds(wait_s)
