"""Reading both sides of a three-way comparison, and selecting the keys to export."""

import time
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import NamedTuple, Protocol

from msgspec import Struct

from kvorum.bulk.history.past_states import ChangeHistory
from kvorum.bulk.recovery.merging import Merge, Side, Transition
from kvorum.bulk.selection import Scope
from kvorum.client.model import KeyValue
from kvorum.client.request import Call
from kvorum.client.tool_client import ToolClient
from kvorum.client.wire.calls import reader
from kvorum.schemas.restore_origin import RestoreOrigin
from kvorum.util.reporting import InvalidOption, Reporter
from kvorum.util.text import printable


class SourceHistory(Protocol):
    """The keys of a backup or data directory, with their changes after ``oldest_revision``."""

    cluster_id: str
    revision: int
    oldest_revision: int
    origin: RestoreOrigin | None

    def __iter__(self) -> Iterator[KeyValue]: ...

    def events(self) -> Iterator[tuple[int, KeyValue | None, KeyValue | None]]:
        """Yield the revision of each change, with the key's old and new state."""


def source_side(source: SourceHistory, scope: Scope) -> Side:
    events = ((revision, Transition(old, new)) for revision, old, new in source.events())
    return Side(
        source.cluster_id,
        source,
        events,
        oldest_revision=source.oldest_revision,
        revision=source.revision,
        origin=source.origin,
        is_tracked=scope.covers,
    )


class _NodeInfo(Struct, rename="camel"):
    cluster_id: str
    restore_origin: RestoreOrigin | None = None


class _InfoResponse(Struct):
    info: _NodeInfo


def cluster_side(client: ToolClient, scope: Scope, reporter: Reporter, timeout_s: float) -> Side:
    """Read the cluster's keys, and then the history up to their revision."""
    listing = client.range(prefix=scope.name, timeout_s=timeout_s)
    items = list(_counting(listing, "reading keys", reporter))
    revision = listing.revision or 0
    history = ChangeHistory(client, scope, time.time)
    changes = list(_counting(history.read(values=True), "reading the history", reporter))
    events = (
        (past.revision, Transition(_stored(past.change.old), _stored(past.change.new)))
        for past in changes
    )
    info = client.executor.run(Call("info", "GET", "/cluster/info", reader(_InfoResponse))).info
    return Side(
        info.cluster_id,
        items,
        events,
        oldest_revision=min(history.oldest_revision, revision),
        revision=revision,
        origin=info.restore_origin,
        is_tracked=scope.covers,
    )


def _stored(value: object) -> KeyValue | None:
    assert value is None or isinstance(value, KeyValue), "the history has only stored keys"
    return value


def _counting[T](items: Iterable[T], title: str, reporter: Reporter) -> Iterator[T]:
    with reporter.progress(title, None) as on_progress:
        for number, item in enumerate(items, 1):
            yield item
            on_progress(number)


class Selection(NamedTuple):
    """The changes to export, and the conflicts that the operator has not resolved."""

    taken: list[Transition]
    conflicts: list[Transition]
    uncertain: list[Transition]


def select(
    merge: Merge, is_covered: Callable[[KeyValue], bool], keys: Collection[str], *, takes_all: bool
) -> Selection:
    """Add the conflicts of ``keys``, or all, to the changes. Raises :class:`InvalidOption`."""
    chosen = Selection(list(merge.changes), [], [])
    for steps, left in ((merge.conflicts, chosen.conflicts), (merge.uncertain, chosen.uncertain)):
        for step in steps:
            if not is_covered(step.item):
                continue
            if takes_all or step.item.key in keys:
                chosen.taken.append(step)
            else:
                left.append(step)
    if unknown := set(keys).difference(step.item.key for step in chosen.taken):
        raise InvalidOption(
            f"--take {printable(min(unknown))}: this key has no conflict. Run the command without "
            "--take to list the conflicts"
        )
    chosen.taken.sort(key=lambda step: step.item.key)
    return chosen
