"""Differential testing: etcd and kvorum must give the same responses to random requests.

The requests use only a few keys and leases, so that they interact. A sequence is determined by its
seed and number. It stops when kvorum rejects a transaction that both puts and deletes a key,
because etcd misses some of those and crashes on others. Afterwards, the servers' events are
compared, through a watch on all keys and through random watches.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from random import Random
from typing import NamedTuple

import grpc
from google.protobuf.message import Message

from kvorum.etcd.pb import etcd_pb2 as pb
from tests.compat.etcd.answers import error_text, shown
from tests.compat.etcd.conversation import TIMEOUT_S, Server
from tests.compat.etcd.watching import Watches

REQUESTS = 8
"""The number of requests in a sequence, which starts with an empty store."""
_KEYS = (b"a", b"b", b"b\0", b"c", b"d")
_ENDS = (b"", b"", b"", b"b", b"c", b"d", b"z", b"\0")
_VALUES = (b"1", b"1.0", b"2", b"x", b"")
_LEASE, _OTHER_LEASE, _NO_LEASE = 77, -5, 4711
_TTLS = (-1, 0, 2, 60, 9_000_000_000, 9_000_000_001)
_WATCHES = 4
_NOPUT, _NODELETE = pb.WatchCreateRequest.NOPUT, pb.WatchCreateRequest.NODELETE
_WATCH_TIMEOUT_S = 5.0
_UNKNOWN = 9
"""An invalid enum value for a comparison's operator or target."""
_DEPTH_MAX = 3
_IMPOSSIBLE = (
    "INVALID_ARGUMENT: etcdserver: key not found",
    "NOT_FOUND: etcdserver: requested lease not found",
    "OUT_OF_RANGE: etcdserver: mvcc: required revision",
)
_DUPLICATE = "duplicate key"
_FILTERS = ("min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")


class _Dice:
    """Generates random requests. ``base`` is the revision at which the sequence started."""

    def __init__(self, seed: str, base: int) -> None:
        self._random = Random(seed)
        self._base = base

    def request(self) -> tuple[str, Message]:
        """Return a method name and a request for it."""
        make: Callable[[], tuple[str, Message]] = self._random.choice(
            (
                lambda: ("Put", self._put()),
                lambda: ("Range", self._range()),
                lambda: ("DeleteRange", self._delete()),
                lambda: ("Txn", self._txn()),
                lambda: ("Txn", self._txn()),
                lambda: ("Txn", self._txn()),
                self._rare,
            )
        )
        return make()

    def _rare(self) -> tuple[str, Message]:
        if self._is(0.3):
            return "Compact", pb.CompactionRequest(revision=self._revision())
        lease = self._one(_LEASE, _LEASE, _OTHER_LEASE, _NO_LEASE)
        match self._one("grant", "revoke", "look", "list", "hash"):
            case "grant":
                ttl_s = self._one(*_TTLS)
                return "LeaseGrant", pb.LeaseGrantRequest(ID=lease, TTL=ttl_s)
            case "revoke":
                return "LeaseRevoke", pb.LeaseRevokeRequest(ID=lease)
            case "list":
                return "LeaseLeases", pb.EmptyRequest()
            case "hash":
                return "HashKV", pb.HashKVRequest(revision=self._revision())
        return "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=lease, keys=self._is(0.5))

    def watch(self) -> pb.WatchCreateRequest:
        return pb.WatchCreateRequest(
            key=self._one(*_KEYS, b""),
            range_end=self._one(*_ENDS),
            start_revision=self._one(0, self._revision() + 1, self._revision() + 1),
            filters=self._one((), (), (_NOPUT,), (_NODELETE,), (_NOPUT, _NODELETE)),
            prev_kv=self._is(0.5),
            watch_id=self._one(0, 0, 1, 2, 7, -3),
            fragment=self._is(0.3),
        )

    def _is(self, probability: float) -> bool:
        return self._random.random() < probability

    def _one[T](self, *choices: T) -> T:
        return self._random.choice(choices)

    def _revision(self) -> int:
        return self._base + self._random.randint(0, REQUESTS)

    def _range(self) -> pb.RangeRequest:
        request = pb.RangeRequest(
            key=self._key(),
            range_end=self._one(*_ENDS),
            limit=self._one(0, 0, 1, 2, 3, -1, 1 << 62),
            revision=self._revision() if self._is(0.2) else 0,
            sort_order=self._one(*pb.RangeRequest.SortOrder.values()),
            sort_target=self._one(*pb.RangeRequest.SortTarget.values()),
            serializable=self._is(0.1),
            keys_only=self._is(0.1),
            count_only=self._is(0.1),
        )
        for name in _FILTERS:
            if self._is(0.1):
                setattr(request, name, self._revision())
        return request

    def _key(self) -> bytes:
        """Return a key, which is occasionally empty or a zero byte."""
        return self._one(*_KEYS) if self._is(0.98) else self._one(b"", b"\0")

    def _put(self) -> pb.PutRequest:
        ignores_value = self._is(0.15)
        return pb.PutRequest(
            key=self._one(*_KEYS),
            value=b"" if ignores_value and self._is(0.9) else self._one(*_VALUES),
            lease=self._one(0, 0, _LEASE, _LEASE, _OTHER_LEASE) if self._is(0.95) else _NO_LEASE,
            prev_kv=self._is(0.5),
            ignore_value=ignores_value,
            ignore_lease=self._is(0.1),
        )

    def _delete(self) -> pb.DeleteRangeRequest:
        return pb.DeleteRangeRequest(
            key=self._key(), range_end=self._one(*_ENDS), prev_kv=self._is(0.5)
        )

    def _compare(self) -> pb.Compare:
        compare = pb.Compare(key=self._key(), range_end=self._one(*_ENDS))
        compare.result = self._one(*pb.Compare.CompareResult.values(), _UNKNOWN)  # type: ignore[assignment]
        compare.target = self._one(*pb.Compare.CompareTarget.values(), _UNKNOWN)  # type: ignore[assignment]
        match self._one("version", "create_revision", "mod_revision", "value", "lease"):
            case "value":
                compare.value = self._one(*_VALUES)
            case "version":
                compare.version = self._one(0, 1, 2)
            case "lease":
                compare.lease = self._one(0, _LEASE)
            case name:
                setattr(compare, name, self._one(0, self._revision()))
        return compare

    def _txn(self, depth: int = 1) -> pb.TxnRequest:
        return pb.TxnRequest(
            compare=[self._compare() for _ in range(self._one(0, 1, 1, 2))],
            success=[self._op(depth) for _ in range(self._one(0, 1, 2, 3))],
            failure=[self._op(depth) for _ in range(self._one(0, 1, 2, 3))],
        )

    def _op(self, depth: int) -> pb.RequestOp:
        match self._one("range", "range", "put", "put", "delete", "txn"):
            case "put":
                return pb.RequestOp(request_put=self._put())
            case "delete":
                return pb.RequestOp(request_delete_range=self._delete())
            case "txn" if depth < _DEPTH_MAX:
                return pb.RequestOp(request_txn=self._txn(depth + 1))
        return pb.RequestOp(request_range=self._range())


