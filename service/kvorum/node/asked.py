"""What somebody asks of a node, and from where, as the audit log names it."""

from contextvars import ContextVar
from typing import Final

from msgspec import Struct

from kvorum.mvcc.commands import Change
from kvorum.mvcc.types import KeyRange
from kvorum.raft import membership

ADDRESS: Final[ContextVar[str | None]] = ContextVar("kvorum.address", default=None)
"""Where the request comes from that is being served: the guard sets it, for each one.

None: the node does something by itself, such as looking again at requests that wait.
"""


class Asked(Struct, frozen=True):
    """An ``operation`` on a ``subject`` or on ``keys``; or a ``change`` of users that says it."""

    operation: str = ""
    subject: str = ""
    keys: KeyRange | None = None
    change: Change | None = None


def member_change(change: membership.Change) -> Asked:
    subject = str(getattr(change, "address", "") or getattr(change, "node", ""))
    return Asked(f"member{type(change).__name__}", subject)
