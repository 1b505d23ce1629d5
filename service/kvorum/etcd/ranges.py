"""Builds ``Range`` responses from local state: filtering, sorting, limits and counts.

Concatenated protobuf messages merge their repeated fields, so each slice of keys is encoded
separately and appended to the response. ``RangeStream`` sends each slice as a message instead.
"""

import asyncio
from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from heapq import merge
from io import BytesIO
from typing import Any, Final

from kvorum.etcd.api import Headers, Messages, service, stream
from kvorum.etcd.convert import KVS, add_pair, fill_pair, key_range, size_of_pairs
from kvorum.etcd.errors import EtcdError
from kvorum.etcd.lease import LeaseIndex
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.etcd.slicing import Building, Reservation, finish
from kvorum.mvcc.commands import Access
from kvorum.mvcc.types import KeyRange, Record
from kvorum.net.http2.calls import CallFailed, Handlers, Status
from kvorum.node.api import (
    RANGE_BYTES_MAX,
    RANGE_SLICE_KEYS,
    KvService,
)

CHUNK_BYTES: Final = 1 << 20
"""A ``RangeStream`` message ends at this size. Most clients reject messages above 4 MiB."""

type Item = tuple[bytes, Record]
type Part = tuple[KeyRange, int]
"""A key range and the revision at which to read it. At revision 0 it is empty."""


class LocalState:
    """Synchronous reads of this node's store, at any revision that has not been compacted.

    The reads are linearizable after ``KvService.catch_up``. They can raise ``Compacted``,
    ``FutureRevision`` and ``Stopped``.
    """

    def __init__(self, node: KvService, leases: LeaseIndex) -> None:
        self._node = node
        self.leases = leases
        self.slice_keys = node.options.range_slice_keys

    @property
    def revision(self) -> int:
        return self._node.revision

    @property
    def compacted_revision(self) -> int:
        """The oldest revision that etcd clients may read or watch from.

        The store still has the state at the revision before, but not that revision's events.
        """
        store = self._node.local_store()
        return min(store.compacted_revision + 1, store.revision)

    def check(self, revision: int) -> None:
        """Raise ``CallFailed`` if ``revision`` is compacted or in the future."""
        if revision > self.revision:
            raise EtcdError.FUTURE_REVISION.error()
        if revision < self.compacted_revision:
            raise EtcdError.COMPACTED.error()

    def check_lease(self, number: int) -> None:
        """Raise ``LeaseNotFound`` unless the lease exists."""
        self._node.lease(self.leases.id_of(number))

    def get(self, key: bytes, revision: int) -> Record | None:
        return self._node.local_store().get_at(key, revision)

    def count(self, parts: Sequence[Part]) -> Generator[None, None, int]:
        """Count the keys in ``parts``, each a range and a revision, pausing between time slices."""
        count = 0
        for keys, revision in parts:
            if revision:
                count += yield from self._count(keys, revision)
        return count

    def _count(self, keys: KeyRange, revision: int) -> Generator[None, None, int]:
        steps = self._node.local_store().counting(keys, revision)
        while (count := next(steps)) is None:
            yield
        return count

    def pages(
        self,
        parts: Sequence[Part],
        *,
        reverse: bool = False,
        limit: int = RANGE_SLICE_KEYS,
        bytes_max: int = RANGE_BYTES_MAX,
    ) -> Iterator[tuple[Sequence[Item], bool]]:
        """Yield the key-value pairs in ``parts`` in pages, each with whether more may follow.

        Each part is a key range and the revision to read it at. A page has up to ``limit`` keys,
        and at most one slice.
        """
        limit = min(limit, self.slice_keys)
        left = [part for part in parts if part[1]]
        if not reverse:
            left.reverse()
        while left:
            keys, revision = left.pop()
            page = self._node.local_store().range(
                keys, revision=revision, limit=limit, bytes_max=bytes_max, reverse=reverse
            )
            if page.more:
                assert page.last is not None, "a truncated page has a last key"
                left.append((_remainder(keys, page.last, reverse=reverse), revision))
            yield page.items, bool(left)


def _remainder(keys: KeyRange, last: bytes, *, reverse: bool) -> KeyRange:
    return KeyRange(keys.start, last) if reverse else KeyRange(last + b"\0", keys.end)


_COUNTS_MAX: Final = 1024


class CountCache:
    """The number of keys that remain in recent paginated listings.

    Counting keys at a past revision walks all changes since. A client that paginates asks for the
    rest of the range at the first page's revision, and that count follows from the previous page.
    """

    def __init__(self) -> None:
        self._counts: dict[Part, int] = {}

    def add(self, part: Part, count: int) -> None:
        self._counts.pop(part, None)
        self._counts[part] = count
        if len(self._counts) > _COUNTS_MAX:
            del self._counts[next(iter(self._counts))]

    def find(self, part: Part) -> int | None:
        return self._counts.get(part)


_Request = pb.RangeRequest
_Response = pb.RangeResponse
type _Found = Building[bool]
"""Steps that add keys to a response, and return whether the limit left some out."""

