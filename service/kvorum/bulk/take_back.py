"""Ask a node to take back a changeset that an application rejects, page by page.

The node decides (:mod:`kvorum.node.kv.take_backs`). A node of 0.16.0 lacks the route. It gets a
revert that keeps every later write, if what the caller already knows allows a take-back.
"""

import time
from collections.abc import Sequence
from itertools import takewhile
from typing import NamedTuple

from msgspec import Struct

from kvorum.bulk.history.past_states import ChangeHistory, changes_of_changeset
from kvorum.bulk.selection import Scope
from kvorum.client.errors import ClientError, Refused
from kvorum.client.model import Reverted
from kvorum.client.request import Call, Query
from kvorum.client.sync.changesets import Changeset
from kvorum.client.tool_client import ToolClient, is_unknown_route
from kvorum.client.wire import revert_calls
from kvorum.client.wire.calls import read_call, reader, write_call
from kvorum.client.wire.revert_calls import RevertPage, RevertTally
from kvorum.schemas.take_backs import TakeBackDecision
from kvorum.schemas.verdicts import Verdict, take_back_message, taken_back_by


class RejectedChange(NamedTuple):
    """A changeset, and the verdicts that reject settings which include all of it.

    ``taken_back_by`` is an earlier take-back, if one is known. The last two fields are those of a
    deploy's :class:`~kvorum.bulk.deploys.merging.TakeBack`.
    """

    number: int
    last_revision: int
    rejections: Sequence[Verdict]
    taken_back_by: int = 0
    base_revision: int = 0
    is_overtaken: bool = False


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
    try:
        return client.executor.run(call).decision.taken_back_by
    except Refused as error:
        if not is_unknown_route(error):
            raise
    return _find_on_older_node(client, number)


def take_back(client: ToolClient, change: RejectedChange) -> TakeBackResult:
    """Take a changeset back, unless the node declines. Raises what ``Client.revert`` raises."""
    own = client.changeset(take_back_message(change.number))
    tally = RevertTally(change.number)
    decision, cursor = TakeBackDecision(), ""
    while True:
        has_started = bool(own.number)
        try:
            newest, page = _step(own, change, cursor)
        except ClientError as error:
            tally.check_unwritten(error, own.number)
            raise
        decision = decision if has_started else newest
        if page is None:
            return TakeBackResult(decision, tally.result(0), 0)
        tally.add(page)
        if not page.cursor:
            return TakeBackResult(decision, tally.result(own.number), page.revision)
        cursor = page.cursor


def _step(
    own: Changeset, change: RejectedChange, cursor: str
) -> tuple[TakeBackDecision, RevertPage | None]:
    try:
        page = own.run(_step_call(change, cursor))
    except Refused as error:
        if not is_unknown_route(error):
            raise
        return _step_on_older_node(own, change, cursor)
    return page.decision, page


def _step_call(change: RejectedChange, cursor: str) -> Call[_Page]:
    query: Query = (("deployRevision", str(change.base_revision)),)
    query += (("cursor", cursor),) if cursor else ()
    return write_call("take_back", "POST", _path(change.number), reader(_Page), query=query)


def _find_on_older_node(client: ToolClient, number: int) -> int:
    client.executor.run(revert_calls.preview(number, ""))  # It raises if the history lacks a part.
    for write in changes_of_changeset(client, number).read(values=False):
        history = ChangeHistory(client, Scope(write.change.key, is_prefix=False), time.time)
        for past in takewhile(lambda past: past.revision > number, history.read(values=False)):
            if taken_back_by(past.message) == number:
                return past.changeset
    return 0


def _step_on_older_node(
    own: Changeset, change: RejectedChange, cursor: str
) -> tuple[TakeBackDecision, RevertPage | None]:
    caused = [verdict for verdict in change.rejections if verdict.is_caused_by(change.number)]
    has_started = own.number or change.taken_back_by
    if not has_started and (change.is_overtaken or not caused):
        return TakeBackDecision("laterDeploy" if caused else "otherCause", caused), None
    # A revert's cursor starts with the revision after which it keeps every written key.
    cursor = f"{change.last_revision}.{cursor.partition('.')[2]}"
    decision = TakeBackDecision(rejections=caused, taken_back_by=change.taken_back_by)
    return decision, own.run(revert_calls.step(change.number, cursor))


def _path(number: int) -> str:
    return f"/changesets/{number}/take-back"
