"""Check a history of etcd API calls against a model of the whole store.

The watchers' events give a candidate order of all changes. The checker replays it and requires:

- each revision is the result of exactly one request, or of leases that expired or were revoked;
- each response is what the model returns at the response's revision;
- revisions respect real time, which together with the above is linearizability;
- each watch is ordered, unique, reliable, atomic, resumable and bookmarkable, as etcd's API
  guarantees define these terms.

All times are from ``time.monotonic``.
"""

import operator
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate

from kvorum.etcd.pb import etcd_pb2 as pb

EVERYTHING = b"/registry/"
"""The prefix of all keys."""
UNKNOWN, COMPACTED, NO_LEASE = "unknown", "compacted", "lease not found"


@dataclass
class Call:
    """A key-value request, as the equivalent transaction, with a response or else an ``error``."""

    request: pb.TxnRequest
    start_s: float
    end_s: float = float("inf")
    response: pb.TxnResponse | None = None
    error: str = UNKNOWN


@dataclass
class Lease:
    """A lease that is never renewed. It must last until ``earliest_end_s``."""

    earliest_end_s: float
    revoked_at: int = 0
    """The revision of the response to its revocation."""


@dataclass
class Compaction:
    revision: int
    start_s: float
    end_s: float = float("inf")


@dataclass
class Watch:
    """One watch and its responses with their times. A response without events is a bookmark."""

    prefix: bytes
    start_revision: int
    responses: list[tuple[float, pb.WatchResponse]] = field(default_factory=list)


@dataclass
class EtcdHistory:
    """Everything that the clients saw of a store that was empty at ``first_revision``."""

    first_revision: int
    calls: list[Call] = field(default_factory=list)
    leases: dict[int, Lease] = field(default_factory=dict)
    compactions: list[Compaction] = field(default_factory=list)
    watches: list[Watch] = field(default_factory=list)


class Violation(AssertionError):
    """The history breaks one of etcd's guarantees."""


def require(is_true: object, message: str) -> None:
    if not is_true:
        raise Violation(message)


# --- The model ---------------------------------------------------------------------------------

type State = dict[bytes, pb.KeyValue]
_RESULTS = {
    pb.Compare.EQUAL: operator.eq,
    pb.Compare.NOT_EQUAL: operator.ne,
    pb.Compare.LESS: operator.lt,
    pb.Compare.GREATER: operator.gt,
}


class Execution:
    """The response, events and new state that a transaction produces after ``revision``."""

    def __init__(self, states: dict[int, State], revision: int, request: pb.TxnRequest) -> None:
        self._states, self._before, self._next = states, states[revision], revision + 1
        self.state = dict(self._before)
        self.events: list[pb.Event] = []
        self.response = self._txn(request)

    def _txn(self, request: pb.TxnRequest) -> pb.TxnResponse:
        succeeded = all(map(self._holds, request.compare))
        operations = request.success if succeeded else request.failure
        return pb.TxnResponse(succeeded=succeeded, responses=map(self._operation, operations))

    def _holds(self, compare: pb.Compare) -> bool:
        """Evaluate a comparison. Nested ones also see the state before the transaction."""
        target, stored = compare.WhichOneof("target_union"), self._before.get(compare.key)
        if stored is None and target == "value":
            return False
        actual = getattr(stored or pb.KeyValue(), target)
        return _RESULTS[compare.result](actual, getattr(compare, target))

    def _operation(self, operation: pb.RequestOp) -> pb.ResponseOp:
        kind = operation.WhichOneof("request").removeprefix("request_")
        response = getattr(self, f"_{kind}")(getattr(operation, f"request_{kind}"))
        return pb.ResponseOp(**{f"response_{kind}": response})

    def _range(self, request: pb.RangeRequest) -> pb.RangeResponse:
        found = _select(self._states[request.revision] if request.revision else self.state, request)
        page = found[: request.limit or None]
        return pb.RangeResponse(kvs=page, count=len(found), more=len(page) < len(found))

    def _put(self, request: pb.PutRequest) -> pb.PutResponse:
        old = self.state.get(request.key)
        self.state[request.key] = new = pb.KeyValue(
            key=request.key,
            value=request.value,
            lease=old.lease if old and request.ignore_lease else request.lease,
            create_revision=old.create_revision if old else self._next,
            mod_revision=self._next,
            version=old.version + 1 if old else 1,
        )
        self.events.append(pb.Event(kv=new, prev_kv=old))
        return pb.PutResponse(prev_kv=old if request.prev_kv else None)

    def _delete_range(self, request: pb.DeleteRangeRequest) -> pb.DeleteRangeResponse:
        found = _select(self.state, request)
        for old in found:
            del self.state[old.key]
            tombstone = pb.KeyValue(key=old.key, mod_revision=self._next)
            self.events.append(pb.Event(type=pb.Event.DELETE, kv=tombstone, prev_kv=old))
        previous = found if request.prev_kv else []
        return pb.DeleteRangeResponse(deleted=len(found), prev_kvs=previous)


