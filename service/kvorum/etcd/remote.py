"""A store that speaks etcd's protocol, as one side of a move."""

import asyncio
import ssl
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import AsyncExitStack, aclosing
from itertools import groupby
from typing import Final, NamedTuple, Protocol, TypeVar

from google.protobuf.message import Message

from kvorum.etcd.convert import lease_id, lease_number
from kvorum.etcd.pb import etcd_pb2 as pb
from kvorum.http2.calls import CallFailed, Status
from kvorum.http2.client import Client, connect
from kvorum.mvcc.types import prefix_range

# --- model:
# What a move needs of each of its two stores.


class Entry(NamedTuple):
    """What a key holds, or that it was deleted: ``value`` None. ``lease`` "" is none."""

    key: bytes
    value: bytes | None
    lease: str = ""
    revision: int = 0


class Page(NamedTuple):
    """Keys in order, as they were at ``revision``; ``more``: there may be others behind them."""

    revision: int
    entries: Sequence[Entry]
    more: bool


class Change(NamedTuple):
    """All that one revision changed, in its order."""

    revision: int
    entries: Sequence[Entry]


class Mark(NamedTuple):
    """A key that is put with every write, if it was last changed at ``revision`` (0: never)."""

    key: bytes
    value: bytes
    revision: int


class RevisionCompacted(Exception):
    """The revision asked for is compacted."""


class LeaseExpired(Exception):
    """A key was to be put under a lease that is no more."""


class WriteRejected(Exception):
    """One of the keys or values is not for this store: the same again is refused again."""


class StoreFailed(Exception):
    """Somebody has to look."""


class Unreachable(Exception):
    """No endpoint served a request in time."""


class Store(Protocol):
    """One side of a move; it shows and changes only keys with the prefix it was made for.

    All methods may raise :class:`OutOfReach` and :class:`StoreFailed`.
    """

    name: str
    operations_max: int
    """Of one write, without its mark."""

    async def cluster_id(self) -> str: ...

    async def count(self) -> int: ...

    async def revision(self) -> int:
        """Of the whole store, now."""

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        """From the first key behind ``after`` on; 0: as of now. Raises :class:`Forgotten`."""

    async def get(self, key: bytes) -> Entry | None:
        """Any key, whatever the prefix."""

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        """Its revision; None, and nothing is done, if the mark was changed by another write.

        Raises :class:`RefusedWrite` and :class:`LeaseEnded`.
        """

    def changes(self, revision: int) -> AsyncGenerator[Sequence[Change], None]:
        """From ``revision`` on, for ever, over lost connections. Raises :class:`Forgotten`."""

    async def ttl_s(self, lease: str) -> float:
        """For how long it is granted; 0 if it has ended."""

    async def hold(self, lease: str, ttl_s: float) -> bool:
        """Renew it, or grant it under this id: then True."""


# --- calls:
# Calls to one of several endpoints: the next one when it cannot serve.

CONNECT_S: Final = 2.0
ATTEMPT_S: Final = 5.0
PAUSE_S: Final = 0.2
"""Between two attempts."""
_TRANSIENT: Final = (Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED)
_TOO_LONG: Final = (Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED)
"""What may become of a request for more than the line carries in time, or than a message holds."""
_BUSY: Final = "too many requests"


M = TypeVar("M", bound=Message)