_SORT_KEYS: Final = frozendict[int, Callable[[Item], Any]](
    {
        _Request.VERSION: lambda item: item[1].version,
        _Request.CREATE: lambda item: item[1].create_revision,
        _Request.MOD: lambda item: item[1].mod_revision,
        _Request.VALUE: lambda item: item[1].value,
    }
)
"""The sort key for each target except KEY, which is the store's own order."""
_ORDERS: Final = frozenset[int](_Request.SortOrder.values())
_TARGETS: Final = frozenset[int](_Request.SortTarget.values())
_UNLIMITED: Final = 1 << 63
_ITEM_BYTES: Final = 64
"""The memory that an item takes while it waits to be sorted."""


def check_range(request: pb.RangeRequest) -> None:
    """Raise ``CallFailed`` if the request has no key or an invalid sort option."""
    if not request.key:
        raise EtcdError.KEY_EMPTY.error()
    if request.sort_order not in _ORDERS or request.sort_target not in _TARGETS:
        raise EtcdError.SORT_OPTION.error()


def is_simple_get(request: pb.RangeRequest) -> bool:
    """Return whether the request asks only for the current value of a single key."""
    return not (
        request.range_end
        or request.revision
        or request.keys_only
        or request.count_only
        or _has_filters(request)
    )


class _Body:
    """An encoded response that grows in place, so that it is never held twice."""

    __slots__ = ("_buffer", "_keys_only", "_parts", "reservation")

    def __init__(self, request: pb.RangeRequest, reservation: Reservation) -> None:
        self._keys_only = request.keys_only
        self.reservation = reservation
        self._buffer = BytesIO()
        self._parts: list[bytes] = []  # the last slice, which is often the only one

    def add(self, items: Sequence[Item]) -> Building[None]:
        yield from self.reservation.add(size_of_pairs(items, keys_only=self._keys_only))
        self._buffer.writelines(self._parts)
        self._parts.clear()
        for key, record in items:
            add_pair(self._parts, KVS, key, record, keys_only=self._keys_only)

    def finish(self, rest: pb.RangeResponse) -> bytes:
        """Return the encoded keys, merged with the other fields of the response."""
        self._parts.append(rest.SerializeToString())
        if not self._buffer.tell():
            return b"".join(self._parts)
        self._buffer.writelines(self._parts)
        return self._buffer.getvalue()


class Ranges:
    """Builds ``RangeResponse`` messages from the state that one caller may read."""

    def __init__(self, state: LocalState, counts: CountCache) -> None:
        self._state = state
        self._counts = counts

    def build_response(
        self,
        request: pb.RangeRequest,
        parts: Sequence[Part],
        header: pb.ResponseHeader,
        reservation: Reservation,
    ) -> Building[bytes]:
        """Build an encoded ``RangeResponse`` in time slices.

        ``parts`` are key ranges, each with the revision to read it at, and must cover the request's
        range in key order. Raises ``Compacted`` if a part is compacted before it has been read, or
        ``FutureRevision``.
        """
        body, more = _Body(request, reservation), False
        if not request.range_end:
            record = self._state.get(request.key, parts[0][1])
            if record is not None and not request.count_only:
                yield from body.add(_matching(request, [(request.key, record)]))
            return body.finish(pb.RangeResponse(header=header, count=int(record is not None)))
        if request.sort_target != _Request.KEY and not request.count_only:
            count, more = yield from self._sorted(request, parts, body)
            return body.finish(pb.RangeResponse(header=header, count=count, more=more))
        count = yield from self._count(parts)
        if not request.count_only:
            if _has_filters(request):
                more = yield from self._filtered(request, parts, body)
            else:
                more = yield from self._plain(request, parts, body, count)
        return body.finish(pb.RangeResponse(header=header, count=count, more=more))

    def _count(self, parts: Sequence[Part]) -> Generator[None, None, int]:
        if len(parts) == 1:
            known = self._counts.find(parts[0])
            if known is not None:
                return known
        return (yield from self._state.count(parts))

    def _plain(
        self, request: pb.RangeRequest, parts: Sequence[Part], body: _Body, count: int
    ) -> _Found:
        """Add the keys of a ``Range`` without filters to the response ``body``, in key order.

        The number of remaining keys is cached for the next page.
        """
        left = limit = _limit(request)
        reverse = request.sort_order == _Request.DESCEND
        last = b""
        for page, more in self._state.pages(parts, reverse=reverse, limit=limit):
            items = page[:left]
            yield from body.add(items)
            left -= len(items)
            last = items[-1][0] if items else last
            if not left:
                break
            if more:
                yield None
        if count > limit and len(parts) == 1 and not reverse:
            keys, revision = parts[0]
            self._counts.add((KeyRange(last + b"\0", keys.end), revision), count - limit)
        return count > limit

    def _filtered(self, request: pb.RangeRequest, parts: Sequence[Part], body: _Body) -> _Found:
        left = _limit(request)
        reverse = request.sort_order == _Request.DESCEND
        for items, more in self._state.pages(parts, reverse=reverse):
            matching = _matching(request, items)
            yield from body.add(matching[:left])
            if len(matching) > left:
                return True
            left -= len(matching)
            if more:
                yield None
        return False

    def _sorted(
        self, request: pb.RangeRequest, parts: Sequence[Part], body: _Body
    ) -> Building[tuple[int, bool]]:
        """Add the keys of a ``Range`` to the response ``body``, sorted by a non-key field.

        Each page is sorted separately, and the pages are then merged. Return the number of keys in
        the range, and whether the limit left some out.
        """
        order, reverse = _SORT_KEYS[request.sort_target], request.sort_order == _Request.DESCEND
        runs: list[list[Item]] = []
        count = total = 0
        for items, more in self._state.pages(parts):
            yield from body.reservation.add(len(items) * _ITEM_BYTES)
            run = _matching(request, items)
            run.sort(key=order, reverse=reverse)
            runs.append(run)
            count, total = count + len(items), total + len(run)
            if more:
                yield None
        merged = iter(runs[0] if len(runs) == 1 else merge(*runs, key=order, reverse=reverse))
        limit = _limit(request)
        left = min(limit, total)
        while left:
            items = _next_slice(merged, min(left, self._state.slice_keys))
            yield from body.add(items)
            left -= len(items)
            if left:
                yield None
        return count, total > limit