def _select(state: State, request: pb.RangeRequest | pb.DeleteRangeRequest) -> list[pb.KeyValue]:
    end = request.range_end or request.key + b"\0"
    return [state[key] for key in sorted(state) if request.key <= key < end]


def _without_headers(response: pb.TxnResponse) -> pb.TxnResponse:
    bare = pb.TxnResponse(succeeded=response.succeeded, responses=response.responses)
    for each in bare.responses:
        inner = getattr(each, each.WhichOneof("response"))
        inner.ClearField("header")
        if isinstance(inner, pb.TxnResponse):
            inner.CopyFrom(_without_headers(inner))
    return bare


def _wrote(request: pb.TxnRequest, response: pb.TxnResponse) -> bool:
    operations = request.success if response.succeeded else request.failure
    return any(
        result.HasField("response_put")
        or result.response_delete_range.deleted
        or (result.HasField("response_txn") and _wrote(operation.request_txn, result.response_txn))
        for operation, result in zip(operations, response.responses, strict=False)
    )


def _changes(events: Sequence[pb.Event]) -> list[tuple[int, pb.KeyValue]]:
    """Return the events without their previous values, which compaction can remove."""
    return [(event.type, event.kv) for event in events]


# --- The checker -------------------------------------------------------------------------------


def check(history: EtcdHistory) -> None:
    """Raise :class:`Violation` for the first guarantee that the history breaks."""
    _Checker(history).check()