class FailoverClient:
    """One connection at a time, made when it is needed."""

    def __init__(
        self,
        endpoints: Sequence[tuple[str, int]],
        timeout_s: float,
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._endpoints = endpoints
        self._tls = tls
        self._timeout_s = timeout_s
        self._number = 0
        self._client: Client | None = None
        self._open = AsyncExitStack()
        self._connecting = asyncio.Lock()

    async def client(self) -> Client:
        """Raises OSError, TimeoutError too, if the endpoint whose turn it is is not there."""
        async with self._connecting:
            if self._client is None:
                host, port = self._endpoints[self._number % len(self._endpoints)]
                async with asyncio.timeout(CONNECT_S):
                    self._client = await self._open.enter_async_context(
                        connect(host, port, tls=self._tls)
                    )
            return self._client

    async def fail_over(self, client: Client | None) -> None:
        """The next endpoint is to be asked, unless somebody has seen to that already."""
        async with self._connecting:
            if client is self._client:
                self._number += 1
                self._client = None
                if client is not None:
                    client.transport.abort()  # what it still has to send may never leave
                await self._open.aclose()

    async def close(self) -> None:
        await self._open.aclose()

    async def unary(
        self, path: str, request: Message, response: type[M], *, smaller: Message | None = None
    ) -> M:
        """Repeats what may be repeated: reads, and writes that have a condition.

        ``less`` is asked instead, and has the whole time, if the answer may have been too long.

        Raises :class:`OutOfReach`, and ``CallFailed`` for a refusal.
        """
        clock = asyncio.get_running_loop().time
        end_s = clock() + self._timeout_s
        while True:
            client = None
            try:
                client = await self.client()
                limit_s = max(PAUSE_S, min(ATTEMPT_S, end_s - clock()))
                raw = await client.unary(path, request.SerializeToString(), timeout_s=limit_s)
                return response.FromString(raw)
            except (OSError, CallFailed) as error:
                failure = error if isinstance(error, CallFailed) else None
                if smaller is not None and failure is not None and failure.status in _TOO_LONG:
                    request, smaller, end_s = smaller, None, clock() + self._timeout_s
                elif failure is not None and not is_transient(failure):
                    raise
                await self.fail_over(client)
                if clock() + PAUSE_S >= end_s:
                    raise Unreachable(self.describe(error)) from error
            await asyncio.sleep(PAUSE_S)

    def describe(self, error: Exception) -> str:
        where = ",".join(f"{host}:{port}" for host, port in self._endpoints)
        detail = error.text if isinstance(error, CallFailed) else str(error) or "no answer"
        return f"etcd cannot be reached at {where}: {detail}"


def is_transient(error: CallFailed) -> bool:
    """Whether another endpoint, or a later moment, may do better."""
    return error.status in _TRANSIENT or _BUSY in error.text


# --- store

PAGE_BYTES: Final = 1 << 20
PAGE_KEYS: Final = 1000
GROWTH: Final = 4
"""How many times as many keys the next page may have."""
CHECK_EVERY_S: Final = 10.0
ALL: Final = b"\0"
_RANGE: Final = "/etcdserverpb.KV/Range"
_LEADER: Final = (("hasleader", "true"),)
"""A member that is cut off ends the watch: another one knows more."""


class EtcdStore:
    """Keys with ``prefix``; ``tell`` gets a line when a watch has lost its connection."""

    name = "etcd"
    operations_max = 127

    def __init__(self, calls: FailoverClient, prefix: bytes, report: Callable[[str], None]) -> None:
        self._calls = calls
        self._start = prefix or ALL
        self._end = prefix_range(prefix).end or ALL
        self._report = report
        self._page_keys = 500

    async def cluster_id(self) -> str:
        response = await self._range(pb.RangeRequest(key=ALL, count_only=True))
        return f"{response.header.cluster_id:016x}"

    async def revision(self) -> int:
        return (await self._range(pb.RangeRequest(key=ALL, count_only=True))).header.revision

    async def count(self) -> int:
        request = pb.RangeRequest(key=self._start, range_end=self._end, count_only=True)
        return (await self._range(request)).count

    async def page(
        self, after: bytes | None = None, *, revision: int = 0, keys_only: bool = False
    ) -> Page:
        request = pb.RangeRequest(
            key=self._start if after is None else after + b"\0",
            range_end=self._end,
            limit=self._page_keys,
            revision=revision,
            keys_only=keys_only,
        )
        response = await self._range(request, smaller=_limit_to_one(request))
        if count := len(response.kvs):
            fitting = PAGE_BYTES * count // response.ByteSize()
            self._page_keys = max(1, min(PAGE_KEYS, GROWTH * count, fitting))
        entries = [_entry(pair) for pair in response.kvs]
        return Page(revision or response.header.revision, entries, response.more)

    async def get(self, key: bytes) -> Entry | None:
        found = (await self._range(pb.RangeRequest(key=key))).kvs
        return _entry(found[0]) if found else None

    async def _range(
        self, request: pb.RangeRequest, smaller: pb.RangeRequest | None = None
    ) -> pb.RangeResponse:
        try:
            return await self._calls.unary(_RANGE, request, pb.RangeResponse, smaller=smaller)
        except CallFailed as error:
            if "compacted" in error.text:
                raise RevisionCompacted from error
            raise StoreFailed(f"etcd: {error.text}") from error

    async def write(self, entries: Sequence[Entry], mark: Mark) -> int | None:
        unchanged = pb.Compare(key=mark.key, target=pb.Compare.MOD, mod_revision=mark.revision)
        operations = [*map(_operation, entries), _operation(Entry(mark.key, mark.value))]
        request = pb.TxnRequest(compare=[unchanged], success=operations)
        try:
            response = await self._calls.unary("/etcdserverpb.KV/Txn", request, pb.TxnResponse)
        except CallFailed as error:
            if error.status is Status.NOT_FOUND:
                raise LeaseExpired from error
            if error.status is Status.INVALID_ARGUMENT or "larger than max" in error.text:
                raise WriteRejected(error.text.removeprefix("etcdserver: ")) from error
            raise StoreFailed(f"etcd: {error.text}") from error
        return response.header.revision if response.succeeded else None

    async def changes(self, revision: int) -> AsyncGenerator[Sequence[Change], None]:
        """Goes on behind what it gave last, at the next endpoint if need be."""
        is_lost = False
        while True:
            client = None
            try:
                client = await self._calls.client()
                async with aclosing(self._watch(client, revision)) as batches:
                    async for changes in batches:
                        if is_lost:
                            self._report("etcd is there again")
                        is_lost = False
                        if changes:
                            yield changes
                            revision = changes[-1].revision + 1
            except (OSError, CallFailed) as error:
                if isinstance(error, CallFailed) and not is_transient(error):
                    raise StoreFailed(f"etcd: {error.text}") from error
                if not is_lost:
                    self._report(f"{self._calls.describe(error)}; trying again")
                is_lost = True
            await self._calls.fail_over(client)
            await asyncio.sleep(PAUSE_S)

    async def _watch(self, client: Client, revision: int) -> AsyncGenerator[Sequence[Change], None]:
        """Until it ends; first nothing, once it has begun."""
        create = pb.WatchCreateRequest(
            key=self._start, range_end=self._end, start_revision=revision
        )
        call = client.stream("/etcdserverpb.Watch/Watch", metadata=_LEADER)
        checking = asyncio.create_task(_keep_alive(client))
        try:
            await call.send(pb.WatchRequest(create_request=create).SerializeToString())
            while (message := await call.receive()) is not None:
                response = pb.WatchResponse.FromString(message)
                if response.compact_revision:
                    raise RevisionCompacted
                if response.canceled:
                    raise StoreFailed(f"etcd ended the watch: {response.cancel_reason}")
                yield [
                    Change(number, [_changed(event) for event in events])
                    for number, events in groupby(response.events, lambda at: at.kv.mod_revision)
                ]
        finally:
            checking.cancel()
            call.cancel()

    async def ttl_s(self, lease: str) -> float:
        path, request = "LeaseTimeToLive", pb.LeaseTimeToLiveRequest(ID=lease_number(lease))
        response = await self._lease(path, request, pb.LeaseTimeToLiveResponse)
        return response.grantedTTL if response.TTL >= 0 else 0  # -1: unknown

    async def hold(self, lease: str, ttl_s: float) -> bool:
        number = lease_number(lease)
        renewal = pb.LeaseKeepAliveRequest(ID=number)
        renewed = await self._lease("LeaseKeepAlive", renewal, pb.LeaseKeepAliveResponse)
        if renewed.TTL > 0:
            return False
        grant = pb.LeaseGrantRequest(ID=number, TTL=max(1, round(ttl_s)))
        try:
            await self._lease("LeaseGrant", grant, pb.LeaseGrantResponse)
        except StoreFailed as error:
            if "already exists" not in str(error):  # granted, but the answer was lost
                raise
        return True

    async def _lease(self, method: str, request: Message, response: type[M]) -> M:
        try:
            return await self._calls.unary(f"/etcdserverpb.Lease/{method}", request, response)
        except CallFailed as error:
            raise StoreFailed(f"etcd: {error.text}") from error


async def _keep_alive(client: Client) -> None:
    """Ends a connection whose other side has vanished without a word."""
    request = pb.RangeRequest(key=ALL, count_only=True, serializable=True).SerializeToString()
    while True:
        await asyncio.sleep(CHECK_EVERY_S)
        try:
            await client.unary(_RANGE, request, timeout_s=CHECK_EVERY_S)
        except CallFailed:
            client.transport.abort()
            return


def _limit_to_one(request: pb.RangeRequest) -> pb.RangeRequest:
    alone = pb.RangeRequest()
    alone.CopyFrom(request)
    alone.limit = 1
    return alone


def _entry(pair: pb.KeyValue) -> Entry:
    return Entry(pair.key, pair.value, lease_id(pair.lease), pair.mod_revision)


def _changed(event: pb.Event) -> Entry:
    if event.type == pb.Event.DELETE:
        return Entry(event.kv.key, None, "", event.kv.mod_revision)
    return _entry(event.kv)


def _operation(entry: Entry) -> pb.RequestOp:
    if entry.value is None:
        return pb.RequestOp(request_delete_range=pb.DeleteRangeRequest(key=entry.key))
    put = pb.PutRequest(key=entry.key, value=entry.value, lease=lease_number(entry.lease))
    return pb.RequestOp(request_put=put)