class RangeStreams:
    """The ``RangeStream`` method for one caller. It holds one chunk at a time, at one revision."""

    def __init__(self, node: KvService, headers: Headers, leases: LeaseIndex) -> None:
        self._node = node
        self._headers = headers
        self._leases = leases

    def handlers(self) -> Handlers:
        return service("etcdserverpb.KV", stream={"RangeStream": stream(_Request, self._serve)})

    async def _serve(self, messages: Messages[pb.RangeRequest]) -> None:
        request = await messages.receive() or _Request()
        _check_streamable(request)
        keys = key_range(request.key, request.range_end)
        state = LocalState(self._node.checked((Access.READ, keys)), self._leases)
        if not request.serializable:
            await self._node.catch_up()
        else:
            if not self._node.has_caught_up():
                await self._node.try_catch_up()
            self._node.check_age()
        header = self._headers.now()
        revision = request.revision if request.revision > 0 else header.revision
        state.check(revision)
        parts = ((keys, revision),)
        if request.count_only or request.sort_target != _Request.KEY:
            ranges = Ranges(state, CountCache())
            reservation = Reservation(self._node.limits.memory.check_read)
            whole = await finish(ranges.build_response(request, parts, header, reservation))
            await messages.send(pb.RangeStreamResponse(range_response=_Response.FromString(whole)))
            return
        sent, limit = 0, _limit(request)
        for page, more in state.pages(parts, limit=limit, bytes_max=CHUNK_BYTES):
            items = page[: limit - sent]
            sent += len(items)
            chunk = _Response()
            for key, record in items:
                fill_pair(chunk.kvs.add(), key, record, keys_only=request.keys_only)
            if sent == limit or not more:
                is_complete = not more and len(items) == len(page)
                count = sent if is_complete else await finish(state.count(parts))
                chunk.MergeFrom(_Response(header=header, count=count, more=count > sent))
            await messages.send(pb.RangeStreamResponse(range_response=chunk))
            if sent == limit:
                return
            await asyncio.sleep(0)  # sending does not yield while the client keeps up


def _check_streamable(request: pb.RangeRequest) -> None:
    check_range(request)
    is_by_key = (request.sort_target, request.sort_order) == (_Request.KEY, _Request.ASCEND)
    if request.sort_order != _Request.NONE and not is_by_key:
        raise CallFailed(Status.UNIMPLEMENTED, "RangeStream does not support custom sort orders")
    if _has_filters(request):
        raise CallFailed(Status.UNIMPLEMENTED, "RangeStream does not support revision filters")


def _limit(request: pb.RangeRequest) -> int:
    return request.limit if request.limit > 0 else _UNLIMITED


def _has_filters(request: pb.RangeRequest) -> bool:
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _matching(request: pb.RangeRequest, items: Iterable[Item]) -> list[Item]:
    """Return the items that pass the request's revision filters. A bound of 0 is not set."""
    mod_min, mod_max = request.min_mod_revision, request.max_mod_revision or _UNLIMITED
    create_min, create_max = request.min_create_revision, request.max_create_revision or _UNLIMITED
    return [
        (key, record)
        for key, record in items
        if mod_min <= record.mod_revision <= mod_max
        and create_min <= record.create_revision <= create_max
    ]


def _next_slice(items: Iterator[Item], count_max: int) -> list[Item]:
    """Take up to ``count_max`` key-value pairs, or fewer if their values reach the size limit."""
    taken: list[Item] = []
    size_bytes = 0
    for item in items:
        taken.append(item)
        size_bytes += len(item[1].value)
        if len(taken) == count_max or size_bytes >= RANGE_BYTES_MAX:
            break
    return taken