class _Checker:
    def __init__(self, history: EtcdHistory) -> None:
        self._history = history
        self._states: dict[int, State] = {history.first_revision: {}}
        self._events: dict[int, list[pb.Event]] = {}
        self._seen_s: dict[int, float] = {}
        self._ended_leases: set[int] = set()
        self._completed = [call for call in history.calls if call.response is not None]
        # A conditional delete goes before a range delete, which could also explain later events.
        unknown = (call for call in history.calls if call.error == UNKNOWN)
        self._unknown = sorted(unknown, key=lambda call: not call.request.compare)

    def check(self) -> None:
        self._replay()
        for call in self._history.calls:
            self._check_call(call)
        self._check_real_time()
        for lease_id, lease in self._history.leases.items():
            left = self._states[lease.revoked_at].values() if lease.revoked_at else ()
            require(all(kv.lease != lease_id for kv in left), f"keys outlive lease {lease_id}")
        for watch in self._history.watches:
            self._check_watch(watch)

    def _observed(self) -> dict[int, list[pb.Event]]:
        """Return the events of each revision, as a watcher of all keys first received them."""
        observed: dict[int, list[pb.Event]] = {}
        watches = [watch for watch in self._history.watches if watch.prefix == EVERYTHING]
        responses = (each for watch in watches for each in watch.responses)
        for at_s, response in sorted(responses, key=operator.itemgetter(0)):
            for event in response.events:
                if self._seen_s.setdefault(event.kv.mod_revision, at_s) == at_s:
                    observed.setdefault(event.kv.mod_revision, []).append(event)
        return observed

    def _replay(self) -> None:
        observed, writes = self._observed(), {}
        for call in self._completed:
            revision = call.response.header.revision
            if _wrote(call.request, call.response):
                require(writes.setdefault(revision, call) is call, f"two writes have {revision=}")
        last = max([*observed, *(call.response.header.revision for call in self._completed)])
        for revision in range(self._history.first_revision + 1, last + 1):
            require(revision in observed, f"no watcher received {revision=}")
            execution = self._explain(revision, observed[revision], writes.get(revision))
            self._states[revision], self._events[revision] = execution.state, execution.events
            attached = {event.kv.lease for event in execution.events}
            require(not attached & self._ended_leases, f"{revision=} uses a lease that has ended")

    def _explain(self, revision: int, events: list[pb.Event], write: Call | None) -> Execution:
        """Return the execution that produced a revision's events."""
        for call in self._unknown if write is None else [write]:
            if call.start_s <= self._seen_s[revision] and not _past_revision(call.request):
                execution = Execution(self._states, revision - 1, call.request)
                if _changes(execution.events) == _changes(events):
                    self._unknown = [other for other in self._unknown if other is not call]
                    return execution
        require(write is None, f"the events of {revision=} are not those of its write")
        return self._end_leases(revision, events)

    def _end_leases(self, revision: int, events: list[pb.Event]) -> Execution:
        before = self._states[revision - 1]
        leases = {before.get(event.kv.key, pb.KeyValue()).lease for event in events}
        is_deletion = all(event.type == pb.Event.DELETE for event in events)
        require(is_deletion and 0 not in leases, f"no request explains {revision=}: {events}")
        keys = [event.kv.key for event in events]
        attached = sorted(key for key, kv in before.items() if kv.lease in leases)
        require(sorted(keys) == attached, f"{revision=} deletes only some keys of a lease")
        for lease_id in leases:
            is_due = self._history.leases[lease_id].earliest_end_s <= self._seen_s[revision]
            require(is_due, f"lease {lease_id} expired early")
        self._ended_leases |= leases
        deletes = (pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=k)) for k in keys)
        return Execution(self._states, revision - 1, pb.TxnRequest(success=deletes))

    def _check_call(self, call: Call) -> None:
        past, compactions = _past_revision(call.request), self._history.compactions
        if call.error == COMPACTED:
            require(self._may_be_compacted(past, call.end_s), f"revision {past} was not compacted")
        elif call.error == NO_LEASE:
            lease_id = call.request.success[0].request_put.lease
            is_due = self._history.leases[lease_id].earliest_end_s <= call.end_s
            require(is_due, f"lease {lease_id} was lost")
        elif call.response is not None:
            is_gone = any(0 < past < c.revision and c.end_s < call.start_s for c in compactions)
            require(not is_gone, f"revision {past} was read after its compaction")
            revision = call.response.header.revision
            base = revision - _wrote(call.request, call.response)
            require(base in self._states, f"a response has the impossible {revision=}")
            expected = Execution(self._states, base, call.request).response
            actual = _without_headers(call.response)
            require(actual == expected, f"wrong response at {revision=}: {actual}, not {expected}")

    def _may_be_compacted(self, revision: int, at_s: float) -> bool:
        return any(revision < c.revision and c.start_s < at_s for c in self._history.compactions)

    def _check_real_time(self) -> None:
        """Require each call to see every revision that any client had seen before it started."""
        seen = [(call.end_s, call.response.header.revision) for call in self._completed]
        seen = sorted([*seen, *((at_s, revision) for revision, at_s in self._seen_s.items())])
        highest = [0, *accumulate((revision for _, revision in seen), max)]
        for call in self._completed:
            known = highest[bisect_left(seen, (call.start_s, 0))]
            base = call.response.header.revision - _wrote(call.request, call.response)
            require(base >= known, f"a stale call saw revision {base} after {known} was known")

    def _check_watch(self, watch: Watch) -> None:
        done, bookmark = watch.start_revision - 1, 0  # All events up to ``done`` were delivered.
        for at_s, response in watch.responses:
            if response.compact_revision:
                is_gone = self._may_be_compacted(done + 1, at_s)
                require(is_gone, f"a watch was cancelled, but {done + 1} was not compacted")
            elif response.events:
                last = response.events[-1].kv.mod_revision
                self._check_events(response.events, self._between(watch, done, last), at_s)
                done = bookmark = last
            else:
                revision = response.header.revision
                require(revision >= bookmark, f"a bookmark goes back to {revision=}")
                is_complete = not self._between(watch, done, revision)
                require(is_complete, f"the bookmark at {revision=} overtook events")
                done, bookmark = max(done, revision), revision

    def _between(self, watch: Watch, after: int, last: int) -> list[pb.Event]:
        revisions = range(after + 1, last + 1)
        events = (event for revision in revisions for event in self._events.get(revision, ()))
        return [event for event in events if event.kv.key.startswith(watch.prefix)]

    def _check_events(self, actual: Sequence[pb.Event], due: list[pb.Event], at_s: float) -> None:
        """Require exactly the events of whole revisions, which covers four of the guarantees."""
        require(_changes(actual) == _changes(due), f"a watch received {actual} instead of {due}")
        for received, event in zip(actual, due, strict=True):
            is_gone = self._may_be_compacted(event.kv.mod_revision - 1, at_s)
            is_excused = is_gone and not received.HasField("prev_kv")
            require(is_excused or received.prev_kv == event.prev_kv, f"wrong prev_kv: {received}")


def _past_revision(request: pb.TxnRequest) -> int:
    """Return the revision that a request reads at, or 0 if it reads the current state."""
    return request.success[0].request_range.revision


def summary(history: EtcdHistory) -> Iterator[tuple[str, int]]:
    """Count the kinds of records, to show that a history exercised each guarantee."""
    responses = [response for watch in history.watches for _, response in watch.responses]
    completed = [call for call in history.calls if call.response is not None]
    yield "writes", sum(_wrote(call.request, call.response) for call in completed)
    yield "conflicts", sum(not call.response.succeeded for call in completed)
    yield "reads at past revisions", sum(bool(_past_revision(call.request)) for call in completed)
    yield "compacted reads", sum(call.error == COMPACTED for call in history.calls)
    yield "compactions", sum(each.end_s < float("inf") for each in history.compactions)
    yield "revocations", sum(bool(lease.revoked_at) for lease in history.leases.values())
    yield (
        "resumed watches",
        sum(w.start_revision > history.first_revision + 1 for w in history.watches),
    )
    yield "bookmarks", sum(not (each.events or each.compact_revision) for each in responses)
