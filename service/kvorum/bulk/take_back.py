"""Ask a node to take back a changeset that an application rejects, page by page.

The node decides (:mod:`kvorum.node.kv.take_backs`).
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import Struct

from kvorum.client.errors import ClientError
from kvorum.client.model import Reverted
from kvorum.client.request import Call, Query
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import read_call, reader, write_call
from kvorum.client.wire.revert_calls import RevertPage, RevertTally
from kvorum.schemas.take_backs import TakeBackDecision
from kvorum.schemas.verdicts import Verdict, take_back_message


class RejectedChange(NamedTuple):
    """A changeset, and the verdicts that reject settings which include all of it.

    ``taken_back_by`` is an earlier take-back, if one is known. The last field is that of a
    deploy's :class:`~kvorum.bulk.deploys.merging.TakeBack`.
    """

    number: int
    last_revision: int
    rejections: Sequence[Verdict]
    taken_back_by: int = 0
    base_revision: int = 0


class TakeBackResult(NamedTuple):
    """The node's decision, what this call has reverted, and the revision of its last step."""

    decision: TakeBackDecision
    done: Reverted
    revision: int

    @property
    def revert(self) -> int:
        """The changeset of the take-back, or 0 if it has written nothing."""
        return self.decision.taken_back_by or self.done.changeset

    @property
    def stays(self) -> bool:
        """Whether the keys have all of the change, except for what others have written since."""
        is_left = bool(self.decision.declined or self.done.kept or self.done.lease_ended)
        return is_left and not self.revert


class _Page(RevertPage, kw_only=True):
    decision: TakeBackDecision


class _Preview(Struct):
    decision: TakeBackDecision


def find_take_back(client: ToolClient, number: int) -> int:
    """Return the changeset that has taken another one back, or 0."""
    call = read_call("preview_take_back", _path(number), reader(_Preview), ())
    return client.executor.run(call).decision.taken_back_by


def take_back(client: ToolClient, change: RejectedChange) -> TakeBackResult:
    """Take a changeset back, unless the node declines. Raises what ``Client.revert`` raises."""
    own = client.changeset(take_back_message(change.number))
    tally = RevertTally(change.number)
    decision, cursor = TakeBackDecision(), ""
    while True:
        has_started = bool(own.number)
        try:
            page = own.run(_step_call(change, cursor))
        except ClientError as error:
            tally.check_unwritten(error, own.number)
            raise
        decision = decision if has_started else page.decision
        tally.add(page)
        if not page.cursor:
            return TakeBackResult(decision, tally.result(own.number), page.revision)
        cursor = page.cursor


def _step_call(change: RejectedChange, cursor: str) -> Call[_Page]:
    query: Query = (("deployRevision", str(change.base_revision)),)
    query += (("cursor", cursor),) if cursor else ()
    return write_call("take_back", "POST", _path(change.number), reader(_Page), query=query)


def _path(number: int) -> str:
    return f"/changesets/{number}/take-back"