class Party(NamedTuple):
    server: Server
    base: int

    def response(self, seed: str) -> str:
        name, request = _Dice(seed, self.base).request()
        try:
            response = self.server.call(name, request)
            if isinstance(response, pb.LeaseTimeToLiveResponse):
                response.keys.sort()  # etcd returns them unordered
            return shown(response, self.base)
        except grpc.RpcError as error:
            return error_text(error)

    def begin(self) -> None:
        self.server.call("LeaseGrant", pb.LeaseGrantRequest(ID=_LEASE, TTL=600))

    def changes(self, expected: int | None = None) -> Sequence[str]:
        """Return all events since the start, with previous values.

        kvorum sends progress only after all events, but etcd can send it earlier. For etcd, pass
        the ``expected`` number of events.
        """
        everything = pb.RangeRequest(key=b"\0", range_end=b"\0", count_only=True)
        if self.server.call("Range", everything).header.revision == self.base:
            return ()
        watches = Watches(self.server.channel, self.base)
        try:
            create = pb.WatchCreateRequest(
                key=b"\0", range_end=b"\0", start_revision=self.base + 1, prev_kv=True
            )
            watches.create(pb.WatchRequest(create_request=create))
            if expected is None:
                watches.ask_for_progress()
            else:
                watches.await_lines(expected, within_s=TIMEOUT_S)
            return [line for line in watches.lines() if "progress" not in line]
        finally:
            watches.close()

    def watched(self, seed: str) -> Watches:
        """Open random watches, then put every key and delete a range."""
        dice = _Dice(f"{seed}.watches", self.base)
        watches = Watches(self.server.channel, self.base)
        for _ in range(_WATCHES):
            watches.create(pb.WatchRequest(create_request=dice.watch()))
        for key in _KEYS:
            self.server.call("Put", pb.PutRequest(key=key))
        self.server.call("DeleteRange", pb.DeleteRangeRequest(key=b"a", range_end=b"c"))
        return watches


def differences(etcd: Server, kvorum: Server, seed: int, conversations: int) -> Iterator[str]:
    """Yield the first difference in each sequence, with the request that caused it."""
    for number in range(conversations):
        parties = Party(kvorum, kvorum.clean()), Party(etcd, etcd.clean())
        for party in parties:
            party.begin()
        yield from _difference(*parties, f"{seed}.{number}")


def _difference(ours: Party, theirs: Party, seed: str) -> Iterator[str]:
    is_compacted = False
    for step in range(REQUESTS):
        place = f"{seed}.{step}"
        name, request = _Dice(place, ours.base).request()
        response = ours.response(place)
        if _DUPLICATE in response:
            return
        expected = theirs.response(place)
        if response != expected and not (
            _is_operation_error(response) and _is_operation_error(expected)
        ):
            yield f"{place}: {name}\n{request}etcd:   {expected}\nkvorum: {response}"
            return
        is_compacted = is_compacted or name == "Compact"
    if not is_compacted:
        changes = ours.changes()
        expected_changes = theirs.changes(len(changes))
        if changes != expected_changes:
            yield "\n".join((f"{seed}, etcd:", *expected_changes, "kvorum:", *changes))
        yield from _watched_otherwise(ours, theirs, seed)


def _is_operation_error(response: str) -> bool:
    """Return whether this is an operation error, which etcd versions check in different orders."""
    return response.startswith(_IMPOSSIBLE)


def _watched_otherwise(ours: Party, theirs: Party, seed: str) -> Iterator[str]:
    """Yield a difference if random watches do not report the same events within a timeout."""
    with closing(ours.watched(seed)) as our_watches, closing(theirs.watched(seed)) as their_watches:
        until_s = time.monotonic() + _WATCH_TIMEOUT_S
        while True:
            seen, expected = our_watches.lines(), their_watches.lines()
            if seen == expected:
                return
            if time.monotonic() >= until_s:
                break
            our_watches.await_lines(len(expected), within_s=0.05)
            their_watches.await_lines(len(seen), within_s=0.05)
    yield "\n".join((f"{seed}, watched, etcd:", *expected, "kvorum:", *seen))
